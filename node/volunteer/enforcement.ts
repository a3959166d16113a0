/** Finds out how this machine can enforce the owner's limits, and what it cannot enforce. */
import { readFileSync } from 'node:fs';
import { statfs } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Random } from '../../protocol/runtime/random.js';
import { createCommandExecutor } from '../jobs/runners/local.js';
import { detectResourceLimitBackend, readCgroupHostInfo } from '../jobs/runners/resource-limits.js';
import { getJobSearchPath } from '../toolbox/requirements/job-path.js';
import type { VolunteerOptions } from './options.js';
import { parseAllowedCores, TMPFS_TYPE } from './process-usage.js';

export interface LimitEnforcement {
  /** The cores to which all jobs are bound. Undefined if that is needless or impossible. */
  cores: number[] | undefined;
  /** What cannot be enforced, as sentences for the owner. */
  gaps: string[];
}

export interface EnforcementMeans {
  hasControlGroups: boolean;
  canBindCores: boolean;
  /** The cores that this process may use. */
  allowedCores: readonly number[];
  isFolderInMemory: boolean;
  usesDocker: boolean;
}

/** `offset`, from 0 to 1, selects the cores, so that several volunteers on a machine do not all take the same ones. */
export function planEnforcement(means: EnforcementMeans, coresMax: number, offset: number): LimitEnforcement {
  const { hasControlGroups, canBindCores, allowedCores } = means;
  const needsBinding = !hasControlGroups && coresMax < allowedCores.length;
  const first = coresMax * Math.floor(offset * Math.floor(allowedCores.length / coresMax));
  const gaps = [
    !hasControlGroups && 'Memory and disk use are only measured, so jobs can exceed them briefly.',
    needsBinding && !canBindCores && 'Jobs can use all cores. To prevent that, install taskset (util-linux).',
    means.isFolderInMemory && "The volunteer's folder is in memory, which its files use beyond --memory.",
    means.usesDocker && 'Jobs in Docker containers run at normal priority.',
  ];
  return {
    cores: needsBinding && canBindCores ? allowedCores.slice(first, first + coresMax) : undefined,
    gaps: gaps.filter((gap) => gap !== false),
  };
}

/** `folder` need not exist yet. */
export async function probeEnforcement(
  options: Pick<VolunteerOptions, 'jobs.bounds' | 'tools.container'>,
  { folder, cores }: { folder: string; cores: number },
  random: Random,
): Promise<LimitEnforcement> {
  const PATH = getJobSearchPath();
  const allowedCores = process.platform === 'linux' ? parseAllowedCores(readFileSync('/proc/self/status', 'utf8')) : [];
  const trial = await createCommandExecutor({ PATH })(['taskset', '-c', allowedCores.join(), '/bin/sh', '-c', ':']);
  const means = {
    hasControlGroups: detectResourceLimitBackend(readCgroupHostInfo(PATH), options['jobs.bounds']).by.includes(
      'cgroup',
    ),
    canBindCores: trial.exitCode === 0,
    allowedCores,
    isFolderInMemory: await isInMemory(folder),
    usesDocker: options['tools.container']?.engine === 'docker',
  };
  return planEnforcement(means, cores, random.float());
}

function isInMemory(path: string): Promise<boolean> {
  return statfs(path).then(
    ({ type }) => type === TMPFS_TYPE,
    () => path !== dirname(path) && isInMemory(dirname(path)),
  );
}
