/**
 * Holds back each account after a restart or reconnection until the coordinator confirms that it has not moved, so that
 * no user sees stale data. With many accounts that takes a while, so each is served as soon as it is confirmed. If the
 * coordinator is down, the local leases apply until a member shows a newer one (failover/own-leases.ts).
 */
import { createDeferred, type Deferred } from '../../../protocol/runtime/waiting/deferred.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';

export class HomeLeaseConfirmationGate {
  /**
   * State of the running check of leases with the coordinator: the accounts confirmed so far, and the requests that
   * wait for unconfirmed accounts.
   */
  private running: { confirmed: Set<string>; waiting: Map<string, Deferred> } | undefined;
  private readonly first = createDeferred();

  constructor(private readonly leases: Pick<HeldAccountLeases, 'current'>) {}

  get firstEnded(): Promise<void> {
    return this.first.ended;
  }

  begin(): void {
    this.running ??= { confirmed: new Set(), waiting: new Map() };
  }

  /**
   * Records that the coordinator confirmed this node as the account's home. Returns false if no lease check is running
   * or `epoch` is not that of the held lease.
   */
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

  /** Whether the account's lease still awaits the coordinator's confirmation. Local leases (epoch 0) need none. */
  isUnchecked(account: string): boolean {
    const { running } = this;
    return running !== undefined && !running.confirmed.has(account) && this.leases.current(account)?.epoch !== 0;
  }

  /**
   * Returns a promise that resolves when the account's confirmation status may have changed, or undefined if leases are
   * not being checked with the coordinator.
   */
  next(account: string): Promise<void> | undefined {
    if (this.running === undefined) return undefined;
    const one = this.running.waiting.get(account) ?? createDeferred();
    this.running.waiting.set(account, one);
    return one.ended;
  }

  /** Wakes the requests that wait for this account, so that they recheck its status. */
  lookAgain(account: string): void {
    const one = this.running?.waiting.get(account);
    this.running?.waiting.delete(account);
    one?.end();
  }
}
