/**
 * The cores and memory that this process may use. A control group's limit binds all groups below it, but Node.js reads
 * only the process's own group. The heap is sized from this before anything else loads, so import only built-in modules.
 */
import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { dirname, join, resolve } from 'node:path';

export interface MachineSize {
  cores: number;
  memoryBytes: number;
}

const CGROUP_ROOT = '/sys/fs/cgroup';

/** Returns the machine's size within the limits of this process's container, service and slice, in whole cores. */
export function readMachineSize(): MachineSize {
  const limits = readCgroupLimits(readIfPossible);
  return {
    cores: Math.max(1, Math.floor(Math.min(availableParallelism(), limits.cores))),
    memoryBytes: Math.min(totalmem(), limits.memoryBytes),
  };
}

/** Returns the lowest limits of this process's control groups and their parents, or infinity where there is none. */
export function readCgroupLimits(read: (file: string) => string): MachineSize {
  const memberships = read('/proc/self/cgroup')
    .split('\n')
    .map((line) => line.split(':'));
  // Version 2 has one hierarchy, whose list of controllers is empty. A container may see its own group as the root.
  const listGroups = (controller: string) => {
    const own = memberships.find(([, controllers]) => controllers?.split(',').includes(controller));
    return listUpwards(resolve('/', own?.slice(2).join(':') ?? '')).map((path) => join(CGROUP_ROOT, controller, path));
  };
  const readFiles = (group: string, ...names: string[]) => names.map((name) => read(join(group, name)));
  const quotas = [
    ...listGroups('').map((group) => read(join(group, 'cpu.max')).split(' ')),
    ...listGroups('cpu').map((group) => readFiles(group, 'cpu.cfs_quota_us', 'cpu.cfs_period_us')),
  ];
  const memoryLimits = [
    // Above `memory.high`, the kernel all but stops a group.
    ...listGroups('').flatMap((group) => readFiles(group, 'memory.max', 'memory.high')),
    ...listGroups('memory').flatMap((group) => [
      read(join(group, 'memory.limit_in_bytes')),
      // This figure includes the parents that a container cannot see.
      /^hierarchical_memory_limit (\d+)$/m.exec(read(join(group, 'memory.stat')))?.[1],
    ]),
  ];
  return {
    cores: findLowestLimit(quotas.map(([quota, period]) => Number(quota) / Number(period))),
    memoryBytes: findLowestLimit(memoryLimits.map(Number)),
  };
}

function listUpwards(path: string): string[] {
  return path === '/' ? [path] : [path, ...listUpwards(dirname(path))];
}

/** A missing file, `max` and -1 all mean that there is no limit. */
function findLowestLimit(values: readonly number[]): number {
  return Math.min(...values.filter((value) => value > 0));
}

function readIfPossible(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}
