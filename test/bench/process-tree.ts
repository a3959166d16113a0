/** Reads the CPU time of process trees from Linux's /proc. */
import { readdirSync, readFileSync } from 'node:fs';

/** USER_HZ is 100 on every architecture that Node runs on. */
const TICK_MS = 10;

/**
 * Returns the CPU time of the given processes and all their descendants, including exited ones. Undefined without
 * /proc.
 */
export function getProcessTreeCpuMs(roots: readonly number[]): number | undefined {
  if (process.platform !== 'linux') return undefined;
  const all = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (readProcessStat(Number(name)) ?? []) : []));
  const tree = all.filter(({ pid }) => roots.includes(pid));
  for (const { pid } of tree) tree.push(...all.filter(({ parent }) => parent === pid));
  return TICK_MS * tree.reduce((sum, { ticks }) => sum + ticks, 0);
}

/** Returns a function that gives the CPU time that the processes and their descendants have used since this call. */
export function startCpuCounter(pids: readonly number[]): () => number {
  const before = getProcessTreeCpuMs(pids);
  if (before === undefined) throw new Error('This case reads CPU times from /proc. Run it on Linux.');
  return () => (getProcessTreeCpuMs(pids) as number) - before;
}

/** Returns the CPU time of the given process trees plus that of the current process. */
export function getCpuMsIncludingSelf(roots: readonly number[]): number | undefined {
  const { user, system } = process.cpuUsage();
  const below = getProcessTreeCpuMs(roots);
  return below === undefined ? undefined : below + (user + system) / 1000;
}

/** Returns the CPU time of each thread of a process, by thread id. The main thread has the id of the process. */
export function getThreadCpuMs(pid: number): Map<number, number> {
  const readMs = (id: string) => Number.parseInt(readFileSync(`/proc/${pid}/task/${id}/schedstat`, 'utf8'), 10) / 1e6;
  return new Map(readdirSync(`/proc/${pid}/task`).map((id) => [Number(id), readMs(id)]));
}

function readProcessStat(pid: number): { pid: number; parent: number; ticks: number } | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
    return { pid, parent: Number(fields[1]), ticks };
  } catch {
    // The process has exited.
    return undefined;
  }
}
