/**
 * Running totals of one account. They stand in the account's own row, which every batch of its entries writes anyway: so they
 * cost no write of their own, and cannot be older than the entries. A row without them says nothing, and whoever looks for
 * something must read that account.
 *
 * Rejected: a row for each open job. It takes two more operations for each job, and nobody notices when one is missing.
 */
import { z } from 'zod';
import { isUnderWay } from '../account/kinds/invocation.js';
import type { StoredRecord } from '../account/patch.js';
import type { InvocationRecord } from '../account/records.js';
import { toPlain } from './merge.js';

const count = z.number().int().nonnegative();

export const tallySchema = z.object({
  jobs: count,
  /** Jobs without an outcome. */
  openJobs: count,
  invocations: count,
  /** Invocations for which a home has something left to do. */
  openInvocations: count,
  /** Histories that are not purged. */
  histories: count,
  datasets: count,
  /** What its files take. It is left out while that is not known. */
  bytes: count.optional(),
});
export type Tally = z.output<typeof tallySchema>;

/** Adding up the files of a larger account would hold up a node that only keeps a copy of it. */
const ADDED_UP_RECORDS_MAX = 10_000;

export function emptyTally(): Tally {
  return { jobs: 0, openJobs: 0, invocations: 0, openInvocations: 0, histories: 0, datasets: 0 };
}

/** Adds a record to the totals, or takes it out of them. One whose creation has not arrived does not count. */
export function countRecord(tally: Tally, record: StoredRecord | undefined, by: 1 | -1): void {
  if (record?.created === undefined) return;
  if (record.kind === 'dataset') tally.datasets += by;
  else if (record.kind === 'job') {
    tally.jobs += by;
    if (record.best.outcome === undefined) tally.openJobs += by;
  } else if (record.kind === 'history') {
    if (record.once.purged !== true) tally.histories += by;
  } else if (record.kind === 'invocation') {
    tally.invocations += by;
    if (isUnderWay(toPlain(record) as unknown as InvocationRecord)) tally.openInvocations += by;
  }
}

/** Brings the totals up to a batch that `view` has taken in. `isOwn` says that this process wrote its entries. */
export function countChanges(
  { tally, view }: { tally: Tally; view: { readonly size: number; usedBytes(): number } },
  changes: Iterable<{ before: StoredRecord | undefined; record: StoredRecord }>,
  isOwn: boolean,
): void {
  for (const { before, record } of changes) {
    countRecord(tally, before, -1);
    countRecord(tally, record, 1);
    if (record.kind === 'dataset' || record.kind === 'job') tally.bytes = undefined;
  }
  if (isOwn || view.size <= ADDED_UP_RECORDS_MAX) tally.bytes ??= view.usedBytes();
}
