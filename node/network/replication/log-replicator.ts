/**
 * Sends this node's journals to the repository and to two log partners, and beside them what other nodes wrote for accounts that
 * are at home here. The loops of each partner are woken by appends; a confirmation is one integer per writer and holder: the
 * highest contiguous journal position that is fsynced there. Logs are small and come first: no bandwidth cap and no hours
 * hold for them.
 */

import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { backoffMs } from '../../../protocol/runtime/waiting/backoff.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import { LIMITS } from '../../../protocol/wire/limits.js';
import type { HeldLeases } from '../../accounts/held-leases.js';
import type { SeparateLogs } from '../placement/separate-logs.js';
import { DeferringLane } from './deferring-lane.js';
import { ForeignSegments } from './foreign-segments.js';
import { canReach, type Holders, holderOf, type LogLane, type LogPush, type SegmentLane } from './holders.js';
import { nextPush, paddedPush, SharedPushes } from './journal-push.js';
import type { Ledger } from './ledger.js';
import { PartnerProgress } from './partner-progress.js';
import { place, siblingsFor } from './placement.js';
import type { LogPartner, LogPartners } from './second-holder.js';

export interface LogReplicatorOptions {
  peerId: string;
  /** Partners besides the repository. */
  partners: number;
  /** Nodes of the own institution that follow as well, to be the next home. What they have counts as no copy. */
  siblings?: number;
  maySendTo: readonly string[] | null;
  paused: boolean;
}

const COUNT_AGAIN_MS = 5000;

const WIDTH_MIN = 1 / 16;
/** Twice as much still comes through well before a call's deadline. */
const QUICK_MS = LIMITS.log.deadlineMs / 3;

/** One round, with that share of what a round may carry. True when more may wait. */
type Send = (width: number, signal: AbortSignal) => Promise<boolean>;

type JournalSource = Pick<AccountLog, 'journal' | 'read'>;

interface Worker {
  journal: Wakeup;
  foreign: Wakeup;
  controller: AbortController;
  progress: PartnerProgress;
  isSibling: boolean;
}

export class LogReplicator implements LogPartners, Part {
  private readonly background: Background;
  private readonly workers = new Map<string, Worker>();
  private readonly releases: (() => void)[] = [];
  private readonly foreign: ForeignSegments;
  private readonly pushes: SharedPushes;
  private readonly deferring: DeferringLane;
  private readonly toCount: Wakeup;
  private readonly progressed = new Listeners();
  private paused: boolean;
  /** No partner responded when they were last chosen. A cut connection looks open, so a new partner has to answer first. */
  private isCutOff = false;

  constructor(
    private readonly deps: {
      log: AccountLog;
      ledger: Ledger;
      leases: Pick<HeldLeases, 'current' | 'onChange'>;
      lane: LogLane & SegmentLane;
      separate?: SeparateLogs;
      holders: Holders;
      clock: Clock;
      random: Random;
      logger: Logger;
    },
    private readonly options: LogReplicatorOptions,
  ) {
    this.background = new Background({ log: deps.logger });
    this.paused = options.paused;
    const { separate, leases } = deps;
    this.foreign = new ForeignSegments({
      ...deps,
      leases: { current: (account) => (separate?.has(account) ? undefined : leases.current(account)) },
      withholds: (account, peer) => separate?.withholds(account, peer),
    });
    const log = separate?.without((account) => separate.isOutsideJournal(account)) ?? deps.log;
    this.pushes = new SharedPushes({ log, partners: () => this.workers.size });
    this.toCount = new Wakeup(deps.clock);
    this.deferring = new DeferringLane({ ...deps, background: this.background, onResumed: (peer) => this.wake(peer) });
  }

  async start(): Promise<void> {
    this.releases.push(
      this.deps.log.onApplied(({ account, own }) => {
        if (!own) this.cameIn(account);
        else for (const { journal } of this.workers.values()) journal.wake();
      }),
      this.deps.leases.onChange((account) => this.cameIn(account)),
      this.deps.holders.onChange(() => this.assign()),
      this.deps.ledger.onChange(({ holder }) => {
        // Its confirmations have lapsed, whoever found out: all accounts are offered to it again.
        if (holder === undefined) return;
        this.foreign.forget(holder);
        this.wake(holder);
      }),
    );
    const { separate } = this.deps;
    if (separate)
      this.releases.push(
        separate.onRulesChange(() => this.assign()),
        separate.onProgress(() => this.progressed.tell()),
      );
    this.background.run('count entries of others', (signal) => this.count(signal));
    this.assign();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    for (const worker of this.workers.values()) worker.controller.abort(new Error('stopping'));
    this.progressed.tell();
    await this.background.stop();
  }

  /** With `replication.paused` entries wait here as bytes do; what was sent stays confirmed. */
  setPaused(paused: boolean): void {
    this.paused = paused;
    this.progressed.tell();
    this.wakeAll();
  }

  /** Entries of other nodes, for accounts at home here, that fewer than `copies` other domains have. */
  foreignAtRisk(copies: number, domainOf: (peer: string) => string | undefined): number {
    return this.foreign.atRisk(copies, domainOf) + (this.deps.separate?.atRisk(copies, domainOf) ?? 0);
  }

  isForeignSafe(account: string, copies: number, domainOf: (peer: string) => string | undefined): boolean {
    const { separate } = this.deps;
    return (separate?.has(account) ? separate : this.foreign).isSafe(account, copies, domainOf);
  }

  hasForeign(peer: string): boolean {
    return this.foreign.areAt(peer) && (this.deps.separate?.areAt(peer) ?? true);
  }

  partners(): string[] {
    return [...this.workers.keys()];
  }

  progress(): LogPartner[] {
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

  /** The partners whose copies are up to date, apart from the entries that are on their way. */
  followers(): string[] {
    if (this.paused) return [];
    return [...this.workers].flatMap(([peer, { progress }]) => (progress.hasCaughtUp ? [peer] : [])).sort();
  }

  progressOf(account: string, partners: readonly LogPartner[]): readonly LogPartner[] {
    const { separate, holders } = this.deps;
    if (!separate?.has(account)) return partners;
    // The repository may have everything that is in the journal at all, so its position still counts.
    const isRepository = ({ peer }: LogPartner) => holderOf(holders, peer)?.kind === 'repository';
    return [
      ...separate.progress(account),
      ...(separate.isOutsideJournal(account) ? [] : partners.filter(isRepository)),
    ];
  }

  onProgress(listener: () => void): () => void {
    return this.progressed.add(listener);
  }

  /** Sends at once what waits, for instance when an account is sealed. */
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
    const changes = new Wakeup(this.deps.clock);
    const look = () => changes.wake();
    const releases = [this.deps.ledger.onChange(look), this.deps.holders.onChange(look)];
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
    worker?.journal.wake();
    worker?.foreign.wake();
  }

  /** What others wrote for an account that is at home here. */
  private cameIn(account: string): void {
    if (this.deps.leases.current(account) === undefined) return;
    this.foreign.changed(account);
    this.toCount.wake();
    this.wakeAll();
  }

  /** Chooses the partners: the holders or the options are others. */
  assign(): void {
    if (this.workers.size > 0) this.isCutOff = [...this.workers.values()].every(({ progress }) => progress.isLost);
    const holders = this.deps.holders.list().filter(({ peer }) => this.deps.separate?.mayFollow(peer) ?? true);
    const repositories = holders.filter((holder) => holder.kind === 'repository' && canReach(holder));
    const { chosen } = place(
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
    const siblings = siblingsFor(this.options.peerId, this.deps.holders.domain, holders, this.options.siblings ?? 0);
    const wanted = new Set([...repositories, ...chosen, ...siblings].map((holder) => holder.peer));
    for (const [peer, worker] of this.workers) {
      if (wanted.has(peer)) continue;
      worker.controller.abort(new Error('no longer a log partner'));
      this.workers.delete(peer);
    }
    for (const peer of wanted) if (!this.workers.has(peer)) this.startWorker(peer);
    this.progressed.tell();
  }

  private async count(signal: AbortSignal): Promise<void> {
    let isFirst = true;
    while (!signal.aborted) {
      try {
        if (isFirst) await this.foreign.countAll(signal);
        else await this.foreign.count(signal);
        isFirst = false;
        await this.toCount.wait(signal);
      } catch (error) {
        if (signal.aborted) return;
        this.deps.logger.warn({ reason: describeError(error) }, 'what others wrote could not be counted; tried again');
        isFirst = true;
        await sleep(this.deps.clock, COUNT_AGAIN_MS, signal).catch(() => {});
      }
    }
  }

  /**
   * Sends until nothing waits, and again when woken. A slow line would never get a full message through in time, so after a
   * failure it is given little, and more as long as that goes quickly.
   */
  private async follow(peer: string, wakeup: Wakeup, send: Send, signal: AbortSignal): Promise<void> {
    const { clock, random, logger } = this.deps;
    let failures = 0;
    let width = 1;
    while (!signal.aborted) {
      try {
        const since = clock.monotonic();
        const more = !this.paused && (await send(width, signal));
        failures = 0;
        if (more && clock.monotonic() - since < QUICK_MS) width = Math.min(1, 2 * width);
        if (!more) await wakeup.wait(signal);
      } catch (error) {
        if (signal.aborted) return;
        failures += 1;
        width = WIDTH_MIN;
        logger.warn({ peer, reason: describeError(error), failures }, 'a log partner could not be reached');
        // An append does not cut this short: a busy node would knock at every change.
        await sleep(clock, backoffMs(failures, random.float()), signal).catch(() => {});
      }
    }
  }

  /** Two loops, because a large account that was adopted takes minutes, and new entries must not wait for it. */
  private startWorker(peer: string): void {
    const { clock, lane, log, holders } = this.deps;
    const progress = new PartnerProgress(
      {
        probe: (signal) => lane.position(peer, log.writer, signal),
        isConnected: () => holderOf(holders, peer)?.connected === true,
        onChange: () => this.progressed.tell(),
        background: this.background,
        clock,
      },
      this.isCutOff ? 'silent' : 'new',
    );
    const holder = holderOf(holders, peer);
    const isSibling = holder?.kind === 'node' && holder.domain === holders.domain;
    const worker = {
      journal: new Wakeup(clock),
      foreign: new Wakeup(clock),
      controller: new AbortController(),
      progress,
      isSibling,
    };
    this.workers.set(peer, worker);
    const run = (what: string, wakeup: Wakeup, send: Send) =>
      this.background.run(`${what} to ${peer}`, (signal) =>
        this.follow(peer, wakeup, send, AbortSignal.any([signal, worker.controller.signal])),
      );
    const asked = new Set<string>();
    run('log', worker.journal, (width, signal) =>
      this.sendWhatWaits(peer, progress, asked, width, signal).catch((error: unknown) => {
        // Ask again where the holder stands: it may have restarted or been set up anew.
        asked.clear();
        progress.failed(error);
        // The last announcement of a node that stops must still name its followers.
        if (!signal.aborted) progress.hasCaughtUp = false;
        throw error;
      }),
    );
    run('entries of others', worker.foreign, (width, signal) => this.foreign.sendNext(peer, signal, width));
  }

  private async sendWhatWaits(
    peer: string,
    progress: PartnerProgress,
    asked: Set<string>,
    width: number,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { lane, ledger, log } = this.deps;
    let sent = false;
    let isBehind = false;
    for (const { writer, last } of await log.writers()) {
      if (!asked.has(writer)) {
        const { position, storeId } = await this.limited(signal, (limit) =>
          progress.track(writer, lane.position(peer, writer, limit)),
        );
        await this.confirm(writer, peer, position, storeId);
        asked.add(writer);
      }
      const position = this.deferring.sentAhead(peer, writer) ?? ledger.logConfirmation(writer, peer)?.position ?? 0;
      if (position >= last) continue;
      const push = await this.pushes.next(writer, position, width);
      if (push === undefined) continue;
      const answer = await this.limited(signal, (limit) =>
        progress.track(writer, this.pushAllowed(peer, push, last, width, limit)),
      );
      await this.confirm(writer, peer, answer.position, answer.storeId);
      sent = true;
      isBehind ||= answer.position < last;
    }
    if (asked.size > 0) progress.succeeded();
    if (!isBehind) progress.hasCaughtUp = true;
    return sent;
  }

  /** Sends a push without the entries that the peer may not have. */
  private async pushAllowed(peer: string, push: LogPush, last: number, width: number, signal: AbortSignal) {
    const { separate, log } = this.deps;
    if (separate === undefined) return this.push(peer, push, log, last, signal);
    const rebuild = async (source: JournalSource) => {
      const rebuilt = await nextPush(source, push.writer, push.after, width);
      if (rebuilt === undefined) throw new Error('an account was erased while the journal was read');
      return rebuilt;
    };
    const allowed = separate.without((account) => separate.withholds(account, peer));
    const withheld = await Promise.all(push.runs.map(({ key }) => separate.withholds(key.account, peer)));
    try {
      return await this.push(peer, withheld.includes(true) ? await rebuild(allowed) : push, allowed, last, signal);
    } catch (error) {
      if (!isDomainError(error, 'log/gap') || !push.runs.some(({ key }) => separate.has(key.account))) throw error;
      // The rules were widened, and the peer lacks entries that were withheld earlier.
      const ordinary = separate.without((account) => separate.has(account) || separate.withholds(account, peer));
      return this.push(peer, await rebuild(ordinary), ordinary, last, signal);
    }
  }

  private async push(
    peer: string,
    push: LogPush,
    log: JournalSource,
    last: number,
    signal: AbortSignal,
  ): ReturnType<LogLane['push']> {
    const { lane } = this.deps;
    try {
      return await this.deferring.push(peer, push, signal);
    } catch (error) {
      if (!push.erased || !isDomainError(error, 'exchange/incomplete')) throw error;
      const padded = await paddedPush(log, push.writer, push.after);
      if (padded !== undefined) return this.deferring.push(peer, padded, signal);
      // Every entry of this journal was erased, so the peer lacks nothing.
      return { ...(await lane.position(peer, push.writer, signal)), position: last };
    }
  }

  private async confirm(writer: string, peer: string, position: number, storeId: string): Promise<void> {
    await this.deps.ledger.lapse(peer, storeId);
    await this.deps.ledger.confirmLog(writer, peer, position, storeId);
  }

  private limited<T>(signal: AbortSignal, work: (limit: AbortSignal) => Promise<T>): Promise<T> {
    return within(this.deps.clock, LIMITS.log.deadlineMs, signal, work);
  }
}
