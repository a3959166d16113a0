/**
 * The home's side of lending: chooses jobs for peers that have a free slot. These are the jobs whose tool or reference data this
 * node lacks, and those at the far end of the queue. lent-jobs.ts hands them over.
 *
 * It sleeps while nothing waits. While something does it also looks by the clock, ever more seldom, because the wait here grows
 * without any event when a run takes longer than was thought.
 */

import { type Need, needsOfJob } from '../../../protocol/account/needs.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { LoanRecords, SlotAnswer, SlotQuestion } from '../../../protocol/calls/lending.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import { Slices } from '../../../protocol/runtime/slices.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import type { TrackedJob } from '../tracked.js';
import {
  type ChoiceFacts,
  choose,
  chooseAny,
  HAND_OVER_MS,
  type Peer,
  type Wait,
  waitHere,
  whyNotPeer,
} from './choice.js';
import { lendersOf } from './failed-runs.js';
import type { JobSide } from './job-side.js';
import { digestHere, OTHER_TOOL, pack, packUnchecked, whyNotDestination } from './lendable.js';
import { type LenderLine, LentJobs, mayLend } from './lent-jobs.js';
import { bytesOf, filesOfRecords } from './loan.js';
import { kindOf, Refusals } from './refusals.js';

export interface OffloaderDeps {
  /** Why placement rules keep the account's jobs from the peer. */
  whyNotPlaced?(account: string, peer: string): string | undefined;
  side: JobSide;
  line: LenderLine;
  peers: { list(): Peer[]; onChange(listener: () => void): () => void };
  /** The members that advertise all of the needs. They are asked first. */
  nodesWith?(needs: Need[], signal: AbortSignal): Promise<string[]>;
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
/** A job that only other nodes can run is never given up, but it pauses longer each time that it comes back. */
const RETURN_PAUSE = { firstMs: 2000, mostMs: 6 * 3_600_000 };

export class Offloader implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  private readonly releases: (() => void)[] = [];
  /** Jobs that can never go. */
  private readonly bound = new WeakSet<TrackedJob>();
  private readonly packed = new WeakMap<TrackedJob, LoanRecords>();
  private readonly lent: LentJobs;
  private readonly refusals: Refusals;
  /** When a job that this node cannot run may be offered again; monotonic. */
  private readonly pausedUntil = new WeakMap<TrackedJob, number>();

  constructor(
    private readonly deps: OffloaderDeps,
    /** While it `isOff` no job is offered; those that run elsewhere are still recalled when they are cancelled. */
    private readonly options: { maySendTo: readonly string[] | null; isOff?: boolean },
  ) {
    this.background = new Background({ log: deps.side.logger });
    this.refusals = new Refusals(deps.side);
    this.lent = new LentJobs({ ...deps, refusals: this.refusals, background: this.background });
    this.wakeup = new Wakeup(deps.side.clock);
  }

  async start(): Promise<void> {
    const { keeper, log } = this.deps.side;
    for (const { job } of keeper.jobsElsewhere()) await this.lent.countAgain(keeper.get(job));
    const look = () => {
      if (!this.isIdle) this.wakeup.wake();
    };
    this.releases.push(
      keeper.onChange(({ job, state }) => {
        if (state !== 'running') this.lent.uncount(job);
        look();
      }),
      this.deps.peers.onChange(look),
      log.onApplied((applied) => this.lent.recallCancelled(applied)),
    );
    this.background.run('finding other nodes for jobs', (signal) => this.watch(signal));
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
  }

  private get isIdle(): boolean {
    const { queue, keeper } = this.deps.side;
    return queue.size === 0 && keeper.needs.waiting.size === 0;
  }

  private async watch(signal: AbortSignal): Promise<void> {
    const { clock, logger } = this.deps.side;
    for (let rounds = 0; !signal.aborted; rounds = this.isIdle ? 0 : rounds + 1) {
      try {
        if (!this.options.isOff && (await this.round(signal))) rounds = 0;
      } catch (error) {
        if (signal.aborted) return;
        logger.warn({ reason: describeError(error) }, 'a job could not be sent to another node');
      }
      await sleep(clock, ROUND_PAUSE_MS, signal);
      await this.wakeup.wait(signal, this.isIdle ? undefined : pauseAfter(rounds, LOOK_PAUSE));
    }
  }

  /** Whether a job was offered. */
  private async round(signal: AbortSignal): Promise<boolean> {
    const { queue, keeper } = this.deps.side;
    this.lent.uncountMoved();
    const staying = new Set<TrackedJob>();
    const fits = (item: TrackedJob) => !this.bound.has(item) && !staying.has(item);
    let wasOffered = await this.offerLacking(signal);
    while (staying.size < STAYING_MAX && keeper.dispatcher.isTaking && !signal.aborted) {
      const item = queue.last(['local'], fits, LOOKED_MAX);
      if (item === undefined) break;
      if (await this.weigh(item, signal)) wasOffered = true;
      else staying.add(item);
    }
    return wasOffered;
  }

  /** Offers the jobs that this node cannot run. Once a job of a kind finds no lender, the others of that kind are not tried. */
  private async offerLacking(signal: AbortSignal): Promise<boolean> {
    const { keeper, log, clock } = this.deps.side;
    const stuck = new Map<string, string[]>();
    const slices = new Slices('finding nodes that have what jobs need');
    let wasOffered = false;
    for (const item of [...keeper.needs.waiting.keys()]) {
      if (slices.isDue()) await slices.pause();
      if (!keeper.dispatcher.isTaking || signal.aborted) break;
      if (!mayLend(this.deps.side, item) || (this.pausedUntil.get(item) ?? 0) > clock.monotonic()) continue;
      const view = await log.view(item.account);
      const job = view.get('job', item.job);
      if (job === undefined) continue;
      const kind = `${item.account} ${kindOf(job)}`;
      const reasons = stuck.get(kind);
      if (reasons) item.lending = reasons;
      else {
        const result = await this.offerUnchecked(item, view, job, signal);
        if (result === 'no lender') stuck.set(kind, item.lending ?? []);
        else
          this.pausedUntil.set(
            item,
            clock.monotonic() +
              (result === 'offered' ? pauseAfter(lendersOf(job).length, RETURN_PAUSE) : LOOK_PAUSE.mostMs),
          );
        wasOffered ||= result === 'offered';
      }
    }
    return wasOffered;
  }

  private async offerUnchecked(
    item: TrackedJob,
    view: AccountView,
    job: JobRecord,
    signal: AbortSignal,
  ): Promise<'offered' | 'no lender' | 'stays'> {
    const { side, nodesWith } = this.deps;
    const { router } = side.keeper.dispatcher;
    const route = router.route(view, job, item.note);
    const packed = route.is === 'placed' ? packUnchecked(side, view, job) : { why: route.reason };
    if ('why' in packed) {
      item.lending = [`It stays: ${packed.why.replace(/\.$/, '')}.`];
      return 'stays';
    }
    // Advertisements are only hints: the members that are asked give the binding answer.
    const advertising = await nodesWith?.(needsOfJob(job), signal).catch(() => []);
    const { open, closed } = this.sortPeers(item.account, job, [], advertising);
    const question = this.questionOn(job, filesOfRecords(packed.records));
    const asked = await Promise.all(open.map((peer) => this.ask(peer, question, signal)));
    const { to, reasons } = chooseAny([...asked, ...closed], lendersOf(job));
    item.lending = reasons;
    if (to === undefined) return 'no lender';
    if (route.is !== 'placed' || !side.keeper.needs.waiting.has(item)) return 'stays';
    router.place(item, route.destination);
    return (await this.lent.send(item, to, packed.records, signal, true)) ? 'offered' : 'stays';
  }

  private questionOn(job: JobRecord, files: SlotQuestion['files']): SlotQuestion {
    const { tool, toolVersion, toolCode, references } = job;
    return { tool, toolVersion, toolDigest: digestHere(this.deps.side, job), toolCode, references, files };
  }

  private async weigh(item: TrackedJob, signal: AbortSignal): Promise<boolean> {
    const { side, bytesPerSecond } = this.deps;
    const wait = this.waitOf(item);
    if (!mayLend(this.deps.side, item) || wait === undefined) return false;
    if (wait.ms <= HAND_OVER_MS) {
      item.lending = ['It stays: it is expected to start here before it could at another node.'];
      return false;
    }
    const view = await side.log.view(item.account);
    const job = view.get('job', item.job);
    if (job === undefined) return false;
    if (item.note.hasFailedAtLender) return this.bind(item, 'it has failed in a lent slot');
    const had = lendersOf(job);
    const why = had.length >= OFFERS_MAX ? 'it has come back too often' : whyNotDestination(item.destination);
    if (why !== undefined) return this.bind(item, why);
    const { open, closed } = this.sortPeers(item.account, job, had);
    let records = this.packed.get(item);
    if (records === undefined && open.length > 0) {
      const made = await pack(side, view, job, side.keeper.dispatcher.router.provision(item));
      if ('why' in made) return this.bind(item, made.why);
      records = made.records;
      this.packed.set(item, records);
    }
    const files = records === undefined ? [] : filesOfRecords(records);
    const question = this.questionOn(job, files);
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
    return 'why' in fresh ? this.bind(item, fresh.why) : this.lent.send(item, to, fresh.records, signal);
  }

  private bind(item: TrackedJob, why: string): false {
    this.bound.add(item);
    item.lending = [`It stays: ${why.replace(/\.$/, '')}.`];
    return false;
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
  private sortPeers(account: string, job: JobRecord, had: readonly string[], preferred: readonly string[] = []) {
    const open: Peer[] = [];
    const closed: ChoiceFacts['peers'][number][] = [];
    for (const peer of this.deps.peers.list()) {
      const { peerId, name } = peer;
      const whyNot =
        whyNotPeer(peer, this.options.maySendTo, had.includes(peerId)) ??
        this.deps.whyNotPlaced?.(account, peerId) ??
        this.deps.side.keeper.restedLenders.whyNot(peerId, job.tool) ??
        this.refusals.whyNot(peerId, job);
      if (whyNot === undefined) open.push(peer);
      else if (closed.length < NAMED_MAX) closed.push({ peer: peerId, name, whyNot });
    }
    const rank = ({ peerId }: Peer) => Number(preferred.includes(peerId));
    open.sort((a, b) => rank(b) - rank(a) || b.slots - b.running - (a.slots - a.running));
    return { open: open.slice(0, ASKED_MAX), closed };
  }

  private async ask({ peerId: peer, name }: Peer, question: SlotQuestion, signal: AbortSignal) {
    let answer = await this.deps.line.slot(peer, question, signal).catch((error: unknown): SlotAnswer => {
      signal.throwIfAborted();
      this.deps.side.logger.debug({ peer, err: error }, 'a node could not be asked for a slot');
      return { refusal: { of: 'node', reason: 'it lends no slots, or does not answer' } };
    });
    // A lender of an earlier release ignores the digest and answers without one. A home without the tool has no digest.
    if (
      !('refusal' in answer) &&
      (answer.toolDigest === undefined || answer.toolDigest !== (question.toolDigest ?? answer.toolDigest))
    ) {
      answer = { refusal: { of: 'tool', reason: OTHER_TOOL } };
    }
    if (!('refusal' in answer)) {
      this.refusals.forget(peer);
      return { peer, name, lackingBytes: answer.lackingBytes };
    }
    this.refusals.remember(peer, question, answer.refusal);
    return { peer, name, whyNot: answer.refusal.reason };
  }
}
