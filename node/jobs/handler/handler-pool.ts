/**
 * Manages the node's job handler processes.
 *
 * A handler moves through starting → serving ⇄ late → dead, and is then replaced with exponential backoff. A `late`
 * handler (no heartbeat within the lease) gets no runs, and is killed after a second lease period. A dead handler's
 * tools keep running, and another handler reattaches to them. Its uploads are killed and then reported as lost, so that
 * two attempts never overlap.
 */

import { type ChildProcess, fork } from 'node:child_process';
import { createInterface } from 'node:readline';
import { fileURLToPath } from 'node:url';
import { type Cancel, type Clock, sleep } from '../../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger, LogLevel } from '../../../protocol/runtime/logging/logger.js';
import { pickOutgoingVariables } from '../../../protocol/runtime/outgoing/child-environment.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { getJobSearchPath } from '../../toolbox/requirements/job-path.js';
import { pickBatchVariables } from '../batch-systems.js';
import { killJobProcessesUnderFolder } from '../run-folder/process-sweep.js';
import {
  type JobExecutor,
  type JobExecutorStats,
  type JobIsolationSupport,
  type JobRunCallbacks,
  type JobRunSpec,
  type MessageFromJobHandlerProcess,
  type MessageToJobHandlerProcess,
  messageFromJobHandlerSchema,
  type ResourceLimitBackend,
} from '../run-spec.js';
import { probeBubblewrap } from '../runners/bubblewrap.js';
import { detectResourceLimitBackend, readCgroupHostInfo } from '../runners/resource-limits.js';

export interface JobHandlerProcessPoolOptions {
  handlers: number;
  slots: number;
  heartbeatMs: number;
  /** Time without a heartbeat after which a handler gets no new runs. It is killed after twice this time. */
  leaseMs: number;
  /** Time allowed for a new handler to send its first message. */
  startMs: number;
  /** First delay before a dead handler is replaced; doubles up to `restartMaxMs`. */
  restartMs: number;
  restartMaxMs: number;
  /** Time allowed for a handler to exit after its channel is closed. */
  stopMs: number;
  logLevel: LogLevel;
  /** The forked script; by default handler-main.js beside this file. */
  entry?: string;
  /** The strongest mechanism to try for enforcing resource limits. Defaults to none. */
  bounds?: ResourceLimitBackend['by'];
  /** Whether `start` finds out if runs can be isolated. */
  probesIsolation?: boolean;
  /** A command that executes the handler, such as `taskset`. */
  launcher?: readonly string[];
  /** Added to the nice value of a handler, and so of all that it starts. */
  niceness?: number;
  /** Receives the handlers' log, instead of standard error. */
  onLogLine?: (line: string) => void;
}

export const JOB_HANDLER_DEFAULTS = {
  heartbeatMs: 1_000,
  leaseMs: 10_000,
  startMs: 30_000,
  restartMs: 100,
  restartMaxMs: 30_000,
  stopMs: 10_000,
} as const;

interface ActiveRun {
  spec: JobRunSpec;
  events: JobRunCallbacks;
  isCancelled: boolean;
}

interface HandlerProcess {
  place: number;
  child: ChildProcess;
  state: 'starting' | 'serving' | 'late' | 'dead';
  heardAt: number;
  startedAt: number;
  /** The log level last sent to the handler. */
  logLevel: LogLevel;
  runs: Map<string, ActiveRun>;
  /** The callers that wait for this handler to remove a run, by the number of their request. */
  removals: Map<number, (isRemoved: boolean) => void>;
  /** Number of runs sent for preparation but not started. Reset on each heartbeat, because some never start. */
  expected: number;
  cancelLease: Cancel;
  ended: Promise<void>;
}

export class JobHandlerProcessPool implements JobExecutor, LifecycleService {
  private handlers: HandlerProcess[] = [];
  private readonly listeners = new Listeners();
  private readonly restarts = new Map<number, Cancel>();
  /** Pool index → number of consecutive handlers that died soon after starting. */
  private readonly failures = new Map<number, number>();
  /** Runs that are waiting for a handler to reattach to them. */
  private readonly detachedRuns = new Map<string, ActiveRun>();
  /** The handler that was asked to prepare each run's folder. */
  private readonly preparedBy = new WeakMap<JobRunSpec['work'], HandlerProcess>();
  private slotsTaken = 0;
  private replaced = 0;
  private lastRemoval = 0;
  private limitBackend: ResourceLimitBackend = { by: 'none' };
  private support: JobIsolationSupport | undefined;
  private stopped = true;

  constructor(
    private readonly deps: { clock: Clock; log: Logger },
    private readonly options: JobHandlerProcessPoolOptions,
  ) {}

  async start(): Promise<void> {
    if (!this.stopped) return;
    this.stopped = false;
    this.limitBackend = detectResourceLimitBackend(
      readCgroupHostInfo(getJobSearchPath()),
      this.options.bounds ?? 'none',
    );
    for (let place = 0; place < this.options.handlers; place++) this.spawn(place);
    if (this.options.probesIsolation) this.support = await probeBubblewrap(getJobSearchPath());
  }

  async stop(): Promise<void> {
    if (this.stopped) return;
    this.stopped = true;
    for (const cancel of this.restarts.values()) cancel();
    this.restarts.clear();
    const ending = [...this.handlers];
    for (const handler of ending) {
      handler.cancelLease();
      // Kill a handler that is still starting: it has no runs, and would load all its code before exiting.
      if (handler.state === 'starting') handler.child.kill('SIGKILL');
      else if (handler.child.connected) handler.child.disconnect();
    }
    const timeout = new AbortController();
    const force = sleep(this.deps.clock, this.options.stopMs, timeout.signal).then(
      () => {
        for (const handler of ending) handler.child.kill('SIGKILL');
      },
      () => {},
    );
    await Promise.all(ending.map((handler) => handler.ended));
    timeout.abort();
    await force;
    this.detachedRuns.clear();
    this.slotsTaken = 0;
  }

  /** Returns the process ids of the live handlers, for `status` and tests. */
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

  figures(): JobExecutorStats {
    const handlers = { starting: 0, serving: 0, late: 0 };
    for (const { state } of this.handlers) if (state !== 'dead') handlers[state] += 1;
    return { slotsTaken: this.slotsTaken, handlers, replaced: this.replaced };
  }

  bounds(): ResourceLimitBackend['by'] {
    return this.limitBackend.by;
  }

  isolationSupport(): JobIsolationSupport | undefined {
    return this.support;
  }

  prepare(spec: JobRunSpec): void {
    const handler = this.leastBusy();
    if (this.stopped || handler === undefined || spec.work.kind !== 'command') return;
    handler.expected += 1;
    this.preparedBy.set(spec.work, handler);
    this.send(handler, { type: 'prepare', spec });
  }

  run(given: JobRunSpec, events: JobRunCallbacks): boolean {
    const preparer = this.preparedBy.get(given.work);
    const isPrepared = preparer !== undefined && this.holdsLease(preparer);
    const handler = isPrepared ? preparer : this.leastBusy();
    if (preparer !== undefined && preparer.expected > 0) preparer.expected -= 1;
    if (this.stopped || handler === undefined || this.free() < slotsOf(given)) return false;
    const spec = given.batch === undefined ? { ...given, bounds: this.limitBackend } : given;
    this.slotsTaken += slotsOf(spec);
    handler.runs.set(runKey(spec), { spec, events, isCancelled: false });
    this.syncLogLevel(handler);
    this.send(handler, { type: 'run', spec, isPrepared });
    return true;
  }

  follow(spec: JobRunSpec, events: JobRunCallbacks): void {
    this.slotsTaken += slotsOf(spec);
    this.detachedRuns.set(runKey(spec), { spec, events, isCancelled: false });
    this.assignDetachedRuns();
  }

  cancel(job: string, attempt: number): void {
    const key = runKey({ job, attempt });
    const handler = this.handlers.find(({ runs }) => runs.has(key));
    const run = (handler?.runs ?? this.detachedRuns).get(key);
    if (run !== undefined) run.isCancelled = true;
    if (handler) this.send(handler, { type: 'cancel', job, attempt });
  }

  /** Waits until the handler has answered or exited, because until then it could still be removing files. */
  async remove(folder: string): Promise<boolean> {
    const handler = this.leastBusy();
    if (this.stopped || handler === undefined) return false;
    const removal = ++this.lastRemoval;
    this.send(handler, { type: 'remove', removal, folder });
    return new Promise((resolve) => handler.removals.set(removal, resolve));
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

  private assignDetachedRuns(): void {
    for (const [key, run] of this.detachedRuns) {
      const handler = this.leastBusy();
      if (this.stopped || handler === undefined) return;
      const { spec } = run;
      this.detachedRuns.delete(key);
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
    const { launcher = [], niceness, onLogLine } = this.options;
    const [execPath, ...execArgv] = [...launcher, process.execPath];
    const child = fork(entry, [], {
      execPath,
      execArgv,
      stdio: ['ignore', 'ignore', onLogLine ? 'pipe' : 'inherit', 'ipc'],
      // Do not pass on the node's environment, which may contain secrets that tools must not see.
      env: {
        ...(process.env.PATH === undefined ? {} : { PATH: process.env.PATH }),
        ...(process.env.TZ === undefined ? {} : { TZ: process.env.TZ }),
        ...pickBatchVariables(process.env),
        ...pickOutgoingVariables(process.env),
        GALAXY_HANDLER_HEARTBEAT_MS: String(this.options.heartbeatMs),
        GALAXY_HANDLER_LOG_LEVEL: this.options.logLevel,
        ...(niceness === undefined ? {} : { GALAXY_HANDLER_NICENESS: String(niceness) }),
      },
    });
    if (onLogLine && child.stderr) createInterface(child.stderr).on('line', onLogLine);
    let ended: () => void = () => {};
    const handler: HandlerProcess = {
      place,
      child,
      state: 'starting',
      heardAt: clock.monotonic(),
      startedAt: clock.monotonic(),
      logLevel: this.options.logLevel,
      runs: new Map(),
      removals: new Map(),
      expected: 0,
      cancelLease: () => {},
      ended: new Promise((resolve) => {
        ended = resolve;
      }),
    };
    this.handlers.push(handler);
    child.on('message', (message) => {
      const parsed = messageFromJobHandlerSchema.safeParse(message);
      if (parsed.success) this.onMessage(handler, parsed.data);
      else
        log.error(
          { handler: child.pid, problem: parsed.error.issues[0] },
          'received an invalid message from a job handler',
        );
    });
    child.once('error', (error) => {
      log.error({ err: error }, 'failed to start or reach a job handler process');
      this.onExit(handler, `the job handler failed: ${error.message}`);
      ended();
    });
    child.once('exit', (code, signal) => {
      this.onExit(handler, `the job handler process exited (${signal ?? `exit code ${code}`})`);
      ended();
    });
    this.watch(handler);
  }

  private onMessage(handler: HandlerProcess, message: MessageFromJobHandlerProcess): void {
    if (handler.state === 'dead') return;
    handler.heardAt = this.deps.clock.monotonic();
    const wasServing = handler.state === 'serving';
    handler.state = 'serving';
    this.watch(handler);
    this.syncLogLevel(handler);
    if (message.type === 'beat') handler.expected = 0;
    else if (message.type === 'removed') {
      handler.removals.get(message.removal)?.(message.isRemoved);
      handler.removals.delete(message.removal);
    } else if (message.type !== 'ready') {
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
        this.notifyFree();
      }
    }
    if (!wasServing) this.notifyFree();
  }

  /**
   * Restarts the handler's heartbeat timer. A first timeout marks the handler as late and only a second kills it, so
   * that a node that was itself stalled can read pending heartbeats in between.
   */
  private watch(handler: HandlerProcess): void {
    const { clock, log } = this.deps;
    handler.cancelLease();
    const timeoutMs = handler.state === 'starting' ? this.options.startMs : this.options.leaseMs;
    handler.cancelLease = clock.after(timeoutMs, () => {
      if (handler.state !== 'starting') handler.state = 'late';
      handler.cancelLease = clock.after(this.options.leaseMs, () => {
        log.warn({ handler: handler.child.pid }, 'job handler missed its heartbeats, killing it');
        handler.child.kill('SIGKILL');
      });
    });
  }

  private onExit(handler: HandlerProcess, reason: string): void {
    if (handler.state === 'dead') return;
    const { clock, log } = this.deps;
    handler.state = 'dead';
    handler.cancelLease();
    this.handlers = this.handlers.filter((other) => other !== handler);
    const runs = [...handler.runs.values()];
    handler.runs.clear();
    for (const resolve of handler.removals.values()) resolve(false);
    const lost = runs.filter(({ spec }) => spec.work.kind === 'fetch');
    for (const run of runs) if (run.spec.work.kind === 'command') this.detachedRuns.set(runKey(run.spec), run);
    for (const { spec } of lost) {
      killJobProcessesUnderFolder(spec.folder);
      this.slotsTaken -= slotsOf(spec);
    }
    if (!this.stopped) {
      log.warn({ handler: handler.child.pid, runs: runs.length, reason }, 'job handler exited, replacing it');
      this.replaced += 1;
      const wasStable = clock.monotonic() - handler.startedAt > this.options.restartMaxMs;
      const failures = wasStable ? 0 : (this.failures.get(handler.place) ?? 0);
      this.failures.set(handler.place, failures + 1);
      const { restartMs, restartMaxMs } = this.options;
      const delay =
        failures === 0 ? 0 : getExponentialDelayMs(failures - 1, { firstMs: restartMs, mostMs: restartMaxMs });
      this.restarts.set(
        handler.place,
        clock.after(delay, () => this.spawn(handler.place)),
      );
    }
    for (const { events } of lost) events.lost(reason);
    this.notifyFree();
  }

  private syncLogLevel(handler: HandlerProcess): void {
    if (handler.logLevel === this.options.logLevel) return;
    handler.logLevel = this.options.logLevel;
    this.send(handler, { type: 'log-level', level: handler.logLevel });
  }

  private send(handler: HandlerProcess, message: MessageToJobHandlerProcess): void {
    // A send error means that the process is exiting, which the `exit` listener handles.
    if (handler.child.connected) handler.child.send(message, () => {});
  }

  private notifyFree(): void {
    this.assignDetachedRuns();
    this.listeners.tell();
  }
}

function runKey(run: { job: string; attempt: number }): string {
  return `${run.job}-${run.attempt}`;
}

function loadOf({ runs, expected }: HandlerProcess): number {
  return runs.size + expected;
}

function slotsOf({ slots = 1 }: JobRunSpec): number {
  return slots;
}
