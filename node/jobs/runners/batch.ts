/**
 * Runs jobs in a batch system whose machines see the run's folder at the same path. The supervisor's marker files
 * show how the tool exited, and a periodic job listing provides the system's final state, which takes precedence. While
 * the system is unresponsive, its jobs are assumed to be running.
 *
 * System-specific code implements `BatchSystem`; see batch-drivers.ts.
 */
import { writeFileSync } from 'node:fs';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { expectFileSizes } from '../run-folder/file-sizes.js';
import { buildUniqueJobRunName } from '../run-folder/run-name.js';
import {
  getJobRunStateFilePath,
  getJobRunStateFolder,
  readJobRunMarkerFiles,
  readJobRunStateFile,
} from '../run-folder/run-state.js';
import { getLocalRunPath } from '../run-folder/shared-run.js';
import type { JobRunSpec } from '../run-spec.js';
import { buildAllocationExports } from './batch-allocation.js';
import { BATCH_SYSTEM_OOM_SHELL_HOOKS } from './resource-limits.js';
import type { JobProcessState, JobRunner, JobRunnerStartContext } from './runner.js';
import type { JobLaunchCommand } from './start.js';
import { buildSupervisorScript } from './supervisor.js';

export interface BatchSystemJobSpec {
  /** The job's name in the batch system, unique to this run. */
  name: string;
  script: string;
  /** Path of the file for the batch system's own messages about the job. */
  messages: string;
  /** Path of the file in which the batch system can log the job's events. Only the node's machine sees it. */
  events?: string;
  cores: number;
  memoryMb: number | undefined;
  gpus: number;
  walltimeMs: number | null;
  /** The administrator's submit arguments, which override the resource settings. */
  arguments: readonly string[];
  /** Whether the job belongs to another node, and so queues behind the cluster's other jobs. */
  isBorrowed?: boolean | undefined;
}

export interface BatchSystemJobStatus {
  id: string;
  name: string;
  state: JobProcessState;
  /** Whether the job must be cancelled once its run is over, because the system could keep it or start it again. */
  needsRemoval?: boolean;
}

export type TerminatedJobRunState = Extract<JobProcessState, { is: 'gone' }>;

/** Driver for a batch system. Every call has a deadline, and rejects if the system does not respond. */
export interface BatchSystem {
  readonly name: string;
  /** Whether the system can give a job's id to another job, so that a listed job must have the run's name too. */
  readonly reusesIds?: boolean;
  /** Shell code that runs in a job and sets `cores` and `memory` (MiB) to its allocation, or to 0 if that is unknown. */
  readonly allocationScript?: string;
  /** Returns shell code that runs in a job before it enters the run's state folder. */
  buildPrologue?(stateFolder: string): string;
  /** Submits a job. `refused` is a permanent rejection that a retry would not fix. */
  submit(job: BatchSystemJobSpec): Promise<{ id: string } | { refused: string }>;
  /** Lists all jobs of the node's system user. */
  list(): Promise<BatchSystemJobStatus[]>;
  /** Returns the id of the job that the text of an `events` file shows as submitted. */
  findInEvents?(events: string): string | undefined;
  /** Determines why a job ended, from its last `listed` state, if any, and the text of its files. */
  explain(
    id: string,
    listed: TerminatedJobRunState | undefined,
    messages: string,
    events?: string,
  ): Promise<TerminatedJobRunState>;
  cancel(id: string, name?: string): Promise<void>;
}

export const BATCH_SYSTEM_TIMING_DEFAULTS = { lookMs: 500, listMs: 5000, retryMs: 1000, retryMaxMs: 30_000 };

/** How long a finished run waits for its final state, before accounting and the job's messages decide. */
const FINAL_STATE_WAIT_MS = 3_600_000;
/** How many cancellations are repeated after one job list, so that they do not crowd out other commands. */
const REPEATED_CANCELS_MAX = 4;

interface Listing {
  /** Monotonic time at which the job list was requested from the batch system. */
  at: number;
  /** Jobs by id, or undefined if the batch system did not respond (see `problem`). */
  jobs: ReadonlyMap<string, BatchSystemJobStatus> | undefined;
  problem: string;
}

export class BatchSystemJobRunner implements JobRunner {
  private listing: Listing | undefined;
  private isListing = false;
  /**
   * Monotonic time at which this runner began to track each run's folder. An earlier job list from the batch system cannot
   * be expected to include the job.
   */
  private readonly since = new Map<string, number>();
  /** Monotonic time at which the supervisor in each run's folder was first seen to have finished. */
  private readonly doneAt = new Map<string, number>();
  /** The names of the cancelled jobs that the system may still have, because it can miss a cancellation. */
  private readonly unwanted = new Set<string>();
  private readonly closing = new AbortController();

  constructor(
    private readonly deps: { clock: Clock; system: BatchSystem },
    private readonly options = BATCH_SYSTEM_TIMING_DEFAULTS,
  ) {}

  async start(spec: JobRunSpec, start: JobLaunchCommand, starting: JobRunnerStartContext): Promise<string> {
    const { system } = this.deps;
    const { folder, cores, limits, batch } = spec;
    const script = getJobRunStateFilePath(getLocalRunPath(spec), 'run.sh');
    const afterExports = system.allocationScript && buildAllocationExports(spec, system.allocationScript);
    const prologue = system.buildPrologue?.(getJobRunStateFolder(folder));
    const supervision = { start, prologue, afterExports, fence: BATCH_SYSTEM_OOM_SHELL_HOOKS, isRemote: true };
    writeFileSync(script, buildSupervisorScript(spec, supervision), { mode: 0o600 });
    expectFileSizes(spec);
    this.unwanted.delete(nameOf(spec));
    const job: BatchSystemJobSpec = {
      name: nameOf(spec),
      script,
      messages: getJobRunStateFilePath(folder, 'messages'),
      events: getJobRunStateFilePath(getLocalRunPath(spec), 'events'),
      cores,
      memoryMb: limits.memoryMbMax,
      walltimeMs: limits.walltimeMs,
      gpus: batch?.gpus ?? 0,
      arguments: batch?.arguments ?? [],
      isBorrowed: batch?.isBorrowed,
    };
    // Look for the job before retrying, because a submission without a response may have been accepted.
    const response = await this.retryUntilResponse(starting, async (failures) => {
      const id = failures === 0 ? undefined : await this.findSubmitted(spec);
      return id === undefined ? system.submit(job) : { id };
    });
    if ('refused' in response) throw new Error(`${system.name} rejected the job: ${response.refused}`);
    return this.saveId(spec, response.id);
  }

  async find(spec: JobRunSpec, starting: JobRunnerStartContext): Promise<string | undefined> {
    const savedId = readJobRunStateFile(getLocalRunPath(spec), 'id');
    if (savedId) return this.saveId(spec, savedId);
    const id = await this.retryUntilResponse(starting, () => this.findSubmitted(spec));
    // The job may have finished and left the batch system's job list while the node was down.
    return id === undefined && !readJobRunMarkerFiles(spec.folder).isDone
      ? undefined
      : this.saveId(spec, id ?? 'unknown');
  }

  async state(spec: JobRunSpec, id: string, isDone = false): Promise<JobProcessState> {
    const { clock, system } = this.deps;
    const { lookMs, listMs } = this.options;
    const now = clock.monotonic();
    if (isDone && !this.doneAt.has(spec.folder)) this.doneAt.set(spec.folder, now);
    const waitedMs = now - (this.doneAt.get(spec.folder) ?? now);
    // The final state usually follows within a second, so list more often at first.
    this.refreshListing(isDone && waitedMs < listMs ? 2 * lookMs : listMs);
    const { listing } = this;
    const explain = (listed?: TerminatedJobRunState) =>
      system.explain(id, listed, readJobRunStateFile(spec.folder, 'messages') ?? '', readEvents(spec));
    const state = this.findListed(spec, id)?.state;
    if (waitedMs > FINAL_STATE_WAIT_MS && state?.is !== 'gone') return explain();
    if (listing === undefined || listing.at <= (this.since.get(spec.folder) ?? 0)) {
      return { is: 'queued', why: `waiting in ${system.name} as job ${id}` };
    }
    if (listing.jobs === undefined)
      return { is: 'queued', why: `${system.name} is not responding (${listing.problem})` };
    if (state?.is === 'queued') return { is: 'queued', why: `waiting in ${system.name} as job ${id} (${state.why})` };
    if (state?.is === 'running') return state;
    return explain(state);
  }

  changed(): Promise<void> {
    return sleep(this.deps.clock, this.options.lookMs, this.closing.signal).catch(() => {});
  }

  /** Cancels a job, ignoring errors: the supervisor also stops when it sees the stop marker or its folder is gone. */
  cancel(spec: JobRunSpec, id: string): void {
    this.deps.system.cancel(id, nameOf(spec)).catch(() => {});
  }

  async release(spec: JobRunSpec, id: string): Promise<void> {
    this.since.delete(spec.folder);
    this.doneAt.delete(spec.folder);
    if (!this.findListed(spec, id)?.needsRemoval && readJobRunMarkerFiles(spec.folder).isDone) return;
    this.unwanted.add(nameOf(spec));
    this.cancel(spec, id);
  }

  close(): void {
    this.closing.abort();
  }

  private findListed(spec: JobRunSpec, id: string): BatchSystemJobStatus | undefined {
    const listed = this.listing?.jobs?.get(id);
    return this.deps.system.reusesIds && listed?.name !== nameOf(spec) ? undefined : listed;
  }

  private saveId(spec: JobRunSpec, id: string): string {
    this.since.set(spec.folder, this.deps.clock.monotonic());
    try {
      writeFileSync(getJobRunStateFilePath(getLocalRunPath(spec), 'id'), id, { mode: 0o600 });
    } catch {
      // Without the id file, the submitted job can still be found by name.
    }
    return id;
  }

  /** Reads the events after the job list, so that a job that leaves the list meanwhile is not missed. */
  private async findSubmitted(spec: JobRunSpec): Promise<string | undefined> {
    const { system } = this.deps;
    const name = nameOf(spec);
    return (await system.list()).find((job) => job.name === name)?.id ?? system.findInEvents?.(readEvents(spec));
  }

  private async retryUntilResponse<T>(
    { signal, tell }: JobRunnerStartContext,
    ask: (failures: number) => Promise<T>,
  ): Promise<T> {
    const { clock, system } = this.deps;
    for (let failures = 0; ; failures++) {
      try {
        return await ask(failures);
      } catch (error) {
        tell(`${system.name} is not accepting jobs at the moment (${describeError(error)})`);
      }
      const { retryMs, retryMaxMs } = this.options;
      await sleep(clock, getExponentialDelayMs(failures, { firstMs: retryMs, mostMs: retryMaxMs }), signal);
    }
  }

  /** Refreshes the job listing in the background if it is stale, so that marker files can be polled meanwhile. */
  private refreshListing(ageMaxMs: number): void {
    const { clock, system } = this.deps;
    const at = clock.monotonic();
    if (this.isListing || (this.listing !== undefined && at - this.listing.at < ageMaxMs)) return;
    this.isListing = true;
    void system
      .list()
      .then(
        (jobs): Listing => ({ at, jobs: new Map(jobs.map((job) => [job.id, job])), problem: '' }),
        (error: unknown): Listing => ({ at, jobs: undefined, problem: describeError(error) }),
      )
      .then((listing) => {
        this.listing = listing;
        this.isListing = false;
        if (listing.jobs !== undefined && this.unwanted.size > 0) this.cancelAgain([...listing.jobs.values()]);
      });
  }

  private cancelAgain(listed: readonly BatchSystemJobStatus[]): void {
    const left = listed.filter(({ name, needsRemoval }) => needsRemoval && this.unwanted.has(name));
    this.unwanted.clear();
    for (const { name } of left) this.unwanted.add(name);
    for (const { id, name } of left.slice(0, REPEATED_CANCELS_MAX)) this.deps.system.cancel(id, name).catch(() => {});
  }
}

function readEvents(spec: JobRunSpec): string {
  return readJobRunStateFile(getLocalRunPath(spec), 'events') ?? '';
}

/** Returns a batch job name that is unique even if several nodes share a batch system and a user. */
function nameOf({ job, attempt, folder }: JobRunSpec): string {
  return buildUniqueJobRunName(`${job}-${attempt}`, folder);
}
