/**
 * Running totals of one account. They are stored in the account's row, which every batch writes anyway, so they need no
 * extra write and are never stale. If they are absent, callers must load the account.
 * One row per open job was rejected: it costs two more operations per job, and a missing row would go unnoticed.
 */

import { z } from 'zod';
import type { DatasetContent } from '../account/entries.js';
import { isInvocationInProgress } from '../account/kinds/invocation.js';
import type { StampedAccountRecord } from '../account/patch.js';
import type { InvocationRecord, JobRecord } from '../account/records.js';
import { toPlainRecord } from './merge.js';
import { listClearSecrets } from './secret-sealer.js';

const count = z.number().int().nonnegative();

export const accountTotalsSchema = z.object({
  jobs: count,
  /** The number of unfinished jobs. */
  openJobs: count,
  invocations: count,
  /** The number of invocations that still need scheduling, cleanup or a notification. */
  openInvocations: count,
  /** The number of unfinished exports. Absent if there is none. */
  openExports: count.optional(),
  /** The number of unpurged histories. */
  histories: count,
  /**
   * The number of histories that are not deleted, purged or archived. Versions up to 0.4.0 drop it and the next two
   * fields whenever they write the row. They then stay absent until an excerpt restores them (account-excerpt.ts).
   */
  activeHistories: count.optional(),
  /** An upper bound on the creation times of the histories. */
  newestHistoryAt: z.number().optional(),
  isPurged: z.literal(true).optional(),
  datasets: count,
  /** The total size of the account's files that count against its quota, if known. */
  bytes: count.optional(),
  /** The number of records in which the secret of a URL is not sealed. Absent if there is none. */
  clearSecrets: count.optional(),
  /** The number of records through which a dataset of an older version may have missed roles. Absent if there is none. */
  roleSources: count.optional(),
});
export type AccountTotals = z.output<typeof accountTotalsSchema>;

/** Maximum number of records in an account for which a holder other than its home node computes the total file size. */
const ADDED_UP_RECORDS_MAX = 10_000;

export function createEmptyAccountTotals(): AccountTotals {
  return { jobs: 0, openJobs: 0, invocations: 0, openInvocations: 0, histories: 0, activeHistories: 0, datasets: 0 };
}

/** Adds a record to the totals or subtracts it. Records whose creation entry has not arrived are ignored. */
export function addRecordToTotals(tally: AccountTotals, record: StampedAccountRecord | undefined, by: 1 | -1): void {
  if (record?.created === undefined) return;
  if (listClearSecrets(record).length > 0) tally.clearSecrets = (tally.clearSecrets ?? 0) + by || undefined;
  if (isRoleSource(record)) tally.roleSources = (tally.roleSources ?? 0) + by || undefined;
  addToHistoryListTotals(tally, record, by);
  if (record.kind === 'dataset') tally.datasets += by;
  else if (record.kind === 'job') {
    tally.jobs += by;
    if (record.best.outcome === undefined) tally.openJobs += by;
  } else if (record.kind === 'history') {
    if (record.once.purged !== true) tally.histories += by;
  } else if (record.kind === 'export') {
    if (record.best.outcome === undefined) tally.openExports = (tally.openExports ?? 0) + by || undefined;
  } else if (record.kind === 'invocation') {
    tally.invocations += by;
    if (isInvocationInProgress(toPlainRecord(record) as unknown as InvocationRecord)) tally.openInvocations += by;
  }
}

function addToHistoryListTotals(tally: AccountTotals, { kind, last, once }: StampedAccountRecord, by: 1 | -1): void {
  if (tally.activeHistories === undefined) return;
  if (kind === 'account' && once.purged) tally.isPurged = true;
  if (kind !== 'history') return;
  if (!once.purged && !last.deleted?.[1] && !last.archived?.[1]) tally.activeHistories += by;
  tally.newestHistoryAt = Math.max(tally.newestHistoryAt ?? 0, Number(last.createdAt?.[1] ?? 0));
}

/** Whether a record is a library, a copy out of one, an output that was rerun in place, or has deferred content. */
function isRoleSource({ kind, created, last, best }: StampedAccountRecord): boolean {
  if (kind === 'library') return true;
  const isDeferred = (content: unknown) => (content as DatasetContent | undefined)?.deferred !== undefined;
  if (kind === 'job')
    return Object.values((best.outcome?.value as JobRecord['outcome'])?.outputs ?? {}).some(isDeferred);
  if (kind !== 'dataset') return false;
  if (isDeferred(last.content?.[1] ?? best.content?.value)) return true;
  return (last.isFromLibrary !== undefined && last.grants === undefined) || (last.job?.[0] ?? created) !== created;
}

/** Updates the totals for a batch that was applied to `view`. `isOwn` is true if this process wrote the entries. */
export function updateAccountTotals(
  { tally, view }: { tally: AccountTotals; view: { readonly size: number; usedBytes(): number } },
  changes: Iterable<{ before: StampedAccountRecord | undefined; record: StampedAccountRecord }>,
  isOwn: boolean,
): void {
  for (const { before, record } of changes) {
    addRecordToTotals(tally, before, -1);
    addRecordToTotals(tally, record, 1);
    if (record.kind === 'dataset' || record.kind === 'job') tally.bytes = undefined;
  }
  if (isOwn || view.size <= ADDED_UP_RECORDS_MAX) tally.bytes ??= view.usedBytes();
}
