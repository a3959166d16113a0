/**
 * Describes a bulk change as a sequence of log entries (steps), and defines how they are split into batches (slices)
 * for writing. No I/O.
 */
import { z } from 'zod';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { UNTRUSTED_INPUT_LIMITS } from '../../../protocol/runtime/input/limits.js';
import { clipText } from '../datasets/outcome-size.js';
import type { ProgressReporter, WorkSubject } from './progress.js';

const retag = z.object({ add: z.array(z.string()), remove: z.array(z.string()) });

/**
 * One log entry of a bulk change. New tags depend on the item's current tags, so `retag` is only applied when the slice
 * is written.
 */
export interface BulkChangeDraftLogEntry extends DraftLogEntry {
  retag?: z.output<typeof retag> | undefined;
}

export interface AccountLogBulkChangePlan {
  /** Constant label of the operation, for log messages. */
  name: string;
  /**
   * What the user sees of a long change. The changes of one history are planned and written one after another, so that
   * the later request decides about every item.
   */
  subject?: WorkSubject;
  /**
   * Returns the few entries of the change that take access away. They are written ahead if the change must wait or is
   * long, because readers would keep their access for minutes. The steps must write them too, to prevail over earlier changes.
   */
  revoke?(view: AccountView): DraftLogEntry[];
  /** Reads what the steps need, once the earlier changes of the subject's histories have been written. */
  prepare?(report: ProgressReporter): Promise<void>;
  /**
   * Generates the steps of the change. Called once; throws to reject the whole change. Yields `undefined` for each item
   * that is inspected but not changed, because other requests can only run between two values.
   */
  steps(view: AccountView): Iterable<BulkChangeDraftLogEntry | undefined>;
  /**
   * The history or collection that the bulk change creates. While it is incomplete, it is deleted, and its name says
   * so.
   */
  makes?: { kind: 'history' | 'collection'; id: string };
  /**
   * Id of the history in which the bulk change assigns hids to new items, starting at its `nextHid`. The first slice
   * reserves them all. The item in `makes` must get the highest.
   */
  numbersIn?: string;
  /**
   * For the change of a job, which repeats it after a crash or a move. It is called before each slice with the share
   * that is written, and throws to stop the change. The node does not resume the remaining slices, because nothing could
   * check them against the job later.
   */
  checkSlice?(view: AccountView, fraction: number): void;
  /** Stops a large change while it waits for others or is being planned. */
  signal?: AbortSignal;
}

/** The most items that one request may copy or change. An archive's lists have the same limit, `import.items`. */
export const BULK_CHANGE_HISTORY_ITEMS_MAX = UNTRUSTED_INPUT_LIMITS.import.max.items;

/** Schema of the store row which records that a bulk change has started. */
export const startedBulkChangeRowSchema = z.object({
  epoch: z.number(),
  /** Offset to add to the planned hids: the number of hids assigned to other items during planning. */
  shift: z.number(),
  subject: z
    .object({ action: z.string(), histories: z.array(z.string()).readonly(), name: z.string().optional() })
    .optional(),
  /** Present if the user is told how the change has ended. */
  notice: z.object({ title: z.string(), makesHistory: z.boolean() }).optional(),
});
export type StartedBulkChange = z.output<typeof startedBulkChangeRowSchema>;

/** Schema of a stored slice: a batch of a bulk change's entries that has not yet been written to the account log. */
export const pendingBulkChangeBatchSchema = z.array(
  z.object({
    type: z.string(),
    payload: z.custom<JsonObject>((value) => typeof value === 'object' && value !== null),
    retag: retag.optional(),
  }),
);

/**
 * Maximum weight of one slice (batch) of a bulk change, where a small log entry weighs 1. Writing this much takes about
 * 5 to 10 ms, which delays other users' requests on each event-loop turn.
 */
export const BULK_CHANGE_BATCH_WRITE_COST_MAX = 64;
/** Number of bytes in an entry that cost as much to write as one additional entry. */
const BYTES_PER_WEIGHT = 512;

export function getLogEntryWriteCost(bytes: number): number {
  return 1 + Math.floor(bytes / BYTES_PER_WEIGHT);
}

/**
 * Whether a bulk change's entry must be written in the same batch as the previous entry. Otherwise an imported job
 * or invocation without its end would be run, a dataset would lack files, or a finished import would retain its archive.
 */
export function mustBatchWithPreviousEntry({ type }: BulkChangeDraftLogEntry): boolean {
  return (
    type === 'job.outcome' || type === 'dataset.files' || type === 'upload.carried' || type.startsWith('invocation.')
  );
}

export function isItemCreationEntry(
  created: AccountLogBulkChangePlan['makes'],
  { type, payload }: BulkChangeDraftLogEntry,
): boolean {
  return created !== undefined && type === `${created.kind}.created` && payload.id === created.id;
}

export const INCOMPLETE_NAME_PREFIX = 'Incomplete: ';

/** Returns the entries that create an item as incomplete, and those that reveal it. Undeleting it keeps the name. */
export function buildIncompleteItemDrafts(
  { kind, id }: NonNullable<AccountLogBulkChangePlan['makes']>,
  creation: BulkChangeDraftLogEntry,
): Record<'opening' | 'closing', BulkChangeDraftLogEntry[]> {
  const [type, name] = [`${kind}.updated`, String(creation.payload.name)];
  return {
    opening: [creation, { type, payload: { id, deleted: true, name: clipText(INCOMPLETE_NAME_PREFIX + name, 1024) } }],
    closing: [{ type, payload: { id, deleted: false, name } }],
  };
}

export function convertBulkChangeToLogDrafts(
  now: AccountView,
  steps: readonly BulkChangeDraftLogEntry[],
  shift = 0,
): DraftLogEntry[] {
  return steps.map(({ type, payload, retag }) => {
    if (retag !== undefined) {
      const before = now.get(type === 'dataset.updated' ? 'dataset' : 'collection', String(payload.id))?.tags ?? [];
      const kept = before.filter((tag) => !retag.remove.includes(tag));
      const tags = retag.add.length > 0 ? [...new Set([...kept, ...retag.add])] : kept;
      return { type, payload: { ...payload, tags } };
    }
    const { hid } = payload;
    return { type, payload: shift > 0 && typeof hid === 'number' ? { ...payload, hid: hid + shift } : payload };
  });
}
