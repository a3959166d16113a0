/**
 * This folder keeps jobs running when their account moves to another home node.
 *
 * This file adopts and releases an account's jobs, and handles the messages that nodes exchange about a run. The
 * executing node reports an outcome (outbox.ts) or that it abandoned the job (give-ups.ts). The home node polls for
 * jobs that have not been reported (remote-runs.ts).
 */

import { type JobOutcome, logEntrySchemas } from '../../../protocol/account/entries.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { fetchBlobsConcurrently } from '../../../protocol/blobs/fetch-many.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { formatSchemaProblem, validateWithSchema } from '../../../protocol/runtime/text/schema-messages.js';
import type { JobTracker } from '../dispatch/tracker.js';
import { formatUnclaimedTransferMessage } from '../dispatch/transfer-claims.js';
import { jobErrors } from '../errors.js';
import { listDiscoveredFiles, readDiscoveredOutputList } from '../outputs/discovered-list.js';
import { changeJobRecord, getRemoteExecutor, HERE, isJobAt, type JobPlace, withJobChange } from '../queue/place.js';
import type { JobQueue, JobQueueRecord } from '../queue/queue.js';
import type { RemoteJob, TrackedJob } from '../queue/tracked.js';
import { getFailureReason, isFailureAtLender, shouldRetryJobFailedOnLender } from '../rules/failed-runs.js';
import { getLatestLentAttempt } from '../rules/fence.js';
import { isFailedOutcome } from '../rules/ranked-outcome.js';
import { getTransferNode } from '../submit/transfer-plan.js';
import type { JobOutcomeOutbox } from './outbox.js';
import { appendOutcome, isOutcomeObsolete, recordOutcome } from './outcome-entries.js';
import type { RemoteJobStatus, RemoteNodesByJobId } from './remote-runs.js';
import type { JobResultConflictResolver } from './result-conflicts.js';

/**
 * When an account returns, this node no longer knows which of its earlier attempts were no crashes. It forgives as
 * many as five runs on volunteers and a check can take. The limit still ends a job that crashes one home after another.
 */
const RETURNED_JOB_FORGIVEN_ATTEMPTS_MAX = 6;

export interface MovedAccountJobHandoverDeps {
  log: AccountLog;
  store: Pick<KeyValueStore, 'commit'>;
  leases: AccountLogWriteLeaseSource;
  blobs: Pick<BlobStore, 'has' | 'read' | 'put' | 'checkFiles'>;
  bringBlob: (account: string, blob: string, signal: AbortSignal, from?: string, size?: number) => Promise<void>;
  queue: JobQueue<TrackedJob>;
  keeper: JobTracker;
  outbox: JobOutcomeOutbox;
  conflicts?: Pick<JobResultConflictResolver, 'check'>;
  /** Notifies the account's home node that this node has abandoned a job. */
  tellGaveUp: (account: string, job: string, reason: string) => void;
  logger: Logger;
}

export class MovedAccountJobHandover {
  constructor(private readonly deps: MovedAccountJobHandoverDeps) {}

  /**
   * Adopts an account's unfinished jobs after this node became its home. Jobs still running on another node are only
   * monitored. Call again when more of the account log arrives. A temporary home adopts nothing, and only resumes the
   * jobs that were submitted to it.
   */
  async adopt(account: string, running?: RemoteNodesByJobId): Promise<void> {
    const { log, leases, outbox, queue, keeper, store } = this.deps;
    outbox.kick();
    const view = await log.view(account);
    const lease = leases.current(account);
    if (lease === undefined) return;
    if (lease.standIn !== undefined) return keeper.wake(keeper.of(account).map(({ job }) => job));
    this.deps.conflicts?.check(account);
    const { epoch } = lease;
    const notes: JobQueueRecord[] = [];
    // Skip jobs that are being accepted: a second queue record would overwrite the one that lists their uploaded files.
    const accepting = new Set([...keeper.accepting].flat().map(({ job }) => job));
    const open = view.openJobs().flatMap(({ id }) => (keeper.get(id) === undefined && !accepting.has(id) ? [id] : []));
    const ended = outbox.brings(account, open);
    for (const id of open) {
      if (ended.has(id)) continue;
      const forgiven = Math.min(keeper.countAttempts(view.get('job', id)), RETURNED_JOB_FORGIVEN_ATTEMPTS_MAX);
      const note: JobQueueRecord = { account, job: id, order: queue.nextOrder(), epoch, forgiven };
      notes.push(withJobChange(note, { place: findAdoptedPlace(view.get('job', id), running) }));
    }
    await store.commit(notes.map((note) => queue.record(note)));
    const after = await log.view(account);
    for (const note of notes) keeper.track(note, after.get('job', note.job));
    for (const item of keeper.of(account)) keeper.consider(item, after);
  }

  /** Returns the accounts that have another home now, but still a run or a transfer here. Lent slots do not count. */
  listMovedAccounts(): Set<string> {
    const { keeper } = this.deps;
    const runs = [...keeper.dispatcher.running(), ...keeper.table.transfers].filter(
      (item) => !keeper.isHome(item.account) && !keeper.table.loans.has(item),
    );
    return new Set(runs.map(({ account }) => account));
  }

  /** Returns the local accounts' jobs whose run or uploaded files are on another node. */
  elsewhere(): RemoteJob[] {
    return this.deps.keeper.table.jobsElsewhere();
  }

  /**
   * Restarts jobs that another node will not report because of `cause`. Uploads fail, as only that node had the files,
   * and so do the transfers that this node cannot run.
   */
  async reclaim(account: string, jobs: Iterable<string>, cause: string): Promise<void> {
    const { log, store, queue, keeper } = this.deps;
    if (!keeper.isHome(account)) return;
    const view = await log.view(account);
    const lost = Array.from(jobs, (job) => keeper.get(job)).filter(
      (item) => item !== undefined && item.account === account && item.phase === 'elsewhere',
    ) as TrackedJob[];
    const restartable = lost.filter((item) => isJobAt(item, 'node'));
    await store.commit(restartable.map(({ note }) => queue.record(clearRemoteExecutor(note))));
    // Another reclaim may have overtaken this one, and the job may have moved on since.
    for (const item of restartable) if (isJobAt(item, 'node')) changeJobRecord(item, { place: HERE });
    for (const item of restartable) keeper.consider(item, view, cause);
    for (const item of lost) {
      if (restartable.includes(item) || item.phase !== 'elsewhere') continue;
      const claim = keeper.claims.find(item.job);
      if (claim && claim.obstacle === undefined) continue;
      const message = claim?.obstacle
        ? formatUnclaimedTransferMessage(claim.obstacle, cause)
        : `The uploaded bytes cannot be had any more: ${cause}. Upload the files again.`;
      await keeper.dispatcher.endWithout(item, 'unable', message);
    }
  }

  /** Drops an account's waiting jobs after it moved to another home node. Running jobs continue and report there. */
  async release(account: string): Promise<void> {
    const { keeper, queue, store } = this.deps;
    const waiting = keeper.of(account).filter(({ job }) => !keeper.dispatcher.holds(job));
    const leaving = waiting.filter(({ note }) => note.fetch === undefined);
    // A transfer that this node was about to take back must now be dropped.
    keeper.wake(waiting.filter(({ transfer }) => transfer).map(({ job }) => job));
    for (const item of leaving) {
      queue.remove(item.job);
      keeper.forget(item);
    }
    await store.commit(leaving.map(({ job }) => queue.forget(job)));
    // Notify the new home node of jobs that the account log shows as started but that are no longer running.
    for (const { job, attempt, note } of leaving) {
      if (attempt > 0 && getRemoteExecutor(note) === undefined) {
        this.deps.tellGaveUp(account, job, 'the job was waiting for a retry when the account moved to another node');
      }
    }
  }

  /**
   * Records an outcome that `peer` reports for a local account. Resolves once the outcome and its blobs are fsynced.
   * @throws `jobs/bad-outcome`, `jobs/foreign-outcome`, `jobs/later-epoch`, `jobs/not-found`, or an account log error
   */
  async acceptOutcome(account: string, reported: unknown, peer: string, signal: AbortSignal): Promise<void> {
    const { log, leases, blobs } = this.deps;
    const { data, problem } = validateWithSchema(logEntrySchemas['job.outcome'], reported);
    if (problem !== undefined) throw jobErrors('bad-outcome', { reason: formatSchemaProblem(problem) });
    const outcome: JobOutcome = data;
    const { id: job, executor, epoch } = outcome;
    if (executor !== peer) throw jobErrors('foreign-outcome', { job, executor, peer });
    // Reject an epoch above the lease's, which would outrank every outcome of this node. Without a lease, the append
    // fails.
    const current = leases.current(account)?.epoch;
    if (current !== undefined && epoch > current) throw jobErrors('later-epoch', { job, epoch, current });
    const view = await log.view(account);
    if (view.get('job', job) === undefined) throw jobErrors('not-found', { job });
    // The failure of a transfer that has moved must not end its run at the new node.
    if (isFailedOutcome(outcome) && (getTransferNode(view.get('job', job)) ?? peer) !== peer) return;
    if (await this.retryLentFailure(view, outcome)) return;
    // A repeated outcome must not restore content that has since been purged.
    if (isOutcomeObsolete(outcome, view.get('job', job))) return appendOutcome(log, account, outcome, undefined, []);
    const outputs = Object.values(outcome.outputs).flatMap(({ files }) => files);
    const logs = [outcome.stdoutBlob, outcome.stderrBlob].flatMap((blob) => (blob === undefined ? [] : [{ blob }]));
    const from = getLatestLentAttempt(view.get('job', job)) && peer;
    const fetchBlobs = (wanted: readonly { blob: string; size?: number }[]) =>
      fetchBlobsConcurrently(wanted, signal, async ({ blob, size }, stop) => {
        await blobs.checkFiles?.([blob]);
        if (!blobs.has(blob)) await this.deps.bringBlob(account, blob, stop, from, size);
      });
    await fetchBlobs([...outputs, ...logs, ...(outcome.found ? [outcome.found] : [])]);
    const found = await readDiscoveredOutputList(blobs, outcome);
    await fetchBlobs(listDiscoveredFiles(found));
    await recordOutcome(this.deps, account, outcome, found, []);
  }

  /**
   * Reclaims a job that `peer` has abandoned. Ignored unless this node expects the outcome from that peer.
   * @throws `jobs/not-home`
   */
  async acceptGaveUp(account: string, job: string, peer: string, reason: string): Promise<void> {
    const { keeper, logger } = this.deps;
    if (!keeper.isHome(account)) throw jobErrors('not-home', { job });
    const isAwaited = keeper.table.jobsElsewhere().some((item) => item.job === job && item.peer === peer);
    if (!isAwaited) return;
    logger.info({ account, job, peer, reason }, 'peer abandoned a job');
    await this.reclaim(account, [job], `another node abandoned the job (${reason})`);
  }

  /** Reclaims a job that failed in a lent slot, to retry it. Returns false if the outcome is final. */
  private async retryLentFailure(view: AccountView, outcome: JobOutcome): Promise<boolean> {
    const { keeper, logger } = this.deps;
    const { id, executor: peer, exitCode } = outcome;
    const job = view.get('job', id);
    if (!job || !keeper.isHome(view.account) || !isFailureAtLender(job, outcome)) return false;
    const item = keeper.get(id);
    const route = keeper.dispatcher.router.route(view, job, item?.note);
    if (item && route.is === 'placed' && route.destination.institution !== undefined)
      return getRemoteExecutor(item.note) !== peer || this.resubmit(view, item, outcome);
    if (!shouldRetryJobFailedOnLender(job, outcome, () => !keeper.needs.lackOf(view, job))) return false;
    if (item === undefined || getRemoteExecutor(item.note) !== peer) return true;
    logger.info({ job: id, peer, exitCode }, 'job failed in a lent slot, retrying');
    keeper.restedLenders.failed(job, peer);
    changeJobRecord(item, { hasFailedAtLender: true });
    await this.reclaim(view.account, [id], `the job failed at ${item.lender} and is being retried`);
    return true;
  }

  /** Applies the resubmission rules to a job that failed at the institution that it is routed to. */
  private async resubmit(view: AccountView, item: TrackedJob, outcome: JobOutcome): Promise<boolean> {
    const { keeper, queue, store, logger } = this.deps;
    const { startedAt, endedAt } = outcome;
    const ended = { failure: getFailureReason(outcome), startedAt: startedAt ?? endedAt, endedAt };
    const again = keeper.dispatcher.router.resubmission(view, item, ended);
    if (again === undefined) return false;
    logger.info({ job: item.job, attempt: item.attempt, reason: again.reason }, 'resubmitting job');
    // The record changes only with the write, so that a repeated delivery after an error does not count twice.
    const change = { place: HERE, resubmitted: again.resubmitted };
    await store.commit([queue.record(withJobChange(item.note, change))]);
    changeJobRecord(item, change);
    if (again.delayMs > 0) keeper.delay(item, again.delayMs);
    keeper.consider(item, view, again.reason);
    return true;
  }

  /** Yields the accounts that have an outcome in the outbox which refers to the blob. */
  producersOf(blob: string): AsyncIterable<string> {
    return this.deps.outbox.producersOf(blob);
  }

  /**
   * Resends delivered outcomes after this node reconnects, since home nodes may have given up on those jobs meanwhile.
   */
  backInNetwork(): void {
    this.deps.outbox.repeatDelivered();
  }

  /** Returns the status of jobs that another node believes to be running on this node. */
  async wordsOn(account: string, jobs: readonly string[]): Promise<Map<string, RemoteJobStatus>> {
    const { keeper, outbox, log } = this.deps;
    const view = await log.view(account);
    const ended = outbox.brings(account, jobs);
    const statuses = new Map<string, RemoteJobStatus>();
    for (const job of jobs) {
      const status = this.getJobStatus(account, view.get('job', job), keeper.get(job));
      statuses.set(job, status ?? (ended.has(job) ? 'finished' : 'unknown'));
    }
    // Retry delivery now, because the home node is waiting for these outcomes.
    if ([...statuses.values()].includes('finished')) outbox.kick();
    return statuses;
  }

  private getJobStatus(
    account: string,
    record: JobRecord | undefined,
    item: TrackedJob | undefined,
  ): RemoteJobStatus | undefined {
    const { keeper } = this.deps;
    // The outcome is already in this node's copy of the account log, and will reach the querying node through
    // replication.
    if (record?.outcome !== undefined) return 'finished';
    if (item === undefined || item.account !== account) return undefined;
    const isMine = keeper.dispatcher.holds(item.job) || item.note.fetch !== undefined || keeper.table.loans.has(item);
    // If two nodes both believe that they are the account's home, this node reports the job as running until it learns
    // that it is not the home.
    return isMine || (keeper.isHome(account) && item.phase !== 'elsewhere') ? 'running' : undefined;
  }
}

function findAdoptedPlace(job: JobRecord | undefined, running: RemoteNodesByJobId | undefined): JobPlace {
  const executor = job && running?.get(job.id);
  if (job === undefined || executor === undefined) return HERE;
  const { peer, boot, isSilent: wasSilent = false } = executor;
  const startedAt = getLastJobAttempt(job.attempts)?.startedAt;
  return { at: 'node', peer, boot, run: startedAt === undefined ? undefined : { startedAt, wasSilent } };
}

export function clearRemoteExecutor(note: JobQueueRecord): JobQueueRecord {
  return withJobChange(note, { place: HERE });
}

/** Upgrades an old queue record whose `elsewhere` is just `true`, using the job's last executor in the account log. */
export function backfillQueuedJobExecutor(note: JobQueueRecord, job: JobRecord | undefined): JobQueueRecord {
  if (note.elsewhere !== true) return note;
  const peer = getLastJobExecutorNode(job?.attempts ?? {});
  return peer === undefined ? clearRemoteExecutor(note) : { ...note, elsewhere: peer };
}

/** Returns the PeerId of the node that started the job's latest attempt. */
export function getLastJobExecutorNode(attempts: JobRecord['attempts']): string | undefined {
  return getLastJobAttempt(attempts)?.executor;
}

export function getLastJobAttempt(attempts: JobRecord['attempts']): JobRecord['attempts'][string] | undefined {
  return attempts[String(Math.max(0, ...Object.keys(attempts).map(Number)))];
}
