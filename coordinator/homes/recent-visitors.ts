/**
 * Counts the anonymous users recently routed to each node. Without this, a class that arrives within one minute would
 * all be sent to the same node of their institution.
 */
import type { Clock } from '../../protocol/runtime/clock.js';

/**
 * Length of a period for counting the anonymous users routed to each node. A user counts for the rest of the current
 * period and all of the next.
 */
const PERIOD_MS = 60_000;

export class RecentAnonymousUsersPerNode {
  private period = 0;
  /** PeerId → number of anonymous users in the current period. */
  private current = new Map<string, number>();
  private former = new Map<string, number>();

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  add(peer: string): void {
    this.rotate();
    this.current.set(peer, (this.current.get(peer) ?? 0) + 1);
  }

  at(peer: string): number {
    this.rotate();
    return (this.current.get(peer) ?? 0) + (this.former.get(peer) ?? 0);
  }

  private rotate(): void {
    const period = Math.floor(this.clock.monotonic() / PERIOD_MS);
    if (period === this.period) return;
    this.former = period === this.period + 1 ? this.current : new Map();
    this.current = new Map();
    this.period = period;
  }
}
