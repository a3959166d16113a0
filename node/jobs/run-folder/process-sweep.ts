/**
 * Finds and kills a run's processes by a marker variable in their environment. This catches leftovers of discarded runs
 * and processes that left their process group. Needs Linux's /proc; other systems rely on the process group.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { JOB_PROCESS_MARKER_ENV_VARIABLE } from '../run-spec.js';

/** Returns the most recently assigned process id, or undefined if the system does not expose it. */
export function readLastAssignedProcessId(): number | undefined {
  try {
    return Number(readFileSync('/proc/sys/kernel/ns_last_pid', 'utf8')) || undefined;
  } catch {
    return undefined;
  }
}

/**
 * Returns the processes of runs in or below `folder`, except the current process and runs in the `spared` folders. If
 * `after` is an earlier result of `readLastAssignedProcessId`, only newer processes are inspected.
 */
export function findJobProcessesUnderFolder(folder: string, spared: readonly string[] = [], after?: number): number[] {
  const exact = `${JOB_PROCESS_MARKER_ENV_VARIABLE}=${folder}`;
  const below = `${exact}/`;
  const others = new Set(spared.map((one) => `${JOB_PROCESS_MARKER_ENV_VARIABLE}=${one}`));
  const isOwn = (line: string) => (line === exact || line.startsWith(below)) && !others.has(line);
  return processIds(after).filter((pid) => pid !== process.pid && environmentOf(pid).some(isOwn));
}

/** Kills the processes of runs in or below `folder`, repeating in case one has forked. Returns the number killed. */
export function killJobProcessesUnderFolder(folder: string, spared: readonly string[] = [], after?: number): number {
  const ended = new Set<number>();
  for (let round = 0; round < 5; round++) {
    const found = findJobProcessesUnderFolder(folder, spared, after).filter((pid) => !ended.has(pid));
    if (found.length === 0) break;
    for (const pid of found) {
      ended.add(pid);
      try {
        process.kill(pid, 'SIGKILL');
      } catch {
        // The process has already exited.
      }
    }
  }
  return ended.size;
}

function processIds(after: number | undefined): number[] {
  const last = after === undefined ? undefined : readLastAssignedProcessId();
  if (last !== undefined && last === after) return [];
  // Process ids wrap around at the system's limit.
  const least = after === undefined || last === undefined || last < after ? 0 : after;
  try {
    return readdirSync('/proc')
      .map(Number)
      .filter((pid) => pid > least);
  } catch {
    return [];
  }
}

function environmentOf(pid: number): string[] {
  try {
    return readFileSync(`/proc/${pid}/environ`, 'utf8').split('\0');
  } catch {
    // The process has exited or belongs to another user.
    return [];
  }
}
