/** The job slots and threads with which a new node uses its machine. */
import { readFileSync } from 'node:fs';
import { availableParallelism, totalmem } from 'node:os';
import { dirname, join } from 'node:path';

export interface MachineSize {
  cores: number;
  memoryBytes: number;
}

/** The same on every machine, because the number of threads can change a result, and nodes compare their results. */
export const DEFAULT_JOB_THREADS = 4;
export const JOB_SLOTS_MIN = 2;
/** For the node and its job handler. */
const RESERVED = { cores: 2, memoryBytes: 4 * 2 ** 30 };
const MEMORY_BYTES_PER_SLOT = 2 * 2 ** 30;
const CGROUP_ROOT = '/sys/fs/cgroup';

export function chooseJobSlots({ cores, memoryBytes }: MachineSize): number {
  const byMemory = Math.floor((memoryBytes - RESERVED.memoryBytes) / MEMORY_BYTES_PER_SLOT);
  return Math.max(JOB_SLOTS_MIN, Math.min(Math.floor(cores) - RESERVED.cores, byMemory));
}

/** Returns what this process may use, within the limits of its container or service. */
export function readMachineSize(read: (file: string) => string = readIfPossible): MachineSize {
  return {
    cores: Math.min(availableParallelism(), readCoreQuota(read)),
    memoryBytes: Math.min(totalmem(), process.constrainedMemory() || totalmem()),
  };
}

/** Returns the lowest CPU quota of this process's cgroup and its parents, which older versions of Node.js ignore. */
export function readCoreQuota(read: (file: string) => string): number {
  const own = /^0::(\/.*)$/m.exec(read('/proc/self/cgroup'))?.[1] ?? '/';
  const listUpwards = (path: string): string[] => (path === '/' ? [path] : [path, ...listUpwards(dirname(path))]);
  const quotas = [
    ...listUpwards(own).map((group) => read(join(CGROUP_ROOT, group, 'cpu.max')).split(' ')),
    ['cpu.cfs_quota_us', 'cpu.cfs_period_us'].map((name) => read(join(CGROUP_ROOT, 'cpu', name))),
  ];
  return Math.min(...quotas.map(([quota, period]) => Number(quota) / Number(period)).filter((cores) => cores > 0));
}

function readIfPossible(file: string): string {
  try {
    return readFileSync(file, 'utf8');
  } catch {
    return '';
  }
}
