/**
 * Deterministic virtual time. Due events run in order, and time advances only after all promises and immediates that an
 * event caused have run.
 * During a simulation the global timers, `setImmediate` and clocks are replaced, so that libraries and code without an
 * injected clock also use virtual time.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';

/** Wall-clock time at the start of every simulation: 2025-06-15. */
export const SIM_START_TIME_MS = 1_750_000_000_000;

interface ScheduledEvent {
  at: number;
  order: number;
  run: (() => void) | undefined;
}

const realImmediate = globalThis.setImmediate;
/**
 * Maximum number of immediates per batch. Batching is faster: Node drains promises after each one, but polls the kernel
 * only between batches.
 */
const BATCH_SIZE_MAX = 256;

/** Calls `step` until it returns false, draining the microtask queue before each call. */
function runSteps(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let left = 0;
    let batchSize = 1;
    let shouldContinue = true;
    const order = () => {
      for (; left < batchSize; left++) realImmediate(turn);
      batchSize = Math.min(BATCH_SIZE_MAX, 2 * batchSize);
    };
    const turn = () => {
      if (!shouldContinue) return;
      try {
        shouldContinue = step();
      } catch (error) {
        shouldContinue = false;
        reject(error);
      }
      if (!shouldContinue) resolve();
      else if (--left === 0) order();
    };
    order();
  });
}

export class VirtualTime {
  private readonly heap: ScheduledEvent[] = [];
  private order = 0;
  private time = 0;
  private readonly immediates: (() => void)[] = [];
  /** Callbacks that await real asynchronous work, which must finish before virtual time advances. */
  readonly outside = new Set<() => Promise<unknown>>();
  /** Number of events run so far, a measure of the simulation's cost. */
  events = 0;

  /** Milliseconds since the start of the simulation. */
  get now(): number {
    return this.time;
  }

  at(time: number, run: () => void): Cancel {
    const due: ScheduledEvent = { at: Math.max(this.time, time), order: this.order++, run };
    this.push(due);
    return () => {
      due.run = undefined;
    };
  }

  after(delayMs: number, run: () => void): Cancel {
    return this.at(this.time + Math.max(0, delayMs), run);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.after(ms, resolve));
  }

  every(intervalMs: number, run: () => void): Cancel {
    return every(this, intervalMs, run);
  }

  /** Runs events until the time `end`, or until `done` returns true. */
  async runUntil(end: number, done: () => boolean = () => false): Promise<void> {
    const next = () => !done() && this.runNext(end);
    do {
      await runSteps(() => this.runImmediate() || (this.outside.size === 0 && next()));
      await this.settle();
    } while (next());
    if (!done()) this.time = Math.max(this.time, end);
  }

  /** Runs all pending work that does not need time to advance. */
  async settle(): Promise<void> {
    await this.drainImmediates();
    for (const wait of this.outside) {
      await wait();
      await this.drainImmediates();
    }
  }

  private drainImmediates(): Promise<void> {
    return runSteps(() => this.runImmediate());
  }

  private runImmediate(): boolean {
    const run = this.immediates.shift();
    run?.();
    return run !== undefined;
  }

  /** Runs the next event. Returns false if none is due by `end`. */
  private runNext(end: number): boolean {
    for (let next = this.heap[0]; next !== undefined && next.at <= end; next = this.heap[0]) {
      this.pop();
      if (next.run === undefined) continue;
      this.time = next.at;
      this.events += 1;
      next.run();
      return true;
    }
    return false;
  }

  /** Replaces the global timers and clocks with virtual ones. Returns a function that restores them. */
  takeOver(): () => void {
    const { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate, AbortSignal } =
      globalThis;
    const { timeout } = AbortSignal;
    const { now } = Date;
    const monotonic = performance.now;
    const timer = (cancel: Cancel) => ({ cancel, unref: () => {}, ref: () => {}, hasRef: () => false });
    const clear = (given: unknown) => (given as { cancel?: Cancel } | undefined)?.cancel?.();
    Object.assign(globalThis, {
      setTimeout: (run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) =>
        timer(this.after(ms, () => run(...args))),
      clearTimeout: clear,
      setInterval: (run: (...args: unknown[]) => void, ms = 0, ...args: unknown[]) =>
        timer(this.every(ms, () => run(...args))),
      clearInterval: clear,
      setImmediate: (run: (...args: unknown[]) => void, ...args: unknown[]) => {
        let isWanted = true;
        this.immediates.push(() => {
          if (isWanted) run(...args);
        });
        return timer(() => {
          isWanted = false;
        });
      },
      clearImmediate: clear,
    });
    AbortSignal.timeout = (ms) => {
      const controller = new AbortController();
      this.after(ms, () =>
        controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError')),
      );
      return controller.signal;
    };
    Date.now = () => SIM_START_TIME_MS + this.time;
    performance.now = () => this.time;
    return () => {
      Object.assign(globalThis, { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate });
      AbortSignal.timeout = timeout;
      Date.now = now;
      performance.now = monotonic;
    };
  }

  private push(due: ScheduledEvent): void {
    const { heap } = this;
    let at = heap.push(due) - 1;
    while (at > 0) {
      const above = (at - 1) >> 1;
      if (!isBefore(due, heap[above] as ScheduledEvent)) break;
      heap[at] = heap[above] as ScheduledEvent;
      at = above;
    }
    heap[at] = due;
  }

  private pop(): void {
    const { heap } = this;
    const last = heap.pop() as ScheduledEvent;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= heap.length) break;
      if (below + 1 < heap.length && isBefore(heap[below + 1] as ScheduledEvent, heap[below] as ScheduledEvent))
        below += 1;
      if (!isBefore(heap[below] as ScheduledEvent, last)) break;
      heap[at] = heap[below] as ScheduledEvent;
      at = below;
    }
    heap[at] = last;
  }
}

function isBefore(a: ScheduledEvent, b: ScheduledEvent): boolean {
  return a.at < b.at || (a.at === b.at && a.order < b.order);
}

function every(time: Pick<VirtualTime, 'after'>, intervalMs: number, run: () => void): Cancel {
  const ms = Math.max(1, intervalMs);
  const tick = () => {
    cancel = time.after(ms, tick);
    run();
  };
  let cancel = time.after(ms, tick);
  return () => cancel();
}

/** The clock of one simulated process. Its wall time can be offset, and its timers stop when the process exits. */
export class MachineClock implements Clock {
  /** Number of pending timers. */
  timers = 0;
  private stopped = false;
  /** The timers that became due while the process is frozen. */
  private overdue: (() => void)[] | undefined;

  constructor(
    private readonly time: VirtualTime,
    private readonly calendar: { offsetMs: number },
  ) {}

  now(): number {
    return Math.floor(SIM_START_TIME_MS + this.time.now + this.calendar.offsetMs);
  }

  monotonic(): number {
    return this.time.now;
  }

  after(delayMs: number, run: () => void): Cancel {
    if (this.stopped) return () => {};
    let isWaiting = true;
    const end = () => {
      if (isWaiting) this.timers -= 1;
      isWaiting = false;
    };
    this.timers += 1;
    const fire = () => {
      if (this.overdue !== undefined) this.overdue.push(fire);
      else if (isWaiting) {
        end();
        if (!this.stopped) run();
      }
    };
    const cancel = this.time.after(delayMs, fire);
    return () => {
      end();
      cancel();
    };
  }

  every(intervalMs: number, run: () => void): Cancel {
    return every(this, intervalMs, run);
  }

  /** Holds back all timers until the returned function is called. */
  freeze(): () => void {
    const overdue: (() => void)[] = [];
    this.overdue = overdue;
    return () => {
      this.overdue = undefined;
      for (const fire of overdue) this.time.after(0, fire);
    };
  }

  /** Disables all timers, because the process has exited. */
  stop(): void {
    this.stopped = true;
  }
}
