/**
 * Tracks this node's leases, which determine the accounts that it is home to. A standalone node signs its own leases
 * with epoch 0. In a network the coordinator grants them. A grant is persisted before use, and so is any higher epoch
 * reported for another node.
 * An account created before joining stays on epoch 0 until the directory accepts it (`grant`), even if its e-mail
 * address is in use on another node: accounts are never merged by address.
 * The same rows record two tasks that homes.ts must resume after a crash: completing a takeover (`arriving`) and
 * sending unreplicated entries to the new home (`given`).
 */
import { z } from 'zod';
import type { AccountLogWriteLease, AccountLogWriteLeaseSource } from '../../protocol/log/account-log.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import { Listeners } from '../../protocol/runtime/waiting/listeners.js';

const NS_HELD = 'lease.held';
const NS_GONE = 'lease.gone';

const held = z.object({
  epoch: z.number().int().nonnegative(),
  token: z.string(),
  arriving: z.boolean().default(false),
});
const gone = z.object({
  epoch: z.number().int().nonnegative(),
  home: z.string(),
  /** Whether the new home node has received all of this node's entries for the account. */
  given: z.boolean().default(false),
});
type LostLease = z.output<typeof gone>;
type HeldLease = AccountLogWriteLease & { arriving: boolean };

export class HeldAccountLeases implements AccountLogWriteLeaseSource, LifecycleService {
  private readonly held = new Map<string, HeldLease>();
  private readonly gone = new Map<string, LostLease>();
  /** Lease grants that are still being written to disk. */
  private readonly granting = new Map<string, { epoch: number; granted: Promise<boolean> }>();
  /** Accounts whose lease was lost, but whose loss could not be written to disk. */
  private readonly unsaved = new Set<string>();
  private readonly listeners = new Listeners<string>();

  constructor(
    private readonly deps: {
      store: KeyValueStore;
      /** Source of the self-signed leases of this node. */
      own: AccountLogWriteLeaseSource;
      /**
       * Whether this node is home to the account without a grant: it is standalone, or created the account before
       * joining.
       */
      isOwn: (account: string) => boolean;
      /** Whether the account was erased. An erased account has no lease and is never granted one. */
      isErased: (account: string) => boolean;
    },
  ) {}

  async start(): Promise<void> {
    for await (const [account, bytes] of this.deps.store.iterate(NS_HELD)) {
      this.held.set(account, { account, ...held.parse(parseStoredJson(bytes)) });
    }
    for await (const [account, bytes] of this.deps.store.iterate(NS_GONE))
      this.gone.set(account, gone.parse(parseStoredJson(bytes)));
  }

  current(account: string): AccountLogWriteLease | undefined {
    if (this.deps.isErased(account)) return undefined;
    const lease = this.held.get(account);
    if (lease !== undefined) return lease;
    if (this.gone.has(account) || !this.deps.isOwn(account)) return undefined;
    return this.deps.own.current(account);
  }

  /** Returns the last known home node and epoch of an account that moved away. */
  movedTo(account: string): { epoch: number; home: string } | undefined {
    const known = this.held.has(account) ? undefined : this.gone.get(account);
    return known && { epoch: known.epoch, home: known.home };
  }

  /** Returns the accounts for which the coordinator has granted this node a lease. */
  accounts(): string[] {
    return [...this.held.keys()];
  }

  /** Returns the highest known lease epoch of the account, or -1 if there is none. */
  knownEpoch(account: string): number {
    if (this.deps.isErased(account)) return Number.POSITIVE_INFINITY;
    return Math.max(
      this.held.get(account)?.epoch ?? -1,
      this.gone.get(account)?.epoch ?? -1,
      this.granting.get(account)?.epoch ?? -1,
    );
  }

  /**
   * Stores a lease that makes this node the account's home. Returns false for a stale epoch, and true if the lease is
   * new or already held. `arriving` marks the takeover as unfinished until `arrived` is called.
   */
  async grant(account: string, epoch: number, token: string, arriving = false): Promise<boolean> {
    if (this.held.get(account)?.epoch === epoch && this.knownEpoch(account) === epoch) return true;
    const before = this.granting.get(account);
    if (before?.epoch === epoch) return before.granted;
    if (epoch <= this.knownEpoch(account)) return false;
    const pending = { epoch, granted: this.grantNow(account, epoch, token, arriving) };
    this.granting.set(account, pending);
    try {
      return await pending.granted;
    } finally {
      if (this.granting.get(account) === pending) this.granting.delete(account);
    }
  }

  private async grantNow(account: string, epoch: number, token: string, arriving: boolean): Promise<boolean> {
    await this.deps.store.commit([
      { ns: NS_HELD, key: account, value: JSON.stringify({ epoch, token, arriving }) },
      { ns: NS_GONE, key: account, delete: true },
    ]);
    // Another node got a higher epoch during the commit. That change is queued for the disk after this one.
    if (this.knownEpoch(account) > epoch) return false;
    this.gone.delete(account);
    this.unsaved.delete(account);
    this.held.set(account, { account, epoch, token, arriving });
    this.emit(account);
    return true;
  }

  /** Returns the leases of accounts that this node has not finished taking over. */
  arriving(): AccountLogWriteLease[] {
    return [...this.held.values()].filter(({ arriving }) => arriving);
  }

  isArriving(account: string): boolean {
    return this.held.get(account)?.arriving ?? false;
  }

  /** Marks the takeover of the account under this epoch as complete. */
  async arrived(account: string, epoch: number): Promise<void> {
    while (this.granting.has(account)) await this.waitForGrant(account);
    const lease = this.held.get(account);
    if (lease?.epoch !== epoch || !lease.arriving) return;
    lease.arriving = false;
    const { token } = lease;
    await this.deps.store.commit([{ ns: NS_HELD, key: account, value: JSON.stringify({ epoch, token }) }]);
  }

  /** Gives up the lease because another node became the home at `epoch`. Returns false for a stale epoch. */
  async lose(account: string, epoch: number, home: string): Promise<boolean> {
    const isRetry = this.unsaved.has(account) && this.knownEpoch(account) === epoch;
    if (epoch <= this.knownEpoch(account) && !isRetry) return false;
    this.unsaved.delete(account);
    // Update memory first, so that writes to the account stop immediately even if the commit fails.
    this.held.delete(account);
    this.gone.set(account, { epoch, home, given: false });
    if (!isRetry) this.emit(account);
    try {
      await this.deps.store.commit([
        { ns: NS_HELD, key: account, delete: true },
        { ns: NS_GONE, key: account, value: JSON.stringify({ epoch, home, given: false }) },
      ]);
    } catch (error) {
      if (this.knownEpoch(account) === epoch) this.unsaved.add(account);
      throw error;
    }
    return true;
  }

  /** Returns the accounts that moved away and whose new home may still lack entries from this node. */
  toGive(): { account: string; epoch: number; home: string }[] {
    return [...this.gone]
      .filter(([, { given }]) => !given)
      .map(([account, { epoch, home }]) => ({ account, epoch, home }));
  }

  /** Records whether the home node of `epoch` has received all of this node's entries for the account. */
  async given(account: string, epoch: number, given = true): Promise<void> {
    while (this.granting.has(account)) await this.waitForGrant(account);
    const known = this.gone.get(account);
    if (known?.epoch !== epoch || known.given === given) return;
    known.given = given;
    await this.deps.store.commit([{ ns: NS_GONE, key: account, value: JSON.stringify(known) }]);
  }

  async erase(account: string): Promise<void> {
    this.held.delete(account);
    this.gone.delete(account);
    this.emit(account);
    await this.deps.store.commit([NS_HELD, NS_GONE].map((ns) => ({ ns, key: account, delete: true })));
  }

  onChange(listener: (account: string) => void): () => void {
    return this.listeners.add(listener);
  }

  /** Waits for the grant that is being saved, whose rows a write based on the older lease would replace. */
  private async waitForGrant(account: string): Promise<void> {
    await this.granting.get(account)?.granted.catch(() => {});
  }

  private emit(account: string): void {
    this.listeners.tell(account);
  }
}
