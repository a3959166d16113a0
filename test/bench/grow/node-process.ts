/** Starts a node process on a data folder, and reads its CPU and memory use from /proc. */
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { USAGE_STATS_COLLECT_DELAY_MS } from '../../../protocol/ops/usage/usage.js';
import { sleep, systemClock } from '../../../protocol/runtime/clock.js';
import { spawnProgram } from '../../support/processes.js';
import { buildNodeStartArguments } from '../../support/stand-alone.js';
import { findExecutableInPath } from '../transfer/programs.js';

export interface MeasuredNodeProcess {
  url: string;
  pid: number;
  signal: AbortSignal;
}

/** Records one measurement for the current benchmark case. */
export type MetricRecorder = (metric: string, unit: string, value: number) => void;

const ADDRESS = '127.0.1.96';
/** Sampling interval. A node counts as idle when it uses less than `QUIET_CPU_MS` of CPU in one interval. */
const QUIET_MS = 500;
const QUIET_CPU_MS = 15;
const QUIET_WAIT_MS = 600_000;

export function requireProcFilesystem(): void {
  if (existsSync('/proc/self/schedstat')) return;
  throw new Error('This benchmark reads CPU time from /proc/PID/schedstat, which does not exist. Run it on Linux.');
}

/** Returns the command prefix that pins a program to one core, or undefined without `taskset`. */
export function getSingleCoreLauncher(): string[] | undefined {
  const taskset = findExecutableInPath('taskset');
  const last = /^Cpus_allowed_list:.*?(\d+)$/m.exec(readFileSync('/proc/self/status', 'utf8'))?.[1];
  return taskset === undefined || last === undefined ? undefined : [taskset, '-c', last];
}

/** Starts a node, runs `work`, and stops the node gracefully. */
export async function withNode<T>(
  {
    folder,
    signal,
    launcher = [],
    more = [],
  }: { folder: string; signal: AbortSignal; launcher?: string[] | undefined; more?: string[] },
  work: (node: MeasuredNodeProcess, startMs: number) => Promise<T>,
): Promise<T> {
  signal.throwIfAborted();
  const from = systemClock.monotonic();
  const program = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen: ADDRESS, more }), { launcher });
  const interrupt = () => void program.killGroup();
  signal.addEventListener('abort', interrupt);
  try {
    const { url, pid } = await program.ready;
    const result = await work({ url, pid, signal }, systemClock.monotonic() - from);
    await program.stop();
    return result;
  } catch (error) {
    throw signal.aborted ? signal.reason : error;
  } finally {
    signal.removeEventListener('abort', interrupt);
    await program.killGroup();
  }
}

/** Returns the CPU time of the node's live threads, precise enough to measure a few requests. */
export function getLiveThreadsCpuMs({ pid }: MeasuredNodeProcess): number {
  let nanoseconds = 0;
  for (const thread of readdirSync(`/proc/${pid}/task`)) {
    try {
      nanoseconds += Number.parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, 'utf8'), 10);
    } catch {
      // The thread has exited.
    }
  }
  return nanoseconds / 1e6;
}

/** Returns the node's total CPU time, including exited threads, with a resolution of 10 ms. */
export function getTotalCpuMs({ pid }: MeasuredNodeProcess): number {
  const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
  const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
  return (Number(fields[11]) + Number(fields[12])) * 10;
}

/** Returns the node's current (`VmRSS`) or peak (`VmHWM`) resident memory. */
export function getProcessMemoryMb({ pid }: MeasuredNodeProcess, field: 'VmRSS' | 'VmHWM'): number {
  const status = readFileSync(`/proc/${pid}/status`, 'utf8');
  return (Number(new RegExp(`^${field}:\\s+(\\d+) kB$`, 'm').exec(status)?.[1]) * 1024) / 1e6;
}

/**
 * Waits until a freshly started node is idle, including the usage collection that begins a few seconds after startup.
 */
export async function waitForIdleAfterStart(node: MeasuredNodeProcess): Promise<void> {
  await sleep(systemClock, USAGE_STATS_COLLECT_DELAY_MS, node.signal);
  await waitForIdleCpu(node);
}

export async function waitForIdleCpu(node: MeasuredNodeProcess): Promise<void> {
  for (const end = systemClock.monotonic() + QUIET_WAIT_MS; systemClock.monotonic() < end;) {
    const before = getTotalCpuMs(node);
    await sleep(systemClock, QUIET_MS, node.signal);
    if (getTotalCpuMs(node) - before < QUIET_CPU_MS) return;
  }
  throw new Error(`the node did not become idle within ${QUIET_WAIT_MS / 1000} s`);
}

export async function measureDurationMs(work: () => Promise<unknown>): Promise<number> {
  const from = systemClock.monotonic();
  await work();
  return systemClock.monotonic() - from;
}
