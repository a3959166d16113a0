/** Special handling of jobs that are submitted to a temporary home (node/network/failover). */

import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountLogWriteLease } from '../../../protocol/log/account-log.js';

/** Records the temporary home in each new job, so that the home node leaves the job to it even before it starts. */
export function tagJobsWithTemporaryHome(
  lease: AccountLogWriteLease | undefined,
  drafts: DraftLogEntry[],
): DraftLogEntry[] {
  const standIn = lease?.standIn;
  if (standIn === undefined) return drafts;
  return drafts.map(({ type, payload }) => ({
    type,
    payload: type === 'job.submitted' ? { ...payload, standIn } : payload,
  }));
}

/** Returns the epoch by which outcomes are ranked. A temporary home ranks below the home node, like a former home. */
export function getEpochForRankingJobOutcomes(lease: AccountLogWriteLease | undefined): number | undefined {
  return lease?.standIn === undefined ? lease?.epoch : lease.epoch - 1;
}
