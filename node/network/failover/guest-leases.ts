/**
 * All leases under which this node may write: those of accounts at home here, and those of its guests. The log, jobs and
 * sign-ins ask this; whatever only a home may do (merges, hand-overs) asks `HeldLeases` and never sees a guest.
 *
 * A guest is noted on disk before its first entry, and stays noted until its home has all of them. The lease itself is in
 * memory: after a restart the node finds out anew whether it is still needed.
 */
import type { LeaseSource, WriteLease } from '../../../protocol/log/account-log.js';
import type { Part } from '../../../protocol/runtime/lifecycle.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { HeldLeases } from '../../accounts/held-leases.js';

const NS = 'lease.guest';

export class GuestLeases implements LeaseSource, Part {
  /** Account → PeerId of the home for which this node stands in, or stood in. */
  private readonly homes = new Map<string, string>();
  private readonly leases = new Map<string, WriteLease>();
  private readonly listeners = new Listeners<string>();
  private release: (() => void) | undefined;

  constructor(
    private readonly deps: {
      store: Store;
      held: Pick<HeldLeases, 'current' | 'onChange'>;
      isErased?: (account: string) => boolean;
    },
  ) {}

  async start(): Promise<void> {
    const { store, held } = this.deps;
    for await (const [account, home] of store.iterate(NS)) this.homes.set(account, Buffer.from(home).toString());
    // Whatever the coordinator says of an account ends the stay.
    this.release = held.onChange((account) => this.close(account));
  }

  async stop(): Promise<void> {
    this.release?.();
  }

  current(account: string): WriteLease | undefined {
    if (this.deps.isErased?.(account)) return undefined;
    return this.deps.held.current(account) ?? this.leases.get(account);
  }

  isOpen(account: string): boolean {
    return this.leases.has(account);
  }

  /** Guests whose home may lack something that was written here, with that home. */
  get owed(): ReadonlyMap<string, string> {
    return this.homes;
  }

  async open(lease: WriteLease, home: string): Promise<void> {
    const { account } = lease;
    await this.deps.store.commit([{ ns: NS, key: account, value: home }]);
    this.homes.set(account, home);
    if (this.deps.held.current(account) !== undefined) return;
    this.leases.set(account, lease);
    this.listeners.tell(account);
  }

  close(account: string): void {
    this.leases.delete(account);
    this.listeners.tell(account);
  }

  /** The home has everything. */
  async forget(account: string): Promise<void> {
    await this.deps.store.commit([{ ns: NS, key: account, delete: true }]);
    this.homes.delete(account);
  }

  onChange(listener: (account: string) => void): () => void {
    return this.listeners.add(listener);
  }
}
