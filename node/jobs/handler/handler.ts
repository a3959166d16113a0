/**
 * This folder implements the handler processes that supervise runs.
 *
 * A `JobRunSupervisor` receives runs from the node over a channel, starts tools through a runner, waits for them,
 * collects their outputs and reports the result. It performs uploads itself. When the channel closes, its uploads stop
 * without a report, while its tools keep running for another handler to reattach to. Heartbeats renew the handler's
 * lease: a handler that misses them gets no runs and is killed.
 */
import { type Cancel, type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { EnvironmentVariables } from '../../../protocol/runtime/outgoing/proxy-settings.js';
import { SharedSlots } from '../../../protocol/runtime/waiting/shared-slots.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import type { SiteDatatypes } from '../../formats/datatypes/site-datatypes.js';
import { RetryAfterPausesByHost } from '../../remote/host-pauses.js';
import { BATCH_SYSTEM_IDS, type BatchSystemId, pickBatchVariables } from '../batch-systems.js';
import type { JobDestination } from '../destination.js';
import { type DiskSpaceGuard, getFreeDiskBytes, InsufficientSpaceError, isOutOfSpaceError } from '../disk-space.js';
import { copyLinkedInputs } from '../isolation/input-copies.js';
import { stageInputs } from '../isolation/staged-inputs.js';
import { MACHINE_SETTINGS, SystemView } from '../isolation/system-view.js';
import { describeJobOutputError, failedOutputResult } from '../outputs/collect.js';
import { buildIndexingCommand, JobOutputFileIndexer } from '../outputs/index-files.js';
import { waitForRunFiles } from '../run-folder/file-sizes.js';
import { killJobProcessesUnderFolder } from '../run-folder/process-sweep.js';
import {
  describeJobRunStateCorruption,
  type PersistedJobRunState,
  persistJobRunState,
  readJobRunMarkerFiles,
  readJobRunStateFile,
  readPersistedJobRunState,
  UNISOLATED_RUN_FILE,
} from '../run-folder/run-state.js';
import { readRunUsage } from '../run-folder/run-usage.js';
import { getLocalRunPath } from '../run-folder/shared-run.js';
import { writeFileWithoutFollowingLink } from '../run-folder/work-files.js';
import {
  getJobRunFolderPaths,
  isConfinedAsUntrusted,
  type JobRunOutputResult,
  type JobRunResult,
  type JobRunSpec,
  type JobRunWorkload,
  type MessageFromJobHandlerProcess,
  type MessageToJobHandlerProcess,
} from '../run-spec.js';
import { BatchSystemJobRunner } from '../runners/batch.js';
import { BATCH_DRIVERS } from '../runners/batch-drivers.js';
import { buildIsolatedCommand } from '../runners/isolated-start.js';
import { createCommandExecutor } from '../runners/local.js';
import { getMachineBootId, LocalJobRunner } from '../runners/local-runner.js';
import { probeMachine, selectProbeForRun, UNPROBED_MACHINE } from '../runners/machine-probe.js';
import type { JobRunner, JobRunnerStartContext } from '../runners/runner.js';
import { type JobLaunchCommand, prepareLaunchCommand, type ToolCommandWorkload } from '../runners/start.js';
import { runUploadJob, TRANSFER_CONVERSION_LIMITS } from '../upload/fetch-run.js';
import { ActiveJobRun } from './active-run.js';
import { JobRunResultCollector } from './collector.js';
import { waitForRunExit } from './follow-run.js';
import { InputEncodingCache } from './input-encoding.js';
import { JobNetworkAccess } from './network-access.js';
import {
  buildToolEnvVarsWithSearchPath,
  createJobRunFolder,
  createToolRunFolder,
  isJobRunFolderMissing,
} from './run-environment.js';
import { readRunLogs } from './run-log.js';
import { JobRunRemover } from './run-remover.js';
import { SpareRunFolders } from './spare-folders.js';

export interface JobRunSupervisorChannel {
  send(message: MessageFromJobHandlerProcess): void;
  onMessage(listener: (message: MessageToJobHandlerProcess) => void): void;
  onClose(listener: () => void): void;
}

export interface JobRunSupervisorDeps {
  channel: JobRunSupervisorChannel;
  clock: Clock;
  datatypes: Datatypes & { site?: SiteDatatypes };
  log: Logger;
  /** Resolves a host name to all its IP addresses, for URL uploads. */
  resolve?: (host: string) => Promise<string[]>;
  /** The proxy and certificate variables, for URL uploads and tools. */
  environment?: EnvironmentVariables;
  /** Returns the free space on the folder's disk. Tests override it to simulate a full disk. */
  freeBytes?: (folder: string) => Promise<number>;
  /** Replacements for the default runners. */
  runners?: Partial<Runners>;
}

export interface JobRunSupervisorOptions {
  heartbeatMs: number;
  path: string;
  /** Variables, of which each batch system gets the one that selects its cluster. */
  batchVariables?: Readonly<Record<string, string | undefined>>;
}

type Runners = Record<JobDestination['runner'], JobRunner>;
type FetchWork = Extract<JobRunWorkload, { kind: 'fetch' }>;
type Ending = JobRunResult | { lost: string };

/** Interval between checks for enough disk space to store a tool's outputs. */
const SPACE_POLL_MS = 1000;
const TEXT_CHARS_MAX = 1000;
/**
 * Maximum number of job runs that are set up but not yet started. The oldest is evicted, because the node does not
 * report aborted starts.
 */
const PREPARED_MAX = 256;

export class JobRunSupervisor {
  private readonly hostPauses = new RetryAfterPausesByHost();
  private readonly conversions = new SharedSlots(TRANSFER_CONVERSION_LIMITS);
  private readonly running = new Map<string, { spec: JobRunSpec; active: ActiveJobRun }>();
  /**
   * Launch commands of the runs whose folder was created in advance, while the record of their start was being fsynced.
   */
  private readonly encodings = new InputEncodingCache();
  private readonly prepared = new LruCache<string, JobLaunchCommand>(PREPARED_MAX);
  private readonly runners: Runners;
  private readonly collector: JobRunResultCollector;
  private readonly network: JobNetworkAccess;
  private readonly remover: JobRunRemover;
  private readonly spares: SpareRunFolders;
  private readonly system: SystemView;
  private stopBeat: Cancel = () => {};
  private probe = UNPROBED_MACHINE;
  private closed = false;

  constructor(
    private readonly deps: JobRunSupervisorDeps,
    private readonly options: JobRunSupervisorOptions,
  ) {
    const { clock, runners, freeBytes = getFreeDiskBytes } = deps;
    const { path, batchVariables = {} } = options;
    const createBatchRunner = (id: BatchSystemId) => {
      const exec = createCommandExecutor({ PATH: path, ...pickBatchVariables(batchVariables, [id]) });
      return new BatchSystemJobRunner({ clock, system: BATCH_DRIVERS[id].create(exec) });
    };
    const batchRunners = BATCH_SYSTEM_IDS.map((id) => [id, runners?.[id] ?? createBatchRunner(id)]);
    this.runners = {
      local: runners?.local ?? new LocalJobRunner({ clock }, { path }),
      ...(Object.fromEntries(batchRunners) as Record<BatchSystemId, JobRunner>),
    };
    this.network = new JobNetworkAccess(deps.environment ?? {});
    this.spares = new SpareRunFolders({ clock, listRunning: () => this.running.values().map(({ spec }) => spec) });
    this.remover = new JobRunRemover({ spares: this.spares }, { path });
    this.system = new SystemView(deps, { ...MACHINE_SETTINGS, bootId: getMachineBootId() });
    this.collector = new JobRunResultCollector({ ...deps, freeBytes }, { path });
  }

  start(): void {
    const { channel, clock } = this.deps;
    channel.onMessage((message) => {
      if (message.type === 'cancel') this.running.get(runKey(message))?.active.stop();
      else if (message.type === 'log-level') this.deps.log.setLevel?.(message.level);
      else if (message.type === 'prepare') this.prepare(message.spec);
      else if (message.type === 'remove') void this.remove(message);
      else {
        if (!message.isPrepared) this.prepared.delete(runKey(message.spec));
        void this.execute(message.spec, message.type === 'follow');
      }
    });
    channel.onClose(() => this.close());
    this.stopBeat = clock.every(this.options.heartbeatMs, () => this.send({ type: 'beat' }));
    this.send({ type: 'ready' });
    probeMachine(this.options.path).then(
      (probe) => {
        this.probe = probe;
      },
      (err: unknown) => this.deps.log.warn({ err }, 'failed to probe the machine, so each job probes it'),
    );
  }

  private async remove({ removal, folder }: { removal: number; folder: string }): Promise<void> {
    // After a failure, the node tries for itself and logs the cause.
    const isRemoved = await this.remover.remove(folder).then(
      () => true,
      () => false,
    );
    this.send({ type: 'removed', removal, isRemoved });
  }

  private close(): void {
    if (this.closed) return;
    this.closed = true;
    this.stopBeat();
    for (const { active } of this.running.values()) active.kill();
    for (const { spec } of this.running.values()) {
      if (spec.work.kind === 'fetch') killJobProcessesUnderFolder(spec.folder);
      else this.collector.leave(spec);
    }
    for (const runner of Object.values(this.runners)) runner.close();
    this.remover.close();
    this.spares.clear();
    this.running.clear();
  }

  private async execute(spec: JobRunSpec, isReattach: boolean): Promise<void> {
    const { clock, log } = this.deps;
    const { work, job, attempt, request } = spec;
    this.deps.datatypes.site?.borrow(spec.datatypes);
    log.debug({ request, job, attempt }, isReattach ? 'reattaching to run' : 'starting run');
    const startedAt = clock.now();
    const active = new ActiveJobRun(spec.folder);
    this.running.set(runKey(spec), { spec, active });
    let ending: Ending;
    try {
      if (work.kind === 'fetch') ending = await this.runFetch(spec, work, active);
      else ending = await (isReattach ? this.followTool(spec, work, active) : this.runTool(spec, work, active));
    } catch (error) {
      if (!active.signal.aborted) log.warn({ request, job, err: error }, 'failed to execute run');
      const message = `The job could not be run: ${describeJobOutputError(error)}`;
      const outputs = work.kind === 'command' && !isOutOfSpaceError(error) ? work.outputs : [];
      ending = {
        ...emptyResult(startedAt, clock.now(), message),
        ...(await readRunLogs(spec.folder)),
        outputs: outputs.map((one) => failedOutputResult(one, message)),
      };
      if (isOutOfSpaceError(error)) ending.noRoom = true;
      else if (work.kind === 'command') ending.failure = 'unknown_error';
      if (error instanceof InsufficientSpaceError) ending.neededBytes = error.neededBytes;
    }
    const usage = work.kind === 'command' ? { usage: await readRunUsage(spec) } : {};
    this.running.delete(runKey(spec));
    if (active.signal.aborted)
      ending = cancelled('lost' in ending ? emptyResult(startedAt, clock.now(), '') : ending, work);
    if (!('lost' in ending) && ending.state === 'ok' && ending.exitCode === 0) this.spares.noteSuccess(spec);
    log.debug({ request, job, attempt, state: 'lost' in ending ? 'lost' : ending.state }, 'run finished');
    if ('lost' in ending) this.send({ type: 'lost', job, attempt, text: ending.lost.slice(0, TEXT_CHARS_MAX) });
    else this.send({ type: 'finished', job, attempt, result: { ...ending, ...usage } });
  }

  private prepare(spec: JobRunSpec): void {
    this.prepared.delete(runKey(spec));
    try {
      // Skip a run whose folder exists: the request to prepare it may be so late that another handler process already
      // has the run.
      if (spec.work.kind === 'command' && isJobRunFolderMissing(spec))
        this.prepared.set(runKey(spec), this.setUpRun(spec, spec.work));
    } catch {
      // Ignore the error. Starting the run repeats the preparation and reports any failure.
    }
  }

  /** Creates the run's folder and files, and returns the command that starts the tool. */
  private setUpRun(spec: JobRunSpec, work: ToolCommandWorkload): JobLaunchCommand {
    const { script, working } = getJobRunFolderPaths(spec.folder);
    const probe = selectProbeForRun(this.probe, spec);
    createToolRunFolder(spec, work, probe, this.spares.take(spec));
    const own = buildToolEnvVarsWithSearchPath(spec, this.options.path, {
      ...work.command.environment,
      ...work.credentials,
    });
    const request = { script, cwd: working, purpose: 'tool', probe, system: this.system } as const;
    return this.network.prepare(spec, work, own, (environment, completed) =>
      prepareLaunchCommand(spec, completed, { ...request, environment }),
    );
  }

  private async runTool(spec: JobRunSpec, work: ToolCommandWorkload, active: ActiveJobRun): Promise<Ending> {
    const start = this.prepared.get(runKey(spec)) ?? this.setUpRun(spec, work);
    this.prepared.delete(runKey(spec));
    if (work.textInputs && (await this.encodings.hasOtherEncoding(work.textInputs, active.signal)))
      writeFileWithoutFollowingLink(getJobRunFolderPaths(spec.folder).byteLocale, '');
    const isolation = work.isolation ?? work.batchIsolation;
    if (isolation) await stageInputs(spec.folder, isolation.blobs, active.signal, isolation.copied);
    else if (work.place?.stagedBlobs) await stageInputs(spec.folder, work.place.stagedBlobs, active.signal);
    else if (work.copiesInputs) await copyLinkedInputs(spec.folder, work.links ?? [], active.signal);
    if (work.place) await this.network.pullImage(spec, work, start, active.signal);
    const run: PersistedJobRunState = { spec, machineBoot: getMachineBootId(), givenAt: this.deps.clock.now() };
    persistJobRunState(run);
    const id = await this.runnerOf(spec).start(spec, start, this.startContext(spec, active));
    return this.untilCollected(run, work, id, active);
  }

  private async followTool(spec: JobRunSpec, work: ToolCommandWorkload, active: ActiveJobRun): Promise<Ending> {
    const localPath = getLocalRunPath(spec);
    const run = readPersistedJobRunState(localPath);
    const id = run && (await this.runnerOf(spec).find(run.spec, this.startContext(spec, active)));
    if (run === undefined || id === undefined)
      return { lost: describeJobRunStateCorruption(localPath) ?? 'the job handler exited before the tool started' };
    // After a power failure, a file may exist without its content.
    const { isSynced, collectedIn } = readJobRunMarkerFiles(localPath);
    const isIntact = run.machineBoot === getMachineBootId() || isSynced || spec.batch !== undefined;
    if (!isIntact || collectedIn.some((boot) => boot !== getMachineBootId())) {
      await this.runnerOf(spec).release(run.spec, id);
      return { lost: 'the machine was rebooted' };
    }
    return this.untilCollected(run, work, id, active);
  }

  private async untilCollected(
    run: PersistedJobRunState,
    work: ToolCommandWorkload,
    id: string,
    active: ActiveJobRun,
  ): Promise<Ending> {
    const { clock, freeBytes = getFreeDiskBytes } = this.deps;
    const { spec } = run;
    const { job, attempt } = spec;
    const gone = await waitForRunExit(
      { runner: this.runnerOf(spec), clock, freeBytes },
      { spec, id, active },
      {
        started: () => this.send({ type: 'started', job, attempt, pid: null, at: run.givenAt }),
        queued: this.startContext(spec, active).tell,
      },
    );
    const { signal } = active;
    signal.throwIfAborted();
    const unisolated = work.batchIsolation && readJobRunStateFile(spec.folder, UNISOLATED_RUN_FILE)?.trim();
    if (unisolated) {
      this.deps.log.warn({ job, cause: unisolated.slice(0, TEXT_CHARS_MAX) }, 'a cluster machine cannot isolate jobs');
      // The next attempt may get another machine.
      if (work.batchIsolation?.isRequired)
        return {
          lost: `it runs only with isolation, but ${unisolated}. Ask the administrator to make bubblewrap work there`,
        };
    }
    const stale = spec.batch && (await waitForRunFiles(clock, spec, signal));
    const context = { inRoom: this.diskSpaceGuard(spec, active), indexer: this.indexer(spec, active), signal, stale };
    const ending = await this.collector.collect(run, work, gone, context);
    return spec.batch === undefined || 'lost' in ending ? ending : { ...ending, externalId: id };
  }

  private runnerOf({ batch }: JobRunSpec): JobRunner {
    return this.runners[batch?.system ?? 'local'];
  }

  private startContext({ job, attempt }: JobRunSpec, { signal }: ActiveJobRun): JobRunnerStartContext {
    return { signal, tell: (why) => this.send({ type: 'queued', job, attempt, text: why.slice(0, TEXT_CHARS_MAX) }) };
  }

  /**
   * Returns a wrapper that retries a write until there is disk space, so that a finished tool's outputs are not lost.
   */
  private diskSpaceGuard(spec: JobRunSpec, { signal }: ActiveJobRun): DiskSpaceGuard {
    const { clock, freeBytes = getFreeDiskBytes } = this.deps;
    return async (write, bytes = 0) => {
      for (;;) {
        try {
          if (bytes === 0 || (await freeBytes(spec.folder)) > bytes) return await write();
        } catch (error) {
          if (!isOutOfSpaceError(error)) throw error;
        }
        this.send({ type: 'waiting', job: spec.job, attempt: spec.attempt });
        await sleep(clock, SPACE_POLL_MS, signal);
      }
    };
  }

  private indexer(spec: JobRunSpec, run: ActiveJobRun): JobOutputFileIndexer {
    const { work, folder, limits } = spec;
    return new JobOutputFileIndexer(this.deps, {
      folder,
      environment: buildToolEnvVarsWithSearchPath(spec, this.options.path),
      killGraceMs: limits.killGraceMs,
      start: (script, environment) => {
        const start = { script, cwd: folder, environment, purpose: 'index' } as const;
        if (work.kind === 'command' && work.isolation) return buildIsolatedCommand(folder, work.isolation, start);
        const batch = work.kind === 'command' ? work.batchIsolation : undefined;
        if (batch?.bubblewrap) return buildIsolatedCommand(folder, { ...batch, bubblewrap: batch.bubblewrap }, start);
        if (work.kind === 'command' && isConfinedAsUntrusted(work.place))
          return prepareLaunchCommand(spec, work, start);
        const { indexSandbox = 'unisolated' } = spec;
        return indexSandbox === 'refused' ? undefined : buildIndexingCommand(folder, indexSandbox, start);
      },
      run,
    });
  }

  private async runFetch(spec: JobRunSpec, work: FetchWork, active: ActiveJobRun): Promise<JobRunResult> {
    const { clock } = this.deps;
    createJobRunFolder(spec);
    const startedAt = clock.now();
    this.send({ type: 'started', job: spec.job, attempt: spec.attempt, pid: null, at: startedAt });
    const indexer = this.indexer(spec, active);
    const { job, attempt } = spec;
    const deps = {
      ...this.deps,
      pauses: this.hostPauses,
      conversions: this.conversions,
      indexed: (result: JobRunOutputResult) => indexer.indexed(result),
      tell: (text: string) => this.send({ type: 'progress', job, attempt, text }),
    };
    const { message = '', ...fetched } = await runUploadJob(deps, spec, work, active.signal);
    const notes = [message, ...indexer.notes].filter(Boolean).join('\n');
    const exitCode = fetched.state === 'ok' ? 0 : 1;
    return { ...emptyResult(startedAt, clock.now(), notes), exitCode, ...fetched };
  }

  private send(message: MessageFromJobHandlerProcess): void {
    if (!this.closed) this.deps.channel.send(message);
  }
}

function runKey(run: { job: string; attempt: number }): string {
  return `${run.job}-${run.attempt}`;
}

/** Converts any run result to a cancelled one without outputs. */
function cancelled({ found: _, elements: __, ...result }: JobRunResult, work: JobRunWorkload): JobRunResult {
  const message = `The ${work.kind === 'fetch' ? 'upload' : 'job'} was cancelled.`;
  return { ...result, state: 'stopped', message, outputs: [] };
}

function emptyResult(startedAt: number, endedAt: number, message: string): JobRunResult {
  return {
    state: 'error',
    exitCode: null,
    ...(message ? { message } : {}),
    stdout: { head: '' },
    stderr: { head: '' },
    startedAt,
    endedAt,
    outputs: [],
  };
}
