/** A token bucket rate limiter per peer. */

import { LruCache } from '../runtime/lru-cache.js';
import { TRACKED_PEERS_MAX } from './limits.js';

export class PeerRateLimiter {
  private readonly buckets: LruCache<string, { left: number; at: number }>;

  constructor(private readonly options: { perMinute: number; peersMax?: number }) {
    this.buckets = new LruCache(options.peersMax ?? TRACKED_PEERS_MAX);
  }

  /** Consumes one token, and returns false if the peer has none left. `nowMs` must be monotonic. */
  take(peer: string, nowMs: number): boolean {
    const { perMinute } = this.options;
    const bucket = this.buckets.get(peer) ?? { left: perMinute, at: nowMs };
    const left = Math.min(perMinute, bucket.left + ((nowMs - bucket.at) / 60_000) * perMinute);
    const allowed = left >= 1;
    this.buckets.set(peer, { left: allowed ? left - 1 : left, at: nowMs });
    return allowed;
  }
}
