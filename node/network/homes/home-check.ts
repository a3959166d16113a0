/**
 * A node that comes back does not know which accounts went elsewhere until the coordinator has said so, which takes a while where
 * there are many. Until then nobody is served an old view of an account. Each is here as soon as the coordinator has confirmed it.
 * While the coordinator is away, what this node has is what counts, until a member shows a newer lease (failover/own-leases.ts).
 */
import { type Waited, waited } from '../../../protocol/runtime/waiting/waited.js';
import type { HeldLeases } from '../../accounts/held-leases.js';

export class HomeCheck {
  /** Since this node came back: what the coordinator has confirmed, and who waits for the rest. */
  private running: { confirmed: Set<string>; waiting: Map<string, Waited> } | undefined;
  private readonly first = waited();

  constructor(private readonly leases: Pick<HeldLeases, 'current'>) {}

  get firstEnded(): Promise<void> {
    return this.first.ended;
  }

  begin(): void {
    this.running ??= { confirmed: new Set(), waiting: new Map() };
  }

  /** False when no check runs, or the word is about another lease than the one held. */
  confirm(account: string, epoch: number | undefined): boolean {
    if (this.running === undefined || epoch === undefined) return false;
    if (this.leases.current(account)?.epoch !== epoch) return false;
    this.running.confirmed.add(account);
    this.lookAgain(account);
    return true;
  }

  end(): void {
    const { running } = this;
    this.running = undefined;
    for (const { end } of running?.waiting.values() ?? []) end();
    this.first.end();
  }

  /** Granted by the coordinator and not confirmed since it was away; what this node made by itself is its own. */
  isUnchecked(account: string): boolean {
    const { running } = this;
    return running !== undefined && !running.confirmed.has(account) && this.leases.current(account)?.epoch !== 0;
  }

  /** Resolves when more is known of the account. Undefined when no check runs. */
  next(account: string): Promise<void> | undefined {
    if (this.running === undefined) return undefined;
    const one = this.running.waiting.get(account) ?? waited();
    this.running.waiting.set(account, one);
    return one.ended;
  }

  lookAgain(account: string): void {
    const one = this.running?.waiting.get(account);
    this.running?.waiting.delete(account);
    one?.end();
  }
}
