/**
 * Decides whether a holder may delete the file of a purged intermediate without a grace period. The node and the
 * coordinator use this pure function. docs/design/intermediates.md explains why no ordinary file is deleted early.
 */
import {
  BLOB_DELETION_GRACE_DAYS_MIN,
  type BlobDeletionDecisionInputs,
  DATASET_COPY_AFTER_PURGE_MS_MAX,
  DAY_MS,
  decideWithoutGrace,
  type FutureTimestampClampingClock,
  type MemberWritesKnownUntil,
  sortByWritesKnownUntil,
} from './decision.js';

/** What one or several logs say about a stored blob. */
export interface IntermediateFileFacts {
  keptAt: number;
  /** Whether ordinary data refers to the blob, and when its last reference ended. */
  isNeeded: boolean;
  endedAt?: number | undefined;
  /** Whether an unpurged intermediate refers to the blob, and when the last such reference ended. */
  isInUse: boolean;
  purgedAt?: number | undefined;
}

export type IntermediateFileVerdict =
  /** The blob is not only an intermediate's, and the ordinary rules apply. */
  | { is: 'ordinary' }
  /** No log names the blob. */
  | { is: 'unknown' }
  /** The logs name only intermediates, but an institution whose local-only accounts may await the blob is silent. */
  | { is: 'unconfirmed' }
  | { is: 'in-use' }
  /** After `until`, it waits for a job or for a member's report. */
  | { is: 'waiting'; until: number }
  | { is: 'free' };

/** What the index of blob references returns for a blob. */
interface IndexedReferences {
  neededBy: ReadonlySet<string>;
  endedAt: number | undefined;
  intermediates?: { of: ReadonlySet<string>; purgedAt: number | undefined; ordinaryEndedAt: number | undefined };
}

/** Reads the facts from a log's index, and adds those of another log. */
export function toIntermediateFileFacts(
  { neededBy, endedAt, intermediates }: IndexedReferences,
  other: Pick<IntermediateFileFacts, 'keptAt'> & Partial<IntermediateFileFacts>,
  clock: FutureTimestampClampingClock,
): IntermediateFileFacts {
  const past = (time: number) => clock.past?.(time) ?? time;
  const later = (a: number | undefined, b: number | undefined) =>
    (a ?? b) === undefined ? undefined : past(Math.max(a ?? 0, b ?? 0));
  return {
    keptAt: past(other.keptAt),
    isNeeded: neededBy.size > 0,
    endedAt: later(intermediates ? intermediates.ordinaryEndedAt : endedAt, other.endedAt),
    isInUse: other.isInUse === true || (intermediates?.of.size ?? 0) > 0,
    purgedAt: later(intermediates?.purgedAt, other.purgedAt),
  };
}

export function decideIntermediateDeletion(
  { keptAt, isNeeded, endedAt, isInUse, purgedAt }: IntermediateFileFacts,
  { now, graceMs, busySince, reports }: BlobDeletionDecisionInputs,
): IntermediateFileVerdict {
  const shortestGraceMs = BLOB_DELETION_GRACE_DAYS_MIN * DAY_MS;
  if (isNeeded || (endedAt !== undefined && now < endedAt + Math.max(graceMs, shortestGraceMs)))
    return { is: 'ordinary' };
  if (isInUse) return { is: 'in-use' };
  if (purgedAt === undefined) return { is: endedAt === undefined ? 'unknown' : 'ordinary' };
  // A node that has stored or confirmed the blob since the purge may be about to write a log entry that references it.
  const until = keptAt > purgedAt ? keptAt + shortestGraceMs : purgedAt + DATASET_COPY_AFTER_PURGE_MS_MAX;
  if (now <= until) return { is: 'waiting', until };
  const counted = sortByWritesKnownUntil(reports.map((report) => countReport(report, endedAt)));
  const { may } = decideWithoutGrace(Math.max(keptAt, purgedAt), { busySince, reports: counted });
  return may === 'go' ? { is: 'free' } : { is: 'waiting', until };
}

/**
 * A member can rely on a copy only of ordinary data. Once it has reported the end of that, its log alone counts, which
 * it reports far more often.
 */
function countReport(report: MemberWritesKnownUntil, endedAt: number | undefined): MemberWritesKnownUntil {
  const { name, until, logUntil = until } = report;
  const hasReleased = endedAt === undefined || (until ?? 0) > endedAt + DATASET_COPY_AFTER_PURGE_MS_MAX;
  return { name, until: hasReleased ? logUntil : until };
}

export function isIntermediateVerdict({ is }: IntermediateFileVerdict): boolean {
  return is === 'in-use' || is === 'waiting' || is === 'free';
}
