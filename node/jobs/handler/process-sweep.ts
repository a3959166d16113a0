/**
 * Finds and ends processes of a run by a mark in their environment: what a run that nobody wants has left behind,
 * and what left its process group. Linux only (/proc); elsewhere nothing is found and the process group must do.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { RUN_MARKER } from '../run-spec.js';

/** The id that the newest process has got; undefined where the system does not say. */
export function lastProcessId(): number | undefined {
  try {
    return Number(readFileSync('/proc/sys/kernel/ns_last_pid', 'utf8')) || undefined;
  } catch {
    return undefined;
  }
}

/**
 * Processes whose run folder is `folder` or lies below it, without this one and those of the `spared` run folders. With `after`,
 * a `lastProcessId` of a moment ago, only those are looked at that were made since.
 */
export function processesOf(folder: string, spared: readonly string[] = [], after?: number): number[] {
  const exact = `${RUN_MARKER}=${folder}`;
  const below = `${exact}/`;
  const others = new Set(spared.map((one) => `${RUN_MARKER}=${one}`));
  const isOwn = (line: string) => (line === exact || line.startsWith(below)) && !others.has(line);
  return processIds(after).filter((pid) => pid !== process.pid && environmentOf(pid).some(isOwn));
}

/** SIGKILL to all of them, again until none is left: one may have forked meanwhile. Returns how many were ended. */
export function sweep(folder: string, spared: readonly string[] = [], after?: number): number {
  const ended = new Set<number>();
  for (let round = 0; round < 5; round++) {
    const found = processesOf(folder, spared, after).filter((pid) => !ended.has(pid));
    if (found.length === 0) break;
    for (const pid of found) {
      ended.add(pid);
      try {
        process.kill(pid, 'SIGKILL');
      } catch {
        // Ended by itself meanwhile.
      }
    }
  }
  return ended.size;
}

function processIds(after: number | undefined): number[] {
  const last = after === undefined ? undefined : lastProcessId();
  if (last !== undefined && last === after) return [];
  // Ids begin anew at the system's bound.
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
    // Gone, or another user's.
    return [];
  }
}
