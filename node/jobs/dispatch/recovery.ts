/**
 * Recovers jobs at node startup. Each job with a queue record is tracked again, and reattached to its run if that is
 * still on disk. Everything else in the jobs folder is removed, and its processes are killed, before any job starts.
 */
import { readdir, rm } from 'node:fs/promises';
import { basename, join, resolve } from 'node:path';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { makeFolders } from '../../../protocol/runtime/folders.js';
import { sweep } from '../handler/process-sweep.js';
import {
  damageOfRun,
  type KeptRun,
  keptRunsIn,
  removeStagedInputs,
  runFoldersIn,
  stateFolder,
} from '../handler/run-state.js';
import { type AcrossHomes, withElsewhereNamed } from '../handover/across-homes.js';
import type { Outbox } from '../handover/outbox.js';
import { giveBackWaiting, type JobSide } from '../lending/job-side.js';
import { viewOfLoan } from '../lending/loan.js';
import type { JobNote } from '../queue/queue.js';
import type { Executor } from '../run-spec.js';
import { removeFence } from '../runners/bounds.js';
import { filesHere, type Spool, uploadedPaths } from '../submit/spool.js';

export interface RecoveryDeps extends JobSide {
  across: Pick<AcrossHomes, 'adopt' | 'reclaim'>;
  executor: Pick<Executor, 'follow' | 'free' | 'slots'>;
  outbox: Pick<Outbox, 'start'>;
  spool: Pick<Spool, 'open'>;
}

export class Recovery {
  constructor(
    private readonly deps: RecoveryDeps,
    private readonly options: { dataFolder: string; jobsFolder: string },
  ) {}

  async run(): Promise<void> {
    const folder = resolve(this.options.dataFolder);
    const notes = (await this.deps.queue.load()).map((note) =>
      note.fetch === undefined ? note : { ...note, fetch: filesHere(note.fetch, folder) },
    );
    const runs = await this.findRuns(notes);
    await this.clearLeftovers(notes, [...runs.values()]);
    this.deps.keeper.listen();
    await this.deps.outbox.start();
    // Recover running jobs first, so that they occupy their slots before other jobs can start.
    const [running, others] = [notes.filter(({ job }) => runs.has(job)), notes.filter(({ job }) => !runs.has(job))];
    for (const note of [...running, ...others]) {
      const view = viewOfLoan(note) ?? (await this.deps.log.view(note.account));
      const record = view.get('job', note.job);
      const item = this.deps.keeper.track(withElsewhereNamed(note, record), record);
      const run = runs.get(note.job);
      if (run !== undefined && record !== undefined) this.deps.keeper.follow(item, run, view, record);
      else if (note.loan === undefined) this.deps.keeper.consider(item, view);
    }
    giveBackWaiting(this.deps, 'that node was restarted');
    if (runs.size > 0) this.deps.logger.info({ runs: runs.size }, 'reattached to runs from before the restart');
    this.deps.background.run('adopting jobs without a queue record', (signal) => this.adoptAll(signal));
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
  private async findRuns(notes: readonly JobNote[]): Promise<Map<string, KeptRun>> {
    const found = new Map<string, KeptRun>();
    if (this.deps.executor.follow === undefined) return found;
    const byJob = new Map(notes.map((note) => [note.job, note]));
    for (const run of keptRunsIn(this.options.jobsFolder)) {
      const { job, attempt } = run.spec;
      const note = byJob.get(job);
      const view = note && (viewOfLoan(note) ?? (await this.deps.log.view(note.account)));
      const attempts = view?.get('job', job)?.attempts;
      const isLast = Object.entries(attempts ?? {}).every(
        ([number, { executor }]) => executor !== this.deps.self || Number(number) <= attempt,
      );
      if (attempts !== undefined && isLast) found.set(job, run);
    }
    return found;
  }

  private async clearLeftovers(notes: readonly JobNote[], runs: readonly KeptRun[]): Promise<void> {
    await makeFolders(this.options.jobsFolder, 0o700);
    const folders = runs.map(({ spec }) => spec.folder);
    const kept = new Set(folders.flatMap((folder) => [folder, stateFolder(folder)]).map((folder) => basename(folder)));
    // Preserve the shared HOME folder, which running tools may be using.
    if (runs.length > 0) kept.add('home');
    for (const folder of runFoldersIn(this.options.jobsFolder)) {
      if (folders.includes(folder)) continue;
      await removeStagedInputs(folder).catch((err: unknown) => {
        this.deps.logger.warn({ folder, err }, 'failed to remove the staged inputs of an earlier job');
      });
      const reason = damageOfRun(folder);
      if (reason !== undefined) this.deps.logger.warn({ folder, reason }, 'cannot reattach to a run, killing it');
    }
    const ended = sweep(this.options.jobsFolder, folders);
    for (const { spec } of keptRunsIn(this.options.jobsFolder)) if (!folders.includes(spec.folder)) removeFence(spec);
    if (ended > 0) this.deps.logger.warn({ processes: ended }, 'killed leftover job processes from before the restart');
    for (const name of await readdir(this.options.jobsFolder)) {
      if (name === 'spool' || kept.has(name)) continue;
      await rm(join(this.options.jobsFolder, name), { recursive: true, force: true, maxRetries: 3 }).catch(
        (err: unknown) => {
          this.deps.logger.warn({ name, err }, 'failed to remove leftover job files');
        },
      );
    }
    await this.deps.spool.open(new Set(notes.flatMap(({ fetch }) => uploadedPaths(fetch))));
  }
}
