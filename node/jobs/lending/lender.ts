/**
 * The lender's side: takes other nodes' jobs into free slots, and asks their homes from time to time whether they are still wanted.
 *
 * A job that was taken is a note like any other, so the keeper fetches its inputs, the dispatcher runs it, a restart finds its run,
 * and the outbox brings its outcome home. A home that does not answer ends nothing: it may be restarting, or its account moving.
 */

import { describeNeed } from '../../../protocol/account/needs.js';
import { isBlobId } from '../../../protocol/blobs/manifest.js';
import type { LentAttempt, Offer, Refusal, SlotAnswer, SlotQuestion } from '../../../protocol/calls/lending.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import { Wakeup } from '../../../protocol/runtime/waiting/wakeup.js';
import { clip } from '../../data/datasets/outcome-size.js';
import { readiness } from '../dispatch/readiness.js';
import type { JobNote } from '../queue/queue.js';
import { conversionsFor } from '../submit/conversions.js';
import { newTracked, type TrackedJob } from '../tracked.js';
import { isOver } from './fence.js';
import { giveBack, type JobSide } from './job-side.js';
import { digestHere, OTHER_TOOL, whyNotParameters, whyNotTool, whyNotUnchecked } from './lendable.js';
import { bytesOf, filesOfRecords, type Loan, viewOfRecords } from './loan.js';

export interface LenderDeps {
  side: JobSide;
  /** Asks the account's home whether the attempt is over; rejects when that does not answer. */
  renew(attempt: LentAttempt, signal: AbortSignal): Promise<boolean>;
  /** The institution of a member. */
  nameOf(peer: string): string;
  /** The epoch of a lease that makes the peer the account's home. Errors: `trust/…`. */
  epochOf(lease: string, account: string, peer: string): number;
}

export interface LenderOptions {
  /** That other nodes' jobs may have at a time; 0 when lending is off, and only what was taken before is seen to its end. */
  slots: number;
  mayHoldFrom: readonly string[] | null;
}

export const RENEW_MS = 30_000;
/** The slot is kept for a job this long, and as long as its inputs take over a very bad link. */
export const FETCH_MS_MIN = 300_000;
const FETCH_BYTES_PER_MS = 250;
const REASON_CHARS_MAX = 400;

export class Lender implements Part {
  private readonly background: Background;
  private readonly wakeup: Wakeup;
  /** Jobs whose notes are being written. */
  private readonly accepting = new Set<TrackedJob>();

  constructor(
    private readonly deps: LenderDeps,
    private readonly options: LenderOptions,
  ) {
    this.background = new Background({ log: deps.side.logger });
    this.wakeup = new Wakeup(deps.side.clock);
  }

  async start(): Promise<void> {
    this.background.run('renewing lent slots', async (signal) => {
      const { loans } = this.deps.side.keeper;
      while (!signal.aborted) {
        await Promise.all([...loans].map((item) => this.renew(item, signal)));
        await this.wakeup.wait(signal, loans.size === 0 ? undefined : RENEW_MS);
      }
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  slot(peer: string, question: SlotQuestion): SlotAnswer {
    const refusal = this.whyNotKind(peer, question) ?? this.whyNotNow(1);
    if (refusal) return { refusal };
    return { lackingBytes: this.lacking(question.files), toolDigest: digestHere(this.deps.side, question) };
  }

  /** Without a refusal the job is on the disk when this resolves. */
  async offer(
    peer: string,
    { account, lease, attempt, records, toolDigest, isUnchecked }: Offer,
  ): Promise<Refusal | undefined> {
    const { side, epochOf } = this.deps;
    const { keeper, queue, store, blobs, clock, logger } = side;
    const { id: job, tool, toolVersion, toolCode, references } = records.job;
    const epoch = epochOf(lease, account, peer);
    const known = keeper.get(job);
    if (known?.account === account && known.note.loan?.attempt === attempt) return undefined;
    if (known !== undefined || keeper.isHome(account) || [...this.accepting].some((item) => item.job === job)) {
      return refuse('job', 'it has this job already');
    }
    const files = filesOfRecords(records);
    const loan: Loan = { home: peer, lender: side.self, attempt, acceptedAt: clock.now(), records };
    const note: JobNote = { account, job, order: queue.nextOrder(), epoch, forgiven: 1, loan };
    const coming = newTracked(note, { attempt, crashes: 0 });
    const uncertain = isUnchecked ? whyNotUnchecked(side, records.job) : undefined;
    const refusal =
      this.whyNotKind(peer, { tool, toolVersion, toolDigest, toolCode, references, files }) ??
      (uncertain === undefined ? undefined : refuse('tool', uncertain)) ??
      this.whyNotJob(coming, loan) ??
      this.whyNotNow(coming.cost ?? 1);
    if (refusal !== undefined) return refusal;
    this.accepting.add(coming);
    try {
      // What is here already counts as new from now on, so that it is not deleted under the run (`busySince`).
      await blobs.keep(files.map(({ blob }) => blob));
      await store.commit([queue.record(note)]);
    } finally {
      this.accepting.delete(coming);
    }
    const view = viewOfRecords(account, records);
    const item = Object.assign(keeper.track(note, undefined), { attempt, cost: coming.cost });
    if (keeper.dispatcher.isTaking) keeper.consider(item, view);
    else giveBack(side, item, 'that node starts no jobs any more');
    if (keeper.loans.size === 1) this.wakeup.wake();
    logger.info({ job, peer, attempt }, 'a job of another node was taken');
    return undefined;
  }

  /** The node that offered it is believed. Another may be the account's new home, which is then asked. */
  async recall(peer: string, { account, job, attempt }: LentAttempt): Promise<void> {
    const item = this.deps.side.keeper.get(job);
    const loan = item?.note.loan;
    if (item?.account !== account || loan?.attempt !== attempt) return;
    if (loan.home === peer) await this.drop(item);
    else this.wakeup.wake();
  }

  /** For a lender that asks, by this node's copy of the log. */
  async isOver({ account, job, attempt }: LentAttempt): Promise<boolean> {
    const { keeper, log } = this.deps.side;
    return keeper.isHome(account) && isOver((await log.view(account)).get('job', job), attempt);
  }

  private async renew(item: TrackedJob, signal: AbortSignal): Promise<void> {
    const { side } = this.deps;
    const { account, job, note } = item;
    if (note.loan === undefined) return;
    const { attempt, acceptedAt, records } = note.loan;
    const fetchMs = FETCH_MS_MIN + bytesOf(filesOfRecords(records)) / FETCH_BYTES_PER_MS;
    if (side.clock.now() - acceptedAt > fetchMs) giveBack(side, item, 'its inputs did not arrive in time');
    try {
      const asked = { account, job, attempt };
      if (await (side.keeper.isHome(account) ? this.isOver(asked) : this.deps.renew(asked, signal)))
        await this.drop(item);
    } catch (error) {
      if (!signal.aborted) side.logger.debug({ job, err: error }, 'the home of a job could not be asked about it');
    }
  }

  /** Kills its run and reports nothing. One that is ending has its outcome refused. */
  private async drop(item: TrackedJob): Promise<void> {
    const { side } = this.deps;
    const { keeper, store, queue } = side;
    if (!keeper.loans.has(item) || item.phase === 'ending') return;
    keeper.dispatcher.overtake(item);
    giveBack(side, item, 'it is not wanted any more');
    await store.commit([queue.forget(item.job)]);
  }

  /** What speaks against every such job of this peer. */
  private whyNotKind(peer: string, question: SlotQuestion): Refusal | undefined {
    const { tool: id, toolVersion, toolDigest, files } = question;
    const { side, nameOf } = this.deps;
    const { slots, mayHoldFrom } = this.options;
    if (slots === 0) return refuse('node', 'it lends no slots (jobs.lend)');
    if (mayHoldFrom !== null && !mayHoldFrom.includes(nameOf(peer))) {
      return refuse('node', `it holds nothing of ${nameOf(peer)} (replication.mayHoldFrom)`);
    }
    const why = whyNotTool(side, id, toolVersion);
    if (why !== undefined) return refuse('tool', why);
    const tool = side.toolbox.tool(id, toolVersion);
    // A home without digests runs an earlier release, whose bundled tools differ from these under the same versions.
    const isOtherRelease = toolDigest === undefined && question.toolCode === undefined && tool?.bundled;
    const own = digestHere(side, question);
    if (isOtherRelease || own === undefined || own !== (toolDigest ?? own)) return refuse('tool', OTHER_TOOL);
    try {
      if (tool !== undefined) side.programs?.refuse(tool);
    } catch (error) {
      return refuse('tool', describeError(error));
    }
    for (const reference of question.references ?? []) {
      const state = reference.digest === undefined ? 'different' : side.capabilities?.references.stateOf(reference);
      const name = describeNeed({ kind: 'reference', ...reference });
      if (state === 'checking') return refuse('busy', `it is still checking ${name}`);
      if (state !== 'present') return refuse('tool', `it does not have ${name} with the same content`);
    }
    if (!files.every(({ blob }) => isBlobId(blob))) return refuse('job', 'an input is not named by a content id');
    return this.lacking(files) > side.blobs.room() ? refuse('job', 'it has no room for the inputs') : undefined;
  }

  /** What speaks against these records, by this node's tool and rules. It says how many slots the job takes. */
  private whyNotJob(item: TrackedJob, { records }: Loan): Refusal | undefined {
    const { side } = this.deps;
    const { router } = side.keeper.dispatcher;
    const view = viewOfRecords(item.account, records);
    const [job] = view.openJobs();
    if (job === undefined) throw new Error('records without a job');
    try {
      const ready = readiness(view, job, {
        ...{ peerId: side.self, hasBlob: () => true, isPaused: () => false },
        conversions: () => conversionsFor(side, view, job),
      });
      const why =
        ready.is === 'ready' ? whyNotParameters(side, view, job) : `its inputs are not ready: ${ready.reason}`;
      if (why !== undefined) return refuse('job', why);
    } catch (error) {
      return refuse('job', describeError(error));
    }
    const route = router.route(view, job);
    if (route.is !== 'placed') return refuse('job', `its rules do not let the job run: ${route.reason}`);
    if (route.destination.runner !== 'local') return refuse('tool', 'its rules send such a job to a batch system');
    router.place(item, route.destination);
    return undefined;
  }

  private whyNotNow(cost: number): Refusal | undefined {
    const { keeper, queue, executor } = this.deps.side;
    if (!keeper.dispatcher.isTaking) return refuse('busy', 'it starts no jobs at the moment');
    if (queue.peek(['local', 'upload']) !== undefined) return refuse('busy', 'jobs of its own users wait');
    const loans = [...keeper.loans, ...this.accepting];
    if (costOf(loans) + cost > this.options.slots) return refuse('busy', 'it lends no more slots (jobs.lendSlots)');
    const own = keeper.dispatcher.running().filter((one) => one.lane !== 'batch' && !keeper.loans.has(one));
    const free = Math.min(executor.free(), executor.slots() - costOf(own) - costOf(loans));
    return free < cost ? refuse('busy', 'it has no free slot') : undefined;
  }

  private lacking(files: SlotQuestion['files']): number {
    return bytesOf(files.filter(({ blob }) => !this.deps.side.blobs.has(blob)));
  }
}

function costOf(items: readonly TrackedJob[]): number {
  return items.reduce((sum, { cost = 1 }) => sum + cost, 0);
}

function refuse(of: Refusal['of'], reason: string): Refusal {
  return { of, reason: clip(reason, REASON_CHARS_MAX) };
}
