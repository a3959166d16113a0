/**
 * Reads accounts whose home is another node. This node stores a copy of the owner's log and revalidates it before a
 * read, unless it did so in the last few seconds. Members may read each other's logs
 * (docs/design/decisions/011-members-read.md). Requests are not proxied to the owner's home, because that node would
 * have to trust this one about the caller's identity, and could not respond while it is down.
 */

import { PUBLISHED_RECORDS_INDEX_KEY } from '../../../protocol/account/kind.js';
import type { AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { runWithTimeout, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { UserDirectoryAccount } from '../../accounts/directory.js';
import { remoteAccountReadErrors } from '../../data/sharing/errors.js';
import type { OtherNodeSharedItemAccess, OwnerLookupBudget } from '../../data/sharing/owners.js';
import type { AccountLogTransport } from './log-collector.js';

export interface RemoteAccountReaderDeps {
  self: string;
  directory: {
    byId(account: string): Promise<UserDirectoryAccount | undefined>;
    ownerOf(id: string): Promise<string | undefined>;
    sharedWith(account: string): Promise<string[]>;
    published(): Promise<string[]>;
  };
  leases: AccountLogWriteLeaseSource;
  /** Checks a lease that this node held before it started. Programs written against 0.3.0 may omit it. */
  formerLeases: {
    isInDoubt(account: string): boolean;
    /** Returns whether the lease still holds. A superseded lease is dropped. */
    verify(account: string): Promise<boolean>;
  };
  courier: Pick<AccountLogTransport, 'pull'>;
  /**
   * Updates the local copy of a log and returns whether it is current. If absent, only the home node is queried.
   * Programs written against 0.2.0 may omit it.
   */
  check: (account: string) => Promise<boolean>;
  /** Queries the members for the account that has this public name. */
  named?: (username: string) => Promise<string | undefined>;
  /** Programs written against 0.2.0 may omit it. */
  placement: Pick<DataPlacementPolicy, 'learn' | 'mayPlace' | 'require'>;
  clock: Clock;
}

/** How long a freshness check of a log is reused, so that the many requests of one page share it. */
const FRESH_MS = 3000;
/** How long a freshness check is reused for listings, which cover many accounts. */
const LIST_FRESH_MS = 5000;
/** Maximum age of a freshness check on which a response may be based, measured from the check's start. */
const AGE_MAX_MS = 10_000;
/** How long a listing waits for its freshness checks. Leaves time to query the log partners of a hung home node. */
const LIST_WAIT_MS = 5000;
const REFRESH_WAIT_MS = 3000;
const CACHED_CHECKS_MAX = 10_000;
/** Rate limit of owner lookups, so that requests for nonexistent ids cannot overload the directory. */
const LOOKUPS_PER_MINUTE = 6000;
const CONCURRENT_CHECKS_MAX = 32;

interface Check {
  /** Monotonic time at which this node started checking that its copy of the account log is current. */
  at: number;
  isRunning: boolean;
  isCurrent: Promise<boolean>;
}

export class RemoteAccountReader implements OtherNodeSharedItemAccess {
  private readonly checks = new LruCache<string, Check>(CACHED_CHECKS_MAX);
  private publishers: { at: number; owners: Promise<string[]> } | undefined;
  private readonly lookups = new Map<OwnerLookupBudget, { since: number; count: number }>();

  constructor(private readonly deps: RemoteAccountReaderDeps) {}

  async ownerOf(id: string, budget: OwnerLookupBudget = 'items'): Promise<string | undefined> {
    const now = this.deps.clock.monotonic();
    let used = this.lookups.get(budget) ?? { since: 0, count: 0 };
    if (now - used.since > 60_000) used = { since: now, count: 0 };
    this.lookups.set(budget, used);
    used.count += 1;
    if (used.count > LOOKUPS_PER_MINUTE) return undefined;
    return this.deps.directory.ownerOf(id).catch((cause: unknown) => {
      throw remoteAccountReadErrors('unconfirmed', {}, { cause });
    });
  }

  async named(username: string): Promise<string | undefined> {
    return this.deps.named?.(username);
  }

  /**
   * Returns the accounts that share items with the given account or with everybody, or undefined if the lookup fails.
   */
  async ownersShowing(audience: string): Promise<string[] | undefined> {
    const owners =
      audience === PUBLISHED_RECORDS_INDEX_KEY ? this.published() : this.deps.directory.sharedWith(audience);
    return owners.catch(() => undefined);
  }

  async refreshSharedWith(account: string): Promise<void> {
    await this.currentAmong((await this.ownersShowing(account)) ?? [], REFRESH_WAIT_MS);
  }

  refreshPublished(): Promise<void> {
    return this.refreshSharedWith(PUBLISHED_RECORDS_INDEX_KEY);
  }

  async refresh(account: string, freshMs = FRESH_MS): Promise<void> {
    await this.isCurrent(account, freshMs);
  }

  async confirm(account: string, { readsAll }: { readsAll?: boolean | undefined } = {}): Promise<void> {
    if (await (readsAll ? this.isCurrent(account, FRESH_MS) : this.mayShow(account, FRESH_MS))) return;
    await this.deps.placement?.require(account, this.deps.self);
    throw remoteAccountReadErrors('unconfirmed');
  }

  isForbidden(account: string): boolean {
    return this.deps.placement?.mayPlace(account, this.deps.self) === false;
  }

  /**
   * Returns the given accounts whose local copy is confirmed to be current. All checks share the one deadline `waitMs`.
   */
  async currentAmong(accounts: readonly string[], waitMs = LIST_WAIT_MS): Promise<Set<string>> {
    const { clock } = this.deps;
    const until = clock.monotonic() + waitMs;
    const current = new Set(accounts.filter((account) => this.isServedHere(account) && !this.isInDoubt(account)));
    const left = accounts.filter((account) => !current.has(account)).values();
    const work = async () => {
      for (const account of left) {
        if (clock.monotonic() >= until) return;
        if (await this.mayShow(account, LIST_FRESH_MS)) current.add(account);
      }
    };
    await waitAtMost(clock, waitMs, Promise.all(Array.from({ length: CONCURRENT_CHECKS_MAX }, work)));
    return new Set(current);
  }

  private published(): Promise<string[]> {
    const now = this.deps.clock.monotonic();
    if (this.publishers === undefined || now - this.publishers.at >= LIST_FRESH_MS) {
      this.publishers = { at: now, owners: this.deps.directory.published() };
    }
    return this.publishers.owners;
  }

  private isServedHere(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  private isInDoubt(account: string): boolean {
    return this.deps.formerLeases?.isInDoubt(account) ?? false;
  }

  /** A restarted node may hold a lease that is no longer valid, and so miss a withdrawal at the account's new home. */
  private mayShow(account: string, freshMs: number): Promise<boolean> {
    if (!this.isInDoubt(account)) return this.isCurrent(account, freshMs);
    return this.deps.formerLeases
      .verify(account)
      .then((holds) => holds || (!this.isServedHere(account) && this.isCurrent(account, freshMs)));
  }

  private async isCurrent(account: string, freshMs: number): Promise<boolean> {
    if (this.isServedHere(account)) return true;
    await this.deps.placement?.learn(account);
    if (this.isForbidden(account)) return false;
    const now = this.deps.clock.monotonic();
    const known = this.checks.get(account);
    if (known && now - known.at < (known.isRunning && freshMs > 0 ? AGE_MAX_MS : freshMs)) return known.isCurrent;
    const isCurrent = (this.deps.check?.(account) ?? this.pullFromHome(account)).catch(() => false);
    const check = { at: now, isRunning: true, isCurrent };
    this.checks.set(account, check);
    await isCurrent;
    check.isRunning = false;
    return isCurrent;
  }

  private async pullFromHome(account: string): Promise<boolean> {
    const { self, directory, courier, clock } = this.deps;
    const home = (await directory.byId(account))?.home;
    if (home === undefined || home === self) return false;
    await runWithTimeout(clock, AGE_MAX_MS, undefined, (limit) => courier.pull(home, account, limit));
    return true;
  }
}
