/** Estimates the speed of the link to each peer from the transfers with it. */
import type { Clock } from '../runtime/clock.js';
import { LruCache } from '../runtime/lru-cache.js';

/** Smaller transfers mostly measure latency. */
const MEASURED_BYTES_MIN = 2 ** 20;
const PEERS_MAX = 1024;
/** The weight that earlier transfers keep when a link that was idle carries a new one. */
const EARLIER_WEIGHT = 0.7;
/** The transfer time after which earlier transfers have half their weight, even on a link that is never idle. */
const HALF_LIFE_MS = 30_000;

/** Weighted totals of a link's transfers, and the latest period in which it was busy. */
interface LinkTotals {
  bytes: number;
  ms: number;
  fromMs: number;
  untilMs: number;
}

export class LinkSpeeds {
  private readonly links = new LruCache<string, LinkTotals>(PEERS_MAX);
  private overall: LinkTotals | undefined;

  /** With a clock, concurrent transfers count as sharing the link. Without one, each counts as if it ran alone. */
  constructor(private readonly clock?: Pick<Clock, 'monotonic'>) {}

  /** Records a transfer in either direction that has just ended. Small transfers are ignored. */
  record(peer: string, bytes: number, ms: number): void {
    if (!(bytes >= MEASURED_BYTES_MIN && ms >= 0 && Number.isFinite(bytes + ms))) return;
    const now = this.clock?.monotonic();
    this.links.set(peer, addTransfer(this.links.get(peer), bytes, ms, now));
    this.overall = addTransfer(this.overall, bytes, ms, now);
  }

  /** Returns the speed to a peer, or else the speed over all peers. Undefined until a transfer has been measured. */
  bytesPerSecond(peer?: string): number | undefined {
    const totals = (peer === undefined ? undefined : this.links.get(peer)) ?? this.overall;
    return totals && Math.round((totals.bytes * 1000) / Math.max(1, totals.ms));
  }
}

function addTransfer(earlier: LinkTotals | undefined, bytes: number, ms: number, now: number | undefined): LinkTotals {
  const untilMs = now ?? ms;
  const fromMs = untilMs - ms;
  if (earlier === undefined) return { bytes, ms, fromMs, untilMs };
  const isConcurrent = now !== undefined && fromMs < earlier.untilMs;
  const addedMs = isConcurrent ? untilMs - earlier.untilMs + Math.max(0, earlier.fromMs - fromMs) : ms;
  const weight = (isConcurrent ? 1 : EARLIER_WEIGHT) * 0.5 ** (addedMs / HALF_LIFE_MS);
  return {
    bytes: earlier.bytes * weight + bytes,
    ms: earlier.ms * weight + addedMs,
    fromMs: isConcurrent ? Math.min(fromMs, earlier.fromMs) : fromMs,
    untilMs,
  };
}
