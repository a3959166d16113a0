/**
 * Decides whether a blob can be deleted, from its references and the members' reports. All nodes and the repository use
 * this pure function. docs/design/decisions/024-deleting-bytes.md explains why it cannot lose the last copy of a
 * referenced blob.
 */
import { BLOB_DELETION_BLOCKERS_LISTED_MAX } from '../calls/deletion.js';
import { REGISTRATION_CLOCK_SKEW_MS_MAX } from '../wire/limits.js';

export const DAY_MS = 24 * 3_600_000;
/**
 * Minimum grace period. It exceeds the time from the start of an upload or import to the entry that references the
 * blob.
 */
export const BLOB_DELETION_GRACE_DAYS_MIN = 1;
/**
 * Maximum time after a dataset's purge at which a copy can still be logged by another user who read the dataset just
 * before the purge.
 */
export const DATASET_COPY_AFTER_PURGE_MS_MAX = 3_600_000;

const ERASED_GRACE_MS = 5000;

export interface BlobRetentionInfo {
  isNeeded: boolean;
  /** When the last reference to the blob was removed. Undefined if it was never referenced. */
  endedAt: number | undefined;
  /** When the holder stored the blob or last confirmed that it has it. */
  keptAt: number;
}

/** A network member and the time up to which all its writes are known. */
export interface MemberWritesKnownUntil {
  name: string;
  /**
   * The time up to which the member has reported that all its log entries are in the repository. Undefined if it has
   * never reported.
   */
  until: number | undefined;
  /** Like `until`, but without the member's promise about copies. Since 0.7.0. */
  logUntil?: number | undefined;
}

export interface BlobDeletionDecisionInputs {
  now: number;
  graceMs: number;
  /**
   * Start time of the holder's oldest running job, which may read blobs referenced back then, and whose outputs are not
   * logged yet.
   */
  busySince: number | undefined;
  /** The reports of all other members that may reference the blob, oldest first. See `sortByWritesKnownUntil`. */
  reports: readonly MemberWritesKnownUntil[];
}

export type BlobDeletionDecision =
  | { may: 'go' }
  | { may: 'stay'; because: 'needed' }
  /** The blob may not be deleted yet, because its deletion grace period lasts until `until`. */
  | { may: 'stay'; because: 'grace'; until: number }
  | { may: 'stay'; because: 'work' }
  /** The members in `of` have not reported their writes since the blob was last referenced. */
  | { may: 'stay'; because: 'reports'; of: string[] };

export function decideBlobDeletion(
  { isNeeded, endedAt, keptAt }: BlobRetentionInfo,
  context: BlobDeletionDecisionInputs,
): BlobDeletionDecision {
  const { now, graceMs } = context;
  if (isNeeded) return { may: 'stay', because: 'needed' };
  const lastUse = Math.max(endedAt ?? 0, keptAt);
  const until = lastUse + Math.max(graceMs, BLOB_DELETION_GRACE_DAYS_MIN * DAY_MS);
  if (now < until) return { may: 'stay', because: 'grace', until };
  return decideWithoutGrace(lastUse, context);
}

/** Decides about an unreferenced blob by the holder's jobs and the members' reports. */
export function decideWithoutGrace(
  lastUse: number,
  { busySince, reports }: Pick<BlobDeletionDecisionInputs, 'busySince' | 'reports'>,
): BlobDeletionDecision {
  if (busySince !== undefined && lastUse >= busySince - REGISTRATION_CLOCK_SKEW_MS_MAX)
    return { may: 'stay', because: 'work' };
  const of: string[] = [];
  for (const { name, until: reported } of reports) {
    if ((reported ?? 0) > lastUse + DATASET_COPY_AFTER_PURGE_MS_MAX || of.length === BLOB_DELETION_BLOCKERS_LISTED_MAX)
      break;
    of.push(name);
  }
  return of.length > 0 ? { may: 'stay', because: 'reports', of } : { may: 'go' };
}

/**
 * Decides whether a blob of an erased account can be deleted, once all members have reported. The short grace period
 * only protects another user who has just stored the same content and is about to log it.
 */
export function decideErasedBlobDeletion(
  { isNeeded, keptAt }: Omit<BlobRetentionInfo, 'endedAt'>,
  { now, busySince }: Pick<BlobDeletionDecisionInputs, 'now' | 'busySince'>,
): BlobDeletionDecision {
  if (isNeeded) return { may: 'stay', because: 'needed' };
  if (now < keptAt + ERASED_GRACE_MS) return { may: 'stay', because: 'grace', until: keptAt + ERASED_GRACE_MS };
  return busySince !== undefined && keptAt >= busySince ? { may: 'stay', because: 'work' } : { may: 'go' };
}

export interface FutureTimestampClampingClock {
  now(): number;
  /** Corrects a timestamp that a fast clock put in the future. See `JumpResistantClock`. */
  past?(time: number): number;
}

/** Corrects future timestamps written by a fast clock, which would otherwise delay the blob's deletion. */
export function clampFutureTimestamps<T extends { keptAt: number; endedAt?: number | undefined }>(
  info: T,
  clock: FutureTimestampClampingClock,
): T {
  const past = (time: number) => clock.past?.(time) ?? time;
  return { ...info, keptAt: past(info.keptAt), ...(info.endedAt !== undefined && { endedAt: past(info.endedAt) }) };
}

/** Sorts member reports, oldest first. */
export function sortByWritesKnownUntil(reports: readonly MemberWritesKnownUntil[]): MemberWritesKnownUntil[] {
  return [...reports].sort((a, b) => (a.until ?? 0) - (b.until ?? 0) || (a.name < b.name ? -1 : 1));
}
