/**
 * Keeps every job without outcome where it belongs: waiting, paused, in the queue, with the dispatcher, at another node.
 * Everything moves by events: an outcome wakes the jobs that wait for it, a blob the jobs that need its bytes.
 */

import { isUnable } from '../../../protocol/account/outcome-rank.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { Applied } from '../../../protocol/log/account-log.js';
import { nextTurn, sleep } from '../../../protocol/runtime/clock.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { type JobState, jobState, type LocalJobState } from '../../data/datasets/job-state.js';
import { expressionEvaluator } from '../collection-ops/expression-job.js';
import type { KeptRun } from '../handler/run-state.js';
import type { ElsewhereJob } from '../handover/remote-runs.js';
import { RestedLenders } from '../lending/failed-runs.js';
import { viewOfLoan } from '../lending/loan.js';
import { Prospects } from '../queue/prospects.js';
import type { JobNote } from '../queue/queue.js';
import { Waiters } from '../queue/waiters.js';
import { ConversionSubmitter } from '../submit/conversion-submitter.js';
import { conversionsFor } from '../submit/conversions.js';
import { newTracked, type Phase, stateOf, type TrackedJob } from '../tracked.js';
import { Dispatcher, type DispatcherDeps, type DispatcherOptions } from './dispatcher.js';
import { EarlyStart } from './early-start.js';
import { JobNeeds } from './job-needs.js';
import { OperationJobs } from './operation-jobs.js';
import { type Place, placeOf } from './placement.js';

export interface KeeperDeps extends DispatcherDeps {
  store: Store;
  blobs: Pick<BlobStore, 'has' | 'adopt' | 'path' | 'put' | 'onAdded' | 'verify'>;
  /** Brings a blob of the account to this node; rejects when no holder can be reached now. */
  bringBlob: (account: string, blob: string, signal: AbortSignal, from?: string, size?: number) => Promise<void>;
  /** A job that ran in a lent slot has left this node's care, with an outcome or without. */
  onLoanEnded?: (account: string) => void;
  /** A job that this node was running for an account at home elsewhere will not be reported. */
  onGaveUp: (account: string, job: string, reason: string) => void;
}

export interface KeeperOptions extends DispatcherOptions {
  retryMs: number;
  retryMaxMs: number;
}

export interface JobChange {
  account: string;
  job: string;
  state: JobState;
}

/** So many jobs are routed again before others get a turn. */
const PLACED_PER_TURN = 200;
const NO_COPY = 'this node has no intact copy, and no other node provides one at the moment';

export class Keeper {
  readonly dispatcher: Dispatcher;
  readonly early: EarlyStart;
  readonly needs: JobNeeds;
  readonly restedLenders: RestedLenders;
  readonly prospects: Prospects;
  readonly operations: OperationJobs;
  /** Other nodes' jobs, for which this one lends slots. */
  readonly loans = new Set<TrackedJob>();
  /** The notes of batches that are being written. The view shows their jobs already, but they are not tracked yet. */
  readonly accepting = new Set<readonly JobNote[]>();
  readonly forgotten = new Listeners<TrackedJob>();
  private readonly table = new Map<string, TrackedJob>();
  /** With the node that has the run, or the bytes. */
  private readonly elsewhere = new Map<TrackedJob, string>();
  private readonly conversions: ConversionSubmitter;
  private readonly waiters = new Waiters();
  private readonly listeners = new Listeners<JobChange>();
  private readonly unsubscribe: (() => void)[] = [];
  private runningCount = 0;

  constructor(
    private readonly deps: KeeperDeps,
    private readonly options: KeeperOptions,
  ) {
    this.dispatcher = new Dispatcher(deps, options, {
      moved: (...change) => this.move(...change),
      mayRun: (item, view) => this.placeOf(item, view).in === 'queue',
      verifyInputs: (item) => this.verifyInputs(item),
      refused: (item, view, why) => this.consider(item, view, why),
      ended: (item) => this.forget(item),
      gaveUp: ({ account, job }, reason) => {
        if (!this.isHome(account)) this.deps.onGaveUp(account, job, reason);
      },
    });
    this.needs = new JobNeeds(deps);
    this.restedLenders = new RestedLenders(deps);
    this.early = new EarlyStart({ ...deps, keeper: this, dispatcher: this.dispatcher });
    this.conversions = new ConversionSubmitter({ ...deps, keeper: this }, options);
    this.operations = new OperationJobs(
      { ...deps, evaluate: expressionEvaluator(deps), keeper: this, dispatcher: this.dispatcher },
      options,
    );
    this.prospects = new Prospects({
      ...{ queue: deps.queue, clock: deps.clock, runTimes: this.dispatcher.runTimes },
      running: () => this.dispatcher.running(),
      slots: () => deps.executor.slots(),
      hindrance: () => this.hindrance(),
    });
  }

  /** Begins to follow the log and the blobs. */
  listen(): void {
    this.unsubscribe.push(
      this.deps.log.onApplied((applied) => this.onApplied(applied)),
      this.deps.blobs.onAdded(({ blob }) => this.wake(this.waiters.of('blob', blob))),
    );
  }

  unlisten(): void {
    for (const unsubscribe of this.unsubscribe.splice(0)) unsubscribe();
  }

  get(job: string): TrackedJob | undefined {
    return this.table.get(job);
  }

  all(): Iterable<TrackedJob> {
    return this.table.values();
  }

  /** One account's, in order of acceptance. */
  of(account: string): TrackedJob[] {
    return [...this.table.values()].filter((item) => item.account === account);
  }

  local(job: string): LocalJobState | undefined {
    const item = this.table.get(job);
    return item && this.prospects.describe(item);
  }

  /** Jobs that another node runs, or whose uploaded bytes it has. */
  jobsElsewhere(): ElsewhereJob[] {
    const known = [...this.elsewhere].filter(([item]) => !item.isOffered);
    return known.map(([{ account, job, note, lender }, peer]) => ({
      account,
      job,
      peer,
      boot: note.elsewhereBoot,
      isUpload: note.elsewhere === undefined,
      ...(lender === undefined ? {} : { isLent: true }),
      ...note.elsewhereRun,
    }));
  }

  /** Uploads without an outcome. */
  get uploads(): number {
    let count = 0;
    for (const { note } of this.table.values()) if (note.fetch !== undefined) count += 1;
    return count;
  }

  counts(): { queued: number; running: number; slots: number } {
    const slots = this.deps.executor.slots();
    let lent = 0;
    for (const { lender } of this.elsewhere.keys()) if (lender !== undefined) lent += 1;
    return { queued: this.table.size - this.runningCount - lent, running: this.runningCount, slots };
  }

  /** Why nothing in the queue starts, whatever its place. */
  private hindrance(): string | undefined {
    if (!this.dispatcher.isTaking) return 'this node starts no jobs at the moment';
    return this.runningCount === 0 && this.deps.executor.free() === 0 ? 'no job handler is ready' : undefined;
  }

  onChange(listener: (change: JobChange) => void): () => void {
    return this.listeners.add(listener);
  }

  /** `isReserved`: its place in the queue was counted before. */
  track(note: JobNote, record: JobRecord | undefined, isReserved = false): TrackedJob {
    const known = this.table.get(note.job);
    if (known !== undefined) return known;
    const attempts = Object.entries(record?.attempts ?? {});
    const attempt = Math.max(0, ...attempts.map(([number]) => Number(number)));
    const here = attempts.filter(([, { executor }]) => executor === this.options.executor).length;
    const item = newTracked(note, { attempt, crashes: Math.max(0, here - note.forgiven) });
    this.table.set(note.job, item);
    if (note.loan !== undefined) this.loans.add(item);
    if (!isReserved) this.deps.queue.admit(1);
    return item;
  }

  /** A run that an earlier start has left. Its job may have been cancelled since, or ended by another node. */
  follow(item: TrackedJob, run: KeptRun, view: AccountView, record: JobRecord): void {
    const { cancelled, outcome } = record;
    const { router } = this.dispatcher;
    const route = router.route(view, record, item.note);
    if (route.is === 'placed') router.place(item, route.destination);
    item.tool = record.tool;
    item.attempt = run.spec.attempt;
    this.dispatcher.follow(item, run);
    if (outcome !== undefined && !isUnable(outcome)) this.dispatcher.overtake(item);
    else if (cancelled) this.dispatcher.cancel(item);
  }

  /** Puts a job that is not held by the dispatcher where it belongs now; `why` is said of it while it is in the queue. */
  consider(item: TrackedJob, ofAccount: AccountView, why = ''): void {
    const view = viewOfLoan(item.note) ?? ofAccount;
    this.needs.completeDigests(item, view.get('job', item.job));
    if (this.table.get(item.job) !== item || this.dispatcher.holds(item.job) || this.operations.isWriting(item.job))
      return;
    this.waiters.leave(item.job);
    this.needs.leave(item);
    const place = this.placeOf(item, view);
    if (place.in === 'queue') {
      this.enqueue(item, view, why);
      return;
    }
    this.deps.queue.remove(item.job);
    if (place.in === 'nowhere') {
      this.deps.background.run('forgetting a job', () => this.deps.store.commit([this.deps.queue.forget(item.job)]));
      this.forget(item);
    } else if (place.in === 'outcome') {
      this.deps.background.run('ending a job', () => this.dispatcher.endWithout(item, place.end, place.reason));
    } else if (place.in === 'lacking') {
      this.needs.wait(item, place.lack, () => this.wake([item.job]));
      this.move(item, 'waiting', `waits for ${place.lack.text}`, true);
    } else if (place.in === 'operation') {
      this.operations.begin(item);
    } else if (place.in === 'elsewhere') {
      this.elsewhere.set(item, place.peer);
      item.lender = place.lender;
      this.move(item, 'elsewhere', place.reason);
    } else {
      if (place.convert) this.conversions.submitFor(item);
      this.waiters.wait(item.job, 'job', place.jobs);
      this.waiters.wait(item.job, 'blob', place.blobs);
      this.waiters.wait(item.job, 'dataset', place.deleted ?? []);
      this.move(item, place.in, place.reason);
      for (const blob of new Set(place.blobs))
        this.bring(item.account, blob, item.note.loan?.home, place.sizes?.get(blob));
    }
  }

  /** Its inputs are there, so the rules can say where it goes. */
  private enqueue(item: TrackedJob, view: AccountView, why: string): void {
    const { queue, background } = this.deps;
    const { router } = this.dispatcher;
    const record = view.get('job', item.job) as JobRecord;
    if (!queue.has(item.job)) {
      const route = item.note.fetch === undefined ? router.route(view, record, item.note) : undefined;
      if (route?.is === 'waits') {
        this.move(item, 'waiting', route.reason.replace(/\.$/, ''), true);
        return;
      }
      if (route?.is === 'fails') {
        background.run('ending a job', () => this.dispatcher.endWithout(item, 'error', route.reason));
        return;
      }
      item.tool = record.tool;
      router.place(item, route?.destination);
      if (item.note.loan !== undefined) {
        this.startLoan(item);
        return;
      }
      queue.push(item);
    }
    this.move(item, 'queued', why);
    this.dispatcher.pump();
  }

  /** Another node's job never waits in the queue, so it passes none of this node's users: it starts at once, or goes back. */
  private startLoan(item: TrackedJob): void {
    const { queue, background } = this.deps;
    if (queue.peek(['local', 'upload']) === undefined) {
      queue.push(item);
      this.dispatcher.pump();
      if (!queue.remove(item.job)) return;
    }
    background.run('giving a job back', () =>
      this.dispatcher.endWithout(item, 'unable', 'it has no free slot any more'),
    );
  }

  placeOf(item: TrackedJob, view: AccountView, record = view.get('job', item.job), needed?: Set<string>): Place {
    return placeOf(item, record, view, {
      peerId: this.options.executor,
      isHome: item.note.loan !== undefined || this.isHome(item.account),
      hasBlob: (blob) => {
        needed?.add(blob);
        return this.deps.blobs.has(blob);
      },
      isExpression: ({ tool, toolVersion }) => this.deps.toolbox.tool(tool, toolVersion)?.action === 'expression',
      isPaused: (upstream) => this.table.get(upstream)?.phase === 'paused',
      whyPaused: (upstream) => this.table.get(upstream)?.reason,
      lackOf: (job) => this.needs.lackOf(view, job),
      conversions: (job) => {
        const { toolbox, blobs, tables, programs, capabilities } = this.deps;
        // A converter whose programs are missing waits like any other job.
        return conversionsFor({ toolbox, blobs, tables, programs: capabilities ? undefined : programs }, view, job);
      },
    });
  }

  /** False if a file that the job reads is damaged or missing. Placing the job again then fetches that file. */
  async verifyInputs(item: TrackedJob): Promise<boolean> {
    const { log, blobs, background } = this.deps;
    const needed = new Set<string>();
    this.placeOf(item, viewOfLoan(item.note) ?? (await log.view(item.account)), undefined, needed);
    let isIntact = true;
    for (const blob of needed) if ((await blobs.verify?.(blob, 'job', background.signal)) === false) isIntact = false;
    return isIntact;
  }

  move(item: TrackedJob, phase: Phase, reason: string, isHindered = false): void {
    const before = item.phase;
    if (phase === before && reason === item.reason) return;
    item.phase = phase;
    if (phase !== 'elsewhere') {
      this.elsewhere.delete(item);
      if (item.lender !== undefined) item.lending = [`It came back from ${item.lender}.`];
      item.lender = undefined;
    }
    item.reason = reason;
    item.isHindered = isHindered;
    this.runningCount += Number(isRunning(phase)) - Number(isRunning(before));
    if (item.note.loan === undefined) this.emit(item.account, item.job, stateOf(phase, item.lender));
    if (phase === 'paused' || before === 'paused') this.wake(this.waiters.of('job', item.job));
  }

  forget(item: TrackedJob): void {
    if (!this.table.delete(item.job)) return;
    this.elsewhere.delete(item);
    this.waiters.leave(item.job);
    this.needs.leave(item);
    if (isRunning(item.phase)) this.runningCount -= 1;
    this.deps.queue.finished();
    this.forgotten.tell(item);
    if (this.loans.delete(item)) this.deps.onLoanEnded?.(item.account);
  }

  private onApplied({ account, entries, own }: Applied): void {
    const woken = new Set<string>();
    for (const { type, payload } of entries) {
      if (type === 'dataset.updated' || type === 'dataset.purged') {
        for (const waiter of this.waiters.of('dataset', String(payload.id))) woken.add(waiter);
      }
      const job = payload.id;
      if (typeof job !== 'string') continue;
      if (type === 'job.outcome') {
        this.restedLenders.ended(job, payload.state === 'ok');
        for (const waiter of this.waiters.of('job', job)) woken.add(waiter);
        if (this.dispatcher.holds(job) && !isUnable(payload)) this.yieldTo(job, payload.executor);
        else woken.add(job);
        if (this.isHome(account)) this.announce(account, job);
      } else if (type === 'job.pinned') {
        woken.add(job);
      } else if (type === 'job.cancelled') {
        const item = this.table.get(job);
        if (item !== undefined && this.dispatcher.holds(job) && item.phase !== 'ending') this.dispatcher.cancel(item);
        else if (!own) woken.add(job);
      }
    }
    this.wake(woken);
  }

  /** A job that runs here has ended by another node's word: its run, and its note, are given up. */
  private yieldTo(job: string, executor: unknown): void {
    const item = this.table.get(job);
    // One that is ending sees the other outcome when it records its own.
    if (item === undefined || executor === this.options.executor || item.phase === 'ending') return;
    this.dispatcher.overtake(item);
    this.deps.background.run('forgetting a job', () => this.deps.store.commit([this.deps.queue.forget(job)]));
  }

  wake(jobs: Iterable<string>): void {
    for (const job of jobs) {
      const item = this.table.get(job);
      if (item === undefined) continue;
      this.deps.background.run('looking at a waiting job again', async () => {
        this.consider(item, viewOfLoan(item.note) ?? (await this.deps.log.view(item.account)));
      });
    }
  }

  isHome(account: string): boolean {
    return this.deps.leases.current(account) !== undefined;
  }

  private announce(account: string, job: string): void {
    this.deps.background.run('announcing the end of a job', async () => {
      const record = (await this.deps.log.view(account)).get('job', job);
      if (record !== undefined) this.emit(account, job, jobState(record, this.local(job)));
    });
  }

  private emit(account: string, job: string, state: JobState): void {
    this.listeners.tell({ account, job, state });
  }

  /** The node takes jobs again. */
  wakeOperations(): void {
    this.wake([...this.table.values()].filter(({ phase }) => phase === 'waiting').map(({ job }) => job));
  }

  /** Rules or slots have changed. A job that is wider than the slots that are left would never start otherwise. */
  placeAnew(): void {
    this.deps.background.run('placing jobs anew', async (signal) => {
      for (const [index, item] of [...this.table.values()].entries()) {
        if (index % PLACED_PER_TURN === PLACED_PER_TURN - 1) await nextTurn();
        if (signal.aborted) return;
        if (item.phase !== 'waiting' && !this.deps.queue.has(item.job)) continue;
        const view = viewOfLoan(item.note) ?? (await this.deps.log.view(item.account));
        if (this.deps.queue.remove(item.job) || item.phase === 'waiting') this.consider(item, view);
      }
    });
  }

  /** Asks for a blob until it is here or nobody waits for it. */
  private bring(account: string, blob: string, from?: string, size?: number): void {
    if (!this.waiters.begin(blob)) return;
    this.deps.background.run('fetching an input', async (signal) => {
      const { retryMs, retryMaxMs } = this.options;
      let failures = 0;
      while (this.waiters.isAwaited('blob', blob) && !this.deps.blobs.has(blob)) {
        try {
          await this.deps.bringBlob(account, blob, signal, from, size);
        } catch (error) {
          signal.throwIfAborted();
          this.deps.logger.debug({ blob, err: error }, 'an input could not be fetched yet');
          for (const job of this.waiters.of('blob', blob)) {
            const item = this.table.get(job);
            if (item && !item.isHindered) this.move(item, item.phase, `${item.reason}; ${NO_COPY}`, true);
          }
          await sleep(this.deps.clock, pauseAfter(failures++, { firstMs: retryMs, mostMs: retryMaxMs }), signal);
        }
      }
      this.waiters.finish(blob);
      this.wake(this.waiters.of('blob', blob));
    });
  }
}

function isRunning(phase: Phase): boolean {
  return phase === 'starting' || phase === 'running' || phase === 'ending';
}
