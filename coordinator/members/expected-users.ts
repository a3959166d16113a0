/** Tracks users who were routed to a node but have not arrived yet, so that routing can count them as load. */
import type { Clock } from '../../protocol/runtime/clock.js';

/** A user who was routed to a node but has not arrived within this time no longer counts towards its load. */
const EXPECTED_MS = 30_000;
const EXPECTED_MAX = 10_000;

export class RoutedUsersNotYetArrived {
  /** Account → when its user was routed to the node, and the user's expected load as a number of queued jobs. */
  private readonly sent = new Map<string, { at: number; weight: number }>();
  private weights = 0;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /** The total load of the users routed to this node who have not arrived yet, as a number of queued jobs. */
  get size(): number {
    return this.weights;
  }

  add(account: string, weight = this.sent.get(account)?.weight ?? 1): void {
    this.arrived(account);
    if (this.sent.size >= EXPECTED_MAX) return;
    this.sent.set(account, { at: this.clock.monotonic(), weight });
    this.weights += weight;
  }

  arrived(account: string): void {
    this.weights -= this.sent.get(account)?.weight ?? 0;
    this.sent.delete(account);
  }

  forgetOld(): void {
    const now = this.clock.monotonic();
    for (const [account, { at }] of this.sent) if (now - at > EXPECTED_MS) this.arrived(account);
  }
}
