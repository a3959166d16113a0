/**
 * Recovers jobs at node startup. Each job with a queue record is tracked again, and reattached to its run if that is
 * still on disk. Everything else in the jobs folder is removed, and its processes are killed, before any job starts.
 */

import { readdir } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { isDomainError } from '../../protocol/runtime/errors.js';
import { createFoldersDurably } from '../../protocol/runtime/folders.js';
import { backfillQueuedJobExecutor, type MovedAccountJobHandover } from './handover/job-handover.js';
import type { JobOutcomeOutbox } from './handover/outbox.js';
import { type JobManagerPartsForLending, returnWaitingJobsToBorrowers } from './lending/job-side.js';
import { isJobAt } from './queue/place.js';
import type { JobQueueRecord } from './queue/queue.js';
import { getLentJobAccountView } from './rules/loan.js';
import { removeJobFiles } from './run-folder/job-files.js';
import { killJobProcessesUnderFolder } from './run-folder/process-sweep.js';
import {
  describeJobRunStateCorruption,
  getJobRunStateFolder,
  listJobRunFolders,
  listPersistedJobRunStates,
  type PersistedJobRunState,
  removeJobRunFolders,
  removeSharedRun,
  removeStagedInputs,
} from './run-folder/run-state.js';
import { getLocalRunPath } from './run-folder/shared-run.js';
import { JOB_AUTHORITIES_FOLDER, JOB_SETTINGS_FOLDER, type JobExecutor } from './run-spec.js';
import { removeRunCgroups } from './runners/resource-limits.js';
import { listUploadSourcePaths, type PastedTextSpool, rebaseUploadPaths } from './submit/spool.js';
import { KEPT_FILES_FOLDER, removeOtherKeptFiles } from './upload/kept-files.js';

export interface StartupJobRecoveryDeps extends JobManagerPartsForLending {
  across: Pick<MovedAccountJobHandover, 'adopt' | 'reclaim'>;
  executor: Pick<JobExecutor, 'follow' | 'free' | 'slots'>;
  outbox: Pick<JobOutcomeOutbox, 'start'>;
  spool: Pick<PastedTextSpool, 'open'>;
}

export class StartupJobRecovery {
  constructor(
    private readonly deps: StartupJobRecoveryDeps,
    private readonly options: { dataFolder: string; jobsFolder: string; sharedJobsFolder?: string | undefined },
  ) {}

  async run(): Promise<void> {
    const folder = resolve(this.options.dataFolder);
    const notes = (await this.deps.queue.load()).map((note) =>
      note.fetch === undefined ? note : { ...note, fetch: rebaseUploadPaths(note.fetch, folder) },
    );
    const runs = await this.findRuns(notes);
    await this.clearLeftovers(notes, [...runs.values()]);
    this.deps.keeper.listen();
    await this.deps.outbox.start();
    // Recover running jobs first, so that they occupy their slots before other jobs can start.
    const [running, others] = [notes.filter(({ job }) => runs.has(job)), notes.filter(({ job }) => !runs.has(job))];
    for (const note of [...running, ...others]) {
      const view = getLentJobAccountView(note) ?? (await this.deps.log.view(note.account));
      const record = view.get('job', note.job);
      const item = this.deps.keeper.track(backfillQueuedJobExecutor(note, record), record);
      const run = runs.get(note.job);
      if (isJobAt(item, 'volunteer') && record !== undefined) this.deps.keeper.follow(item, undefined, view, record);
      else if (run !== undefined && record !== undefined) this.deps.keeper.follow(item, run, view, record);
      else if (note.loan === undefined) this.deps.keeper.consider(item, view);
    }
    returnWaitingJobsToBorrowers(this.deps, 'that node was restarted');
    if (runs.size > 0) this.deps.logger.info({ runs: runs.size }, 'reattached to runs from before the restart');
    this.deps.background.retry('adopting jobs without a queue record', {
      clock: this.deps.clock,
      attempt: (signal) => this.adoptAll(signal),
    });
  }

  /**
   * Adopts unfinished jobs that are in a local account's log but have no queue record, as they came from another node.
   */
  private async adoptAll(signal: AbortSignal): Promise<void> {
    const { log, leases, across, logger } = this.deps;
    for await (const account of log.census.where(({ openJobs }) => openJobs > 0)) {
      signal.throwIfAborted();
      if (leases.current(account) === undefined) continue;
      await across.adopt(account).catch((err: unknown) => {
        // A corrupt account must not block the jobs of the remaining accounts.
        if (!isDomainError(err, 'log/corrupt')) throw err;
        logger.error({ account, err }, 'failed to adopt the jobs of a corrupt account');
      });
    }
  }

  /** Returns, by job id, the runs on disk that are this node's latest attempt of an unfinished job. */
  private async findRuns(notes: readonly JobQueueRecord[]): Promise<Map<string, PersistedJobRunState>> {
    const found = new Map<string, PersistedJobRunState>();
    if (this.deps.executor.follow === undefined) return found;
    const byJob = new Map(notes.map((note) => [note.job, note]));
    for (const run of listPersistedJobRunStates(this.options.jobsFolder)) {
      const { job, attempt } = run.spec;
      const note = byJob.get(job);
      const view = note && (getLentJobAccountView(note) ?? (await this.deps.log.view(note.account)));
      const attempts = view?.get('job', job)?.attempts;
      const isLast = Object.entries(attempts ?? {}).every(
        ([number, { executor }]) => executor !== this.deps.self || Number(number) <= attempt,
      );
      if (attempts !== undefined && isLast) found.set(job, run);
    }
    return found;
  }

  private async clearLeftovers(notes: readonly JobQueueRecord[], runs: readonly PersistedJobRunState[]): Promise<void> {
    await createFoldersDurably(this.options.jobsFolder, 0o700);
    const folders = runs.map(({ spec }) => getLocalRunPath(spec));
    const kept = new Set(
      folders.flatMap((folder) => [folder, getJobRunStateFolder(folder)]).map((folder) => basename(folder)),
    );
    // Preserve the shared HOME folder, the certificates and the settings, which running tools may be using.
    if (runs.length > 0) kept.add('home').add(JOB_AUTHORITIES_FOLDER).add(JOB_SETTINGS_FOLDER);
    for (const folder of listJobRunFolders(this.options.jobsFolder)) {
      if (folders.includes(folder)) continue;
      await Promise.all([removeStagedInputs(folder), removeSharedRun(folder)]).catch((err: unknown) => {
        this.deps.logger.warn({ folder, err }, 'failed to remove the files of an earlier job');
      });
      const reason = describeJobRunStateCorruption(folder);
      if (reason !== undefined) this.deps.logger.warn({ folder, reason }, 'cannot reattach to a run, killing it');
    }
    const ended = killJobProcessesUnderFolder(this.options.jobsFolder, folders);
    for (const { spec } of listPersistedJobRunStates(this.options.jobsFolder))
      if (!folders.includes(getLocalRunPath(spec))) removeRunCgroups(spec);
    if (ended > 0) this.deps.logger.warn({ processes: ended }, 'killed leftover job processes from before the restart');
    for (const name of await readdir(this.options.jobsFolder)) {
      if (name === 'spool' || name === KEPT_FILES_FOLDER || kept.has(name)) continue;
      await removeJobFiles(join(this.options.jobsFolder, name)).catch((err: unknown) => {
        this.deps.logger.warn({ name, err }, 'failed to remove leftover job files');
      });
    }
    await removeOtherKeptFiles(this.options.jobsFolder, new Set(notes.map(({ job }) => job))).catch((err: unknown) => {
      this.deps.logger.warn({ err }, 'failed to remove the files of earlier downloads');
    });
    await this.clearSharedLeftovers(runs);
    await this.deps.spool.open(new Set(notes.flatMap(({ fetch }) => listUploadSourcePaths(fetch))));
  }

  /** Removes the runs in this node's part of the shared folder that have no state in the data folder. */
  private async clearSharedLeftovers(runs: readonly PersistedJobRunState[]): Promise<void> {
    const { sharedJobsFolder } = this.options;
    if (sharedJobsFolder === undefined) return;
    const kept = runs.flatMap(({ spec }) => [spec.folder, getJobRunStateFolder(spec.folder)]);
    if (runs.length > 0) kept.push(join(sharedJobsFolder, 'home'));
    for (const name of await readdir(sharedJobsFolder).catch(() => [])) {
      if (kept.includes(join(sharedJobsFolder, name))) continue;
      await removeJobRunFolders(join(sharedJobsFolder, name)).catch((err: unknown) => {
        this.deps.logger.warn({ name, err }, 'failed to remove leftover job files');
      });
    }
  }
}
