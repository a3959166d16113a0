/**
 * The time of a simulated world. Nothing happens by itself: what is due is run in order, each time everything that follows
 * from it is waited for, and only then time goes on. Equal seeds so give equal runs.
 *
 * What follows from an event runs in promises and in `setImmediate`; both are this process's own, so the world owns its
 * globals while it runs: immediates wait in its queue, and whatever still asks the system for time (a library, a wait
 * without an injected clock) gets the world's.
 */
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';

/** 2025-06-15: what the first machine's calendar says at the beginning. */
export const EPOCH_MS = 1_750_000_000_000;

interface Due {
  at: number;
  order: number;
  run: (() => void) | undefined;
}

const realImmediate = globalThis.setImmediate;
/** Node runs all promises between two immediates of one batch, and asks the kernel for news only between batches. */
const TURNS_AT_ONCE_MAX = 256;

/** Calls `step` until it returns false. Before each call every promise that can go on has done so. */
function inTurns(step: () => boolean): Promise<void> {
  return new Promise((resolve, reject) => {
    let left = 0;
    let atOnce = 1;
    let goesOn = true;
    const order = () => {
      for (; left < atOnce; left++) realImmediate(turn);
      atOnce = Math.min(TURNS_AT_ONCE_MAX, 2 * atOnce);
    };
    const turn = () => {
      if (!goesOn) return;
      try {
        goesOn = step();
      } catch (error) {
        goesOn = false;
        reject(error);
      }
      if (!goesOn) resolve();
      else if (--left === 0) order();
    };
    order();
  });
}

export class VirtualTime {
  private readonly heap: Due[] = [];
  private order = 0;
  private time = 0;
  private readonly immediates: (() => void)[] = [];
  /** Waits for what is under way and neither promises nor immediates tell of. */
  readonly outside = new Set<() => Promise<unknown>>();
  /** How many events ran: what a run costs follows from it. */
  events = 0;

  /** Milliseconds since the world began. */
  get now(): number {
    return this.time;
  }

  at(time: number, run: () => void): Cancel {
    const due: Due = { at: Math.max(this.time, time), order: this.order++, run };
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

  /** Runs what is due until then, or until `done` says so. */
  async runUntil(end: number, done: () => boolean = () => false): Promise<void> {
    const next = () => !done() && this.runNext(end);
    do {
      await inTurns(() => this.runImmediate() || (this.outside.size === 0 && next()));
      await this.settle();
    } while (next());
    if (!done()) this.time = Math.max(this.time, end);
  }

  /** Until nothing is left that could go on without time. */
  async settle(): Promise<void> {
    await this.quiet();
    for (const wait of this.outside) {
      await wait();
      await this.quiet();
    }
  }

  private quiet(): Promise<void> {
    return inTurns(() => this.runImmediate());
  }

  private runImmediate(): boolean {
    const run = this.immediates.shift();
    run?.();
    return run !== undefined;
  }

  /** False when nothing is due until `end`. */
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

  /** The process's time is this world's until the returned function is called. */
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
    Date.now = () => EPOCH_MS + this.time;
    performance.now = () => this.time;
    return () => {
      Object.assign(globalThis, { setTimeout, clearTimeout, setInterval, clearInterval, setImmediate, clearImmediate });
      AbortSignal.timeout = timeout;
      Date.now = now;
      performance.now = monotonic;
    };
  }

  private push(due: Due): void {
    const { heap } = this;
    let at = heap.push(due) - 1;
    while (at > 0) {
      const above = (at - 1) >> 1;
      if (!isBefore(due, heap[above] as Due)) break;
      heap[at] = heap[above] as Due;
      at = above;
    }
    heap[at] = due;
  }

  private pop(): void {
    const { heap } = this;
    const last = heap.pop() as Due;
    if (heap.length === 0) return;
    let at = 0;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= heap.length) break;
      if (below + 1 < heap.length && isBefore(heap[below + 1] as Due, heap[below] as Due)) below += 1;
      if (!isBefore(heap[below] as Due, last)) break;
      heap[at] = heap[below] as Due;
      at = below;
    }
    heap[at] = last;
  }
}

function isBefore(a: Due, b: Due): boolean {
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

/**
 * The clock of one start of one machine: its calendar may be wrong and may be set, its timers end with the machine, and all
 * of it stands still while the machine does.
 */
export class MachineClock implements Clock {
  /** How many of its timers wait. */
  timers = 0;
  private stopped = false;

  constructor(
    private readonly time: VirtualTime,
    private readonly calendar: { offsetMs: number },
  ) {}

  now(): number {
    return Math.floor(EPOCH_MS + this.time.now + this.calendar.offsetMs);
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
    const cancel = this.time.after(delayMs, () => {
      end();
      if (!this.stopped) run();
    });
    return () => {
      end();
      cancel();
    };
  }

  every(intervalMs: number, run: () => void): Cancel {
    return every(this, intervalMs, run);
  }

  /** The process is gone: none of its timers runs. */
  stop(): void {
    this.stopped = true;
  }
}
