/**
 * Sends this node's journals to the repository and to two log partners, then what other nodes wrote for accounts that
 * are at home here. One loop per partner, woken by appends; a confirmation is one integer per writer and holder: the
 * highest contiguous journal position that is fsynced there. Logs are small and come first: no bandwidth cap and no hours
 * hold for them.
 */
import type { AccountLog } from '../../protocol/log/account-log.js';
import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { Background, type Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logger.js';
import type { Random } from '../../protocol/runtime/random.js';
import { backoffMs } from '../../protocol/runtime/waiting/backoff.js';
import { within } from '../../protocol/runtime/waiting/deadline.js';
import { Wakeup } from '../../protocol/runtime/waiting/wakeup.js';
import { LIMITS } from '../../protocol/wire/limits.js';
import type { HeldLeases } from '../accounts/held-leases.js';
import { ForeignSegments } from './foreign-segments.js';
import { canReach, type Holders, type LogLane, type SegmentLane } from './holders.js';
import { nextPush } from './journal-push.js';
import type { Ledger } from './ledger.js';
import { place, siblingsFor } from './placement.js';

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

interface Worker {
  wakeup: Wakeup;
  controller: AbortController;
}

export class LogReplicator implements Part {
  private readonly background: Background;
  private readonly workers = new Map<string, Worker>();
  private readonly releases: (() => void)[] = [];
  private readonly foreign: ForeignSegments;
  private readonly toCount: Wakeup;
  private paused: boolean;

  constructor(
    private readonly deps: {
      log: AccountLog;
      ledger: Ledger;
      leases: Pick<HeldLeases, 'current' | 'onChange'>;
      lane: LogLane & SegmentLane;
      holders: Holders;
      clock: Clock;
      random: Random;
      logger: Logger;
    },
    private readonly options: LogReplicatorOptions,
  ) {
    this.background = new Background({ log: deps.logger });
    this.paused = options.paused;
    this.foreign = new ForeignSegments(deps);
    this.toCount = new Wakeup(deps.clock);
  }

  async start(): Promise<void> {
    this.releases.push(
      this.deps.log.onApplied(({ account, own }) => {
        if (!own) this.cameIn(account);
        else this.wakeAll();
      }),
      this.deps.leases.onChange((account) => this.cameIn(account)),
      this.deps.holders.onChange(() => this.assign()),
      this.deps.ledger.onChange(({ holder }) => {
        // Its confirmations have lapsed, whoever found out: all accounts are offered to it again.
        if (holder === undefined) return;
        this.foreign.forget(holder);
        this.workers.get(holder)?.wakeup.wake();
      }),
    );
    this.background.run('count entries of others', (signal) => this.count(signal));
    this.assign();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    for (const worker of this.workers.values()) worker.controller.abort(new Error('stopping'));
    await this.background.stop();
  }

  /** With `replication.paused` entries wait here as bytes do; what was sent stays confirmed. */
  setPaused(paused: boolean): void {
    this.paused = paused;
    this.wakeAll();
  }

  /** Entries of other nodes, for accounts at home here, that fewer than `copies` other domains have. */
  foreignAtRisk(copies: number, domainOf: (peer: string) => string | undefined): number {
    return this.foreign.atRisk(copies, domainOf);
  }

  isForeignSafe(account: string, copies: number, domainOf: (peer: string) => string | undefined): boolean {
    return this.foreign.isSafe(account, copies, domainOf);
  }

  hasForeign(peer: string): boolean {
    return this.foreign.areAt(peer);
  }

  partners(): string[] {
    return [...this.workers.keys()];
  }

  /** Sends at once what waits, for instance when an account is sealed. */
  wakeAll(): void {
    for (const worker of this.workers.values()) worker.wakeup.wake();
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

  /** What others wrote for an account that is at home here. */
  private cameIn(account: string): void {
    if (this.deps.leases.current(account) === undefined) return;
    this.foreign.changed(account);
    this.toCount.wake();
    this.wakeAll();
  }

  private assign(): void {
    const holders = this.deps.holders.list();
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
    for (const peer of wanted) {
      if (this.workers.has(peer)) continue;
      const worker: Worker = { wakeup: new Wakeup(this.deps.clock), controller: new AbortController() };
      this.workers.set(peer, worker);
      this.background.run(`log to ${peer}`, (signal) =>
        this.follow(peer, worker, AbortSignal.any([signal, worker.controller.signal])),
      );
    }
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

  private async follow(peer: string, worker: Worker, signal: AbortSignal): Promise<void> {
    let failures = 0;
    const asked = new Set<string>();
    while (!signal.aborted) {
      try {
        // They take turns: the journal of a busy node is never empty.
        const hasSent = !this.paused && (await this.sendWhatWaits(peer, asked, signal));
        // An account that cannot be offered must not lengthen the rests between pushes that go well.
        if (hasSent) failures = 0;
        const hasMore = !this.paused && (await this.foreign.sendNext(peer, signal));
        failures = 0;
        if (!hasSent && !hasMore) await worker.wakeup.wait(signal);
      } catch (error) {
        if (signal.aborted) return;
        failures += 1;
        // Ask again where the holder stands: it may have restarted or been set up anew.
        asked.clear();
        this.deps.logger.warn({ peer, reason: describeError(error), failures }, 'a log partner could not be reached');
        // An append does not cut this short: a busy node would knock at every change.
        await sleep(this.deps.clock, backoffMs(failures, this.deps.random.float()), signal).catch(() => {});
      }
    }
  }

  private async sendWhatWaits(peer: string, asked: Set<string>, signal: AbortSignal): Promise<boolean> {
    const { lane, ledger, log } = this.deps;
    let sent = false;
    for (const { writer, last } of await log.writers()) {
      if (!asked.has(writer)) {
        const { position, storeId } = await this.limited(signal, (limit) => lane.position(peer, writer, limit));
        await this.confirm(writer, peer, position, storeId);
        asked.add(writer);
      }
      const position = ledger.logConfirmation(writer, peer)?.position ?? 0;
      if (position >= last) continue;
      const push = await nextPush(log, writer, position);
      if (push === undefined) continue;
      const answer = await this.limited(signal, (limit) => lane.push(peer, push, limit));
      await this.confirm(writer, peer, answer.position, answer.storeId);
      sent = true;
    }
    return sent;
  }

  private async confirm(writer: string, peer: string, position: number, storeId: string): Promise<void> {
    await this.deps.ledger.lapse(peer, storeId);
    await this.deps.ledger.confirmLog(writer, peer, position, storeId);
  }

  private limited<T>(signal: AbortSignal, work: (limit: AbortSignal) => Promise<T>): Promise<T> {
    return within(this.deps.clock, LIMITS.log.deadlineMs, signal, work);
  }
}
