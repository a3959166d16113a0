/**
 * Remembers which servers have asked for a pause (`Retry-After`), so that other downloads do not prolong a rate limit.
 */
import { LruCache } from '../../protocol/runtime/lru-cache.js';

const HOSTS_MAX = 1000;
const PAUSE_MIN_MS = 1000;
/** A rate limit response within this time after a pause counts as part of the same series. */
const SERIES_GAP_MS = 60_000;

export interface RemoteHostRetryAfterPause {
  remainingMs: number;
  /** Time from the host's first consecutive rate limit response to the end of the current pause. */
  totalMs: number;
}

/** Tracks the rate limit pauses that hosts have requested. All times are monotonic. */
export class RetryAfterPausesByHost {
  private readonly pauses = new LruCache<string, { since: number; until: number }>(HOSTS_MAX);

  refused(host: string, pauseMs: number, now: number): void {
    const last = this.pauses.get(host);
    const since = last !== undefined && now <= last.until + SERIES_GAP_MS ? last.since : now;
    this.pauses.set(host, { since, until: Math.max(now + pauseMs, last?.until ?? now) });
  }

  /** Records a successful response, which ends the host's series of rejections. A newer pause stays in force. */
  served(host: string, now: number): void {
    const last = this.pauses.get(host);
    if (last !== undefined) last.since = now;
  }

  current(host: string, now: number): RemoteHostRetryAfterPause | undefined {
    const last = this.pauses.get(host);
    if (last === undefined || last.until <= now) return undefined;
    return { remainingMs: last.until - now, totalMs: last.until - last.since };
  }
}

/** Reads `Retry-After` (RFC 9110, 10.2.3). A date is compared with the response's `Date`, because clocks differ. */
export function parseRetryAfterHeaderMs(
  { 'retry-after': value = '', date = '' }: { 'retry-after'?: string | undefined; date?: string | undefined },
  now: number,
): number | undefined {
  const ms = /^\d+(\.\d+)?$/.test(value) ? Number(value) * 1000 : httpDate(value) - (httpDate(date) || now);
  return Number.isNaN(ms) ? undefined : Math.max(ms, PAUSE_MIN_MS);
}

/** All three date formats of HTTP begin with a weekday and are in GMT, but the oldest does not name its zone. */
function httpDate(text: string): number {
  if (!/^(mon|tue|wed|thu|fri|sat|sun)/i.test(text)) return Number.NaN;
  return Date.parse(text.endsWith('GMT') ? text : `${text} GMT`);
}
