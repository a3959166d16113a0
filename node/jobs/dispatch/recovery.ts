/**
 * What a start of the node does about the jobs of an earlier one. Each job that has a note is taken up, with its run where that
 * is still on the disk. Everything else in the folder of jobs is removed, and its processes are ended, before any job starts.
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
    const runs = await this.runsFound(notes);
    await this.clearLeftovers(notes, [...runs.values()]);
    this.deps.keeper.listen();
    await this.deps.outbox.start();
    // What runs has its slots before anything else can start.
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
    if (runs.size > 0)
      this.deps.logger.info({ runs: runs.size }, 'runs of an earlier start were found and are followed');
    this.deps.background.run('looking for jobs without a note', (signal) => this.adoptAll(signal));
  }

  /** Jobs of accounts at home here that the log has and no note names: they came from another node. */
  private async adoptAll(signal: AbortSignal): Promise<void> {
    const { log, leases, across, logger } = this.deps;
    for await (const account of log.census.where(({ openJobs }) => openJobs > 0)) {
      signal.throwIfAborted();
      if (leases.current(account) === undefined) continue;
      await across.adopt(account).catch((err: unknown) => {
        // The jobs of the accounts behind it must not wait for that.
        if (!isDomainError(err, 'log/corrupt')) throw err;
        logger.error({ account, err }, 'the jobs of a damaged account cannot be taken up');
      });
    }
  }

  /** By job: the runs on the disk that are the last attempt of a job which this node has not ended. */
  private async runsFound(notes: readonly JobNote[]): Promise<Map<string, KeptRun>> {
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
    // Tools share it.
    if (runs.length > 0) kept.add('home');
    for (const folder of runFoldersIn(this.options.jobsFolder)) {
      if (folders.includes(folder)) continue;
      await removeStagedInputs(folder).catch((err: unknown) => {
        this.deps.logger.warn({ folder, err }, 'the staged inputs of an earlier job could not be removed');
      });
      const reason = damageOfRun(folder);
      if (reason !== undefined) this.deps.logger.warn({ folder, reason }, 'a run cannot be followed, and is ended');
    }
    const ended = sweep(this.options.jobsFolder, folders);
    for (const { spec } of keptRunsIn(this.options.jobsFolder)) if (!folders.includes(spec.folder)) removeFence(spec);
    if (ended > 0) this.deps.logger.warn({ processes: ended }, 'processes of jobs of an earlier start were ended');
    for (const name of await readdir(this.options.jobsFolder)) {
      if (name === 'spool' || kept.has(name)) continue;
      await rm(join(this.options.jobsFolder, name), { recursive: true, force: true, maxRetries: 3 }).catch(
        (err: unknown) => {
          this.deps.logger.warn({ name, err }, 'what an earlier job left could not be removed');
        },
      );
    }
    await this.deps.spool.open(new Set(notes.flatMap(({ fetch }) => uploadedPaths(fetch))));
  }
}
