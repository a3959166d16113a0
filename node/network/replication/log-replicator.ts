/**
 * Replicates this node's journals to the repository and the log partners, along with the entries that other nodes wrote
 * for its accounts. Appends wake each partner's loops. A confirmation is one integer per writer and holder: the highest
 * contiguous journal position that the holder has fsynced. Logs are small and urgent, so bandwidth limits and hours do
 * not apply.
 */

import { isJobProgress, isLocalJobStart } from '../../../protocol/account/job-progress.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { getJitteredBackoffMs } from '../../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { SupervisedLoop } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { LIBP2P_PROTOCOL_LIMITS } from '../../../protocol/wire/limits.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import type { RestrictedAccountLogReplicator } from '../placement/separate-logs.js';
import { InheritedAccountLogReplicator } from './foreign-segments.js';
import {
  type AccountLogBatchPushChannel,
  type AccountLogPushBatch,
  findHolder,
  isHolderReachable,
  type ReplicaHolderList,
  type SingleAccountLogPushChannel,
} from './holders.js';
import { AccountLogPushCache, buildNextAccountLogPush } from './journal-push.js';
import type { ReplicationLedger } from './ledger.js';
import { LogPartnerPacer } from './log-pacing.js';
import { AccountLogReplicaPeerProgress } from './partner-progress.js';
import { chooseHolders, chooseSameInstitutionHolders } from './placement.js';
import { RollbackRecovery } from './rollback-recovery.js';
import type { AccountLogReplicaPeer, LogReplicationProgressSource } from './second-holder.js';

export interface AccountLogReplicatorOptions {
  peerId: string;
  /** Number of log partners in addition to the repository. */
  partners: number;
  /**
   * Number of extra log partners in this node's institution, as candidates for the next home. Their copies do not count
   * as safe.
   */
  siblings?: number;
  maySendTo: readonly string[] | null;
  paused: boolean;
}

const COUNT_RETRY_MS = 5000;

const WIDTH_MIN = 1 / 16;
/**
 * If a batch of log entries is pushed within this time, the next batch is twice as large, and still fits the call's
 * deadline.
 */
const QUICK_MS = LIBP2P_PROTOCOL_LIMITS.log.deadlineMs / 3;

/** Sends one batch, scaled to the fraction `width` of the maximum size. Returns whether more may be pending. */
type Send = (width: number, signal: AbortSignal) => Promise<boolean>;

type JournalSource = Pick<AccountLog, 'journal' | 'read'>;

interface Worker {
  journal: WakeupSignal;
  foreign: WakeupSignal;
  controller: AbortController;
  progress: AccountLogReplicaPeerProgress;
  pacer: LogPartnerPacer;
  isSibling: boolean;
}

export interface AccountLogReplicatorDeps {
  log: AccountLog;
  ledger: ReplicationLedger;
  leases: Pick<HeldAccountLeases, 'current' | 'onChange'>;
  lane: AccountLogBatchPushChannel & SingleAccountLogPushChannel;
  separate: Pick<
    RestrictedAccountLogReplicator,
    | 'has'
    | 'isOutsideJournal'
    | 'withholds'
    | 'without'
    | 'mayFollow'
    | 'isSafe'
    | 'atRisk'
    | 'areAt'
    | 'progress'
    | 'onRulesChange'
    | 'onProgress'
  >;
  holders: ReplicaHolderList;
  clock: Clock;
  random: Random;
  logger: Logger;
}

export class AccountLogReplicator implements LogReplicationProgressSource, LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly workers = new Map<string, Worker>();
  private readonly releases: (() => void)[] = [];
  private readonly foreign: InheritedAccountLogReplicator;
  private readonly pushes: AccountLogPushCache;
  private readonly rollback: RollbackRecovery;
  private readonly toCount: WakeupSignal;
  private readonly progressed = new Listeners();
  private paused: boolean;
  /**
   * Whether all log partners were unresponsive when partners were last chosen. A broken connection can look open, so
   * new partners must then respond before they count.
   */
  private isCutOff = false;

  constructor(
    private readonly deps: AccountLogReplicatorDeps,
    private readonly options: AccountLogReplicatorOptions,
  ) {
    this.background = new BackgroundTasks({ log: this.deps.logger });
    this.paused = options.paused;
    const { separate, leases } = this.deps;
    this.foreign = new InheritedAccountLogReplicator({
      ...this.deps,
      leases: { current: (account) => (separate.has(account) ? undefined : leases.current(account)) },
      withholds: (account, peer) => separate.withholds(account, peer),
    });
    const log = separate.without((account) => separate.isOutsideJournal(account));
    this.pushes = new AccountLogPushCache({ log, partners: () => this.workers.size });
    const onRecovered = (account: string) => this.onForeignEntries(account);
    this.rollback = new RollbackRecovery({ ...deps, background: this.background, onRecovered });
    this.toCount = new WakeupSignal(this.deps.clock);
  }

  async start(): Promise<void> {
    this.releases.push(
      this.deps.log.onApplied(({ account, own, entries }) => {
        if (!own) return this.onForeignEntries(account);
        // Placement rules may exclude the quickest partner.
        const canWait = isJobProgress(entries) && !this.deps.separate.has(account);
        for (const { journal, pacer } of this.workers.values()) {
          if (canWait) pacer.noteProgress(isLocalJobStart(entries));
          else pacer.hurry();
          journal.wake();
        }
      }),
      this.progressed.add(() => {
        for (const { pacer } of this.workers.values()) pacer.review();
      }),
      this.deps.leases.onChange((account) => this.onForeignEntries(account)),
      this.deps.holders.onChange(() => this.assign()),
      this.deps.ledger.onChange(({ holder }) => {
        // The holder's confirmations were invalidated, so offer it all accounts again.
        if (holder === undefined) return;
        this.foreign.forget(holder);
        this.wake(holder);
      }),
      this.deps.separate.onRulesChange(() => this.assign()),
      this.deps.separate.onProgress(() => this.progressed.tell()),
    );
    this.startCounting();
    this.assign();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    for (const worker of this.workers.values()) worker.controller.abort(new Error('stopping'));
    this.progressed.tell();
    await this.background.stop();
  }

  /** Pauses or resumes log replication (`replication.paused`). Existing confirmations stay valid. */
  setPaused(paused: boolean): void {
    this.paused = paused;
    this.progressed.tell();
    this.wakeAll();
  }

  /**
   * Counts the separately replicated changes (written by other nodes, or restricted by placement rules) that fewer than
   * `copies` other failure domains have.
   */
  foreignAtRisk(copies: number, domainOf: (peer: string) => string | undefined): number {
    return this.foreign.atRisk(copies, domainOf) + this.deps.separate.atRisk(copies, domainOf);
  }

  isForeignSafe(account: string, copies: number, domainOf: (peer: string) => string | undefined): boolean {
    const { separate } = this.deps;
    return (separate.has(account) ? separate : this.foreign).isSafe(account, copies, domainOf);
  }

  hasForeign(peer: string): boolean {
    return this.foreign.areAt(peer) && this.deps.separate.areAt(peer);
  }

  partners(): string[] {
    return [...this.workers.keys()];
  }

  progress(): AccountLogReplicaPeer[] {
    if (this.paused) return [];
    return [...this.workers]
      .filter(([, { controller }]) => !controller.signal.aborted)
      .map(([peer, { progress, isSibling }]) => ({
        peer,
        isSibling,
        isResponding: progress.isResponding,
        positionOf: (writer) => progress.positionOf(writer),
      }));
  }

  /** Returns the log partners that are up to date, apart from entries in transit. */
  followers(): string[] {
    if (this.paused) return [];
    return [...this.workers].flatMap(([peer, { progress }]) => (progress.hasCaughtUp ? [peer] : [])).sort();
  }

  progressOf(account: string, partners: readonly AccountLogReplicaPeer[]): readonly AccountLogReplicaPeer[] {
    const { separate, holders } = this.deps;
    if (!separate.has(account)) return partners;
    // Placement rules never withhold a journalled account from the repository, so the repository's confirmed journal
    // position also counts for this account.
    const isRepository = ({ peer }: AccountLogReplicaPeer) => findHolder(holders, peer)?.kind === 'repository';
    return [
      ...separate.progress(account),
      ...(separate.isOutsideJournal(account) ? [] : partners.filter(isRepository)),
    ];
  }

  onProgress(listener: () => void): () => void {
    return this.progressed.add(listener);
  }

  releaseStarts(): void {
    for (const { pacer } of this.workers.values()) pacer.releaseStarts();
  }

  /** Makes all partners' loops send pending entries immediately, for example when an account is sealed. */
  wakeAll(): void {
    for (const peer of this.workers.keys()) this.wake(peer);
  }

  /** Resolves when every partner has confirmed everything written up to now; rejects with the signal's reason. */
  async flushed(signal: AbortSignal): Promise<void> {
    const wanted = await this.deps.log.writers();
    const isFlushed = () =>
      this.partners().length > 0 &&
      this.partners().every((peer) =>
        wanted.every(({ writer, last }) => (this.deps.ledger.logConfirmation(writer, peer)?.position ?? 0) >= last),
      );
    this.wakeAll();
    const changes = new WakeupSignal(this.deps.clock);
    const onChange = () => changes.wake();
    const releases = [this.deps.ledger.onChange(onChange), this.deps.holders.onChange(onChange)];
    try {
      while (!isFlushed()) {
        signal.throwIfAborted();
        await changes.wait(signal);
      }
    } finally {
      for (const release of releases) release();
    }
  }

  private wake(peer: string): void {
    const worker = this.workers.get(peer);
    worker?.pacer.hurry();
    worker?.journal.wake();
    worker?.foreign.wake();
  }

  /** Schedules replication of the entries that other nodes wrote for an account, if its home is this node. */
  private onForeignEntries(account: string): void {
    if (this.deps.leases.current(account) === undefined) return;
    this.foreign.changed(account);
    this.toCount.wake();
    this.wakeAll();
  }

  /** Chooses the log partners again, after the holders or the options have changed. */
  assign(): void {
    if (this.workers.size > 0) this.isCutOff = [...this.workers.values()].every(({ progress }) => progress.isLost);
    const holders = this.deps.holders.list().filter(({ peer }) => this.deps.separate.mayFollow(peer));
    const repositories = holders.filter((holder) => holder.kind === 'repository' && isHolderReachable(holder));
    const { chosen } = chooseHolders(
      {
        key: this.options.peerId,
        sizeBytes: 0,
        copies: this.options.partners,
        ownDomain: this.deps.holders.domain,
        placedDomains: new Set(),
        maySendTo: this.options.maySendTo,
      },
      holders.filter((holder) => holder.kind === 'node'),
    );
    const siblings = chooseSameInstitutionHolders(
      this.options.peerId,
      this.deps.holders.domain,
      holders,
      this.options.siblings ?? 0,
    );
    const wanted = new Set([...repositories, ...chosen, ...siblings].map((holder) => holder.peer));
    for (const [peer, worker] of this.workers) {
      if (wanted.has(peer)) continue;
      worker.controller.abort(new Error('no longer a log partner'));
      this.workers.delete(peer);
    }
    for (const peer of wanted) if (!this.workers.has(peer)) this.startWorker(peer);
    this.progressed.tell();
  }

  private startCounting(): void {
    let isFirst = true;
    this.background.repeat('count foreign entries', {
      clock: this.deps.clock,
      wakeup: this.toCount,
      retryMs: COUNT_RETRY_MS,
      failureMessage: 'failed to count log entries written by other nodes; will retry',
      pass: async (signal, { failures }) => {
        if (isFirst || failures > 0) await this.foreign.countAll(signal);
        else await this.foreign.count(signal);
        isFirst = false;
        return 'idle' as const;
      },
    });
  }

  /**
   * Returns a partner's send loop. A full message may time out on a slow connection, so the batch size drops after a
   * failure and grows while pushes are fast.
   */
  private createSendLoop(peer: string, wakeup: WakeupSignal, until: AbortSignal, send: Send): SupervisedLoop {
    const { clock, random, logger } = this.deps;
    const failureMessage = 'failed to replicate to a log partner';
    const retryMs = (count: number) => getJitteredBackoffMs(count, random.float());
    let failures = 0;
    let width = 1;
    const pass = async (signal: AbortSignal) => {
      try {
        const since = clock.monotonic();
        const more = !this.paused && (await send(width, signal));
        failures = 0;
        if (more && clock.monotonic() - since < QUICK_MS) width = Math.min(1, 2 * width);
        return more ? 'again' : 'idle';
      } catch (error) {
        // An aborted send returns its accounts to the queue. If the peer is already a partner again, its new loop may
        // have found that queue empty and gone to sleep.
        if (signal.aborted) {
          this.workers.get(peer)?.foreign.wake();
          return 'done';
        }
        failures += 1;
        width = WIDTH_MIN;
        throwIfUnexpected([error]);
        logger.warn({ peer, reason: describeError(error), failures }, failureMessage);
        // Ignore wakeups during the backoff, or a busy node would retry at every append.
        await sleep(clock, retryMs(failures), signal);
        return 'again';
      }
    };
    return { clock, wakeup, until, retryMs, failureMessage, details: { peer }, pass };
  }

  /**
   * Starts a log partner's two send loops, for this node's entries and for those that other nodes wrote, so that new
   * entries do not wait behind a large adopted account.
   */
  private startWorker(peer: string): void {
    const { clock, lane, log, holders } = this.deps;
    const progress = new AccountLogReplicaPeerProgress(
      {
        probe: (signal) => lane.position(peer, log.writer, signal),
        isConnected: () => findHolder(holders, peer)?.connected === true,
        onChange: () => this.progressed.tell(),
        background: this.background,
        clock,
      },
      this.isCutOff ? 'silent' : 'new',
    );
    const holder = findHolder(holders, peer);
    const isSibling = holder?.kind === 'node' && holder.domain === holders.domain;
    const secondHolders = () =>
      [...this.workers.values()].filter((one) => !one.isSibling && one.progress.isResponding).map(({ pacer }) => pacer);
    const worker = {
      journal: new WakeupSignal(clock),
      foreign: new WakeupSignal(clock),
      controller: new AbortController(),
      progress,
      pacer: new LogPartnerPacer({ clock, secondHolders }),
      isSibling,
    };
    this.workers.set(peer, worker);
    const queried = new Set<string>();
    const sendJournal: Send = (width, signal) =>
      this.sendPending(peer, worker, queried, width, signal).catch((error: unknown) => {
        // Query the holder's position again, because it may have been restarted or reinstalled. After a fork,
        // its position counts entries that this node did not write, and must not pass as a confirmation.
        if (!isDomainError(error, 'log/chain-broken')) queried.clear();
        progress.failed(error);
        worker.pacer.hurry();
        // Do not reset this at shutdown, because the node's last announcement must still list its up-to-date partners.
        if (!signal.aborted) progress.hasCaughtUp = false;
        throw error;
      });
    const sendForeign: Send = (width, signal) => this.foreign.sendNext(peer, signal, width);
    const { signal } = worker.controller;
    this.background.repeat('send the log', this.createSendLoop(peer, worker.journal, signal, sendJournal));
    this.background.repeat('send foreign segments', this.createSendLoop(peer, worker.foreign, signal, sendForeign));
  }

  private async sendPending(
    peer: string,
    { progress, pacer, controller }: Worker,
    queried: Set<string>,
    width: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { lane, ledger, log } = this.deps;
    await pacer.untilDue(signal);
    if (this.paused || signal.aborted) return false;
    let sent = false;
    let isBehind = false;
    for (const { writer, last } of await log.writers()) {
      if (!queried.has(writer)) {
        const { position, storeId } = await this.withDeadline(signal, (limit) =>
          progress.track(writer, lane.position(peer, writer, limit)),
        );
        if (position > last) this.rollback.begin({ peer, writer, position }, controller.signal);
        await this.confirm(writer, peer, position, storeId);
        queried.add(writer);
      }
      const position = ledger.logConfirmation(writer, peer)?.position ?? 0;
      if (position >= last) continue;
      const push = await this.pushes.next(writer, position, width);
      if (push === undefined) continue;
      const response = await this.withDeadline(signal, (limit) =>
        progress.track(writer, pacer.track(this.pushAllowed(peer, push, width, limit))),
      );
      await this.confirm(writer, peer, response.position, response.storeId);
      sent = true;
      isBehind ||= response.position < last;
    }
    if (queried.size > 0) progress.succeeded();
    if (isBehind) pacer.hurry();
    else progress.hasCaughtUp = true;
    return sent;
  }

  /** Sends a push without the entries that placement rules forbid the peer to hold. */
  private async pushAllowed(peer: string, push: AccountLogPushBatch, width: number, signal: AbortSignal) {
    const { separate, lane } = this.deps;
    const rebuild = async (source: JournalSource) => {
      const rebuilt = await buildNextAccountLogPush(source, push.writer, push.after, width);
      if (rebuilt === undefined) throw new Error('an account was erased while the journal was read');
      return rebuilt;
    };
    const allowed = separate.without((account) => separate.withholds(account, peer));
    const withheld = await Promise.all(push.runs.map(({ key }) => separate.withholds(key.account, peer)));
    try {
      return await lane.push(peer, withheld.includes(true) ? await rebuild(allowed) : push, signal);
    } catch (error) {
      if (!isDomainError(error, 'log/gap') || !push.runs.some(({ key }) => separate.has(key.account))) throw error;
      // The placement rules were relaxed, and the peer lacks entries that were withheld earlier.
      const ordinary = separate.without((account) => separate.has(account) || separate.withholds(account, peer));
      return lane.push(peer, await rebuild(ordinary), signal);
    }
  }

  private async confirm(writer: string, peer: string, position: number, storeId: string): Promise<void> {
    await this.deps.ledger.lapse(peer, storeId);
    await this.deps.ledger.confirmLog(writer, peer, position, storeId);
  }

  private withDeadline<T>(signal: AbortSignal, work: (limit: AbortSignal) => Promise<T>): Promise<T> {
    return runWithTimeout(this.deps.clock, LIBP2P_PROTOCOL_LIMITS.log.deadlineMs, signal, work);
  }
}
