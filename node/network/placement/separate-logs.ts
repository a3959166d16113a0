/**
 * Replicates the accounts that placement rules exclude from journal replication. A journal mixes all accounts, so a
 * push omits the entries that its receiver may not hold, and the receiver's journal position no longer covers those
 * accounts. From then on, each of them is synchronised and counted separately, with holders that its rules allow.
 */
import type { AccountLog, AccountLogJournalItem } from '../../../protocol/log/account-log.js';
import type { DataPlacementPolicy } from '../../../protocol/placement/policy.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import type { AccountLogTransport } from '../homes/log-collector.js';
import type { FailureDomainLookup } from '../replication/holder-sets.js';
import {
  createInstitutionFailureDomainLookup,
  findHolder,
  isHolderReachable,
  type ReplicaHolderList,
  type SingleAccountLogPushChannel,
} from '../replication/holders.js';
import { chooseHolders } from '../replication/placement.js';
import type { AccountLogReplicaPeer } from '../replication/second-holder.js';
import { HolderFetches, type UnfetchedChanges } from './holder-fetches.js';

const SEPARATE_NAMESPACE = 'placement.separate';
const TRANSFER_MS = 10 * 60_000;
const CONCURRENT_ACCOUNTS_MAX = 8;
const RETRY = { firstMs: 250, mostMs: 15_000 };

export interface RestrictedAccountLogReplicatorDeps {
  policy: DataPlacementPolicy;
  store: Pick<KeyValueStore, 'iterate' | 'commit'>;
  log: Pick<AccountLog, 'journal' | 'read' | 'onApplied' | 'writer' | 'writers'>;
  leases: Pick<HeldAccountLeases, 'current' | 'onChange'>;
  lane: SingleAccountLogPushChannel & Pick<AccountLogTransport, 'pull'>;
  holders: ReplicaHolderList;
  /** Returns the peer's current store id. Confirmations from an earlier store are invalid. */
  storeOf(peer: string): string | undefined;
  isPaused(): boolean;
  gate: { readonly frozen: boolean; onChange(listener: () => void): () => void };
  clock: Clock;
  logger: Logger;
}

interface Confirmation {
  change: number;
  storeId: string | undefined;
  journal: { writer: string; last: number } | undefined;
}

interface ReplicationState {
  /** Number of changes to the account since this process began tracking its replication. */
  change: number;
  confirmed: Map<string, Confirmation>;
  /** The peers to which the account's log is being sent, each with its number of consecutive failures. */
  sending: Map<string, number>;
  fetches: HolderFetches;
}

export class RestrictedAccountLogReplicator implements LifecycleService {
  /** The accounts whose entries were omitted from at least one journal push. */
  private readonly withheld = new Set<string>();
  private readonly served = new Map<string, ReplicationState>();
  /** Cache of the chosen holders for each set of placement rules, shared by the accounts with those rules. */
  private readonly chosen = new Map<string, string[]>();
  /** Each peer's concurrent transfers. The directions have separate limits, because writes wait for sending. */
  private readonly limits = new Map<string, { send: Semaphore; fetch: Semaphore }>();
  private readonly progressed = new Listeners();
  private readonly background: BackgroundTasks;
  private readonly releases: (() => void)[] = [];

  constructor(
    private readonly deps: RestrictedAccountLogReplicatorDeps,
    private readonly options: { partners: number; maySendTo: readonly string[] | null },
  ) {
    this.background = new BackgroundTasks({ log: this.deps.logger });
  }

  async start(): Promise<void> {
    const { store, log, leases, holders, policy, gate } = this.deps;
    for await (const [account] of store.iterate(SEPARATE_NAMESPACE)) this.withheld.add(account);
    this.releases.push(
      log.onApplied(({ account }) => this.review(account, true)),
      leases.onChange((account) => this.review(account, true)),
      holders.onChange(() => this.reviewAll()),
      policy.rules.onChange(() => this.reviewAll()),
      gate.onChange(() => this.reviewAll()),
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

  /** Whether the peer can be a log partner, which requires that it may hold this institution's users. */
  mayFollow(peer: string): boolean {
    return this.deps.policy.mayPlace(this.deps.policy.ownUsers, peer);
  }

  onRulesChange(listener: () => void): () => void {
    return this.deps.policy.rules.onChange(listener);
  }

  /**
   * Whether the account is omitted from all journal pushes. True if it was ever local-only, because former holders
   * erased its entries.
   */
  isOutsideJournal(account: string): boolean {
    return this.deps.policy.ruleOf(account) !== undefined;
  }

  /**
   * Whether the account's entries must be omitted from pushes to the peer. A true result is persisted before it is
   * returned.
   */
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

  /** Returns a view of the log whose journal marks the entries of the excluded accounts as erased. */
  without(isLeftOut: (account: string) => boolean | Promise<boolean>): Pick<AccountLog, 'journal' | 'read'> {
    const { log, policy } = this.deps;
    const filter = async (items: AccountLogJournalItem[]): Promise<AccountLogJournalItem[]> => {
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

  isSafe(account: string, copies: number, domainOf: FailureDomainLookup): boolean {
    const counted = this.deps.policy.isLocalOnly(account)
      ? createInstitutionFailureDomainLookup(this.deps.holders)
      : domainOf;
    const peers = [...(this.served.get(account)?.confirmed.keys() ?? [])].filter((peer) =>
      this.isUpToDateAt(account, peer),
    );
    return new Set(peers.flatMap((peer) => counted(peer) ?? [])).size >= copies;
  }

  /** Counts the separately replicated accounts whose latest change has too few copies. */
  atRisk(copies: number, domainOf: FailureDomainLookup): number {
    return [...this.served.keys()].filter((account) => !this.isSafe(account, copies, domainOf)).length;
  }

  /** Counts the local-only accounts that lack copies, although all `siblings` other nodes of the institution have one. */
  countLocalOnly(copies: number, siblings: number): number {
    const domainOf = createInstitutionFailureDomainLookup(this.deps.holders);
    return [...this.served.keys()].filter(
      (account) =>
        this.deps.policy.isLocalOnly(account) &&
        this.isSafe(account, siblings, domainOf) &&
        !this.isSafe(account, copies, domainOf),
    ).length;
  }

  /**
   * Lists the changes, of one account or of all, that holders have and this node cannot fetch. A holder that has left
   * is omitted, because its drain passed them on.
   */
  listUnfetched(account?: string): UnfetchedChanges[] {
    const states = account === undefined ? [...this.served.values()] : [this.served.get(account) ?? []].flat();
    return states
      .flatMap(({ fetches }) => fetches.listUnfetched())
      .filter(({ peer }) => findHolder(this.deps.holders, peer)?.serving);
  }

  /** Counts the accounts that have no copy and no allowed holder. A shutdown does not wait for them. */
  unplaceable(domainOf: FailureDomainLookup): number {
    return [...this.served.keys()].filter((one) => this.holdersFor(one).length === 0 && !this.isSafe(one, 1, domainOf))
      .length;
  }

  /** Whether the peer has the latest entries of every separately replicated account that it may hold. */
  areAt(peer: string): boolean {
    return [...this.served.keys()].every(
      (account) => this.isUpToDateAt(account, peer) || !this.deps.policy.mayPlace(account, peer),
    );
  }

  /** Returns the replication progress of the account's holders, for a write that waits for one of them. */
  progress(account: string): AccountLogReplicaPeer[] {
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

  /** Re-evaluates all separately replicated accounts after the holders, rules or options have changed. */
  reviewAll(): void {
    this.chosen.clear();
    for (const account of [...this.withheld, ...this.deps.policy.rules.accounts.keys()]) this.review(account);
  }

  private review(account: string, hasChanged = false): void {
    const known = this.served.get(account);
    if (!this.has(account) || this.deps.leases.current(account) === undefined) {
      this.served.delete(account);
      known?.fetches.review();
      return;
    }
    const copies = known ?? this.createState(account);
    this.served.set(account, copies);
    if (hasChanged) copies.change += 1;
    copies.fetches.review();
    for (const peer of this.holdersFor(account)) {
      if (copies.sending.has(peer) || !this.isDue(account, copies, peer)) continue;
      copies.sending.set(peer, 0);
      this.startSend(account, copies, peer);
    }
  }

  private isUpToDateAt(account: string, peer: string): boolean {
    const copies = this.served.get(account);
    const confirmed = copies?.confirmed.get(peer);
    return (
      confirmed !== undefined && confirmed.change === copies?.change && confirmed.storeId === this.deps.storeOf(peer)
    );
  }

  private isDue(account: string, copies: ReplicationState, peer: string): boolean {
    if (this.isUpToDateAt(account, peer)) return false;
    return !this.deps.isPaused() && this.served.get(account) === copies && this.holdersFor(account).includes(peer);
  }

  /**
   * Chooses the holders of an account's log. A local-only account goes to every node of its institution, since any may
   * become its home or hold its files.
   */
  private holdersFor(account: string): string[] {
    const { policy, holders } = this.deps;
    const isLocal = policy.isLocalOnly(account);
    const rules = `${policy.originOf(account)} ${isLocal}`;
    const known = this.chosen.get(rules);
    if (known !== undefined) return known;
    const allowed = holders
      .list()
      .filter((one) => one.serving && isHolderReachable(one) && policy.mayPlace(account, one.peer));
    const request = {
      key: policy.self,
      sizeBytes: 0,
      copies: this.options.partners + 1,
      ownDomain: holders.domain,
      placedDomains: new Set<string>(),
      maySendTo: this.options.maySendTo,
      owners: [policy.factsOf(account).institution],
    };
    const peers = (isLocal ? allowed : chooseHolders(request, allowed).chosen).map(({ peer }) => peer);
    this.chosen.set(rules, peers);
    return peers;
  }

  private limitsOf(peer: string): { send: Semaphore; fetch: Semaphore } {
    const limits = this.limits.get(peer) ?? {
      send: new Semaphore(CONCURRENT_ACCOUNTS_MAX),
      fetch: new Semaphore(CONCURRENT_ACCOUNTS_MAX),
    };
    this.limits.set(peer, limits);
    return limits;
  }

  private createState(account: string): ReplicationState {
    const { lane, clock, logger } = this.deps;
    const fetches = new HolderFetches({
      account,
      pull: (peer, signal) => runWithTimeout(clock, TRANSFER_MS, signal, (limit) => lane.pull(peer, account, limit)),
      findObstacle: (peer) => {
        if (this.served.get(account)?.fetches !== fetches) return 'The account has moved.';
        // New entries would be missing from the inventory of the drain.
        if (this.deps.gate.frozen) return 'This node is leaving the network.';
        if (this.deps.isPaused()) return 'Replication is paused.';
        return this.holdersFor(account).includes(peer) ? undefined : 'The holder is not available.';
      },
      limitOf: (peer) => this.limitsOf(peer).fetch,
      background: this.background,
      clock,
      logger,
    });
    return { change: 0, confirmed: new Map(), sending: new Map(), fetches };
  }

  private startSend(account: string, copies: ReplicationState, peer: string): void {
    const { log, lane, clock, logger, storeOf } = this.deps;
    const offer = async (signal: AbortSignal) => {
      // The conditions may have changed while this offer waited for its turn.
      if (signal.aborted || !this.isDue(account, copies, peer)) return;
      const { change } = copies;
      const storeId = storeOf(peer);
      const journal = (await log.writers()).find(({ writer }) => writer === log.writer);
      const sent = await runWithTimeout(clock, TRANSFER_MS, signal, (deadline) =>
        lane.offerAccount(peer, account, deadline),
      );
      copies.confirmed.set(peer, { change, storeId, journal });
      if (sent.holderHasMore) copies.fetches.add(peer, sent.entriesAhead ?? 1);
      else copies.fetches.drop(peer);
    };
    const retryMs = (count: number) => getExponentialDelayMs(count, RETRY);
    let failures = 0;
    const pass = async (signal: AbortSignal) => {
      if (!this.isDue(account, copies, peer)) {
        copies.sending.delete(peer);
        return 'done';
      }
      try {
        await this.limitsOf(peer).send.run(() => offer(signal));
        failures = 0;
        return 'again';
      } catch (error) {
        if (failures++ === 0)
          logger.info(
            { account, peer, reason: describeError(error) },
            'a holder has not accepted a restricted account log yet; will retry',
          );
        throwIfUnexpected([error]);
        return retryMs(failures);
      } finally {
        copies.sending.set(peer, failures);
        this.progressed.tell();
      }
    };
    this.background.repeat('send a restricted log', { clock, retryMs, details: { account, peer }, pass });
  }
}
