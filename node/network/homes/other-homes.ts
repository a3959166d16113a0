/**
 * Reading the accounts that are at home on other nodes. This node keeps a copy of the owner's log, and checks it again before
 * a read unless it did so in the last seconds. Members may read logs of others: docs/decisions/011-members-read.md.
 *
 * Rejected: passing the request on to the owner's home, which would have to believe this node who is asking, and could not
 * answer while it is away.
 */

import { EVERYBODY } from '../../../protocol/account/kind.js';
import type { LeaseSource } from '../../../protocol/log/account-log.js';
import type { PlacementPolicy } from '../../../protocol/placement/policy.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { Recent } from '../../../protocol/runtime/recent.js';
import { waitAtMost, within } from '../../../protocol/runtime/waiting/deadline.js';
import type { DirectoryAccount } from '../../accounts/directory.js';
import { sharingErrors } from '../../data/sharing/errors.js';
import type { AtOtherHomes } from '../../data/sharing/owners.js';
import type { LogCourier } from './gathering.js';

export interface OtherHomesDeps {
  self: string;
  directory: {
    byId(account: string): Promise<DirectoryAccount | undefined>;
    ownerOf(id: string): Promise<string | undefined>;
    sharedWith(account: string): Promise<string[]>;
    published(): Promise<string[]>;
  };
  leases: LeaseSource;
  courier: Pick<LogCourier, 'pull'>;
  /** Updates the copy of a log and says whether it is current. Without it, only the home is asked. */
  check?: (account: string) => Promise<boolean>;
  /** Asks the members who has a public name. */
  named?: (username: string) => Promise<string | undefined>;
  placement?: Pick<PlacementPolicy, 'learn' | 'mayPlace' | 'require'>;
  clock: Clock;
}

/** A page makes many requests at once, and they share one check. */
const FRESH_MS = 3000;
/** A list covers many accounts, so it reuses checks for longer. */
const LIST_FRESH_MS = 5000;
/** No answer rests on a check that began earlier than this. */
const AGE_MAX_MS = 10_000;
/** A list waits this long for its checks, which leaves time to ask the partners of a home that hangs. */
const LIST_WAIT_MS = 5000;
const REFRESH_WAIT_MS = 3000;
const REMEMBERED_MAX = 10_000;
/** Ids that are nobody's may be asked for without end, and the directory has others to answer. */
const QUESTIONS_PER_MINUTE = 6000;
const CHECKS_AT_ONCE = 32;

interface Check {
  /** When it began, monotonic. */
  at: number;
  isRunning: boolean;
  isCurrent: Promise<boolean>;
}

export class OtherHomes implements AtOtherHomes {
  private readonly checks = new Recent<string, Check>(REMEMBERED_MAX);
  private publishers: { at: number; owners: Promise<string[]> } | undefined;
  private asked = { since: 0, count: 0 };

  constructor(private readonly deps: OtherHomesDeps) {}

  async ownerOf(id: string): Promise<string | undefined> {
    const now = this.deps.clock.monotonic();
    if (now - this.asked.since > 60_000) this.asked = { since: now, count: 0 };
    this.asked.count += 1;
    if (this.asked.count > QUESTIONS_PER_MINUTE) return undefined;
    return this.deps.directory.ownerOf(id).catch((cause: unknown) => {
      throw sharingErrors('unconfirmed', {}, { cause });
    });
  }

  async named(username: string): Promise<string | undefined> {
    return this.deps.named?.(username);
  }

  async ownersShowing(whom: string): Promise<string[] | undefined> {
    const owners = whom === EVERYBODY ? this.published() : this.deps.directory.sharedWith(whom);
    return owners.catch(() => undefined);
  }

  async refreshSharedWith(account: string): Promise<void> {
    await this.currentAmong((await this.ownersShowing(account)) ?? [], REFRESH_WAIT_MS);
  }

  refreshPublished(): Promise<void> {
    return this.refreshSharedWith(EVERYBODY);
  }

  async refresh(account: string, freshMs = FRESH_MS): Promise<void> {
    await this.isCurrent(account, freshMs);
  }

  async confirm(account: string): Promise<void> {
    if (await this.isCurrent(account, FRESH_MS)) return;
    await this.deps.placement?.require(account, this.deps.self);
    throw sharingErrors('unconfirmed');
  }

  isForbidden(account: string): boolean {
    return this.deps.placement?.mayPlace(account, this.deps.self) === false;
  }

  /** Homes that do not answer delay the result once, and not each of them. */
  async currentAmong(accounts: readonly string[], waitMs = LIST_WAIT_MS): Promise<Set<string>> {
    const { clock } = this.deps;
    const until = clock.monotonic() + waitMs;
    const current = new Set(accounts.filter((account) => this.isServedHere(account)));
    const left = accounts.filter((account) => !current.has(account)).values();
    const work = async () => {
      for (const account of left) {
        if (clock.monotonic() >= until) return;
        if (await this.isCurrent(account, LIST_FRESH_MS)) current.add(account);
      }
    };
    await waitAtMost(clock, waitMs, Promise.all(Array.from({ length: CHECKS_AT_ONCE }, work)));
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

  private async isCurrent(account: string, freshMs: number): Promise<boolean> {
    if (this.isServedHere(account)) return true;
    await this.deps.placement?.learn(account);
    if (this.isForbidden(account)) return false;
    const now = this.deps.clock.monotonic();
    const known = this.checks.get(account);
    if (known && now - known.at < (known.isRunning && freshMs > 0 ? AGE_MAX_MS : freshMs)) return known.isCurrent;
    const isCurrent = (this.deps.check?.(account) ?? this.askHome(account)).catch(() => false);
    const check = { at: now, isRunning: true, isCurrent };
    this.checks.set(account, check);
    await isCurrent;
    check.isRunning = false;
    return isCurrent;
  }

  private async askHome(account: string): Promise<boolean> {
    const { self, directory, courier, clock } = this.deps;
    const home = (await directory.byId(account))?.home;
    if (home === undefined || home === self) return false;
    await within(clock, AGE_MAX_MS, undefined, (limit) => courier.pull(home, account, limit));
    return true;
  }
}
