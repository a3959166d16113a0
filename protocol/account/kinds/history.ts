/** Log entries and records for histories and their item numbers. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  accountRecordNameSchema,
  annotationSchema,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  roleIdsSchema,
  tagListSchema,
  timestampSchema,
} from '../kind.js';
import { defineSharingLogEntryType, getSharingAudienceIndexKeys, type SharingFields } from './shareable.js';

const fields = {
  name: accountRecordNameSchema.optional(),
  annotation: annotationSchema.optional(),
  tags: tagListSchema.optional(),
  deleted: z.boolean().optional(),
  archived: z.boolean().optional(),
  /** The export with which the history was last archived. Absent up to 0.3.0. */
  archiveExport: entityId.nullable().optional(),
  published: z.boolean().optional(),
  importable: z.boolean().optional(),
  slug: z.string().max(255).nullable().optional(),
  genomeBuild: z.string().max(255).optional(),
  /** Default access roles for new datasets in this history. */
  newAccess: roleIdsSchema.optional(),
  /** The lowest number for a new item, in a history from a Galaxy server. Absent up to 0.3.0. */
  nextHid: z.number().int().positive().optional(),
  /**
   * The update time on that server, which is shown until the history changes. `count` makes each write differ from
   * the last. Absent up to 0.3.0.
   */
  importedUpdate: z.object({ time: timestampSchema, count: z.number().int() }).optional(),
};

const created = z.object({ id: entityId, createdAt: timestampSchema, ...fields, name: accountRecordNameSchema });
type Created = Omit<z.output<typeof created>, 'id'>;

export interface HistoryRecord
  extends AccountLogRecordBase,
    Created,
    Pick<SharingFields, 'sharedWith' | 'audience' | 'wasShared'> {
  purged: boolean;
}

export const historyKind = defineRecordKind<HistoryRecord, Created>()({
  defaults: { purged: false, sharedWith: {} },
  isShareable: true,
  listedFor: getSharingAudienceIndexKeys,
  entries: {
    'history.created': defineLogEntryType({
      said: 'creates a history',
      schema: created,
      patches: (payload) => [createUpsertPatch('history', payload, { creates: true })],
      thing: 'history',
      blobs: 'none',
    }),
    'history.updated': defineLogEntryType({
      said: 'updates the name, tags, annotation or flags of a history',
      schema: z.object({ id: entityId, ...fields }),
      patches: (payload) => [createUpsertPatch('history', payload)],
      thing: 'history',
      blobs: 'none',
    }),
    'history.shared': defineSharingLogEntryType('history', 'history'),
    'history.purged': defineLogEntryType({
      said: 'permanently purges a history',
      schema: z.object({ id: entityId }),
      patches: ({ id }) => [{ kind: 'history', id, once: ['purged'] }],
      thing: 'history',
      blobs: 'none',
    }),
    'item.hid': defineLogEntryType({
      said: 'sets the final number of a history item, as assigned by the home node',
      schema: z.object({ kind: z.enum(['dataset', 'collection']), id: entityId, hid: z.number().int().positive() }),
      // Store the final hid in `settledHid`, so that an item's creation entry that arrives late cannot overwrite it.
      patches: ({ kind, id, hid }) => [{ kind, id, last: { settledHid: hid } }],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
