/**
 * Applies the bandwidth limits and hours to replication. A node that is stopping ignores the default limits, and
 * `drain --now` also ignores those that the administrator has set.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { ThroughputLimiter } from '../../../protocol/runtime/waiting/throttle.js';
import type { TransferRateLimiter } from './holders.js';
import { isWithinTimeWindow, MINUTE_MS } from './hours.js';

export interface ReplicationBandwidthLimits {
  /** The hours during which copies beyond the first are sent (see hours.ts). */
  hours?: string | null;
  /** The bandwidth limit for replication to all holders combined. */
  maxBytesPerSecond?: number | null;
  /** The bandwidth limit for replacing lost copies. Repairs also count against `maxBytesPerSecond`. */
  repairBytesPerSecond?: number | null;
  /**
   * The bandwidth limit while users send requests. Encrypting and verifying at full speed would slow down this node and
   * the gateway.
   */
  busyBytesPerSecond?: number | null;
}

/** Which limits are defaults that the administrator has not set. `maxBytesPerSecond` has no default. */
export type DefaultLimits = Readonly<Record<'repair' | 'busy', boolean>>;

export class ReplicationRateLimiter {
  /** Whether `drain --now` overrides all bandwidth limits and hours. */
  isUrgent = false;
  /** Whether the node is handing its data over before it stops, which lifts the default limits on sending. */
  isStopping = false;
  private lifted: DefaultLimits = { repair: false, busy: false };
  private all: ThroughputLimiter | undefined;
  private repairsOut: ThroughputLimiter | undefined;
  private busy: ThroughputLimiter | undefined;
  /** The earliest monotonic time at which the next repair fetch may start. */
  private fetchAtMs = 0;

  constructor(
    private readonly clock: Clock,
    private readonly limits: ReplicationBandwidthLimits,
    private readonly isBusy: () => boolean = () => false,
  ) {
    this.renew();
  }

  /**
   * Recreates the throttles after the limits have changed, dropping any accumulated delay. Rate limiters already
   * returned by `pacer` retain the old limits.
   */
  renew(): void {
    const { clock, limits } = this;
    this.fetchAtMs = 0;
    const throttle = (perSecond: number | null | undefined) =>
      perSecond ? new ThroughputLimiter(clock, perSecond) : undefined;
    this.all = throttle(limits.maxBytesPerSecond);
    this.repairsOut = throttle(limits.repairBytesPerSecond);
    this.busy = throttle(limits.busyBytesPerSecond);
  }

  beginStop(defaultLimits: DefaultLimits): void {
    this.isStopping = true;
    this.lifted = defaultLimits;
  }

  isOpen(): boolean {
    const { hours } = this.limits;
    return this.isUrgent || !hours || isWithinTimeWindow(hours, new Date(this.clock.now()));
  }

  /**
   * Returns the delay until the replication hours are next checked (each minute, as the clock may change), or undefined
   * if none are set.
   */
  nextLookMs(): number | undefined {
    return this.limits.hours ? MINUTE_MS - (this.clock.now() % MINUTE_MS) : undefined;
  }

  /**
   * Returns a rate limiter for a push to a peer, or undefined if no limit is set. Limits are checked per chunk, so
   * a stop or `drain --now` also speeds up a push in progress.
   */
  pacer(isRepair: boolean): TransferRateLimiter | undefined {
    const { all, busy } = this;
    const repair = isRepair ? this.repairsOut : undefined;
    if (all === undefined && busy === undefined && repair === undefined) return undefined;
    const take = async (throttles: readonly ThroughputLimiter[], bytes: number, signal?: AbortSignal) => {
      for (const throttle of throttles) await throttle.take(bytes, signal);
    };
    return (bytes, signal) => {
      const throttles = [
        this.lifted.busy || !this.isBusy() ? undefined : busy,
        this.lifted.repair ? undefined : repair,
        all,
      ].filter((one) => one !== undefined);
      return this.isUrgent || throttles.length === 0 ? undefined : take(throttles, bytes, signal);
    };
  }

  /**
   * Returns the delay until the next blob may be fetched for a repair. Blobs are fetched unthrottled, so the limit
   * applies on average.
   */
  fetchInMs(): number {
    return this.isUrgent ? 0 : Math.max(0, this.fetchAtMs - this.clock.monotonic());
  }

  /**
   * Counts the fetch of a blob for repair against the repair bandwidth limit, and returns a function that undoes this.
   * Failed fetches are undone; the fetch that completes the blob counts its full size.
   */
  chargeFetch(bytes: number): () => void {
    const { repairBytesPerSecond } = this.limits;
    const ms = repairBytesPerSecond && !this.isUrgent ? (bytes * 1000) / repairBytesPerSecond : 0;
    this.fetchAtMs = Math.max(this.fetchAtMs, this.clock.monotonic()) + ms;
    return () => {
      this.fetchAtMs -= ms;
    };
  }
}
