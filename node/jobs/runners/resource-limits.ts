/**
 * Enforces memory, core and process limits on local runs: with a cgroup per run if possible, or else with per-process
 * limits. The cgroups are created in the node's own group or systemd slice, whose limits therefore also apply.
 */
import { accessSync, constants, existsSync, mkdirSync, readFileSync, rmdirSync, writeFileSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { readMachineSize } from '../../../protocol/runtime/machine-size.js';
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import { getDefaultMemoryLimitMb } from '../rules/machine-shares.js';
import { buildUniqueJobRunName } from '../run-folder/run-name.js';
import { getJobRunFolderPaths, type JobRunSpec, type ResourceLimitBackend } from '../run-spec.js';
import { buildCgroupUsageReport } from './usage-script.js';

export const RESOURCE_LIMIT_BACKENDS = [
  'cgroup v2',
  'cgroup v1',
  'prlimit',
  'none',
] as const satisfies readonly ResourceLimitBackend['by'][];

const CONTROLLERS = ['memory', 'pids', 'cpu'] as const;
const PERIOD_US = 100_000;
const PROCESSES_MAX = 4096;
/** A job's CPU weight is a fifth of the kernel's default, so that the node still responds when jobs occupy all cores. */
const JOB_CPU_WEIGHT = { v1: 205, v2: 20 };

export interface CgroupHostInfo {
  /** Where control groups are mounted. */
  root: string;
  /** The text of /proc/self/cgroup. */
  own: string;
  path: string;
}

export function readCgroupHostInfo(path: string): CgroupHostInfo {
  return { root: '/sys/fs/cgroup', own: textOf('/proc/self/cgroup'), path };
}

/**
 * Returns the strongest working limit mechanism, starting at `best`. Probes each, as permissions alone are unreliable.
 */
export function detectResourceLimitBackend(
  system: CgroupHostInfo,
  best: ResourceLimitBackend['by'] = 'cgroup v2',
): ResourceLimitBackend {
  const finders = {
    'cgroup v2': version2,
    'cgroup v1': version1,
    prlimit,
    none: (): ResourceLimitBackend => ({ by: 'none' }),
  };
  for (const by of RESOURCE_LIMIT_BACKENDS.slice(RESOURCE_LIMIT_BACKENDS.indexOf(best))) {
    try {
      const found = finders[by](system);
      if (found !== undefined) return found;
    } catch {
      // This process may not use this mechanism for limiting resources, so try the next one.
    }
  }
  return { by: 'none' };
}

/**
 * Probes cgroup v2. Only the root or a group without processes can delegate controllers, so this uses the root, the
 * parent of a group named `node` (systemd's `DelegateSubgroup=node`), or the group that our unit creates beside its own.
 */
function version2({ root, own }: CgroupHostInfo): ResourceLimitBackend | undefined {
  const path = /^0::(.*)$/m.exec(own)?.[1];
  if (path === undefined) return undefined;
  const folder = join(root, dirname(path), path === '/' || basename(path) === 'node' ? '' : 'galaxy-jobs');
  const offered = textOf(join(folder, 'cgroup.controllers')).split(/\s+/);
  if (!CONTROLLERS.every((name) => offered.includes(name))) return undefined;
  writeFileSync(join(folder, 'cgroup.subtree_control'), CONTROLLERS.map((name) => `+${name}`).join(' '));
  tryGroupIn(folder);
  return { by: 'cgroup v2', folder };
}

function version1({ root, own }: CgroupHostInfo): ResourceLimitBackend | undefined {
  const [memory, pids, cpu] = CONTROLLERS.map((name) => {
    const line = own.split('\n').find((one) => one.split(':')[1]?.split(',').includes(name));
    return line && join(root, name, line.split(':').slice(2).join(':'));
  });
  if (!memory || !pids || !cpu) return undefined;
  for (const folder of [memory, pids, cpu]) tryGroupIn(folder);
  return { by: 'cgroup v1', memory, pids, cpu };
}

function prlimit({ path }: CgroupHostInfo): ResourceLimitBackend | undefined {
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

/** Shell snippets and a command prefix with which the supervisor applies a run's resource limits. */
export interface ResourceLimitShellHooks {
  /** Shell code to run in the tool's process before `exec`. */
  enter: string;
  before: string[];
  /** Shell code to run after the tool exits. It records the usage and an out-of-memory kill, and kills leftover processes. */
  after: string;
  /** Shell code for cleanup once the run is complete. */
  last: string;
}

const MARK_KILLS = 'while read -r name count; do [ "$name" != oom_kill ] || [ "$count" = 0 ] || true >memory; done';

export const NO_RESOURCE_LIMIT_SHELL_HOOKS: ResourceLimitShellHooks = { enter: '', before: [], after: '', last: '' };

/**
 * Hooks for batch jobs, which check the batch system's own cgroup for out-of-memory kills. A pipeline can exit
 * successfully after one of its processes was killed, and the cgroup records that even if the batch system later forgets
 * the job. Newer Slurm releases name the job's group by an opaque id.
 */
export const BATCH_SYSTEM_OOM_SHELL_HOOKS: ResourceLimitShellHooks = {
  ...NO_RESOURCE_LIMIT_SHELL_HOOKS,
  after: `while IFS=: read -r _ kinds group; do
  case $kinds:$group in
    :*/job_* | :*/step_batch/*) file=/sys/fs/cgroup$group/memory.events ;;
    memory:*/job_*) file=/sys/fs/cgroup/memory$group/memory.oom_control ;;
    *) continue ;;
  esac
  ${MARK_KILLS} <"$file"
done 2>/dev/null </proc/self/cgroup`,
};

/**
 * Detects out-of-memory kills in a container. The engine removes the cgroup with the container, so the code `inside`
 * checks it first, and leaves a marker for the supervisor's `hooks`.
 */
export function buildContainerOomCheck(
  folder: string,
  cgroup = '/sys/fs/cgroup',
): { inside: string; hooks: ResourceLimitShellHooks } {
  const marker = quoteForShell(join(getJobRunFolderPaths(folder).temporary, '.out-of-memory'));
  const inside = `for file in memory.events memory/memory.oom_control; do
  file=${quoteForShell(cgroup)}/$file
  [ ! -r "$file" ] || while read -r name count; do
    [ "$name" != oom_kill ] || [ "$count" = 0 ] || { true >${marker}; exit 137; }
  done <"$file"
done`;
  return { inside, hooks: { ...NO_RESOURCE_LIMIT_SHELL_HOOKS, after: `[ ! -e ${marker} ] || true >memory` } };
}

/** Creates the run's cgroups, if available, and returns the supervisor hooks that apply its limits. */
export function applyResourceLimits(spec: JobRunSpec): ResourceLimitShellHooks {
  const hooks = applyBackendLimits(spec);
  // When a volunteer's machine runs out of memory, the kernel must kill jobs before the owner's programs.
  const enter = `echo 1000 2>/dev/null >/proc/self/oom_score_adj\n${hooks.enter}`;
  return spec.isOnVolunteer ? { ...hooks, enter } : hooks;
}

let defaultMemoryLimitMb: number | undefined;

/** Reads the machine's size only once, because that takes a dozen files. */
function readDefaultMemoryLimitMb(): number {
  defaultMemoryLimitMb ??= getDefaultMemoryLimitMb(readMachineSize().memoryBytes / 2 ** 20);
  return defaultMemoryLimitMb;
}

function applyBackendLimits(spec: JobRunSpec): ResourceLimitShellHooks {
  const { bounds, limits } = spec;
  const { processesMax = PROCESSES_MAX, memoryMbMax, coresMax, walltimeMs } = limits;
  if (bounds?.by === 'prlimit') {
    // Allow extra processes, because this limit counts all of the user's processes, including other jobs.
    const before = [bounds.program, `--nproc=${capAtHardLimit('processes', 8 * processesMax)}`];
    // This limit counts untouched memory too, and a volunteer's tool may allocate all that its sponsor announces.
    if (memoryMbMax !== undefined && !spec.isOnVolunteer)
      before.push(`--data=${capAtHardLimit('data size', memoryMbMax * 2 ** 20)}`);
    if (coresMax !== undefined && walltimeMs !== null) {
      before.push(`--cpu=${capAtHardLimit('cpu time', Math.ceil((coresMax * walltimeMs) / 1000) + 1)}`);
    }
    return { ...NO_RESOURCE_LIMIT_SHELL_HOOKS, before: [...before, '--'] };
  }
  const groups = groupsOf(spec);
  if (groups === undefined) return NO_RESOURCE_LIMIT_SHELL_HOOKS;
  const bytes = (memoryMbMax ?? readDefaultMemoryLimitMb()) * 2 ** 20;
  const quota = coresMax === undefined ? undefined : Math.ceil(coresMax * PERIOD_US);
  const all = [...new Set(Object.values(groups))];
  for (const group of all) mkdirSync(group, { recursive: true });
  const isV1 = bounds?.by === 'cgroup v1';
  set(groups.pids, 'pids.max', processesMax);
  set(groups.memory, isV1 ? 'memory.limit_in_bytes' : 'memory.max', bytes);
  if (memoryMbMax !== undefined) {
    setIfAble(groups.memory, isV1 ? 'memory.memsw.limit_in_bytes' : 'memory.swap.max', isV1 ? bytes : 0);
  }
  // The kernel rejects a quota above the parent cgroup's, in which case the parent's quota applies.
  if (quota !== undefined) setIfAble(groups.cpu, isV1 ? 'cpu.cfs_quota_us' : 'cpu.max', quota);
  if (isV1) setIfAble(groups.cpu, 'cpu.shares', JOB_CPU_WEIGHT.v1);
  else setIfAble(groups.cpu, 'cpu.weight', JOB_CPU_WEIGHT.v2);
  const inMemory = (file: string) => quoteForShell(join(groups.memory, file));
  return {
    // On cgroup v1, move only the calling thread, which avoids a global lock that costs several milliseconds.
    enter: all
      .map((group) => `echo 0 >${quoteForShell(join(group, isV1 ? 'tasks' : 'cgroup.procs'))} || exit 125`)
      .join('\n'),
    before: [],
    after: `${MARK_KILLS} <${inMemory(isV1 ? 'memory.oom_control' : 'memory.events')}
for round in 1 2 3 4 5 6 7 8; do
  left=
  while read -r pid; do left=yes; kill -KILL "$pid"; done <${inMemory('cgroup.procs')}
  [ -n "$left" ] || break
done 2>/dev/null
${buildCgroupUsageReport(groups, isV1)}`,
    last: `kill -0 "$PPID" 2>/dev/null || rmdir ${all.map(quoteForShell).join(' ')} 2>/dev/null`,
  };
}

/** Whether the kernel has killed a process in the run's cgroup for lack of memory. */
export function hasCgroupMemoryKill(spec: JobRunSpec): boolean {
  const group = groupsOf(spec)?.memory;
  const file = spec.bounds?.by === 'cgroup v1' ? 'memory.oom_control' : 'memory.events';
  return group !== undefined && /^oom_kill [1-9]/m.test(textOf(join(group, file)));
}

/** Kills the processes in the run's cgroups and removes the groups. Returns false while processes are still exiting. */
export function removeRunCgroups(spec: JobRunSpec): boolean {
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

function groupsOf({ bounds, folder }: JobRunSpec): Record<(typeof CONTROLLERS)[number], string> | undefined {
  const name = buildUniqueJobRunName(basename(folder), folder);
  if (bounds?.by === 'cgroup v1') {
    return { memory: join(bounds.memory, name), pids: join(bounds.pids, name), cpu: join(bounds.cpu, name) };
  }
  if (bounds?.by !== 'cgroup v2') return undefined;
  const group = join(bounds.folder, name);
  return { memory: group, pids: group, cpu: group };
}

/** Caps a limit at the current hard limit, because requesting more would prevent the tool from starting. */
function capAtHardLimit(name: string, wanted: number): number {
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
    // The kernel does not support or accept this setting.
  }
}

function kill(pid: number): void {
  try {
    process.kill(pid, 'SIGKILL');
  } catch {
    // The process has already exited.
  }
}

function textOf(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}
