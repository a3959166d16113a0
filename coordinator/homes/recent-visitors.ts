/**
 * How many visitors without an account were sent to each node lately. A class that opens the network's address in the same
 * minute has signed up nowhere yet, and would all be sent to the same machine of its institution.
 */
import type { Clock } from '../../protocol/runtime/clock.js';

/** A visitor counts for the rest of her period and all of the next. */
const PERIOD_MS = 60_000;

export class RecentVisitors {
  private period = 0;
  /** By PeerId, so no larger than the registry. */
  private current = new Map<string, number>();
  private former = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  add(peer: string): void {
    this.turn();
    this.current.set(peer, (this.current.get(peer) ?? 0) + 1);
  }

  at(peer: string): number {
    this.turn();
    return (this.current.get(peer) ?? 0) + (this.former.get(peer) ?? 0);
  }

  private turn(): void {
    const period = Math.floor(this.clock.monotonic() / PERIOD_MS);
    if (period === this.period) return;
    this.former = period === this.period + 1 ? this.current : new Map();
    this.current = new Map();
    this.period = period;
  }
}
