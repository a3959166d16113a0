/** An injectable view of the event loop: the main thread's CPU time, and the end of each callback. */
import { closeSync, openSync, readSync } from 'node:fs';
import { type EventLoopTaskMark, onEventLoopTaskMark } from './work-marks.js';

export interface EventLoopCpuTimeProbe {
  /** Returns the main thread's CPU time in milliseconds, excluding time spent suspended or waiting for a core. */
  cpuMs(): number;
  /** Runs a function after the current callback and its microtasks, before the next callback. */
  afterCallback(run: () => void): void;
  close(): void;
}

export type EventLoopCpuTimeProbeFactory = (listener: (mark: EventLoopTaskMark) => void) => EventLoopCpuTimeProbe;

export const openEventLoopCpuTimeProbe: EventLoopCpuTimeProbeFactory = (listener) => {
  const file = openThreadTimes();
  const release = onEventLoopTaskMark(listener);
  const buffer = Buffer.alloc(64);
  const threadMs = (from: number) =>
    Number.parseInt(buffer.toString('latin1', 0, readSync(from, buffer, 0, buffer.length, 0)), 10) / 1e6;
  // Some kernels provide the schedstat file but always report zero.
  const times = file !== undefined && threadMs(file) > 0 ? file : undefined;
  return {
    cpuMs: times === undefined ? processMs : () => threadMs(times),
    // A `nextTick` queued from a microtask runs after the microtask queue is empty.
    afterCallback: (run) => queueMicrotask(() => process.nextTick(run)),
    close() {
      release();
      if (file !== undefined) closeSync(file);
    },
  };
};

/** Opens the schedstat file, whose first field is the thread's CPU time in nanoseconds. `threadCpuUsage` is coarser. */
function openThreadTimes(): number | undefined {
  try {
    return openSync('/proc/thread-self/schedstat', 'r');
  } catch {
    return undefined;
  }
}

/** Returns the CPU time of all threads, as a fallback where per-thread times are unavailable. */
function processMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
