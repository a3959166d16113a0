/** The event loop of this process as an argument: how much its thread has computed, and when a callback is over. */
import { closeSync, openSync, readSync } from 'node:fs';
import { onWorkMark, type WorkMark } from './work-marks.js';

export interface EventLoop {
  /** Milliseconds that the main thread has computed. Time in which it was suspended or waited for a core is not in it. */
  cpuMs(): number;
  /** Runs when the present callback and all the promises that it settled are done, before the next callback. */
  afterCallback(run: () => void): void;
  close(): void;
}

export type OpenEventLoop = (listener: (mark: WorkMark) => void) => EventLoop;

export const openEventLoop: OpenEventLoop = (listener) => {
  const file = openThreadTimes();
  const release = onWorkMark(listener);
  const buffer = Buffer.alloc(64);
  const threadMs = (from: number) =>
    Number.parseInt(buffer.toString('latin1', 0, readSync(from, buffer, 0, buffer.length, 0)), 10) / 1e6;
  // Some kernels have the file and keep no times in it.
  const times = file !== undefined && threadMs(file) > 0 ? file : undefined;
  return {
    cpuMs: times === undefined ? processMs : () => threadMs(times),
    // A tick that a microtask asks for runs when no microtask is left.
    afterCallback: (run) => queueMicrotask(() => process.nextTick(run)),
    close() {
      release();
      if (file !== undefined) closeSync(file);
    },
  };
};

/** Node 20 tells the time of one thread in no other way. The first figure of the file counts nanoseconds. */
function openThreadTimes(): number | undefined {
  try {
    return openSync('/proc/thread-self/schedstat', 'r');
  } catch {
    return undefined;
  }
}

/** Without Linux the other threads count too. */
function processMs(): number {
  const { user, system } = process.cpuUsage();
  return (user + system) / 1000;
}
