/** Estimates how long a drain's replication takes under the configured bandwidth limit and hours. */
import { formatBytes, formatDuration } from '../../../protocol/runtime/text/amounts.js';
import { getCompletionMsInDailyWindow } from '../replication/hours.js';
import type { ReplicationBandwidthLimits } from '../replication/rate-limiter.js';

export interface EffectiveReplicationLimits extends ReplicationBandwidthLimits {
  /** The time at which copying would start, in ms since the Unix epoch. */
  at: number;
  /** Whether `drain --now` overrides the bandwidth limit and the replication hours. */
  isLifted: boolean;
}

/**
 * Bytes to send, counting every copy. First copies are sent at any time, further ones only during the replication
 * hours.
 */
export interface BytesToReplicate {
  first: number;
  further: number;
}

export interface ReplicationTimeEstimate {
  /** The estimated duration of the drain's replication, or null if no transfer rate is known. */
  ms: number | null;
  /**
   * Estimated time until every blob has one copy elsewhere. New homes then replicate too, which may shorten the drain.
   */
  firstMs: number | null;
  bytesPerSecond: number | null;
  /**
   * Where the transfer rate comes from. `capped-before`: measured under a limit that is now lifted, so it may be too
   * low.
   */
  basis: 'measured' | 'cap' | 'capped-before' | 'unknown';
  /** The time spent waiting outside the replication hours. Known even without a transfer rate. */
  waitMs: number;
  hours: string | null;
}

export function estimateReplicationTime(
  { first, further }: BytesToReplicate,
  measured: number | undefined,
  limits: EffectiveReplicationLimits,
): ReplicationTimeEstimate {
  const { bytesPerSecond, basis } = chooseRate(measured, limits);
  const hours = limits.isLifted ? null : (limits.hours ?? null);
  const msOf = (bytes: number) => (bytesPerSecond ? Math.ceil((bytes * 1000) / bytesPerSecond) : Math.min(1, bytes));
  const [firstMs, furtherMs] = [msOf(first), msOf(further)];
  const waitMs =
    hours === null ? 0 : getCompletionMsInDailyWindow(hours, new Date(limits.at + firstMs), furtherMs) - furtherMs;
  const isKnown = bytesPerSecond !== null || first + further === 0;
  const times = isKnown ? { ms: firstMs + furtherMs + waitMs, firstMs } : { ms: null, firstMs: null };
  return { ...times, bytesPerSecond, basis, waitMs, hours };
}

/** Fraction of the bandwidth limit above which a measured rate is assumed to be caused by the limit. */
const NEAR_CAP = 0.9;

function chooseRate(
  measured: number | undefined,
  { maxBytesPerSecond: cap, isLifted }: EffectiveReplicationLimits,
): Pick<ReplicationTimeEstimate, 'bytesPerSecond' | 'basis'> {
  if (cap && !isLifted && (measured ?? cap) >= cap * NEAR_CAP) return { bytesPerSecond: cap, basis: 'cap' };
  if (!measured) return { bytesPerSecond: null, basis: 'unknown' };
  return { bytesPerSecond: measured, basis: cap && isLifted ? 'capped-before' : 'measured' };
}

/** Returns notes for the operator on how the bandwidth limit and hours affect an estimate. Empty if they do not. */
export function describeReplicationLimits({
  ms,
  firstMs,
  bytesPerSecond,
  basis,
  waitMs,
  hours,
}: ReplicationTimeEstimate): string[] {
  if (ms === 0) return [];
  if (basis === 'capped-before')
    return ['The transfer rate was measured under the bandwidth limit; without the limit, copying may be much faster.'];
  const lines: string[] = [];
  if (basis === 'cap')
    lines.push(`Copying is limited to ${formatBytes(bytesPerSecond ?? 0)}/s (replication.maxBytesPerSecond).`);
  if (waitMs > 0)
    lines.push(
      `Additional copies are sent only during ${hours} (replication.hours), which adds ${formatDuration(waitMs)}.`,
    );
  if (lines.length === 0) return lines;
  if (ms === null || firstMs !== ms) {
    const first = firstMs ? `; the first copies take ${formatDuration(firstMs)}` : '';
    lines.push(
      `The drain may finish sooner, because the accounts' new home nodes also arrange additional copies${first}.`,
    );
  }
  return [...lines, '`galaxy-node drain --now` ignores the bandwidth limits and the replication hours.'];
}
