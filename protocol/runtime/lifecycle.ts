/**
 * Starts services in order and stops them in reverse. A failed start stops the services that have started, and both
 * operations are idempotent. Background tasks are tracked and awaited, so nothing runs after `stop`.
 */
import { setMaxListeners } from 'node:events';
import type { Logger } from './logging/logger.js';
import { markTaskForEventLoopMonitor } from './work-marks.js';

export interface LifecycleService {
  start?(): Promise<void>;
  stop?(): Promise<void>;
}

export class ServiceLifecycleManager {
  private readonly started: { name: string; part: LifecycleService }[] = [];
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
    for (const { name, part } of this.started.splice(0).reverse()) {
      try {
        await part.stop?.();
      } catch (error) {
        this.deps.log.error({ part: name, err: error }, 'failed to stop a service');
      }
    }
  }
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

  run(name: string, work: (signal: AbortSignal) => Promise<void>): void {
    if (this.controller.signal.aborted) return;
    markTaskForEventLoopMonitor(name, 'runs');
    const promise: Promise<void> = (async () => work(this.controller.signal))()
      .catch((error: unknown) => {
        if (!this.controller.signal.aborted) this.deps.log.error({ work: name, err: error }, 'background task failed');
      })
      .finally(() => {
        this.running.delete(promise);
        markTaskForEventLoopMonitor(name, 'ends');
      });
    this.running.add(promise);
  }

  async stop(): Promise<void> {
    this.controller.abort(new Error('stopping'));
    while (this.running.size > 0) await Promise.allSettled([...this.running]);
  }
}
