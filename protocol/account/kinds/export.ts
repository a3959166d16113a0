/** Log entries and records for archives that a user exports to a file source. */
import { z } from 'zod';
import {
  type AccountLogRecordBase,
  createUpsertPatch,
  defineLogEntryType,
  defineRecordKind,
  entityId,
  timestampSchema,
} from '../kind.js';

export const EXPORT_URI_CHARS_MAX = 4096;

const requested = z.object({
  id: entityId,
  createdAt: timestampSchema,
  of: z.enum(['history', 'invocation', 'dataset', 'collection']),
  item: entityId,
  uri: z.string().max(EXPORT_URI_CHARS_MAX),
  /** Galaxy's name for the format. */
  format: z.enum(['tgz', 'tar.gz', 'tar', 'rocrate.zip', 'bco.json']),
  includeFiles: z.boolean(),
  includeDeleted: z.boolean(),
  includeHidden: z.boolean(),
  /** Whether the archive may lack data that is unfinished, or linked at another node. */
  ignoresErrors: z.literal(true).optional(),
  /** Whether the export was requested with its workflow run, and waits as long as that takes. */
  isOnCompletion: z.literal(true).optional(),
  /** The short hash of the node that accepted the export. The id of a file source has a meaning only at its institution. */
  origin: z.string().max(64),
  /** The key of the sharing link by which the user opened another user's item. */
  link: z.string().max(128).optional(),
});
export type ExportRequest = Omit<z.output<typeof requested>, 'id'>;

const ended = z.object({
  id: entityId,
  state: z.enum(['ok', 'error']),
  endedAt: timestampSchema,
  /** The cause of a failure, or what the archive lacks. */
  message: z.string().max(4096).optional(),
  size: z.number().int().nonnegative().optional(),
  /** A digest of the exported history, by which any node can tell whether it has changed since. */
  digest: z.string().max(64).optional(),
  /** Whether the archive has the content of every dataset that purging the history would destroy. */
  isWhole: z.literal(true).optional(),
});
export type ExportOutcome = Omit<z.output<typeof ended>, 'id'>;

export interface ExportRecord extends AccountLogRecordBase, ExportRequest {
  outcome?: ExportOutcome;
}

export const exportRecordKind = defineRecordKind<ExportRecord, ExportRequest>()({
  defaults: {},
  entries: {
    'export.requested': defineLogEntryType({
      said: 'requests that an archive be written to a file source',
      schema: requested,
      patches: (payload) => [createUpsertPatch('export', payload, { creates: true })],
      thing: 'nothing',
      blobs: 'none',
    }),
    'export.ended': defineLogEntryType({
      said: 'records the outcome of an export; a success wins over a failure',
      schema: ended,
      patches: ({ id, ...outcome }) => [
        { kind: 'export', id, best: { outcome: { rank: [outcome.state === 'ok' ? 1 : 0, 0], value: outcome } } },
      ],
      thing: 'nothing',
      blobs: 'none',
    }),
  },
});
