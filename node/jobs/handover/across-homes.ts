/**
 * Jobs whose account changes its home, as seen from either side: taken up and forgotten with the account, and what the
 * nodes concerned say to each other about a run. The executor reports an outcome (outbox.ts), or that there will be none
 * (give-ups.ts); the home asks about what it has not heard of (remote-runs.ts).
 */

import { entrySchemas, type JobOutcome } from '../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { fetchMany } from '../../../protocol/blobs/fetch-many.js';
import type { AccountLog, LeaseSource } from '../../../protocol/log/account-log.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Store } from '../../../protocol/runtime/store/store.js';
import { check, sentenceOf } from '../../../protocol/runtime/text/schema-words.js';
import type { Keeper } from '../dispatch/tracker.js';
import { jobErrors } from '../errors.js';
import { isRunAgain } from '../lending/failed-runs.js';
import { lentAttempt } from '../lending/fence.js';
import { filesOfFound, readFound } from '../outputs/found.js';
import type { JobNote, JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../tracked.js';
import { appendOutcome, isTooLate, type Outbox } from './outbox.js';
import type { ElsewhereJob, JobWord, RunsElsewhere } from './remote-runs.js';
import type { ResultConflicts } from './result-conflicts.js';

export interface AcrossHomesDeps {
  log: AccountLog;
  store: Pick<Store, 'commit'>;
  leases: LeaseSource;
  blobs: Pick<BlobStore, 'has' | 'read'>;
  bringBlob: (account: string, blob: string, signal: AbortSignal, from?: string, size?: number) => Promise<void>;
  queue: JobQueue<TrackedJob>;
  keeper: Keeper;
  outbox: Outbox;
  conflicts?: Pick<ResultConflicts, 'check'>;
  /** Tells the account's home that a job of it will not be reported. */
  tellGaveUp: (account: string, job: string, reason: string) => void;
  logger: Logger;
}

export class AcrossHomes {
  constructor(private readonly deps: AcrossHomesDeps) {}

  /**
   * This node became the account's home: every job without outcome is taken up, except those that still run at another
   * node, which reports them or is asked. Call it again when more of the log has arrived. A stand-in takes up nothing: it
   * goes on with what was submitted to it.
   */
  async adopt(account: string, running?: RunsElsewhere): Promise<void> {
    const { log, leases, outbox, queue, keeper, store } = this.deps;
    outbox.kick();
    const view = await log.view(account);
    const lease = leases.current(account);
    if (lease === undefined) return;
    if (lease.standIn !== undefined) return keeper.wake(keeper.of(account).map(({ job }) => job));
    this.deps.conflicts?.check(account);
    const { epoch } = lease;
    const notes: JobNote[] = [];
    // A second note for a job that is being accepted would replace the one that names its uploaded files.
    const accepting = new Set([...keeper.accepting].flat().map(({ job }) => job));
    const open = view.openJobs().flatMap(({ id }) => (keeper.get(id) === undefined && !accepting.has(id) ? [id] : []));
    const ended = outbox.brings(account, open);
    for (const id of open) {
      if (ended.has(id)) continue;
      const note: JobNote = { account, job: id, order: queue.nextOrder(), epoch, forgiven: 0 };
      const executor = running?.get(id);
      if (executor !== undefined) {
        note.elsewhere = executor.peer;
        if (executor.boot !== undefined) note.elsewhereBoot = executor.boot;
        const startedAt = lastAttempt(view.get('job', id)?.attempts ?? {})?.startedAt;
        if (startedAt !== undefined) note.elsewhereRun = { startedAt, wasSilent: executor.isSilent ?? false };
      }
      notes.push(note);
    }
    await store.commit(notes.map((note) => queue.record(note)));
    const after = await log.view(account);
    for (const note of notes) keeper.track(note, after.get('job', note.job));
    for (const item of keeper.of(account)) keeper.consider(item, after);
  }

  /** Jobs of accounts at home here that another node runs, or whose uploaded bytes it has. */
  elsewhere(): ElsewhereJob[] {
    return this.deps.keeper.jobsElsewhere();
  }

  /**
   * Jobs that another node will not report, because of `cause`: they start again here. An upload cannot, because its
   * bytes were there alone: it ends, and says so.
   */
  async reclaim(account: string, jobs: Iterable<string>, cause: string): Promise<void> {
    const { log, store, queue, keeper } = this.deps;
    if (!keeper.isHome(account)) return;
    const view = await log.view(account);
    const lost = Array.from(jobs, (job) => keeper.get(job)).filter(
      (item) => item !== undefined && item.account === account && item.phase === 'elsewhere',
    ) as TrackedJob[];
    const back = lost.filter(({ note }) => note.elsewhere !== undefined);
    await store.commit(back.map(({ note }) => queue.record(withoutElsewhere(note))));
    for (const item of back) item.note = withoutElsewhere(item.note);
    for (const item of back) keeper.consider(item, view, cause);
    for (const item of lost) {
      if (back.includes(item) || item.phase !== 'elsewhere') continue;
      const message = `The uploaded bytes cannot be had any more: ${cause}. Upload them again.`;
      await keeper.dispatcher.endWithout(item, 'unable', message);
    }
  }

  /** This node is no longer the account's home: what waits here is forgotten, what runs goes on and reports. */
  async release(account: string): Promise<void> {
    const { keeper, queue, store } = this.deps;
    const leaving = keeper
      .of(account)
      .filter(({ job, note }) => !keeper.dispatcher.holds(job) && note.fetch === undefined);
    for (const item of leaving) {
      queue.remove(item.job);
      keeper.forget(item);
    }
    await store.commit(leaving.map(({ job }) => queue.forget(job)));
    // The log says that they were started here; only this node knows that they do not run.
    for (const { job, attempt, note } of leaving) {
      if (attempt > 0 && note.elsewhere === undefined) {
        this.deps.tellGaveUp(account, job, 'it waited to be started again when its account left the node that ran it');
      }
    }
  }

  /**
   * An outcome that another node (`peer`) reports for an account at home here. Fsynced when it resolves, its blobs
   * included. Errors: `jobs/bad-outcome`, `jobs/foreign-outcome`, `jobs/later-epoch`, `jobs/not-found`, and the log's.
   */
  async acceptOutcome(account: string, reported: unknown, peer: string, signal: AbortSignal): Promise<void> {
    const { log, leases, blobs } = this.deps;
    const { data, problem } = check(entrySchemas['job.outcome'], reported);
    if (problem !== undefined) throw jobErrors('bad-outcome', { reason: sentenceOf(problem) });
    const outcome: JobOutcome = data;
    const { id: job, executor, epoch } = outcome;
    if (executor !== peer) throw jobErrors('foreign-outcome', { job, executor, peer });
    // Without a lease the log refuses it below; above the lease's it would win over everything this home can still say.
    const current = leases.current(account)?.epoch;
    if (current !== undefined && epoch > current) throw jobErrors('later-epoch', { job, epoch, current });
    const view = await log.view(account);
    if (view.get('job', job) === undefined) throw jobErrors('not-found', { job });
    if (await this.retryLentFailure(view, outcome)) return;
    // A repeated outcome must not bring back bytes that were purged since.
    if (isTooLate(outcome, view.get('job', job))) return appendOutcome(log, account, outcome, undefined, []);
    const outputs = Object.values(outcome.outputs).flatMap(({ files }) => files);
    const logs = [outcome.stdoutBlob, outcome.stderrBlob].flatMap((blob) => (blob === undefined ? [] : [{ blob }]));
    const from = lentAttempt(view.get('job', job)) && peer;
    const bring = (wanted: readonly { blob: string; size?: number }[]) =>
      fetchMany(wanted, signal, async ({ blob, size }, stop) => {
        if (!blobs.has(blob)) await this.deps.bringBlob(account, blob, stop, from, size);
      });
    await bring([...outputs, ...logs, ...(outcome.found ? [outcome.found] : [])]);
    const found = await readFound(blobs, outcome);
    await bring(filesOfFound(found));
    await appendOutcome(log, account, outcome, found, []);
  }

  /**
   * Another node (`peer`) says that it will not report a job of an account at home here. A word about a job that this
   * node does not wait for from that peer changes nothing. Errors: `jobs/not-home`.
   */
  async acceptGaveUp(account: string, job: string, peer: string, reason: string): Promise<void> {
    const { keeper, logger } = this.deps;
    if (!keeper.isHome(account)) throw jobErrors('not-home', { job });
    const isAwaited = keeper.jobsElsewhere().some((item) => item.job === job && item.peer === peer);
    if (!isAwaited) return;
    logger.info({ account, job, peer, reason }, 'a job was given up by the node that ran it');
    await this.reclaim(account, [job], `the node that had it gave it up (${reason})`);
  }

  /** Takes back a job that failed in a lent slot. Returns false if the outcome stands. */
  private async retryLentFailure(view: AccountView, outcome: JobOutcome): Promise<boolean> {
    const { keeper, logger } = this.deps;
    const { id, executor: peer, exitCode } = outcome;
    const job = view.get('job', id);
    if (!job || !keeper.isHome(view.account) || !isRunAgain(job, outcome, () => !keeper.needs.lackOf(view, job)))
      return false;
    const item = keeper.get(id);
    if (item?.note.elsewhere !== peer) return true;
    logger.info({ job: id, peer, exitCode }, 'a job failed in a lent slot and runs again');
    keeper.restedLenders.failed(job, peer);
    item.note = { ...item.note, hasFailedAtLender: true };
    await this.reclaim(view.account, [id], `it failed at ${item.lender} and runs once more`);
    return true;
  }

  /** The accounts to whose homes this node reports an outcome with that blob. */
  producersOf(blob: string): AsyncIterable<string> {
    return this.deps.outbox.producersOf(blob);
  }

  /** This node has registered: homes that could not reach it may have ended jobs whose outcomes it has. */
  backInNetwork(): void {
    this.deps.outbox.repeatDelivered();
  }

  /** What this node has to say of jobs that another one believes to be here. */
  async wordsOn(account: string, jobs: readonly string[]): Promise<Map<string, JobWord>> {
    const { keeper, outbox, log } = this.deps;
    const view = await log.view(account);
    const ended = outbox.brings(account, jobs);
    const words = new Map<string, JobWord>();
    for (const job of jobs) {
      const word = this.wordOn(account, view.get('job', job), keeper.get(job));
      words.set(job, word ?? (ended.has(job) ? 'finished' : 'unknown'));
    }
    // Somebody waits for them.
    if ([...words.values()].includes('finished')) outbox.kick();
    return words;
  }

  private wordOn(account: string, record: JobRecord | undefined, item: TrackedJob | undefined): JobWord | undefined {
    const { keeper } = this.deps;
    // It is in a segment of this node, and comes with the log.
    if (record?.outcome !== undefined) return 'finished';
    if (item === undefined || item.account !== account) return undefined;
    const isMine = keeper.dispatcher.holds(item.job) || item.note.fetch !== undefined || keeper.loans.has(item);
    // Two nodes that both hold themselves for the home: it is this one's until it hears better.
    return isMine || (keeper.isHome(account) && item.phase !== 'elsewhere') ? 'running' : undefined;
  }
}

export function withoutElsewhere({ elsewhere: _, elsewhereBoot: __, elsewhereRun: ___, ...note }: JobNote): JobNote {
  return note;
}

/** A note of an earlier version says only that it runs elsewhere: the log knows who started it last. */
export function withElsewhereNamed(note: JobNote, job: JobRecord | undefined): JobNote {
  if (note.elsewhere !== true) return note;
  const peer = lastExecutor(job?.attempts ?? {});
  return peer === undefined ? withoutElsewhere(note) : { ...note, elsewhere: peer };
}

/** Who started a job last, by the log. */
export function lastExecutor(attempts: JobRecord['attempts']): string | undefined {
  return lastAttempt(attempts)?.executor;
}

export function lastAttempt(attempts: JobRecord['attempts']): JobRecord['attempts'][string] | undefined {
  return attempts[String(Math.max(0, ...Object.keys(attempts).map(Number)))];
}
