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
import { waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { UserDirectoryAccount } from '../../accounts/directory.js';
import { remoteAccountReadErrors } from '../../data/sharing/errors.js';
import type { OtherNodeSharedItemAccess, OwnerLookupBudget, OwnerSearchOptions } from '../../data/sharing/owners.js';

export interface RemoteAccountReaderDeps {
  self: string;
  directory: {
    byId(account: string): Promise<UserDirectoryAccount | undefined>;
    ownerOf(id: string): Promise<string | undefined>;
    sharedWith(account: string, search?: OwnerSearchOptions): Promise<string[]>;
    published(search?: OwnerSearchOptions): Promise<string[]>;
  };
  leases: AccountLogWriteLeaseSource;
  /** Checks a lease that this node held before it started. */
  formerLeases: {
    isInDoubt(account: string): boolean;
    /** Returns whether the lease still holds. A superseded lease is dropped. */
    verify(account: string): Promise<boolean>;
  };
  /** Whether this node serves the account only as its temporary home. */
  isTemporaryHome: (account: string) => boolean;
  /** Updates the local copy of a log and returns whether it is current. */
  check: (account: string) => Promise<boolean>;
  /** Counts the entries in the local copy of a log. */
  countEntries: (account: string) => Promise<number>;
  /** Reports, at little cost, the copies that need no update. */
  confirmUnchanged: (accounts: readonly string[], confirm: (account: string) => void) => Promise<void>;
  /** Queries the members for the account that has this public name. */
  named?: (username: string) => Promise<string | undefined>;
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
/** How often a listing waits, if there are more logs to fetch than one wait allows. */
const LIST_ROUNDS_MAX = 4;
/** How long a listing waits for `confirmUnchanged` before it also checks logs singly. */
const UNCHANGED_WAIT_MS = 1000;
/** One check fetches only a part of a longer log. A read waits this long for further ones, while they bring entries. */
const LONG_LOG = { entriesMin: 1000, waitMs: 240_000 };
const CACHED_CHECKS_MAX = 100_000;
/** Rate limit of owner lookups, so that requests for nonexistent ids cannot overload the directory. */
const LOOKUPS_PER_MINUTE = 6000;
const CONCURRENT_CHECKS_MAX = 32;

interface Check {
  /** Monotonic time at which this node started checking that its copy of the account log is current. */
  at: number;
  isRunning: boolean;
  hasFailed: boolean;
  isCurrent: Promise<boolean>;
}

interface PublisherList {
  owners: string[];
  /** The argument of each call of `onIncomplete`. */
  gaps: (string | undefined)[];
}

export class RemoteAccountReader implements OtherNodeSharedItemAccess {
  private readonly checks = new LruCache<string, Check>(CACHED_CHECKS_MAX);
  /** The latest call of `confirmUnchanged` that covered an account, which concurrent listings share. */
  private readonly comparisons = new LruCache<string, { at: number; done: Promise<void> }>(CACHED_CHECKS_MAX);
  /** The latest search for publishers, by kind of item. */
  private readonly publishers = new Map<string | undefined, { at: number; list: Promise<PublisherList> }>();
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
  async ownersShowing(audience: string, search: OwnerSearchOptions = {}): Promise<string[] | undefined> {
    const owners =
      audience === PUBLISHED_RECORDS_INDEX_KEY
        ? this.published(search)
        : this.deps.directory.sharedWith(audience, search);
    return owners.catch(() => undefined);
  }

  async refreshSharedWith(account: string): Promise<void> {
    await this.checkAll((await this.ownersShowing(account)) ?? [], REFRESH_WAIT_MS);
  }

  refreshPublished(): Promise<void> {
    return this.refreshSharedWith(PUBLISHED_RECORDS_INDEX_KEY);
  }

  async refresh(account: string, freshMs = FRESH_MS): Promise<void> {
    if (!this.isServedHere(account)) await this.isCurrent(account, freshMs);
  }

  async confirm(account: string, { readsAll }: { readsAll?: boolean | undefined } = {}): Promise<void> {
    if (readsAll && this.isServedHere(account)) return;
    const { clock, countEntries } = this.deps;
    const until = clock.monotonic() + LONG_LOG.waitMs;
    for (let entries = LONG_LOG.entriesMin; ;) {
      if (await (readsAll ? this.isCurrent(account, FRESH_MS) : this.mayShow(account, FRESH_MS))) return;
      const before = entries;
      entries = await countEntries(account);
      if (entries <= before || clock.monotonic() >= until) break;
    }
    await this.deps.placement.require(account, this.deps.self);
    throw remoteAccountReadErrors('unconfirmed');
  }

  isForbidden(account: string): boolean {
    return !this.deps.placement.mayPlace(account, this.deps.self);
  }

  /**
   * Returns the given accounts whose local copy is confirmed to be current. If one wait is too short to reach them all,
   * it starts again for as long as that confirms more. One longer wait would leave the first checks too old. With
   * `waitMs`, it waits only once.
   */
  async currentAmong(accounts: readonly string[], waitMs?: number): Promise<Set<string>> {
    if (waitMs !== undefined) return (await this.checkAll(accounts, waitMs)).current;
    let confirmed = accounts.filter((account) => this.isHome(account)).length;
    for (let round = 1; ; round++) {
      const { current, isBehind } = await this.checkAll(accounts, LIST_WAIT_MS);
      if (!isBehind || current.size <= confirmed || round >= LIST_ROUNDS_MAX) return current;
      confirmed = current.size;
    }
  }

  /** Checks the accounts within one deadline. `isBehind` says that some waited for more than half of it to begin. */
  private async checkAll(
    accounts: readonly string[],
    waitMs: number,
  ): Promise<{ current: Set<string>; isBehind: boolean }> {
    const { clock } = this.deps;
    const until = clock.monotonic() + waitMs;
    const current = new Set(accounts.filter((account) => this.isHome(account) && !this.isInDoubt(account)));
    const remote = accounts.filter((account) => !current.has(account));
    if (remote.length > CONCURRENT_CHECKS_MAX) await this.confirmUnchanged(remote);
    const left = this.sortByCost(remote).values();
    const postponed = new Set(remote);
    const work = async () => {
      for (const account of left) {
        const leftMs = until - clock.monotonic();
        if (leftMs <= 0) return;
        if (leftMs > waitMs / 2) postponed.delete(account);
        if (await this.mayShow(account, LIST_FRESH_MS)) current.add(account);
        postponed.delete(account);
      }
    };
    await waitAtMost(
      clock,
      Math.max(0, until - clock.monotonic()),
      Promise.all(Array.from({ length: CONCURRENT_CHECKS_MAX }, work)),
    );
    return { current: new Set(current), isBehind: postponed.size > 0 };
  }

  /** Records a successful check for each copy that equals the log at its home. */
  private async confirmUnchanged(accounts: readonly string[]): Promise<void> {
    const { clock } = this.deps;
    const at = clock.monotonic();
    const checkedAt = (account: string) => this.checks.get(account)?.at ?? Number.NEGATIVE_INFINITY;
    const stale = accounts.filter((account) => at - checkedAt(account) >= FRESH_MS && !this.isForbidden(account));
    const due = stale.filter(
      (account) => at - (this.comparisons.get(account)?.at ?? Number.NEGATIVE_INFINITY) >= FRESH_MS,
    );
    const check = { at, isRunning: false, hasFailed: false, isCurrent: Promise.resolve(true) };
    const done = this.deps.confirmUnchanged(due, (account) => {
      if (checkedAt(account) < at) this.checks.set(account, check);
    });
    for (const account of due) this.comparisons.set(account, { at, done });
    const awaited = new Set(stale.map((account) => this.comparisons.get(account)?.done));
    await waitAtMost(clock, UNCHANGED_WAIT_MS, Promise.all(awaited));
  }

  /**
   * Puts known results first and slow or failed checks last, so that an absent home does not hide the others' users.
   * Among equals, the least recently checked come first, so that every account gets its turn.
   */
  private sortByCost(accounts: readonly string[]): string[] {
    const now = this.deps.clock.monotonic();
    const costOf = (account: string) => {
      const check = this.checks.get(account);
      if (check?.isRunning || check?.hasFailed) return 2;
      return check && now - check.at < LIST_FRESH_MS ? 0 : 1;
    };
    return accounts
      .map((account) => ({
        account,
        cost: costOf(account),
        at: this.checks.get(account)?.at ?? Number.MIN_SAFE_INTEGER,
      }))
      .sort((a, b) => a.cost - b.cost || a.at - b.at)
      .map(({ account }) => account);
  }

  private async published({ kind, onIncomplete }: OwnerSearchOptions): Promise<string[]> {
    const now = this.deps.clock.monotonic();
    let known = this.publishers.get(kind);
    if (known === undefined || now - known.at >= LIST_FRESH_MS) {
      known = { at: now, list: this.searchPublishers(kind) };
      this.publishers.set(kind, known);
    }
    const { owners, gaps } = await known.list;
    for (const like of gaps) onIncomplete?.(like);
    return owners;
  }

  private async searchPublishers(kind: OwnerSearchOptions['kind']): Promise<PublisherList> {
    const gaps: PublisherList['gaps'] = [];
    const owners = await this.deps.directory.published({ kind, onIncomplete: (like) => void gaps.push(like) });
    return { owners, gaps };
  }

  private isServedHere(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  /** A temporary home's log may lack the home's last changes, so it is checked like any other copy. */
  private isHome(account: string): boolean {
    return this.isServedHere(account) && !this.deps.isTemporaryHome(account);
  }

  private isInDoubt(account: string): boolean {
    return this.deps.formerLeases.isInDoubt(account);
  }

  /** A restarted node may hold a lease that is no longer valid, and so miss a withdrawal at the account's new home. */
  private mayShow(account: string, freshMs: number): Promise<boolean> {
    if (!this.isInDoubt(account)) return this.isCurrent(account, freshMs);
    return this.deps.formerLeases
      .verify(account)
      .then((holds) => holds || (!this.isServedHere(account) && this.isCurrent(account, freshMs)));
  }

  private async isCurrent(account: string, freshMs: number): Promise<boolean> {
    if (this.isHome(account)) return true;
    await this.deps.placement.learn(account);
    if (this.isForbidden(account)) return false;
    const now = this.deps.clock.monotonic();
    const known = this.checks.get(account);
    if (known && now - known.at < (known.isRunning && freshMs > 0 ? AGE_MAX_MS : freshMs)) return known.isCurrent;
    const isCurrent = this.deps.check(account).catch(() => false);
    const check = { at: now, isRunning: true, hasFailed: false, isCurrent };
    this.checks.set(account, check);
    check.hasFailed = !(await isCurrent);
    check.isRunning = false;
    return isCurrent;
  }
}
