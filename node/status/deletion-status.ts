/** Adds the current count of the files that wait for deletion to the report of `galaxy-node status`. */
import type { BlobGarbageCollectionStatus } from '../../protocol/deletion/deletion.js';
import { formatDeletionStatus } from '../../protocol/deletion/deletion-text.js';
import { formatFileAmount, formatWaitingFiles, sumFileAmounts } from '../../protocol/deletion/waiting-files.js';
import { formatDuration } from '../../protocol/runtime/text/amounts.js';
import type { WaitingFileCount } from '../network/deletion/waiting-survey.js';

const FRESH_MS = 60_000;

export interface NodeDeletionStatus extends BlobGarbageCollectionStatus {
  /** Absent until the first count since the start has finished. `waiting` is then the last sweep's figure. */
  count?: WaitingFileCount & { reclaimable: BlobGarbageCollectionStatus['waiting']; ageMs: number };
}

export function addWaitingCount(
  swept: BlobGarbageCollectionStatus,
  count: WaitingFileCount | undefined,
  now: number,
): NodeDeletionStatus {
  if (count === undefined) return swept;
  const reclaimable = sumFileAmounts(count.causes.filter(({ cause }) => cause === 'grace-period'));
  const ageMs = Math.max(0, now - count.countedAt);
  return { ...swept, waiting: sumFileAmounts(count.causes), count: { ...count, reclaimable, ageMs } };
}

/** Prefers a complete count that is newer than the last sweep, so that `/node` agrees with `galaxy-node status`. */
export function preferNewerCount(
  swept: BlobGarbageCollectionStatus,
  count: WaitingFileCount | undefined,
): BlobGarbageCollectionStatus & { countedAt?: number } {
  if (count === undefined || count.problem !== null || count.countedAt <= (swept.lookedAt ?? 0)) return swept;
  return { ...swept, waiting: sumFileAmounts(count.causes), countedAt: count.countedAt };
}

export function formatNodeDeletionStatus(status: NodeDeletionStatus): string[] {
  const { count, waiting } = status;
  if (count === undefined) return formatDeletionStatus(status);
  const { causes, countedAt, ageMs, problem } = count;
  const age = ageMs < FRESH_MS ? '' : `; counted ${formatDuration(ageMs)} ago`;
  return [
    ...(waiting.objects > 0 ? [`To be deleted: ${formatFileAmount(waiting)} (no longer referenced${age})`] : []),
    ...formatWaitingFiles(causes, countedAt + ageMs),
    ...(problem === null ? [] : [`Not all files that wait for deletion could be counted: ${problem}`]),
    ...formatDeletionStatus({ ...status, waiting: { objects: 0, bytes: 0 } }),
  ];
}
