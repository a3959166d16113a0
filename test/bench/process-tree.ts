/** What processes have cost, as Linux counts it. */
import { readdirSync, readFileSync } from 'node:fs';

/** USER_HZ is 100 on every architecture that Node runs on. */
const TICK_MS = 10;

/** The CPU time of these processes and of all below them, the ended ones included. Undefined where there is no /proc. */
export function cpuMsOfTrees(roots: readonly number[]): number | undefined {
  if (process.platform !== 'linux') return undefined;
  const all = readdirSync('/proc').flatMap((name) => (/^\d+$/.test(name) ? (statOf(Number(name)) ?? []) : []));
  const tree = all.filter(({ pid }) => roots.includes(pid));
  for (const { pid } of tree) tree.push(...all.filter(({ parent }) => parent === pid));
  return TICK_MS * tree.reduce((sum, { ticks }) => sum + ticks, 0);
}

/** The same with this process's own time. */
export function cpuMsWith(roots: readonly number[]): number | undefined {
  const { user, system } = process.cpuUsage();
  const below = cpuMsOfTrees(roots);
  return below === undefined ? undefined : below + (user + system) / 1000;
}

function statOf(pid: number): { pid: number; parent: number; ticks: number } | undefined {
  try {
    const stat = readFileSync(`/proc/${pid}/stat`, 'utf8');
    const fields = stat.slice(stat.lastIndexOf(')') + 2).split(' ');
    const ticks = fields.slice(11, 15).reduce((sum, field) => sum + Number(field), 0);
    return { pid, parent: Number(fields[1]), ticks };
  } catch {
    // It has ended meanwhile.
    return undefined;
  }
}
