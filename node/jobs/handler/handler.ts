/**
 * What a handler process does: takes runs from its node over a channel, gives tools to a runner, waits for their end, has what
 * they left collected, and says how they ended. Uploads it carries out itself.
 *
 * It lives as long as its channel. When that closes (the node stopped or died) its uploads end and nothing is reported; its tools
 * run on, and another handler follows them. The heartbeat is the lease: a handler that is not heard in time is given nothing,
 * and is ended.
 */
import { type Cancel, type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Datatypes } from '../../formats/datatypes/datatypes.js';
import { HostPauses } from '../../remote/host-pauses.js';
import type { Destination } from '../destination.js';
import { isolatedStart } from '../isolation/isolated-start.js';
import { stageInputs } from '../isolation/staged-inputs.js';
import { explain, failedOutput } from '../outputs/collect.js';
import { Collector } from '../outputs/collector.js';
import { Indexer } from '../outputs/index-files.js';
import { freeBytesAt, type InRoom, isNoRoom, RoomLacking } from '../room.js';
import {
  type FromHandler,
  isConfined,
  type RunOutputResult,
  type RunResult,
  type RunSpec,
  type RunWork,
  runPaths,
  type ToHandler,
} from '../run-spec.js';
import { BatchRunner } from '../runners/batch.js';
import { asking } from '../runners/local.js';
import type { Runner, Starting } from '../runners/runner.js';
import { Slurm } from '../runners/slurm.js';
import { type CommandWork, type Start, startOf } from '../runners/start.js';
import { machineBoot, ThisMachine } from '../runners/this-machine.js';
import { runFetch } from '../upload/fetch-run.js';
import { ActiveRun } from './active-run.js';
import { followRun } from './follow-run.js';
import { sweep } from './process-sweep.js';
import { environmentOf, isUnmade, makeRunFolder, makeToolFolder } from './run-environment.js';
import { logsIn } from './run-log.js';
import { damageOfRun, type KeptRun, keepRun, readKeptRun, readMarks } from './run-state.js';

export interface HandlerChannel {
  send(message: FromHandler): void;
  onMessage(listener: (message: ToHandler) => void): void;
  onClose(listener: () => void): void;
}

export interface HandlerDeps {
  channel: HandlerChannel;
  clock: Clock;
  datatypes: Datatypes;
  log: Logger;
  /** All addresses of a name, for what uploads fetch. */
  resolve?: (host: string) => Promise<string[]>;
  /** The room on the disk that a folder is on; a test may fill it. */
  freeBytes?: (folder: string) => Promise<number>;
  /** In place of the real ones. */
  runners?: Partial<Runners>;
}

type Runners = Record<Destination['runner'], Runner>;
type FetchWork = Extract<RunWork, { kind: 'fetch' }>;
type Ending = RunResult | { lost: string };

/** Between two looks whether there is room for what a tool left. */
const ROOM_LOOK_MS = 1000;
const TEXT_CHARS_MAX = 1000;
/** Nobody says when a start has come to nothing, so the oldest makes room. */
const PREPARED_MAX = 256;

export class Handler {
  private readonly hostPauses = new HostPauses();
  private readonly running = new Map<string, { spec: RunSpec; active: ActiveRun }>();
  /** Runs whose folder was made while their start was synced. */
  private readonly prepared = new Map<string, Start>();
  private readonly runners: Runners;
  private readonly collector: Collector;
  private stopBeat: Cancel = () => {};
  private closed = false;

  constructor(
    private readonly deps: HandlerDeps,
    private readonly options: { heartbeatMs: number; path: string; slurmConf?: string | undefined },
  ) {
    const { clock, runners, freeBytes = freeBytesAt } = deps;
    const { path, slurmConf } = options;
    const ask = asking({ PATH: path, ...(slurmConf === undefined ? {} : { SLURM_CONF: slurmConf }) });
    this.runners = {
      local: runners?.local ?? new ThisMachine({ clock }, { path }),
      slurm: runners?.slurm ?? new BatchRunner({ clock, system: new Slurm(ask) }),
    };
    this.collector = new Collector({ ...deps, freeBytes }, { path });
  }

  start(): void {
    const { channel, clock } = this.deps;
    channel.onMessage((message) => {
      if (message.type === 'cancel') this.running.get(runKey(message))?.active.stop();
      else if (message.type === 'log-level') this.deps.log.setLevel?.(message.level);
      else if (message.type === 'prepare') this.prepare(message.spec);
      else {
        if (!message.isPrepared) this.prepared.delete(runKey(message.spec));
        void this.take(message.spec, message.type === 'follow');
      }
    });
    channel.onClose(() => this.close());
    this.stopBeat = clock.every(this.options.heartbeatMs, () => this.send({ type: 'beat' }));
    this.send({ type: 'ready' });
  }

  private close(): void {
    if (this.closed) return;
    this.closed = true;
    this.stopBeat();
    for (const { active } of this.running.values()) active.kill();
    for (const { spec } of this.running.values()) {
      if (spec.work.kind === 'fetch') sweep(spec.folder);
      else this.collector.leave(spec);
    }
    for (const runner of Object.values(this.runners)) runner.close();
    this.running.clear();
  }

  private async take(spec: RunSpec, isBegun: boolean): Promise<void> {
    const { clock, log } = this.deps;
    const { work, job, attempt, request } = spec;
    log.debug({ request, job, attempt }, isBegun ? 'a run is followed' : 'a run begins');
    const startedAt = clock.now();
    const active = new ActiveRun(spec.folder);
    this.running.set(runKey(spec), { spec, active });
    let ending: Ending;
    try {
      if (work.kind === 'fetch') ending = await this.runFetch(spec, work, active);
      else ending = await (isBegun ? this.followTool(spec, work, active) : this.runTool(spec, work, active));
    } catch (error) {
      if (!active.signal.aborted) log.warn({ request, job, err: error }, 'a run could not be carried out');
      const message = `The job could not be run: ${explain(error)}`;
      const outputs = work.kind === 'command' && !isNoRoom(error) ? work.outputs : [];
      ending = {
        ...emptyResult(startedAt, clock.now(), message),
        ...(await logsIn(spec.folder)),
        outputs: outputs.map((one) => failedOutput(one, message)),
      };
      if (isNoRoom(error)) ending.noRoom = true;
      else if (work.kind === 'command') ending.failure = 'unknown_error';
      if (error instanceof RoomLacking) ending.neededBytes = error.neededBytes;
    }
    this.running.delete(runKey(spec));
    if (active.signal.aborted)
      ending = cancelled('lost' in ending ? emptyResult(startedAt, clock.now(), '') : ending, work);
    log.debug({ request, job, attempt, state: 'lost' in ending ? 'lost' : ending.state }, 'a run has ended');
    if ('lost' in ending) this.send({ type: 'lost', job, attempt, text: ending.lost.slice(0, TEXT_CHARS_MAX) });
    else this.send({ type: 'finished', job, attempt, result: ending });
  }

  private prepare(spec: RunSpec): void {
    this.prepared.delete(runKey(spec));
    const [oldest = ''] = this.prepared.keys();
    if (this.prepared.size >= PREPARED_MAX) this.prepared.delete(oldest);
    try {
      // This handler may be so late that another one has the run.
      if (spec.work.kind === 'command' && isUnmade(spec))
        this.prepared.set(runKey(spec), this.laidOut(spec, spec.work));
    } catch {
      // The run tries again, and says what is wrong.
    }
  }

  /** Makes the run's folder with all that is in it. */
  private laidOut(spec: RunSpec, work: CommandWork): Start {
    const { script, working } = runPaths(spec.folder);
    makeToolFolder(spec, work);
    const environment = environmentOf(spec, this.options.path, work.command.environment);
    return startOf(spec, work, { script, cwd: working, environment, purpose: 'tool' });
  }

  private async runTool(spec: RunSpec, work: CommandWork, active: ActiveRun): Promise<Ending> {
    const start = this.prepared.get(runKey(spec)) ?? this.laidOut(spec, work);
    this.prepared.delete(runKey(spec));
    if (work.isolation) await stageInputs(spec.folder, work.isolation.blobs, active.signal, work.isolation.copied);
    const run: KeptRun = { spec, machineBoot: machineBoot(), givenAt: this.deps.clock.now() };
    keepRun(run);
    const id = await this.runnerOf(spec).start(spec, start, this.starting(spec, active));
    return this.untilCollected(run, work, id, active);
  }

  private async followTool(spec: RunSpec, work: CommandWork, active: ActiveRun): Promise<Ending> {
    const run = readKeptRun(spec.folder);
    const id = run && (await this.runnerOf(spec).find(run.spec, this.starting(spec, active)));
    if (run === undefined || id === undefined)
      return { lost: damageOfRun(spec.folder) ?? 'its handler ended before it had begun' };
    // After a power cut a file may be there and its bytes not.
    const { isSynced, collectedIn } = readMarks(spec.folder);
    const isWhole = run.machineBoot === machineBoot() || isSynced || spec.batch !== undefined;
    if (!isWhole || collectedIn.some((boot) => boot !== machineBoot())) {
      await this.runnerOf(spec).release(run.spec, id);
      return { lost: 'the machine was started anew' };
    }
    return this.untilCollected(run, work, id, active);
  }

  private async untilCollected(run: KeptRun, work: CommandWork, id: string, active: ActiveRun): Promise<Ending> {
    const { clock, freeBytes = freeBytesAt } = this.deps;
    const { spec } = run;
    const { job, attempt } = spec;
    const gone = await followRun(
      { runner: this.runnerOf(spec), clock, freeBytes },
      { spec, id, active },
      {
        started: () => this.send({ type: 'started', job, attempt, pid: null, at: run.givenAt }),
        queued: this.starting(spec, active).tell,
      },
    );
    const { signal } = active;
    signal.throwIfAborted();
    const around = { inRoom: this.inRoom(spec, active), indexer: this.indexer(spec, active), signal };
    const ending = await this.collector.collect(run, work, gone, around);
    return spec.batch === undefined || 'lost' in ending ? ending : { ...ending, externalId: id };
  }

  private runnerOf({ batch }: RunSpec): Runner {
    return this.runners[batch?.system ?? 'local'];
  }

  private starting({ job, attempt }: RunSpec, { signal }: ActiveRun): Starting {
    return { signal, tell: (why) => this.send({ type: 'queued', job, attempt, text: why.slice(0, TEXT_CHARS_MAX) }) };
  }

  /** The tool has done its work: what it left is kept, and waits until there is room to take it. */
  private inRoom(spec: RunSpec, { signal }: ActiveRun): InRoom {
    const { clock, freeBytes = freeBytesAt } = this.deps;
    return async (write, bytes = 0) => {
      for (;;) {
        try {
          if (bytes === 0 || (await freeBytes(spec.folder)) > bytes) return await write();
        } catch (error) {
          if (!isNoRoom(error)) throw error;
        }
        this.send({ type: 'waiting', job: spec.job, attempt: spec.attempt });
        await sleep(clock, ROOM_LOOK_MS, signal);
      }
    };
  }

  private indexer(spec: RunSpec, run: ActiveRun): Indexer {
    const { work, folder, limits } = spec;
    return new Indexer(this.deps, {
      folder,
      environment: environmentOf(spec, this.options.path),
      killGraceMs: limits.killGraceMs,
      start: (script, environment) => {
        const start = { script, cwd: folder, environment, purpose: 'index' } as const;
        if (work.kind === 'command' && work.isolation) return isolatedStart(folder, work.isolation, start);
        if (work.kind !== 'command' || !isConfined(work.place)) return { argv: ['/bin/sh', script], environment };
        return startOf(spec, work, start);
      },
      run,
    });
  }

  private async runFetch(spec: RunSpec, work: FetchWork, active: ActiveRun): Promise<RunResult> {
    const { clock } = this.deps;
    makeRunFolder(spec);
    const startedAt = clock.now();
    this.send({ type: 'started', job: spec.job, attempt: spec.attempt, pid: null, at: startedAt });
    const indexer = this.indexer(spec, active);
    const { job, attempt } = spec;
    const deps = {
      ...this.deps,
      pauses: this.hostPauses,
      indexed: (result: RunOutputResult) => indexer.indexed(result),
      tell: (text: string) => this.send({ type: 'progress', job, attempt, text }),
    };
    const { message = '', ...fetched } = await runFetch(deps, spec, work, active.signal);
    const words = [message, ...indexer.notes].filter(Boolean).join('\n');
    const exitCode = fetched.state === 'ok' ? 0 : 1;
    return { ...emptyResult(startedAt, clock.now(), words), exitCode, ...fetched };
  }

  private send(message: FromHandler): void {
    if (!this.closed) this.deps.channel.send(message);
  }
}

function runKey(run: { job: string; attempt: number }): string {
  return `${run.job}-${run.attempt}`;
}

/** Whatever it came to: nobody wants it any more. */
function cancelled({ found: _, elements: __, ...result }: RunResult, work: RunWork): RunResult {
  const message = `The ${work.kind === 'fetch' ? 'upload' : 'job'} was cancelled.`;
  return { ...result, state: 'stopped', message, outputs: [] };
}

function emptyResult(startedAt: number, endedAt: number, message: string): RunResult {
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
