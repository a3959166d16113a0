/**
 * All leases under which this node may write: as a home and as a temporary home. The log, jobs and sign-in use this
 * source. Operations reserved for a real home (merges, handovers) use `HeldAccountLeases`, which excludes failed-over
 * accounts.
 * A failed-over account is recorded on disk from before its first entry until its home has all entries. The lease
 * itself is only in memory, so after a restart the node decides again whether it is needed.
 */
import type { AccountLogWriteLease, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';

const NS = 'lease.guest';

export class HomeAndTemporaryHomeLeases implements AccountLogWriteLeaseSource, LifecycleService {
  /** Maps each failed-over account to the PeerId of its real home node. */
  private readonly homes = new Map<string, string>();
  private readonly leases = new Map<string, AccountLogWriteLease>();
  private readonly listeners = new Listeners<string>();
  private release: (() => void) | undefined;

  constructor(
    private readonly deps: {
      store: KeyValueStore;
      held: Pick<HeldAccountLeases, 'current' | 'onChange'>;
      isErased: (account: string) => boolean;
    },
  ) {}

  async start(): Promise<void> {
    const { store, held } = this.deps;
    for await (const [account, home] of store.iterate(NS)) this.homes.set(account, Buffer.from(home).toString());
    // Any lease change from the coordinator ends this node's role as the account's temporary home.
    this.release = held.onChange((account) => this.close(account));
  }

  async stop(): Promise<void> {
    this.release?.();
  }

  current(account: string): AccountLogWriteLease | undefined {
    if (this.deps.isErased(account)) return undefined;
    return this.deps.held.current(account) ?? this.leases.get(account);
  }

  isOpen(account: string): boolean {
    return this.leases.has(account);
  }

  /** The failed-over accounts whose home may still lack entries written on this node, each with its home's PeerId. */
  get owed(): ReadonlyMap<string, string> {
    return this.homes;
  }

  async open(lease: AccountLogWriteLease, home: string): Promise<void> {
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

  /** Removes the record of a failed-over account once its home has all entries. */
  async forget(account: string): Promise<void> {
    await this.deps.store.commit([{ ns: NS, key: account, delete: true }]);
    this.homes.delete(account);
  }

  onChange(listener: (account: string) => void): () => void {
    return this.listeners.add(listener);
  }
}
