/**
 * Records that allow one data library to be spread over several account logs. See
 * docs/design/decisions/023-libraries.md.
 */
import { z } from 'zod';
import { deriveEntityId } from '../../wire/ids.js';
import type { JsonObject, JsonValue } from '../entry.js';
import {
  type AccountLogEntryDefinition,
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  jsonObject,
  timestampSchema,
} from '../kind.js';
import type { AccountRecordPatch } from '../patch.js';
import { datasetRecordKind } from './dataset.js';
import { jobRecordKind } from './job.js';
import { libraryFolderKind, libraryKind } from './library.js';
import { sharingRoleKind } from './role.js';

/**
 * The `listedFor` index key for account logs that add to or edit a library stored in another log. Version 0.2.0 would
 * not find those changes.
 */
export const LIBRARY_CONTRIBUTIONS_INDEX_KEY = 'contributions';

export function deriveLibraryPartMarkerId(libraryId: string, account: string): string {
  return deriveEntityId(libraryId, 'held in', account);
}

const link = z.object({
  id: entityId,
  library: entityId,
  /** The user whose log holds the library's original records, if that is another log. */
  curator: entityId.optional(),
  /** Whether this log holds its own additions or edits to the library, and not only copied records. */
  contributes: z.literal(true).optional(),
});
type Link = Omit<z.output<typeof link>, 'id'>;
export interface LibraryPartMarkerRecord extends AccountLogRecordBase, Link {}

const COPIED = new Map<string, AccountLogEntryDefinition>(
  [libraryKind, libraryFolderKind, datasetRecordKind, jobRecordKind, sharingRoleKind].flatMap(({ entries }) =>
    Object.entries<AccountLogEntryDefinition>(entries),
  ),
);

function unwrap(copy: { type: string; payload: JsonObject }) {
  const definition = COPIED.get(copy.type);
  const payload = definition?.schema.safeParse(copy.payload).data;
  return definition && payload && { definition, payload };
}

export const libraryPartMarkerRecordKind = defineRecordKind<LibraryPartMarkerRecord, Link>()({
  defaults: {},
  isShareable: true,
  // This record references no blobs: entries copied from another log produce dataset or job records, which reference
  // their own.
  needs: () => [],
  listedFor: (record) => (record.contributes ? [record.library, LIBRARY_CONTRIBUTIONS_INDEX_KEY] : [record.library]),
  entries: {
    'library.linked': defineLogEntryType({
      said: 'records that this log holds part of a library',
      schema: link,
      patches: (payload) => [createUpsertPatch('libraryLink', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    // Wraps a library entry that was copied from another account's log. The wrapper hides it from 0.2.0, which would
    // mistake it for the original.
    'library.copied': defineLogEntryType({
      said: "wraps an entry of the institution's copy of a library; it is applied like the wrapped entry",
      schema: z.object({ type: z.string().max(64), payload: jsonObject }),
      patches: (copy) => {
        const inner = unwrap(copy);
        return inner?.definition.patches(inner.payload) ?? [];
      },
      thing: 'nothing',
      blobs: (copy) => {
        const inner = unwrap(copy);
        return inner === undefined || inner.definition.blobs === 'none' ? [] : inner.definition.blobs(inner.payload);
      },
    }),
  },
});

const editable = z
  .object({
    ...libraryKind.entries['library.updated'].schema.shape,
    ...datasetRecordKind.entries['dataset.updated'].schema.shape,
    purged: z.literal(true).optional(),
  })
  .omit({ id: true });
export const EDITABLE_LIBRARY_FIELDS = editable.keyof().options;
export type EditableLibraryField = (typeof EDITABLE_LIBRARY_FIELDS)[number];
export type LibraryFieldEdit = { revision: number; value: JsonValue };

/** Edits to a library, folder or dataset that is stored in another log. Shares the id of the edited record. */
export type LibraryEditRecord = AccountLogRecordBase & { [F in EditableLibraryField]?: LibraryFieldEdit };

export const libraryEditRecordKind = defineRecordKind<LibraryEditRecord, unknown>()({
  defaults: {},
  entries: {
    'library.edited': defineLogEntryType({
      said: 'edits a library, folder or dataset in another log; the highest `revision` of a field wins',
      schema: editable.extend({ id: entityId, revision: timestampSchema }),
      patches: ({ id, revision, ...fields }) => {
        const best: AccountRecordPatch['best'] = {};
        for (const [field, value] of Object.entries(fields as JsonObject)) {
          if (value !== undefined) best[field] = { rank: [revision, 0], value: { revision, value } };
        }
        return [{ kind: 'libraryEdit', id, creates: true, best }];
      },
      thing: 'settings',
      blobs: 'none',
    }),
  },
});
