/**
 * Starts services in order and stops them in reverse. A failed start stops the services that have started, and both
 * operations are idempotent. Background tasks are tracked and awaited, so nothing runs after `stop`.
 */
import { setMaxListeners } from 'node:events';
import type { Logger } from './logging/logger.js';
import { runSupervisedLoop, type SupervisedLoop } from './waiting/supervised-loop.js';
import { markTaskForEventLoopMonitor } from './work-marks.js';

export interface LifecycleService {
  start?(): Promise<void>;
  stop?(): Promise<void>;
}

export interface InterruptibleService extends LifecycleService {
  /** Called before any service stops. It ends long work for which the services that stop earlier may be waiting. */
  interrupt?(): void;
}

export class ServiceLifecycleManager {
  private readonly started: { name: string; part: InterruptibleService }[] = [];
  private services: { name: string; part: LifecycleService }[] = [];
  private starting: Promise<void> = Promise.resolve();
  private stopping: Promise<void> | undefined;

  constructor(private readonly deps: { log: Logger }) {}

  /** Registers a service. Services start in registration order. */
  add<T extends LifecycleService>(name: string, service: T): T {
    this.services.push({ name, part: service });
    return service;
  }

  /**
   * Starts the services that have not started yet. Calls are serialised. A concurrent `stop` takes effect after the
   * current service.
   */
  start(): Promise<void> {
    const run = this.starting.then(() => this.startWaiting());
    this.starting = run.catch(() => {});
    return run;
  }

  stop(): Promise<void> {
    this.stopping ??= this.starting.then(() => this.stopAll());
    return this.stopping;
  }

  private async startWaiting(): Promise<void> {
    for (;;) {
      if (this.stopping !== undefined) throw new Error('cannot start after stop was called');
      const next = this.services.shift();
      if (next === undefined) return;
      try {
        await next.part.start?.();
        this.started.push(next);
      } catch (error) {
        // Do not call `stop`, which waits for this start and would deadlock.
        const undone = this.stopAll();
        this.stopping ??= undone;
        await undone;
        throw error;
      }
    }
  }

  private async stopAll(): Promise<void> {
    this.services = [];
    for (const { part } of this.started) part.interrupt?.();
    for (const { name, part } of this.started.splice(0).reverse()) {
      try {
        await part.stop?.();
      } catch (error) {
        this.deps.log.error({ part: name, err: error }, 'failed to stop a service');
      }
    }
  }
}

export interface RetriedTask extends Omit<SupervisedLoop, 'pass' | 'wakeup' | 'wakeOn'> {
  attempt(signal: AbortSignal): Promise<unknown>;
}

/**
 * Tracks a service's background tasks, so that `stop` can abort and await them. Errors are logged with the task's name.
 */
export class BackgroundTasks {
  private readonly running = new Set<Promise<void>>();
  private readonly controller = new AbortController();

  constructor(private readonly deps: { log: Logger }) {
    // Many tasks may listen to this signal, so disable Node's listener leak warning.
    setMaxListeners(0, this.controller.signal);
  }

  get signal(): AbortSignal {
    return this.controller.signal;
  }

  /** Runs `work` once. Use `retry` if it must not be given up after an error. */
  run(name: string, work: (signal: AbortSignal) => Promise<void>): void {
    if (this.controller.signal.aborted) return;
    markTaskForEventLoopMonitor(name, 'runs');
    const promise: Promise<void> = (async () => work(this.controller.signal))()
      .catch((error: unknown) => {
        if (this.controller.signal.aborted) return;
        this.deps.log.error({ work: name, err: error }, 'background task failed');
        this.deps.log.tasks?.countFailure(name);
      })
      .finally(() => {
        this.running.delete(promise);
        markTaskForEventLoopMonitor(name, 'ends');
      });
    this.running.add(promise);
  }

  /** Repeats `loop.pass` until the service stops, also after errors. `name` must be constant text. */
  repeat(name: string, loop: SupervisedLoop): void {
    this.run(name, async (stopped) => {
      const logger = this.deps.log;
      const { until } = loop;
      if (until === undefined) return runSupervisedLoop(name, loop, { logger, signal: stopped });
      // `AbortSignal.any` would leave an entry in the service's signal for every loop that has ever run.
      const either = new AbortController();
      const abort = () => either.abort(stopped.aborted ? stopped.reason : until.reason);
      if (until.aborted) return;
      for (const signal of [stopped, until]) signal.addEventListener('abort', abort);
      try {
        await runSupervisedLoop(name, loop, { logger, signal: either.signal });
      } finally {
        for (const signal of [stopped, until]) signal.removeEventListener('abort', abort);
      }
    });
  }

  /** Runs `attempt` until it succeeds or the service stops. */
  retry(name: string, { attempt, ...loop }: RetriedTask): void {
    this.repeat(name, {
      ...loop,
      pass: async (signal) => {
        await attempt(signal);
        return 'done' as const;
      },
    });
  }

  async stop(): Promise<void> {
    this.controller.abort(new Error('stopping'));
    while (this.running.size > 0) await Promise.allSettled([...this.running]);
  }
}
