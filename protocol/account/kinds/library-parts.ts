/** Records that allow one data library to be spread over several account logs. See docs/decisions/023-libraries.md. */
import { z } from 'zod';
import { derivedId } from '../../wire/ids.js';
import type { JsonObject, JsonValue } from '../entry.js';
import { defineKind, type EntryDefinition, entityId, entry, type Folded, jsonObject, time, upsert } from '../kind.js';
import type { Patch } from '../patch.js';
import { dataset } from './dataset.js';
import { job } from './job.js';
import { library, libraryFolder } from './library.js';
import { role } from './role.js';

/** The `listedFor` index key for logs with library additions or edits, which 0.2.0 would not find. */
export const CONTRIBUTIONS = 'contributions';

export function libraryLinkId(libraryId: string, account: string): string {
  return derivedId(libraryId, 'held in', account);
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
export interface LibraryLinkRecord extends Folded, Link {}

const COPIED = new Map<string, EntryDefinition>(
  [library, libraryFolder, dataset, job, role].flatMap(({ entries }) => Object.entries<EntryDefinition>(entries)),
);

function unwrap(copy: { type: string; payload: JsonObject }) {
  const definition = COPIED.get(copy.type);
  const payload = definition?.schema.safeParse(copy.payload).data;
  return definition && payload && { definition, payload };
}

export const libraryLink = defineKind<LibraryLinkRecord, Link>()({
  defaults: {},
  isShareable: true,
  // Copied entries produce dataset or job records, which retain their own blobs.
  needs: () => [],
  listedFor: (record) => (record.contributes ? [record.library, CONTRIBUTIONS] : [record.library]),
  entries: {
    'library.linked': entry({
      said: 'records that this log holds part of a library',
      schema: link,
      patches: (payload) => [upsert('libraryLink', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    // Wrapping hides the copied entry from 0.2.0, which would otherwise mistake it for the original.
    'library.copied': entry({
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
    ...library.entries['library.updated'].schema.shape,
    ...dataset.entries['dataset.updated'].schema.shape,
    purged: z.literal(true).optional(),
  })
  .omit({ id: true });
export const EDITABLE_FIELDS = editable.keyof().options;
export type EditableField = (typeof EDITABLE_FIELDS)[number];
export type FieldEdit = { revision: number; value: JsonValue };

/** Edits to a library, folder or dataset that is stored in another log. Shares the id of the edited record. */
export type LibraryEditRecord = Folded & { [F in EditableField]?: FieldEdit };

export const libraryEdit = defineKind<LibraryEditRecord, unknown>()({
  defaults: {},
  entries: {
    'library.edited': entry({
      said: 'edits a library, folder or dataset in another log; the highest `revision` of a field wins',
      schema: editable.extend({ id: entityId, revision: time }),
      patches: ({ id, revision, ...fields }) => {
        const best: Patch['best'] = {};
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
