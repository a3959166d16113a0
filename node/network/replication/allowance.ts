/** How much of the line copies of data may use, and when: the operator's caps and hours, unless a drain sets them aside. */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { Throttle } from '../../../protocol/runtime/waiting/throttle.js';
import type { Pacer } from './holders.js';
import { isWithin, MINUTE_MS } from './hours.js';

export interface CopyLimits {
  /** When more than the first copy is sent; see hours.ts. */
  hours?: string | null;
  /** To all holders together. */
  maxBytesPerSecond?: number | null;
  /** For copies that replace lost ones, within `maxBytesPerSecond`. */
  repairBytesPerSecond?: number | null;
  /** While users ask: encrypting and verifying at full speed takes the processors, here and at the gateway, that answer them. */
  busyBytesPerSecond?: number | null;
}

export class Allowance {
  /** `drain --now`: no cap and no hours hold. */
  isUrgent = false;
  private all: Throttle | undefined;
  private repairsOut: Throttle | undefined;
  private busy: Throttle | undefined;
  /** When the next fetch for a repair may begin. */
  private fetchAtMs = 0;

  constructor(
    private readonly clock: Clock,
    private readonly limits: CopyLimits,
    private readonly isBusy: () => boolean = () => false,
  ) {
    this.renew();
  }

  /** The limits have changed. What was owed under the former ones is forgotten; pacers that were given out keep them. */
  renew(): void {
    const { clock, limits } = this;
    this.fetchAtMs = 0;
    const throttle = (perSecond: number | null | undefined) => (perSecond ? new Throttle(clock, perSecond) : undefined);
    this.all = throttle(limits.maxBytesPerSecond);
    this.repairsOut = throttle(limits.repairBytesPerSecond);
    this.busy = throttle(limits.busyBytesPerSecond);
  }

  isOpen(): boolean {
    const { hours } = this.limits;
    return this.isUrgent || !hours || isWithin(hours, new Date(this.clock.now()));
  }

  /** The hours are looked at every minute, because clocks are set. Undefined: there are none. */
  nextLookMs(): number | undefined {
    return this.limits.hours ? MINUTE_MS - (this.clock.now() % MINUTE_MS) : undefined;
  }

  /** Decides anew for each part, so that a push under way speeds up when it becomes urgent. Undefined: no cap holds. */
  pacer(isRepair: boolean): Pacer | undefined {
    const always = [isRepair ? this.repairsOut : undefined, this.all].filter((one) => one !== undefined);
    const { busy } = this;
    if (always.length === 0 && busy === undefined) return undefined;
    const take = async (throttles: readonly Throttle[], bytes: number, signal?: AbortSignal) => {
      for (const throttle of throttles) await throttle.take(bytes, signal);
    };
    return (bytes, signal) => {
      const throttles = busy !== undefined && this.isBusy() ? [busy, ...always] : always;
      return this.isUrgent || throttles.length === 0 ? undefined : take(throttles, bytes, signal);
    };
  }

  /** Until the next blob may be fetched for a repair. It comes whole, so the cap holds on average. */
  fetchInMs(): number {
    return this.isUrgent ? 0 : Math.max(0, this.fetchAtMs - this.clock.monotonic());
  }

  /** Returns what takes the charge back. A fetch that fails keeps its chunks, and the one that ends the blob pays for all. */
  chargeFetch(bytes: number): () => void {
    const { repairBytesPerSecond } = this.limits;
    const ms = repairBytesPerSecond && !this.isUrgent ? (bytes * 1000) / repairBytesPerSecond : 0;
    this.fetchAtMs = Math.max(this.fetchAtMs, this.clock.monotonic()) + ms;
    return () => {
      this.fetchAtMs -= ms;
    };
  }
}
