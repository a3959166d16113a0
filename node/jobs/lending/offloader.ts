/**
 * The home's side of lending: sends jobs from the far end of the queue to peers that have a free slot.
 *
 * The attempt is in the log, with the peer as its executor, before the peer hears of it. From then on the job is one that runs
 * elsewhere: handover/remote-runs.ts asks about it and takes it back, and fence.ts keeps a late outcome out.
 *
 * It sleeps while nothing waits. While something does it also looks by the clock, ever more seldom, because the wait here grows
 * without any event when a run takes longer than was thought.
 */
import type { JobRecord } from '../../../protocol/account/records.js';
import type {
  LentAttempt,
  LoanRecords,
  Offer,
  Refusal,
  SlotAnswer,
  SlotQuestion,
} from '../../../protocol/calls/lending.js';
import type { Applied } from '../../../protocol/log/account-log.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import type { JobNote } from '../queue/queue.js';
import type { TrackedJob } from '../tracked.js';
import { type ChoiceFacts, choose, HAND_OVER_MS, type Peer, type Wait, waitHere, whyNotPeer } from './choice.js';
import { lentAttempt } from './fence.js';
import type { JobSide } from './job-side.js';
import { digestHere, OTHER_TOOL, pack, whyNotDestination } from './lendable.js';
import { bytesOf, filesOfRecords } from './loan.js';

/** Each call has the deadline of its protocol. */
export interface LenderLine {
  slot(peer: string, question: SlotQuestion, signal: AbortSignal): Promise<SlotAnswer>;
  offer(peer: string, offer: Offer, signal: AbortSignal): Promise<Refusal | undefined>;
  recall(peer: string, attempt: LentAttempt, signal: AbortSignal): Promise<void>;
}

export interface OffloaderDeps {
  side: JobSide;
  line: LenderLine;
  peers: { list(): Peer[]; onChange(listener: () => void): () => void };
  bytesPerSecond(): number | undefined;
  /** A job more runs elsewhere. */
  onLent(): void;
}

/** A job that came back so often runs at its home. */
export const OFFERS_MAX = 3;
/** Peers that are asked about one job, and those that an explanation names without their being asked. */
const ASKED_MAX = 4;
const NAMED_MAX = 8;
/** Jobs that one round weighs in vain, and those that it passes over to find them. */
const STAYING_MAX = 8;
const LOOKED_MAX = 500;
const ROUND_PAUSE_MS = 250;
const LOOK_PAUSE = { firstMs: 1000, mostMs: 30_000 };
/** How long a refusal is believed; that of a node only at length, because one that has just started may not answer yet. */
const REFUSAL_MS = { busy: 2000, job: 0, tool: 300_000, node: 60_000 };
const REFUSALS_MAX = 10_000;

export class Offloader implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly releases: (() => void)[] = [];
  /** Jobs that can never go. */
  private readonly bound = new WeakSet<TrackedJob>();
  private readonly packed = new WeakMap<TrackedJob, LoanRecords>();
  /** They count against the limits of this node's rules wherever they run. */
  private readonly lent = new Map<string, TrackedJob>();
  /** By peer, or by peer and tool; `until` is monotonic. */
  private readonly refusals = new Map<string, { reason: string; until: number; times: number }>();

  constructor(
    private readonly deps: OffloaderDeps,
    /** While it `isOff` no job is offered; those that run elsewhere are still recalled when they are cancelled. */
    private readonly options: { maySendTo: readonly string[] | null; isOff?: boolean },
  ) {
    this.background = new Background({ log: deps.side.logger });
    this.wakeup = new Wakeup(deps.side.clock);
  }

  async start(): Promise<void> {
    const { keeper, log, queue } = this.deps.side;
    for (const { job } of keeper.jobsElsewhere()) await this.countAgain(keeper.get(job));
    const look = () => {
      if (queue.size > 0) this.wakeup.wake();
    };
    this.releases.push(
      keeper.onChange(({ job, state }) => {
        if (state !== 'running') this.uncount(job);
        look();
      }),
      this.deps.peers.onChange(look),
      log.onApplied((applied) => this.recallCancelled(applied)),
    );
    this.background.run('finding other nodes for jobs', (signal) => this.watch(signal));
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  private async watch(signal: AbortSignal): Promise<void> {
    const { queue, clock, logger } = this.deps.side;
    for (let rounds = 0; !signal.aborted; rounds = queue.size === 0 ? 0 : rounds + 1) {
      try {
        if (!this.options.isOff && (await this.round(signal))) rounds = 0;
      } catch (error) {
        if (signal.aborted) return;
        logger.warn({ reason: describeError(error) }, 'a job could not be sent to another node');
      }
      await sleep(clock, ROUND_PAUSE_MS, signal);
      await this.wakeup.wait(signal, queue.size === 0 ? undefined : pauseAfter(rounds, LOOK_PAUSE));
    }
  }

  /** Whether a job was offered. */
  private async round(signal: AbortSignal): Promise<boolean> {
    const { queue, keeper } = this.deps.side;
    // Those that went with their account have said nothing.
    for (const [job, item] of this.lent) if (keeper.get(job) !== item) this.uncount(job);
    const staying = new Set<TrackedJob>();
    const fits = (item: TrackedJob) => !this.bound.has(item) && !staying.has(item);
    let wasOffered = false;
    while (staying.size < STAYING_MAX && keeper.dispatcher.isTaking && !signal.aborted) {
      const item = queue.last(['local'], fits, LOOKED_MAX);
      if (item === undefined) break;
      if (await this.weigh(item, signal)) wasOffered = true;
      else staying.add(item);
    }
    return wasOffered;
  }

  private async weigh(item: TrackedJob, signal: AbortSignal): Promise<boolean> {
    const { side, bytesPerSecond } = this.deps;
    const wait = this.waitOf(item);
    if (!this.isHome(item) || wait === undefined) return false;
    if (wait.ms <= HAND_OVER_MS) {
      item.lending = ['It stays: it is expected to start here before it could at another node.'];
      return false;
    }
    const view = await side.log.view(item.account);
    const job = view.get('job', item.job);
    if (job === undefined) return false;
    const had = Object.values(job.attempts).flatMap(({ executor, lender }) => (lender === undefined ? [] : executor));
    const why = had.length >= OFFERS_MAX ? 'it has come back too often' : whyNotDestination(item.destination);
    if (why !== undefined) return this.bind(item, why);
    const { open, closed } = this.sortPeers(job, had);
    let records = this.packed.get(item);
    if (records === undefined && open.length > 0) {
      const made = await pack(side, view, job, side.keeper.dispatcher.router.provision(item));
      if ('why' in made) return this.bind(item, made.why);
      records = made.records;
      this.packed.set(item, records);
    }
    const files = records === undefined ? [] : filesOfRecords(records);
    const question = { tool: job.tool, toolVersion: job.toolVersion, toolDigest: digestHere(side, job), files };
    const asked = await Promise.all(open.map((peer) => this.ask(peer, question, signal)));
    // The queue has moved while they answered.
    const now = this.waitOf(item);
    if (now === undefined) return false;
    const peers = [...asked, ...closed];
    const { to, reasons } = choose({ wait: now, inputBytes: bytesOf(files), bytesPerSecond: bytesPerSecond(), peers });
    item.lending = reasons;
    if (to === undefined || records === undefined) return false;
    // Names and metadata may have changed since it was packed.
    const fresh = await pack(
      side,
      await side.log.view(item.account),
      job,
      side.keeper.dispatcher.router.provision(item),
    );
    this.packed.delete(item);
    return 'why' in fresh ? this.bind(item, fresh.why) : this.send(item, to, fresh.records, signal);
  }

  private bind(item: TrackedJob, why: string): false {
    this.bound.add(item);
    item.lending = [`It stays: ${why.replace(/\.$/, '')}.`];
    return false;
  }

  /** A stand-in goes on with what was submitted to it, and begins nothing with others. */
  private isHome({ account }: TrackedJob): boolean {
    const lease = this.deps.side.leases.current(account);
    return lease !== undefined && lease.standIn === undefined;
  }

  /** Undefined: it waits for no slot. */
  private waitOf(item: TrackedJob): Wait | undefined {
    const { keeper, queue, executor, clock } = this.deps.side;
    const ahead = queue.ahead(item.job);
    if (ahead === undefined || queue.heldBy(item.job) !== undefined) return undefined;
    const now = clock.now();
    const here = keeper.dispatcher.running().filter(({ lane }) => lane !== 'batch');
    const oldestRunMs = here.reduce((most, { takenAt = now }) => Math.max(most, now - takenAt), 0);
    const facts = { costAhead: ahead.cost, slots: executor.slots(), oldestRunMs };
    return waitHere(keeper.prospects.of(item)?.waitMs, facts);
  }

  /** Those to ask, the emptiest first, and some of the others with the reason. */
  private sortPeers({ tool, toolVersion }: JobRecord, had: readonly string[]) {
    const open: Peer[] = [];
    const closed: ChoiceFacts['peers'][number][] = [];
    for (const peer of this.deps.peers.list()) {
      const { peerId, name } = peer;
      const whyNot =
        whyNotPeer(peer, this.options.maySendTo, had.includes(peerId)) ??
        this.refusal(peerId) ??
        this.refusal(`${peerId} ${tool} ${toolVersion}`);
      if (whyNot === undefined) open.push(peer);
      else if (closed.length < NAMED_MAX) closed.push({ peer: peerId, name, whyNot });
    }
    open.sort((a, b) => b.slots - b.running - (a.slots - a.running));
    return { open: open.slice(0, ASKED_MAX), closed };
  }

  private async ask({ peerId: peer, name }: Peer, question: SlotQuestion, signal: AbortSignal) {
    let answer = await this.deps.line.slot(peer, question, signal).catch((error: unknown): SlotAnswer => {
      signal.throwIfAborted();
      this.deps.side.logger.debug({ peer, err: error }, 'a node could not be asked for a slot');
      return { refusal: { of: 'node', reason: 'it lends no slots, or does not answer' } };
    });
    // A lender of an earlier release ignores the digest and answers without one.
    if (!('refusal' in answer) && answer.toolDigest !== question.toolDigest) {
      answer = { refusal: { of: 'tool', reason: OTHER_TOOL } };
    }
    if (!('refusal' in answer)) {
      this.refusals.delete(peer);
      return { peer, name, lackingBytes: answer.lackingBytes };
    }
    this.remember(peer, question, answer.refusal);
    return { peer, name, whyNot: answer.refusal.reason };
  }

  private remember(peer: string, job: { tool: string; toolVersion: string }, { of, reason }: Refusal): void {
    const key = of === 'tool' ? `${peer} ${job.tool} ${job.toolVersion}` : peer;
    const times = of === 'node' ? (this.refusals.get(key)?.times ?? 0) + 1 : 0;
    const ms = pauseAfter(times - 1, { firstMs: REFUSAL_MS.busy, mostMs: REFUSAL_MS.node });
    this.refusals.delete(key);
    this.refusals.set(key, {
      reason,
      times,
      until: this.deps.side.clock.monotonic() + (times > 0 ? ms : REFUSAL_MS[of]),
    });
    if (this.refusals.size > REFUSALS_MAX) this.refusals.delete(this.refusals.keys().next().value as string);
  }

  private refusal(key: string): string | undefined {
    const known = this.refusals.get(key);
    return known !== undefined && known.until > this.deps.side.clock.monotonic() ? known.reason : undefined;
  }

  private async send(
    item: TrackedJob,
    to: { peer: string; name: string },
    records: LoanRecords,
    signal: AbortSignal,
  ): Promise<boolean> {
    const { side, line } = this.deps;
    const { account, job } = item;
    item.isOffered = true;
    try {
      const lease = await this.recordStart(item, to);
      if (lease === undefined) return false;
      const { attempt } = item;
      const refusal = await line
        .offer(to.peer, { account, lease, attempt, records, toolDigest: digestHere(side, records.job) }, signal)
        .catch((error: unknown) => {
          // The peer may have it all the same, and is asked after the next start.
          signal.throwIfAborted();
          this.recall(to.peer, { account, job, attempt });
          return { of: 'node', reason: `it did not answer the offer (${describeError(error)})` } as const;
        });
      if (refusal === undefined) side.logger.info({ job, peer: to.peer, attempt }, 'a job was sent to another node');
      else {
        this.remember(to.peer, records.job, refusal);
        await side.across.reclaim(account, [job], `${to.name} did not take it`);
        item.lending = [`${to.name} did not take it: ${refusal.reason.replace(/\.$/, '')}.`];
      }
      return true;
    } finally {
      item.isOffered = false;
      this.deps.onLent();
    }
  }

  /** Moves it from the queue to the peer, durably. Gives the lease under which that was done; undefined when it was not. */
  private async recordStart(item: TrackedJob, to: { peer: string; name: string }): Promise<string | undefined> {
    const { log, queue, keeper, leases, clock } = this.deps.side;
    const before = item.note;
    let lease: string | undefined;
    try {
      const { view } = await log.append(item.account, (view) => {
        const job = view.get('job', item.job);
        const isOpen = job !== undefined && job.outcome === undefined && !job.cancelled;
        if (!isOpen || !this.isHome(item) || !keeper.dispatcher.isTaking || !queue.remove(item.job)) return [];
        lease = leases.current(item.account)?.token;
        const startedAt = clock.now();
        const note: JobNote = { ...item.note, elsewhere: to.peer, elsewhereRun: { startedAt, wasSilent: false } };
        // Before the write has ended, so that whoever looks at it meanwhile does not put it into the queue again.
        Object.assign(item, { note, attempt: item.attempt + 1 });
        this.count(item);
        const payload = { id: item.job, attempt: item.attempt, executor: to.peer, startedAt, lender: to.name };
        return { drafts: [{ type: 'job.started', payload }], also: [queue.record(note)] };
      });
      if (lease !== undefined) keeper.consider(item, view);
      return lease;
    } catch (error) {
      if (lease === undefined) throw error;
      // The entry may be there after all, so the number of the attempt is not used again.
      item.note = before;
      this.uncount(item.job);
      keeper.wake([item.job]);
      throw error;
    }
  }

  private count(item: TrackedJob): void {
    this.lent.set(item.job, item);
    this.deps.side.queue.occupy(item);
  }

  private uncount(job: string): void {
    const { queue, keeper } = this.deps.side;
    if (!this.lent.delete(job)) return;
    queue.vacate({ job });
    keeper.dispatcher.pump();
  }

  /** What an earlier start has sent. */
  private async countAgain(item: TrackedJob | undefined): Promise<void> {
    if (item?.lender === undefined) return;
    const { log, keeper } = this.deps.side;
    const view = await log.view(item.account);
    const job = view.get('job', item.job);
    const route = job && keeper.dispatcher.router.route(view, job, item.note);
    if (route?.is !== 'placed' || item.lender === undefined) return;
    keeper.dispatcher.router.place(item, route.destination);
    this.count(item);
  }

  private recallCancelled({ account, entries, own }: Applied): void {
    for (const { type, payload } of own ? entries : []) {
      const job = payload.id;
      if (type !== 'job.cancelled' || typeof job !== 'string') continue;
      this.background.run('looking where a cancelled job runs', async () => {
        const lent = lentAttempt((await this.deps.side.log.view(account)).get('job', job));
        if (lent !== undefined) this.recall(lent.executor, { account, job, attempt: lent.attempt });
      });
    }
  }

  /** Tried once: a lender that does not hear it finds out when it renews. */
  private recall(peer: string, attempt: LentAttempt): void {
    this.background.run('recalling a job', (signal) =>
      this.deps.line.recall(peer, attempt, signal).catch((error: unknown) => {
        this.deps.side.logger.debug({ peer, job: attempt.job, err: error }, 'a job could not be recalled');
      }),
    );
  }
}
