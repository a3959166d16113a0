/**
 * Replicates the accounts that cannot simply follow this node's journal. A journal mixes all accounts, so a push leaves out
 * the entries that its receiver may not have. The receiver's position then says nothing about such an account. From then on
 * the account is compared with, and counted at, holders that its own rules allow.
 */
import type { AccountLog, JournalItem } from '../../../protocol/log/account-log.js';
import type { PlacementPolicy } from '../../../protocol/placement/policy.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { HeldLeases } from '../../accounts/held-leases.js';
import type { DomainOf } from '../replication/holder-sets.js';
import { canReach, type Holders, type SegmentLane, siblingDomains } from '../replication/holders.js';
import { place } from '../replication/placement.js';
import type { LogPartner } from '../replication/second-holder.js';

const SEPARATE_NAMESPACE = 'placement.separate';
const OFFER_MS = 10 * 60_000;
const ACCOUNTS_AT_ONCE = 8;
const RETRY = { firstMs: 250, mostMs: 15_000 };

export interface SeparateLogsDeps {
  policy: PlacementPolicy;
  store: Pick<Store, 'iterate' | 'commit'>;
  log: Pick<AccountLog, 'journal' | 'read' | 'onApplied' | 'writer' | 'writers'>;
  leases: Pick<HeldLeases, 'current' | 'onChange'>;
  lane: SegmentLane;
  holders: Holders;
  /** The peer's present store. What an earlier store confirmed does not count. */
  storeOf(peer: string): string | undefined;
  isPaused(): boolean;
  clock: Clock;
  logger: Logger;
}

interface Confirmation {
  change: number;
  storeId: string | undefined;
  journal: { writer: string; last: number } | undefined;
}

interface Copies {
  /** Counts the account's changes since this process began to watch it. */
  change: number;
  confirmed: Map<string, Confirmation>;
  /** The peers to which it is being sent, each with the number of failures in a row. */
  sending: Map<string, number>;
}

export class SeparateLogs implements Part {
  /** Accounts of which a push has left entries out. */
  private readonly withheld = new Set<string>();
  private readonly served = new Map<string, Copies>();
  /** Accounts with the same rules have the same holders, which are chosen once. */
  private readonly chosen = new Map<string, string[]>();
  private readonly limits = new Map<string, Limit>();
  private readonly progressed = new Listeners();
  private readonly background: Background;
  private readonly releases: (() => void)[] = [];

  constructor(
    private readonly deps: SeparateLogsDeps,
    private readonly options: { partners: number; maySendTo: readonly string[] | null },
  ) {
    this.background = new Background({ log: deps.logger });
  }

  async start(): Promise<void> {
    const { store, log, leases, holders, policy } = this.deps;
    for await (const [account] of store.iterate(SEPARATE_NAMESPACE)) this.withheld.add(account);
    this.releases.push(
      log.onApplied(({ account }) => this.review(account, true)),
      leases.onChange((account) => this.review(account, true)),
      holders.onChange(() => this.reviewAll()),
      policy.rules.onChange(() => this.reviewAll()),
    );
    this.reviewAll();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  has(account: string): boolean {
    return this.withheld.has(account) || this.isOutsideJournal(account);
  }

  /** A node that may not hold this institution's own users would be of no use as a log partner. */
  mayFollow(peer: string): boolean {
    return this.deps.policy.mayPlace(this.deps.policy.ownUsers, peer);
  }

  onRulesChange(listener: () => void): () => void {
    return this.deps.policy.rules.onChange(listener);
  }

  /** An account that was ever local-only stays out of all pushes, because its former holders have erased their entries. */
  isOutsideJournal(account: string): boolean {
    return this.deps.policy.ruleOf(account) !== undefined;
  }

  /** Whether the account must be kept from the peer. A true result is on disk before the peer's position can pass its entries. */
  async withholds(account: string, peer: string): Promise<boolean> {
    const { policy, store } = this.deps;
    await policy.learn(account);
    if (this.isOutsideJournal(account)) return true;
    if (policy.mayPlace(account, peer)) return false;
    if (this.withheld.has(account)) return true;
    await store.commit([{ ns: SEPARATE_NAMESPACE, key: account, value: '' }]);
    this.withheld.add(account);
    this.review(account);
    return true;
  }

  /** The log with a journal in which the positions of some accounts are empty, like those of erased ones. */
  without(isLeftOut: (account: string) => boolean | Promise<boolean>): Pick<AccountLog, 'journal' | 'read'> {
    const { log, policy } = this.deps;
    const filter = async (items: JournalItem[]): Promise<JournalItem[]> => {
      const leftOut = new Set<string>();
      for (const account of new Set(items.map(({ key }) => key.account)))
        if (await isLeftOut(account)) leftOut.add(account);
      return items.map((item) => (leftOut.has(item.key.account) ? { ...item, isErased: true } : item));
    };
    return {
      read: (...range) => log.read(...range),
      journal: (...range) => (policy.isUnused ? log.journal(...range) : log.journal(...range).then(filter)),
    };
  }

  isSafe(account: string, copies: number, domainOf: DomainOf): boolean {
    const counted = this.deps.policy.isLocalOnly(account) ? siblingDomains(this.deps.holders) : domainOf;
    const peers = [...(this.served.get(account)?.confirmed.keys() ?? [])].filter((peer) => this.isAt(account, peer));
    return new Set(peers.flatMap((peer) => counted(peer) ?? [])).size >= copies;
  }

  /** How many accounts lack copies of their latest change. */
  atRisk(copies: number, domainOf: DomainOf): number {
    return [...this.served.keys()].filter((account) => !this.isSafe(account, copies, domainOf)).length;
  }

  /** How many accounts have no copy and no holder to send one to. A stop does not wait for them. */
  unplaceable(domainOf: DomainOf): number {
    return [...this.served.keys()].filter((one) => this.holdersFor(one).length === 0 && !this.isSafe(one, 1, domainOf))
      .length;
  }

  /** Whether the peer has all of these accounts that it may have. */
  areAt(peer: string): boolean {
    return [...this.served.keys()].every(
      (account) => this.isAt(account, peer) || !this.deps.policy.mayPlace(account, peer),
    );
  }

  /** The account's holders, for a write that waits for one. */
  progress(account: string): LogPartner[] {
    const copies = this.served.get(account);
    if (this.deps.isPaused() || this.background.signal.aborted) return [];
    return this.holdersFor(account).map((peer) => {
      const journal = copies?.confirmed.get(peer)?.journal;
      return {
        peer,
        isSibling: this.deps.policy.isLocalOnly(account),
        isResponding: !copies?.sending.get(peer),
        positionOf: (writer) => (journal?.writer === writer ? journal.last : 0),
      };
    });
  }

  onProgress(listener: () => void): () => void {
    return this.progressed.add(listener);
  }

  /** The holders, the rules or the options have changed. */
  reviewAll(): void {
    this.chosen.clear();
    for (const account of [...this.withheld, ...this.deps.policy.rules.accounts.keys()]) this.review(account);
  }

  private review(account: string, hasChanged = false): void {
    if (!this.has(account) || this.deps.leases.current(account) === undefined) {
      this.served.delete(account);
      return;
    }
    const copies: Copies = this.served.get(account) ?? { change: 0, confirmed: new Map(), sending: new Map() };
    this.served.set(account, copies);
    if (hasChanged) copies.change += 1;
    for (const peer of this.holdersFor(account)) {
      if (copies.sending.has(peer) || !this.isDue(account, copies, peer)) continue;
      copies.sending.set(peer, 0);
      this.background.run('send a restricted log', (signal) => this.send(account, copies, peer, signal));
    }
  }

  private isAt(account: string, peer: string): boolean {
    const copies = this.served.get(account);
    const confirmed = copies?.confirmed.get(peer);
    return (
      confirmed !== undefined && confirmed.change === copies?.change && confirmed.storeId === this.deps.storeOf(peer)
    );
  }

  private isDue(account: string, copies: Copies, peer: string): boolean {
    if (this.deps.isPaused() || this.served.get(account) !== copies) return false;
    return !this.isAt(account, peer) && this.holdersFor(account).includes(peer);
  }

  /** A local-only account goes to every sibling, since any of them may become its home or hold its files. */
  private holdersFor(account: string): string[] {
    const { policy, holders } = this.deps;
    const isLocal = policy.isLocalOnly(account);
    const rules = `${policy.originOf(account)} ${isLocal}`;
    const known = this.chosen.get(rules);
    if (known !== undefined) return known;
    const allowed = holders.list().filter((one) => one.serving && canReach(one) && policy.mayPlace(account, one.peer));
    const request = {
      key: policy.self,
      sizeBytes: 0,
      copies: this.options.partners + 1,
      ownDomain: holders.domain,
      placedDomains: new Set<string>(),
      maySendTo: this.options.maySendTo,
      owners: [policy.factsOf(account).institution],
    };
    const peers = (isLocal ? allowed : place(request, allowed).chosen).map(({ peer }) => peer);
    this.chosen.set(rules, peers);
    return peers;
  }

  private async send(account: string, copies: Copies, peer: string, signal: AbortSignal): Promise<void> {
    const { log, lane, clock, logger, storeOf } = this.deps;
    const limit = this.limits.get(peer) ?? new Limit(ACCOUNTS_AT_ONCE);
    this.limits.set(peer, limit);
    const offer = async () => {
      const { change } = copies;
      const storeId = storeOf(peer);
      const journal = (await log.writers()).find(({ writer }) => writer === log.writer);
      await within(clock, OFFER_MS, signal, (deadline) => lane.offerAccount(peer, account, deadline));
      copies.confirmed.set(peer, { change, storeId, journal });
    };
    for (let failures = 0; !signal.aborted && this.isDue(account, copies, peer); ) {
      try {
        await limit.run(offer);
        failures = 0;
      } catch (error) {
        if (failures++ === 0)
          logger.info({ account, peer, reason: describeError(error) }, 'a holder did not take a log yet');
      }
      copies.sending.set(peer, failures);
      this.progressed.tell();
      if (failures > 0) await sleep(clock, pauseAfter(failures, RETRY), signal).catch(() => {});
    }
    copies.sending.delete(peer);
  }
}
