/**
 * Finalises a job that finished on this node: stores its outputs, durably records the outcome together with the removal
 * of its queue record, and only then removes its files.
 */

import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { JobOutcome } from '../../../protocol/account/entries.js';
import { withoutPeek } from '../../../protocol/account/peeks.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueWriteOp } from '../../../protocol/runtime/store/store.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';
import type { DataManagers } from '../data-managers/data-managers.js';
import {
  addLogsToOutcome,
  buildOutcomeFromRun,
  buildOutcomeWithoutRun,
  type JobEndWithoutResult,
  type JobOutcomeBaseFields,
  type RunLogsAndExit,
} from '../outputs/outcome.js';
import type { OutputBlobWriter } from '../outputs/output-blob-writer.js';
import { isJobAt } from '../queue/place.js';
import type { JobQueue } from '../queue/queue.js';
import type { TrackedJob } from '../queue/tracked.js';
import { getEpochForRankingJobOutcomes } from '../rules/failover-jobs.js';
import { getLentJobAccountView } from '../rules/loan.js';
import { removeJobRunFolders } from '../run-folder/run-state.js';
import { getJobRunFolderPaths, type JobExecutor, type JobRunResult } from '../run-spec.js';
import { listUploadSourcePaths } from '../submit/spool.js';
import { uploadOutputName } from '../submit/submission.js';
import type { PreparedJobRun } from './prepared-run.js';
import { storeJobOutputsAsBlobs } from './store-outputs.js';

export interface JobOutcomeRecorder {
  /** Durably records the outcome together with `also`. Rejects only when the node stops. */
  post(account: string, outcome: JobOutcome, also: readonly KeyValueWriteOp[], isLoan: boolean): Promise<void>;
}

export interface FinishedJobFinalizerDeps {
  queue: Pick<JobQueue<TrackedJob>, 'forget'>;
  log: Pick<AccountLog, 'view'>;
  leases: Pick<AccountLogWriteLeaseSource, 'current'>;
  executor: Pick<JobExecutor, 'remove'> | undefined;
  outbox: JobOutcomeRecorder;
  background: Pick<BackgroundTasks, 'signal'>;
  dataManagers?: Pick<DataManagers, 'fillTables'> | undefined;
  nodeName?: () => string;
  clock: Pick<Clock, 'now'>;
  logger: Logger;
}

export interface FinishedJobFinalizerOptions {
  /** Absolute path of the folder that contains one subfolder per attempt. */
  jobsFolder: string;
  /** PeerId of this node. */
  executor: string;
}

/** A prepared run, with the epoch under which its outcome will be recorded. */
export type PreparedJobRunWithEpoch = PreparedJobRun & { epoch: number };

export interface FinishedJobRun {
  ready: PreparedJobRunWithEpoch;
  result: RunLogsAndExit;
  blobs: OutputBlobWriter;
}

const NO_BLOBS = { stdoutBlob: undefined, stderrBlob: undefined };

export class FinishedJobFinalizer {
  constructor(
    private readonly deps: FinishedJobFinalizerDeps,
    private readonly options: FinishedJobFinalizerOptions,
  ) {}

  async outcomeOf(
    item: TrackedJob,
    ready: PreparedJobRunWithEpoch,
    reported: JobRunResult,
    blobs: OutputBlobWriter,
  ): Promise<JobOutcome> {
    const result = this.withoutPeeks(item, reported);
    const { spec } = ready;
    await this.deps.dataManagers?.fillTables(spec, result);
    const { adopted, found, outputBytes } = await storeJobOutputsAsBlobs(
      { blobs },
      spec,
      await this.keepingRenames(item, result),
    );
    const names =
      item.note.fetch?.map(({ createdFrom }, index) => [uploadOutputName(index), createdFrom] as const) ?? [];
    return buildOutcomeFromRun(this.baseOf(item, spec.attempt, ready.epoch), result, {
      commandLine: ready.commandLine,
      cores: spec.cores,
      memoryMb: spec.memoryMb,
      inputBlobs: ready.inputBlobs,
      inputBytes: spec.facts?.inputBytes,
      outputBytes,
      programs: spec.facts?.programs,
      digests: spec.facts?.digests,
      adopted,
      ...(await storeLogs(ready, result, blobs)),
      ...(spec.batch ? { runner: spec.batch.system } : {}),
      environment: spec.facts?.environment,
      node: this.deps.nodeName?.(),
      createdFrom: new Map(names),
      found,
    });
  }

  /**
   * Removes the peeks before the outbox or the list of discovered outputs stores them. The home node decides on those of
   * a borrowed job, and a check is compared with a volunteer's result, which has them.
   */
  private withoutPeeks(item: TrackedJob, result: JobRunResult): JobRunResult {
    if (item.note.loan !== undefined || isJobAt(item, 'check')) return result;
    return { ...result, outputs: result.outputs.map(withoutPeek), found: result.found?.map(withoutPeek) };
  }

  /** Drops the name that a server suggested for a download if the user has renamed the dataset meanwhile. */
  private async keepingRenames({ account, job, note }: TrackedJob, result: JobRunResult): Promise<JobRunResult> {
    if (note.fetch === undefined || result.outputs.every(({ label }) => label === undefined)) return result;
    const view = await this.deps.log.view(account);
    const datasets = view.get('job', job)?.outputs ?? {};
    const firstNames = new Map(note.fetch.map(({ name }, index) => [uploadOutputName(index), name]));
    const isRenamed = (output: string) => view.get('dataset', datasets[output] ?? '')?.name !== firstNames.get(output);
    return {
      ...result,
      outputs: result.outputs.map((one) => (isRenamed(one.name) ? { ...one, label: undefined } : one)),
    };
  }

  async record(item: TrackedJob, outcome: JobOutcome): Promise<void> {
    await this.deps.outbox.post(
      item.account,
      outcome,
      [this.deps.queue.forget(item.job)],
      item.note.loan !== undefined,
    );
    await this.clean(item);
  }

  /** Records an outcome without outputs. If the job did run, `ran` supplies the logs to save. */
  async recordWithout(
    item: TrackedJob,
    end: JobEndWithoutResult,
    message: string,
    ran?: FinishedJobRun,
  ): Promise<void> {
    const view = getLentJobAccountView(item.note) ?? (await this.deps.log.view(item.account));
    const job = view.get('job', item.job);
    if (job === undefined) return this.clean(item);
    const base = this.baseOf(item, Math.max(1, item.attempt), this.epochOf(item));
    const reason = end === 'deleted' && job.cancelReason !== message ? job.cancelReason : undefined;
    const outcome = buildOutcomeWithoutRun(view, job, base, end, reason ? `${message} ${reason}` : message);
    await this.record(
      item,
      ran === undefined ? outcome : addLogsToOutcome(outcome, ran.result, await this.logsOf(ran)),
    );
  }

  private async logsOf({ ready, result, blobs }: FinishedJobRun) {
    const { stdoutBlob, stderrBlob } = await storeLogs(ready, result, blobs).catch(() => NO_BLOBS);
    return { commandLine: ready.commandLine, inputBytes: ready.spec.facts?.inputBytes, stdoutBlob, stderrBlob };
  }

  /** Removes the run's folder and any uploaded source files. Call only once the outcome is durable. */
  async clean(item: TrackedJob): Promise<void> {
    const sources = item.unwanted === 'abandoned' ? [] : listUploadSourcePaths(item.note.fetch);
    const warn = (err: unknown) =>
      this.deps.logger.warn({ job: item.job, err }, "failed to remove a job's uploaded files");
    try {
      await this.discard(item);
    } finally {
      // Also when a stop interrupts the removal, because the next start does not look for these files.
      for (const path of sources) await rm(path, { recursive: true, force: true }).catch(warn);
    }
  }

  /** Removes the current attempt's folder. A failure is only logged, since the next attempt uses another folder. */
  async discard(item: TrackedJob): Promise<void> {
    if (item.attempt === 0) return;
    const folder = this.folderOf(item);
    const removal = this.deps.executor?.remove?.(folder);
    // A removal that hangs must not keep the node from stopping. The next start removes what is left.
    if (removal && (await raceWithAbortSignal(removal, this.deps.background.signal))) return;
    await removeJobRunFolders(folder).catch((err: unknown) => {
      this.deps.logger.warn({ job: item.job, err }, 'failed to remove a run folder');
    });
  }

  folderOf(item: TrackedJob): string {
    return join(this.options.jobsFolder, `${item.job}-${item.attempt}`);
  }

  epochOf(item: TrackedJob): number {
    if (item.note.loan !== undefined) return item.note.epoch;
    return getEpochForRankingJobOutcomes(this.deps.leases.current(item.account)) ?? item.note.epoch;
  }

  private baseOf(item: TrackedJob, attempt: number, epoch: number): JobOutcomeBaseFields {
    return { id: item.job, epoch, attempt, executor: this.options.executor, endedAt: this.deps.clock.now() };
  }
}

/** Stores logs that are too long for the outcome as blobs. */
async function storeLogs({ spec }: PreparedJobRunWithEpoch, result: RunLogsAndExit, blobs: OutputBlobWriter) {
  const paths = getJobRunFolderPaths(spec.folder);
  const take = async (log: 'stdout' | 'stderr') =>
    result[log].file === undefined ? undefined : (await blobs.adopt(paths[log])).blob;
  return { stdoutBlob: await take('stdout'), stderrBlob: await take('stderr') };
}
