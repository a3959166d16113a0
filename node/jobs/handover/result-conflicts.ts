/**
 * Resolves jobs of local accounts that finished on two nodes: both results are preserved, the owner is notified, and
 * later jobs point at the result that they read. Unresolved conflicts are visible in the account log, so the work
 * resumes after a crash or a move.
 */
import { createDraftEntry, type JobOutcome } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { getUnsavedConflictingJobOutcomes } from '../../../protocol/account/kinds/job.js';
import { type AccountView, getHistoryItemNumber, type JobRecord } from '../../../protocol/account/records.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { readDiscoveredOutputList } from '../outputs/discovered-list.js';
import { isFailedOutcome } from '../rules/ranked-outcome.js';
import { buildDuplicateJobRunLogDrafts, buildJobInputCorrectionEntries } from './other-run.js';
import { buildOutcomeEntries } from './outcome-entries.js';

export interface JobResultConflictResolverDeps {
  log: Pick<AccountLog, 'view' | 'append' | 'onApplied'>;
  leases: AccountLogWriteLeaseSource;
  blobs: Pick<BlobStore, 'has' | 'read'>;
  bringBlob: (account: string, blob: string, signal: AbortSignal) => Promise<void>;
  clock: Clock;
  logger: Logger;
  background: BackgroundTasks;
}

const RETRY = { firstMs: 1000, mostMs: 60_000 };
/** Minimum interval between notifications per history. Mapping over a long list can cause thousands of conflicts. */
const NOTIFY_INTERVAL_MS = 3_600_000;

export class JobResultConflictResolver {
  /** For each account being checked for conflicting job results, the jobs that have finished since its last check. */
  private readonly pending = new Map<string, { ended: Set<string>; isDue: boolean }>();
  /**
   * For each account with conflicting job results, the lease epoch in which the inputs of all its jobs were last
   * checked.
   */
  private readonly scanned = new Map<string, number>();

  constructor(private readonly deps: JobResultConflictResolverDeps) {}

  /** Subscribes to new job outcomes. Returns a function that unsubscribes. */
  listen(): () => void {
    return this.deps.log.onApplied(({ account, entries }) => {
      const ended = entries.filter(({ type }) => type === 'job.outcome').map(({ payload }) => String(payload.id));
      if (ended.length > 0) this.check(account, ended);
    });
  }

  check(account: string, ended: readonly string[] = []): void {
    if (this.epochOf(account) === undefined) return;
    const running = this.pending.get(account);
    const work = running ?? { ended: new Set<string>(), isDue: true };
    for (const job of ended) work.ended.add(job);
    work.isDue = true;
    if (running !== undefined) return;
    this.pending.set(account, work);
    let misses = 0;
    this.deps.background.repeat('resolving conflicting results', {
      clock: this.deps.clock,
      details: { account },
      pass: async (signal) => {
        const jobs = [...work.ended];
        work.ended.clear();
        work.isDue = false;
        try {
          await this.resolve(account, jobs, signal);
        } catch (error) {
          for (const job of jobs) work.ended.add(job);
          // A result's file list may be on a node that is unreachable.
          if (signal.aborted || !isDomainError(error)) throw error;
          const data = { account, reason: describeError(error) };
          this.deps.logger.info(data, 'conflicting job results are not resolved yet; will retry');
          return getExponentialDelayMs(misses++, RETRY);
        }
        if (work.isDue) return 'again';
        this.pending.delete(account);
        return 'done';
      },
    });
  }

  /** Returns the lease's epoch, or undefined if this node is not the account's home or only a temporary home. */
  private epochOf(account: string): number | undefined {
    const lease = this.deps.leases.current(account);
    return lease?.standIn === undefined ? lease?.epoch : undefined;
  }

  private async resolve(account: string, ended: readonly string[], signal: AbortSignal): Promise<void> {
    const epoch = this.epochOf(account);
    if (epoch === undefined) return;
    const view = await this.deps.log.view(account);
    const contested = view.jobsWithRivals?.();
    if (!contested?.size) return;
    const unresolved = this.scanned.get(account) === epoch ? ended.filter((id) => contested.has(id)) : [...contested];
    // Collect errors per job, so that one result whose file list cannot be fetched does not stop other jobs' conflicts
    // from being resolved.
    const errors = new Map<string, unknown>();
    for (const id of unresolved) {
      for (const run of getUnsavedConflictingJobOutcomes(view.get('job', id) ?? {})) {
        await this.saveResult(account, { ...run, id }, signal).catch((error: unknown) => errors.set(id, error));
      }
    }
    const slices = new EventLoopYielder('checking the inputs of jobs');
    const jobs =
      this.scanned.get(account) === epoch ? ended.flatMap((id) => view.get('job', id) ?? []) : view.list('job');
    for (const job of jobs) {
      signal.throwIfAborted();
      if (buildJobInputCorrectionEntries(view, job).length > 0) await this.correctInputs(account, job.id);
      if (slices.isDue()) await slices.pause();
    }
    this.scanned.set(account, epoch);
    for (const id of errors.keys()) this.pending.get(account)?.ended.add(id);
    if (errors.size > 0) throw errors.values().next().value;
  }

  private async saveResult(account: string, run: JobOutcome, signal: AbortSignal): Promise<void> {
    const { log, blobs, bringBlob, clock, logger } = this.deps;
    if (run.found && !blobs.has(run.found.blob)) await bringBlob(account, run.found.blob, signal);
    const found = await readDiscoveredOutputList(blobs, run);
    this.scanned.delete(account);
    await log.append(account, (view) => {
      const job = view.get('job', run.id);
      if (
        job?.outcome === undefined ||
        !getUnsavedConflictingJobOutcomes(job).some(({ result }) => result === run.result)
      )
        return [];
      // Earlier releases do not rank failures below successes, so the visible outcome may be a failure that hides this
      // successful run.
      if (isFailedOutcome(job.outcome)) return buildOutcomeEntries(view, run, found);
      const drafts = buildDuplicateJobRunLogDrafts(view, job, run, found);
      const notifications = drafts.length > 0 && !job.cancelled ? notificationDrafts(view, job, clock.now()) : [];
      return [
        ...drafts,
        ...notifications,
        createDraftEntry('job.result_kept', { id: job.id, result: run.result as string }),
      ];
    });
    logger.info({ account, job: run.id, executor: run.executor }, 'saved the second result of a job that ran twice');
  }

  private async correctInputs(account: string, id: string): Promise<void> {
    try {
      await this.deps.log.append(account, (view) =>
        buildJobInputCorrectionEntries(view, view.get('job', id) as JobRecord),
      );
    } catch (error) {
      if (!isDomainError(error, 'log/too-large')) throw error;
      this.deps.logger.warn(
        { account, job: id },
        "failed to point a job at the duplicate run's result that it read: log entry too large",
      );
    }
  }
}

function notificationDrafts(view: AccountView, job: JobRecord, now: number): DraftLogEntry[] {
  const idAt = (time: number) => deriveEntityId(job.history, `other runs/${Math.floor(time / NOTIFY_INTERVAL_MS)}`);
  const id = idAt(now);
  const previous = view.get('notification', idAt(now - NOTIFY_INTERVAL_MS));
  if (view.get('notification', id) !== undefined || (previous && now - previous.createdAt < NOTIFY_INTERVAL_MS))
    return [];
  const first = view.get('dataset', Object.values(job.outputs)[0] ?? '');
  // The notification is rendered as Markdown, so it links to the history instead of including a user-supplied name.
  const message =
    `While two nodes could not reach each other, both ran the same job${first ? ` (dataset ${getHistoryItemNumber(first)})` : ''}, ` +
    `and the results differ. Both are in [the history](/histories/view?id=${job.history}): search it for "other run", ` +
    'also among the hidden items. The details of each later job show which result it read.';
  return [
    createDraftEntry('notification.received', {
      id,
      source: 'galaxy',
      variant: 'warning',
      category: 'message',
      content: { category: 'message', subject: 'A job ran twice with different results', message },
      createdAt: now,
      publishedAt: now,
      expiresAt: null,
    }),
  ];
}
