/** A token bucket rate limiter per peer. */
import { TRACKED_PEERS_MAX } from './limits.js';

export class PeerRateLimiter {
  private readonly buckets = new Map<string, { left: number; at: number }>();

  constructor(private readonly options: { perMinute: number; peersMax?: number }) {}

  /** Consumes one token, and returns false if the peer has none left. `nowMs` must be monotonic. */
  take(peer: string, nowMs: number): boolean {
    const { perMinute } = this.options;
    const bucket = this.buckets.get(peer) ?? { left: perMinute, at: nowMs };
    const left = Math.min(perMinute, bucket.left + ((nowMs - bucket.at) / 60_000) * perMinute);
    const allowed = left >= 1;
    // Reinsert the bucket, so that the map stays in least-recently-used order.
    this.buckets.delete(peer);
    this.buckets.set(peer, { left: allowed ? left - 1 : left, at: nowMs });
    if (this.buckets.size > (this.options.peersMax ?? TRACKED_PEERS_MAX)) {
      const oldest = this.buckets.keys().next().value;
      if (oldest !== undefined) this.buckets.delete(oldest);
    }
    return allowed;
  }
}
