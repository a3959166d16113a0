/**
 * Log entries and records for data libraries and their folders. A library dataset is an ordinary dataset whose
 * `history` is the folder, so it is created, copied, stored and replicated in the same way.
 */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  PUBLISHED_RECORDS_INDEX_KEY,
  roleIdsSchema,
  timestampSchema,
} from '../kind.js';

const text = z.string().max(16_384);
/** The roles that grant each library permission. The owner and administrators always have all permissions. */
const rights = { add: roleIdsSchema.optional(), modify: roleIdsSchema.optional(), manage: roleIdsSchema.optional() };

const fields = {
  name: accountRecordNameSchema.optional(),
  description: text.optional(),
  synopsis: text.optional(),
  deleted: z.boolean().optional(),
  /** Roles that may view the library. Any one role suffices; no roles means public. */
  access: roleIdsSchema.optional(),
  ...rights,
};

const created = z.object({
  id: entityId,
  createdAt: timestampSchema,
  root: entityId,
  ...fields,
  name: accountRecordNameSchema,
});
type Created = Omit<z.output<typeof created>, 'id'>;

export interface LibraryRecord extends AccountLogRecordBase, Created {}

export const libraryKind = defineRecordKind<LibraryRecord, Created>()({
  defaults: {},
  isShareable: true,
  // Index restricted and deleted libraries too. The listing is filtered by the caller's permissions.
  listedFor: () => [PUBLISHED_RECORDS_INDEX_KEY],
  entries: {
    'library.created': defineLogEntryType({
      said: 'creates a data library; `root` is its top-level folder',
      schema: created,
      patches: (payload) => [createUpsertPatch('library', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'library.updated': defineLogEntryType({
      said: 'updates the name, description, flags or permissions of a library',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [createUpsertPatch('library', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

const folderFields = {
  name: accountRecordNameSchema.optional(),
  description: text.optional(),
  deleted: z.boolean().optional(),
  ...rights,
};
const folderCreated = z.object({
  id: entityId,
  createdAt: timestampSchema,
  library: entityId,
  /** The parent folder. Absent for the library's root folder. */
  parent: entityId.optional(),
  ...folderFields,
  name: accountRecordNameSchema,
});
type FolderCreated = Omit<z.output<typeof folderCreated>, 'id'>;

export interface LibraryFolderRecord extends AccountLogRecordBase, FolderCreated {}

export const libraryFolderKind = defineRecordKind<LibraryFolderRecord, FolderCreated>()({
  defaults: {},
  isShareable: true,
  entries: {
    'library_folder.created': defineLogEntryType({
      said: 'creates a library folder',
      schema: folderCreated,
      patches: (payload) => [createUpsertPatch('libraryFolder', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'library_folder.updated': defineLogEntryType({
      said: 'updates the name, description, deleted flag or permissions of a library folder',
      schema: z.object({ id: entityId, ...folderFields }),
      patches: (payload) => [createUpsertPatch('libraryFolder', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
