/**
 * Log entries and records for data libraries and their folders. A library dataset is an ordinary dataset whose
 * `history` is the folder, so it is created, copied, stored and replicated in the same way.
 */
import { z } from 'zod';
import { defineKind, EVERYBODY, entityId, entry, type Folded, name, roles, time, upsert } from '../kind.js';

const text = z.string().max(16_384);
/** The roles that grant each library permission. The owner and administrators always have all permissions. */
const rights = { add: roles.optional(), modify: roles.optional(), manage: roles.optional() };

const fields = {
  name: name.optional(),
  description: text.optional(),
  synopsis: text.optional(),
  deleted: z.boolean().optional(),
  /** Roles that may view the library. Any one role suffices; no roles means public. */
  access: roles.optional(),
  ...rights,
};

const created = z.object({ id: entityId, createdAt: time, root: entityId, ...fields, name });
type Created = Omit<z.output<typeof created>, 'id'>;

export interface LibraryRecord extends Folded, Created {}

export const library = defineKind<LibraryRecord, Created>()({
  defaults: {},
  isShareable: true,
  // Index restricted and deleted libraries too. The listing is filtered by the caller's permissions.
  listedFor: () => [EVERYBODY],
  entries: {
    'library.created': entry({
      said: 'creates a data library; `root` is its top-level folder',
      schema: created,
      patches: (payload) => [upsert('library', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'library.updated': entry({
      said: 'updates the name, description, flags or permissions of a library',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [upsert('library', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});

const folderFields = {
  name: name.optional(),
  description: text.optional(),
  deleted: z.boolean().optional(),
  ...rights,
};
const folderCreated = z.object({
  id: entityId,
  createdAt: time,
  library: entityId,
  /** The parent folder. Absent for the library's root folder. */
  parent: entityId.optional(),
  ...folderFields,
  name,
});
type FolderCreated = Omit<z.output<typeof folderCreated>, 'id'>;

export interface LibraryFolderRecord extends Folded, FolderCreated {}

export const libraryFolder = defineKind<LibraryFolderRecord, FolderCreated>()({
  defaults: {},
  isShareable: true,
  entries: {
    'library_folder.created': entry({
      said: 'creates a library folder',
      schema: folderCreated,
      patches: (payload) => [upsert('libraryFolder', payload, { creates: true })],
      thing: 'settings',
      blobs: 'none',
    }),
    'library_folder.updated': entry({
      said: 'updates the name, description, deleted flag or permissions of a library folder',
      schema: z.object({ id: entityId, ...folderFields }),
      patches: (payload) => [upsert('libraryFolder', payload)],
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
