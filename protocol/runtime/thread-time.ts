/** Measures the processor time of a worker thread from outside it. Unlike `worker.cpuUsage()`, it never waits. */
import { readFileSync, readlinkSync } from 'node:fs';
import { basename } from 'node:path';

/** The unit of the times in /proc, which is the same on every Linux system. */
const TICK_MS = 10;

/** Memory in which a thread leaves its id for the thread that started it. Zero until then, or if it has no id. */
export function createThreadIdCell(): Int32Array {
  return new Int32Array(new SharedArrayBuffer(Int32Array.BYTES_PER_ELEMENT));
}

export function publishThreadId(cell: Int32Array): void {
  try {
    Atomics.store(cell, 0, Number(basename(readlinkSync('/proc/thread-self'))));
  } catch {
    Atomics.store(cell, 0, -1);
  }
}

/** Returns a function that gives the thread's processor time since this call. Without /proc, the whole process counts. */
export function startThreadStopwatch(cell: Int32Array): () => number {
  const [threadStart, processStart] = [getThreadMs(cell), process.cpuUsage()];
  return () => {
    const now = getThreadMs(cell);
    if (now !== undefined) return now - (threadStart ?? 0);
    const { user, system } = process.cpuUsage(processStart);
    return (user + system) / 1000;
  };
}

function getThreadMs(cell: Int32Array): number | undefined {
  const id = Atomics.load(cell, 0);
  if (id === 0) return 0;
  try {
    const stat = readFileSync(`/proc/self/task/${id}/stat`, 'utf8');
    // The thread's name, in brackets, can contain spaces. The user and system times are the 14th and 15th fields.
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    return (Number(fields[11]) + Number(fields[12])) * TICK_MS;
  } catch {
    return undefined;
  }
}
