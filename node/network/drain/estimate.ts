/** How long copying takes under the operator's cap and hours, and how far that figure can be trusted. Pure. */
import { inBytes, inTime } from '../../../protocol/runtime/text/amounts.js';
import type { CopyLimits } from '../replication/allowance.js';
import { stretchedMs } from '../replication/hours.js';

export interface LimitsNow extends CopyLimits {
  /** Ms since 1970. */
  at: number;
  /** By `--now`. */
  isLifted: boolean;
}

/** Bytes to send, each copy counted: first copies go at any hour. */
export interface ToSend {
  first: number;
  further: number;
}

export interface Estimate {
  /** Null: no rate is known. */
  ms: number | null;
  /** Until everything has one copy elsewhere. New homes pass that on by themselves, which may end a drain sooner. */
  firstMs: number | null;
  bytesPerSecond: number | null;
  /** `capped-before`: measured under a cap that is lifted, so the line may be faster. */
  basis: 'measured' | 'cap' | 'capped-before' | 'unknown';
  /** The part of the time that is spent outside the hours; it is known without a rate, too. */
  waitMs: number;
  hours: string | null;
}

export function estimate({ first, further }: ToSend, measured: number | undefined, limits: LimitsNow): Estimate {
  const { bytesPerSecond, basis } = rateOf(measured, limits);
  const hours = limits.isLifted ? null : (limits.hours ?? null);
  const msOf = (bytes: number) => (bytesPerSecond ? Math.ceil((bytes * 1000) / bytesPerSecond) : Math.min(1, bytes));
  const [firstMs, furtherMs] = [msOf(first), msOf(further)];
  const waitMs = hours === null ? 0 : stretchedMs(hours, new Date(limits.at + firstMs), furtherMs) - furtherMs;
  const isKnown = bytesPerSecond !== null || first + further === 0;
  const times = isKnown ? { ms: firstMs + furtherMs + waitMs, firstMs } : { ms: null, firstMs: null };
  return { ...times, bytesPerSecond, basis, waitMs, hours };
}

/** A rate that was measured so near the cap is the cap's doing. */
const NEAR_CAP = 0.9;

function rateOf(
  measured: number | undefined,
  { maxBytesPerSecond: cap, isLifted }: LimitsNow,
): Pick<Estimate, 'bytesPerSecond' | 'basis'> {
  if (cap && !isLifted && (measured ?? cap) >= cap * NEAR_CAP) return { bytesPerSecond: cap, basis: 'cap' };
  if (!measured) return { bytesPerSecond: null, basis: 'unknown' };
  return { bytesPerSecond: measured, basis: cap && isLifted ? 'capped-before' : 'measured' };
}

/** What an operator should know beside the figure: nothing, where no cap and no hours bear on it. */
export function limitsText({ ms, firstMs, bytesPerSecond, basis, waitMs, hours }: Estimate): string[] {
  if (ms === 0) return [];
  if (basis === 'capped-before')
    return ['The rate was measured under the cap; without it, copying may be much faster.'];
  const lines: string[] = [];
  if (basis === 'cap') lines.push(`Copies keep to ${inBytes(bytesPerSecond ?? 0)}/s (replication.maxBytesPerSecond).`);
  if (waitMs > 0) lines.push(`Further copies wait ${inTime(waitMs)} for the hours ${hours} (replication.hours).`);
  if (lines.length === 0) return lines;
  if (ms === null || firstMs !== ms) {
    const first = firstMs ? `; the first copies take ${inTime(firstMs)}` : '';
    lines.push(`A drain ends sooner where new homes get further copies from other holders${first}.`);
  }
  return [...lines, '`galaxy-node drain --now` sets caps and hours aside.'];
}
