/**
 * The handler processes of a node. The only importer of child_process in the node's own process.
 *
 * A handler: starting → serving ⇄ late → dead, and a new one takes its place after a delay that grows while they keep
 * dying. `late` (no heartbeat within the lease) is given nothing; late for a whole lease more, it is killed. A dead
 * handler's tools run on, and the next handler follows them. Its uploads are reported lost, after every process of theirs
 * was killed: nothing of an attempt runs on while the next one starts.
 */
import { type ChildProcess, fork } from 'node:child_process';
import { fileURLToPath } from 'node:url';
import { type Cancel, type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger, LogLevel } from '../../../protocol/runtime/logging/logger.js';
import { pauseAfter } from '../../../protocol/runtime/waiting/backoff.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { jobPath } from '../../toolbox/requirements/job-path.js';
import { probeBubblewrap } from '../isolation/bubblewrap.js';
import {
  type Bounds,
  type Executor,
  type ExecutorFigures,
  type FromHandler,
  fromHandler,
  type IsolationSupport,
  type RunEvents,
  type RunSpec,
  type ToHandler,
} from '../run-spec.js';
import { findBounds, thisSystem } from '../runners/bounds.js';
import { sweep } from './process-sweep.js';

export interface HandlerPoolOptions {
  handlers: number;
  slots: number;
  heartbeatMs: number;
  /** Silence after which a handler is given nothing; after twice that it is ended. */
  leaseMs: number;
  /** How long a handler may take until its first word. */
  startMs: number;
  /** First delay before a dead handler is replaced; doubles up to `restartMaxMs`. */
  restartMs: number;
  restartMaxMs: number;
  /** How long a handler may take to end when its channel has closed. */
  stopMs: number;
  logLevel: LogLevel;
  /** The forked script; by default handler-main.js beside this file. */
  entry?: string;
  /** The best way of holding runs to their limits that is tried; none when absent. */
  bounds?: Bounds['by'];
  /** Whether `start` finds out if runs can be isolated. */
  probesIsolation?: boolean;
}

export const HANDLER_DEFAULTS = {
  heartbeatMs: 1_000,
  leaseMs: 10_000,
  startMs: 30_000,
  restartMs: 100,
  restartMaxMs: 30_000,
  stopMs: 10_000,
} as const;

interface ActiveRun {
  spec: RunSpec;
  events: RunEvents;
  isCancelled: boolean;
}

interface HandlerProcess {
  place: number;
  child: ChildProcess;
  state: 'starting' | 'serving' | 'late' | 'dead';
  heardAt: number;
  startedAt: number;
  /** As it was told last. */
  logLevel: LogLevel;
  runs: Map<string, ActiveRun>;
  /** Runs that it prepares and has not got yet. Some never come, so each heartbeat forgets them. */
  expected: number;
  cancelLease: Cancel;
  ended: Promise<void>;
}

export class HandlerPool implements Executor, Part {
  private handlers: HandlerProcess[] = [];
  private readonly listeners = new Listeners();
  private readonly restarts = new Map<number, Cancel>();
  /** How often each place lost its handler without a stable stretch in between. */
  private readonly failures = new Map<number, number>();
  /** Runs that wait for a handler to follow them. */
  private readonly unfollowed = new Map<string, ActiveRun>();
  /** Who was told to make the folder of a run. */
  private readonly preparedBy = new WeakMap<RunSpec['work'], HandlerProcess>();
  private slotsTaken = 0;
  private replaced = 0;
  private found: Bounds = { by: 'none' };
  private support: IsolationSupport | undefined;
  private stopped = true;

  constructor(
    private readonly deps: { clock: Clock; log: Logger },
    private readonly options: HandlerPoolOptions,
  ) {}

  async start(): Promise<void> {
    if (!this.stopped) return;
    this.stopped = false;
    this.found = findBounds(thisSystem(jobPath()), this.options.bounds ?? 'none');
    for (let place = 0; place < this.options.handlers; place++) this.spawn(place);
    if (this.options.probesIsolation) this.support = await probeBubblewrap(jobPath());
  }

  async stop(): Promise<void> {
    if (this.stopped) return;
    this.stopped = true;
    for (const cancel of this.restarts.values()) cancel();
    this.restarts.clear();
    const ending = [...this.handlers];
    for (const handler of ending) {
      handler.cancelLease();
      // One that is still starting has no runs, and would first load all its code only to end.
      if (handler.state === 'starting') handler.child.kill('SIGKILL');
      else if (handler.child.connected) handler.child.disconnect();
    }
    const patience = new AbortController();
    const force = sleep(this.deps.clock, this.options.stopMs, patience.signal).then(
      () => {
        for (const handler of ending) handler.child.kill('SIGKILL');
      },
      () => {},
    );
    await Promise.all(ending.map((handler) => handler.ended));
    patience.abort();
    await force;
    this.unfollowed.clear();
    this.slotsTaken = 0;
  }

  /** Process ids, for `status` and tests. */
  pids(): number[] {
    return this.handlers.flatMap(({ child, state }) =>
      child.pid === undefined || state === 'dead' ? [] : [child.pid],
    );
  }

  slots(): number {
    return this.options.slots;
  }

  free(): number {
    return this.isReady() ? Math.max(0, this.options.slots - this.slotsTaken) : 0;
  }

  isReady(): boolean {
    return this.handlers.some((handler) => this.holdsLease(handler));
  }

  figures(): ExecutorFigures {
    const handlers = { starting: 0, serving: 0, late: 0 };
    for (const { state } of this.handlers) if (state !== 'dead') handlers[state] += 1;
    return { slotsTaken: this.slotsTaken, handlers, replaced: this.replaced };
  }

  bounds(): Bounds['by'] {
    return this.found.by;
  }

  isolationSupport(): IsolationSupport | undefined {
    return this.support;
  }

  prepare(spec: RunSpec): void {
    const handler = this.leastBusy();
    if (this.stopped || handler === undefined || spec.work.kind !== 'command') return;
    handler.expected += 1;
    this.preparedBy.set(spec.work, handler);
    this.send(handler, { type: 'prepare', spec });
  }

  run(given: RunSpec, events: RunEvents): boolean {
    const preparer = this.preparedBy.get(given.work);
    const isPrepared = preparer !== undefined && this.holdsLease(preparer);
    const handler = isPrepared ? preparer : this.leastBusy();
    if (preparer !== undefined && preparer.expected > 0) preparer.expected -= 1;
    if (this.stopped || handler === undefined || this.free() < slotsOf(given)) return false;
    const spec = given.batch === undefined ? { ...given, bounds: this.found } : given;
    this.slotsTaken += slotsOf(spec);
    handler.runs.set(runKey(spec), { spec, events, isCancelled: false });
    this.tellLogLevel(handler);
    this.send(handler, { type: 'run', spec, isPrepared });
    return true;
  }

  follow(spec: RunSpec, events: RunEvents): void {
    this.slotsTaken += slotsOf(spec);
    this.unfollowed.set(runKey(spec), { spec, events, isCancelled: false });
    this.handOut();
  }

  cancel(job: string, attempt: number): void {
    const key = runKey({ job, attempt });
    const handler = this.handlers.find(({ runs }) => runs.has(key));
    const run = (handler?.runs ?? this.unfollowed).get(key);
    if (run !== undefined) run.isCancelled = true;
    if (handler) this.send(handler, { type: 'cancel', job, attempt });
  }

  onFree(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  private leastBusy(): HandlerProcess | undefined {
    return this.handlers
      .filter((candidate) => this.holdsLease(candidate))
      .reduce<HandlerProcess | undefined>(
        (best, next) => (best && loadOf(best) <= loadOf(next) ? best : next),
        undefined,
      );
  }

  private handOut(): void {
    for (const [key, run] of this.unfollowed) {
      const handler = this.leastBusy();
      if (this.stopped || handler === undefined) return;
      const { spec } = run;
      this.unfollowed.delete(key);
      handler.runs.set(key, run);
      this.send(handler, { type: 'follow', spec });
      if (run.isCancelled) this.send(handler, { type: 'cancel', job: spec.job, attempt: spec.attempt });
    }
  }

  private holdsLease(handler: HandlerProcess): boolean {
    return (
      handler.state === 'serving' &&
      handler.child.connected &&
      this.deps.clock.monotonic() - handler.heardAt <= this.options.leaseMs
    );
  }

  private spawn(place: number): void {
    const { clock, log } = this.deps;
    this.restarts.delete(place);
    const entry = this.options.entry ?? fileURLToPath(new URL('./handler-main.js', import.meta.url));
    const child = fork(entry, [], {
      execArgv: [],
      stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
      // Not the node's environment: a handler starts tools, and the node's may hold secrets.
      env: {
        ...(process.env.PATH === undefined ? {} : { PATH: process.env.PATH }),
        ...(process.env.TZ === undefined ? {} : { TZ: process.env.TZ }),
        ...(process.env.SLURM_CONF === undefined ? {} : { SLURM_CONF: process.env.SLURM_CONF }),
        GALAXY_HANDLER_HEARTBEAT_MS: String(this.options.heartbeatMs),
        GALAXY_HANDLER_LOG_LEVEL: this.options.logLevel,
      },
    });
    let ended: () => void = () => {};
    const handler: HandlerProcess = {
      place,
      child,
      state: 'starting',
      heardAt: clock.monotonic(),
      startedAt: clock.monotonic(),
      logLevel: this.options.logLevel,
      runs: new Map(),
      expected: 0,
      cancelLease: () => {},
      ended: new Promise((resolve) => {
        ended = resolve;
      }),
    };
    this.handlers.push(handler);
    child.on('message', (message) => {
      const parsed = fromHandler.safeParse(message);
      if (parsed.success) this.heard(handler, parsed.data);
      else
        log.error({ handler: child.pid, problem: parsed.error.issues[0] }, 'a handler said something not understood');
    });
    child.once('error', (error) => {
      log.error({ err: error }, 'a job handler process could not be started or reached');
      this.gone(handler, `its handler failed: ${error.message}`);
      ended();
    });
    child.once('exit', (code, signal) => {
      this.gone(handler, `its handler process ended (${signal ?? `exit code ${code}`})`);
      ended();
    });
    this.watch(handler);
  }

  private heard(handler: HandlerProcess, message: FromHandler): void {
    if (handler.state === 'dead') return;
    handler.heardAt = this.deps.clock.monotonic();
    const wasServing = handler.state === 'serving';
    handler.state = 'serving';
    this.watch(handler);
    this.tellLogLevel(handler);
    if (message.type === 'beat') handler.expected = 0;
    if (message.type !== 'ready' && message.type !== 'beat') {
      const run = handler.runs.get(runKey(message));
      if (message.type === 'started') run?.events.started(message.at);
      else if (message.type === 'waiting') run?.events.waiting();
      else if (message.type === 'queued') run?.events.queued?.(message.text);
      else if (message.type === 'progress') run?.events.progress?.(message.text);
      else if (run !== undefined) {
        handler.runs.delete(runKey(message));
        this.slotsTaken -= slotsOf(run.spec);
        if (message.type === 'finished') run.events.finished(message.result);
        else run.events.lost(message.text);
        this.announce();
      }
    }
    if (!wasServing) this.announce();
  }

  /** Re-armed by each heartbeat. Two steps, so that a node that itself stood still hears what waits before it judges. */
  private watch(handler: HandlerProcess): void {
    const { clock, log } = this.deps;
    handler.cancelLease();
    const patienceMs = handler.state === 'starting' ? this.options.startMs : this.options.leaseMs;
    handler.cancelLease = clock.after(patienceMs, () => {
      if (handler.state !== 'starting') handler.state = 'late';
      handler.cancelLease = clock.after(this.options.leaseMs, () => {
        log.warn({ handler: handler.child.pid }, 'a job handler was not heard in time and is ended');
        handler.child.kill('SIGKILL');
      });
    });
  }

  private gone(handler: HandlerProcess, reason: string): void {
    if (handler.state === 'dead') return;
    const { clock, log } = this.deps;
    handler.state = 'dead';
    handler.cancelLease();
    this.handlers = this.handlers.filter((other) => other !== handler);
    const runs = [...handler.runs.values()];
    handler.runs.clear();
    const lost = runs.filter(({ spec }) => spec.work.kind === 'fetch');
    for (const run of runs) if (run.spec.work.kind === 'command') this.unfollowed.set(runKey(run.spec), run);
    for (const { spec } of lost) {
      sweep(spec.folder);
      this.slotsTaken -= slotsOf(spec);
    }
    if (!this.stopped) {
      log.warn({ handler: handler.child.pid, runs: runs.length, reason }, 'a job handler ended; it is replaced');
      this.replaced += 1;
      const wasStable = clock.monotonic() - handler.startedAt > this.options.restartMaxMs;
      const failures = wasStable ? 0 : (this.failures.get(handler.place) ?? 0);
      this.failures.set(handler.place, failures + 1);
      const { restartMs, restartMaxMs } = this.options;
      const delay = failures === 0 ? 0 : pauseAfter(failures - 1, { firstMs: restartMs, mostMs: restartMaxMs });
      this.restarts.set(
        handler.place,
        clock.after(delay, () => this.spawn(handler.place)),
      );
    }
    for (const { events } of lost) events.lost(reason);
    this.announce();
  }

  private tellLogLevel(handler: HandlerProcess): void {
    if (handler.logLevel === this.options.logLevel) return;
    handler.logLevel = this.options.logLevel;
    this.send(handler, { type: 'log-level', level: handler.logLevel });
  }

  private send(handler: HandlerProcess, message: ToHandler): void {
    // A failure here means that the process is going; its exit tells the rest.
    if (handler.child.connected) handler.child.send(message, () => {});
  }

  private announce(): void {
    this.handOut();
    this.listeners.tell();
  }
}

function runKey(run: { job: string; attempt: number }): string {
  return `${run.job}-${run.attempt}`;
}

function loadOf({ runs, expected }: HandlerProcess): number {
  return runs.size + expected;
}

function slotsOf({ slots = 1 }: RunSpec): number {
  return slots;
}
