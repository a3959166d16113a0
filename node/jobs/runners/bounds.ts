/**
 * What holds a run on this machine to its memory, cores and processes: a control group of its own where this process may make
 * one, else the limits of single processes. Groups are made below the node's own, so what bounds the node bounds its jobs.
 */
import { accessSync, constants, existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { basename, dirname, join } from 'node:path';
import type { Bounds, RunSpec } from '../run-spec.js';
import { quoted } from './enclosed.js';
import { runName } from './run-name.js';

export const BOUNDS = ['cgroup v2', 'cgroup v1', 'prlimit', 'none'] as const satisfies readonly Bounds['by'][];

const CONTROLLERS = ['memory', 'pids', 'cpu'] as const;
const PERIOD_US = 100_000;
/** A job that nobody gave a figure leaves this much of the machine's memory to the node. */
const MEMORY_SHARE = 0.9;
const PROCESSES_MAX = 4096;

export interface System {
  /** Where control groups are mounted. */
  root: string;
  /** The text of /proc/self/cgroup. */
  own: string;
  path: string;
}

export function thisSystem(path: string): System {
  return { root: '/sys/fs/cgroup', own: textOf('/proc/self/cgroup'), path };
}

/** The best that is there, from `best` downwards. Each is tried, because rights say little of what a kernel allows. */
export function findBounds(system: System, best: Bounds['by'] = 'cgroup v2'): Bounds {
  const finders = { 'cgroup v2': version2, 'cgroup v1': version1, prlimit, none: (): Bounds => ({ by: 'none' }) };
  for (const by of BOUNDS.slice(BOUNDS.indexOf(best))) {
    try {
      const found = finders[by](system);
      if (found !== undefined) return found;
    } catch {
      // Not allowed here: the next one is tried.
    }
  }
  return { by: 'none' };
}

/**
 * A group with processes cannot hand its controllers on, except the root. So it is the root, or the group around one that is
 * called `node` (systemd: `Delegate=yes` and `DelegateSubgroup=node`).
 */
function version2({ root, own }: System): Bounds | undefined {
  const path = /^0::(.*)$/m.exec(own)?.[1];
  if (path === undefined || (path !== '/' && basename(path) !== 'node')) return undefined;
  const folder = join(root, dirname(path));
  const offered = textOf(join(folder, 'cgroup.controllers')).split(/\s+/);
  if (!CONTROLLERS.every((name) => offered.includes(name))) return undefined;
  writeFileSync(join(folder, 'cgroup.subtree_control'), CONTROLLERS.map((name) => `+${name}`).join(' '));
  tryGroupIn(folder);
  return { by: 'cgroup v2', folder };
}

function version1({ root, own }: System): Bounds | undefined {
  const [memory, pids, cpu] = CONTROLLERS.map((name) => {
    const line = own.split('\n').find((one) => one.split(':')[1]?.split(',').includes(name));
    return line && join(root, name, line.split(':').slice(2).join(':'));
  });
  if (!memory || !pids || !cpu) return undefined;
  for (const folder of [memory, pids, cpu]) tryGroupIn(folder);
  return { by: 'cgroup v1', memory, pids, cpu };
}

function prlimit({ path }: System): Bounds | undefined {
  const program = path
    .split(':')
    .map((folder) => join(folder, 'prlimit'))
    .find((file) => file.startsWith('/') && existsSync(file));
  if (program === undefined) return undefined;
  accessSync(program, constants.X_OK);
  return { by: 'prlimit', program };
}

function tryGroupIn(folder: string): void {
  const group = join(folder, `galaxy-trial-${process.pid}`);
  mkdirSync(group);
  rmdirSync(group);
}

/** What the supervisor does about a run's bounds, as shell text and as words before the tool's. */
export interface Fence {
  /** In the tool's process, before it becomes the tool. */
  enter: string;
  before: string[];
  /** When the tool has ended: marks a kill for memory, and ends what is left. */
  after: string;
  /** When the run is done. */
  last: string;
}

const MARK_KILLS = 'while read -r name count; do [ "$name" != oom_kill ] || [ "$count" = 0 ] || true >memory; done';

export const NO_FENCE: Fence = { enter: '', before: [], after: '', last: '' };

/**
 * A batch system has groups of its own, which it names after the job. When it kills one process of a pipe for memory, the tool may
 * still end well, and only that group knows.
 */
export const BATCH_FENCE: Fence = {
  ...NO_FENCE,
  after: `while IFS=: read -r _ kinds group; do
  case $kinds:$group in
    :*/job_*) file=/sys/fs/cgroup$group/memory.events ;;
    memory:*/job_*) file=/sys/fs/cgroup/memory$group/memory.oom_control ;;
    *) continue ;;
  esac
  ${MARK_KILLS} <"$file"
done 2>/dev/null </proc/self/cgroup`,
};

/** Makes the run's groups, where it gets some. */
export function raiseFence(spec: RunSpec): Fence {
  const { bounds, limits } = spec;
  const { processesMax = PROCESSES_MAX, memoryMbMax, coresMax, walltimeMs } = limits;
  if (bounds?.by === 'prlimit') {
    // The system counts the processes of a user together, those of other jobs too.
    const before = [bounds.program, `--nproc=${lowered('processes', 8 * processesMax)}`];
    if (memoryMbMax !== undefined) before.push(`--data=${lowered('data size', memoryMbMax * 2 ** 20)}`);
    if (coresMax !== undefined && walltimeMs !== null) {
      before.push(`--cpu=${lowered('cpu time', Math.ceil((coresMax * walltimeMs) / 1000) + 1)}`);
    }
    return { ...NO_FENCE, before: [...before, '--'] };
  }
  const groups = groupsOf(spec);
  if (groups === undefined) return NO_FENCE;
  const bytes = memoryMbMax === undefined ? Math.floor(totalmem() * MEMORY_SHARE) : memoryMbMax * 2 ** 20;
  const quota = coresMax === undefined ? undefined : Math.ceil(coresMax * PERIOD_US);
  const all = [...new Set(Object.values(groups))];
  for (const group of all) mkdirSync(group, { recursive: true });
  const isFirst = bounds?.by === 'cgroup v1';
  set(groups.pids, 'pids.max', processesMax);
  set(groups.memory, isFirst ? 'memory.limit_in_bytes' : 'memory.max', bytes);
  if (memoryMbMax !== undefined) {
    setIfAble(groups.memory, isFirst ? 'memory.memsw.limit_in_bytes' : 'memory.swap.max', isFirst ? bytes : 0);
  }
  // More than the group above allows is refused, and that one holds then.
  if (quota !== undefined) setIfAble(groups.cpu, isFirst ? 'cpu.cfs_quota_us' : 'cpu.max', quota);
  const inMemory = (file: string) => quoted(join(groups.memory, file));
  return {
    // A thread that moves itself takes no lock on all others, which would cost some milliseconds.
    enter: all
      .map((group) => `echo 0 >${quoted(join(group, isFirst ? 'tasks' : 'cgroup.procs'))} || exit 125`)
      .join('\n'),
    before: [],
    after: `${MARK_KILLS} <${inMemory(isFirst ? 'memory.oom_control' : 'memory.events')}
for round in 1 2 3 4 5 6 7 8; do
  while read -r pid; do kill -KILL "$pid"; done <${inMemory('cgroup.procs')}
done 2>/dev/null`,
    last: `kill -0 "$PPID" 2>/dev/null || rmdir ${all.map(quoted).join(' ')} 2>/dev/null`,
  };
}

/** Kills what is in the run's groups and removes them. False while something is still ending there. */
export function removeFence(spec: RunSpec): boolean {
  let isGone = true;
  for (const group of new Set(Object.values(groupsOf(spec) ?? {}))) {
    try {
      rmdirSync(group);
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'EBUSY') continue;
      isGone = false;
      for (const pid of textOf(join(group, 'cgroup.procs')).split('\n').map(Number)) if (pid > 1) kill(pid);
    }
  }
  return isGone;
}

function groupsOf({ bounds, folder }: RunSpec): Record<(typeof CONTROLLERS)[number], string> | undefined {
  const name = runName(basename(folder), folder);
  if (bounds?.by === 'cgroup v1') {
    return { memory: join(bounds.memory, name), pids: join(bounds.pids, name), cpu: join(bounds.cpu, name) };
  }
  if (bounds?.by !== 'cgroup v2') return undefined;
  const group = join(bounds.folder, name);
  return { memory: group, pids: group, cpu: group };
}

/** A limit can only be lowered: asking for more would keep the tool from starting. */
function lowered(name: string, wanted: number): number {
  const hard = new RegExp(`^Max ${name}\\s+\\S+\\s+(\\d+)`, 'm').exec(textOf('/proc/self/limits'))?.[1];
  return Math.min(wanted, Number(hard ?? wanted));
}

function set(group: string, file: string, value: number): void {
  writeFileSync(join(group, file), String(value));
}

function setIfAble(group: string, file: string, value: number): void {
  try {
    set(group, file, value);
  } catch {
    // This kernel does not count it.
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // It ended by itself meanwhile.
  }
}

function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}
