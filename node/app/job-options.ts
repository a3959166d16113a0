/** Derives job limits and routing rules from a node's options. Part of the composition root (services.ts). */
import { join } from 'node:path';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { readMachineSize } from '../../protocol/runtime/machine-size.js';
import type { AdminFiles } from '../formats/admin-files.js';
import { logConfigProblems } from '../formats/config-problems.js';
import type { JobManagerOptions, ReloadableJobSettings } from '../jobs/manager.js';
import { ROUTING_DOWNLOAD_ENTITY } from '../jobs/routing/download.js';
import { loadRouting } from '../jobs/routing/load.js';
import { TWO_PART_TIME_NOTE } from '../jobs/routing/native-specification.js';
import { formatJobRoutingConfigProblem } from '../jobs/routing/problems.js';
import { ANNOUNCED_MEMORY_MB_MIN } from '../jobs/rules/machine-shares.js';
import type { NodeOptions } from '../options.js';

const PROBLEMS_LOGGED_MAX = 20;

/** The options that job limits and routing rules depend on. */
export const JOB_LIMIT_AND_ROUTING_OPTION_NAMES = [
  ...['jobs.slots', 'jobs.threads', 'jobs.cores', 'jobs.memoryMb', 'jobs.walltimeMinutes', 'jobs.processesMax'],
  ...['jobs.batchSlots', 'jobs.queueMax', 'jobs.conf', 'jobs.tpv', 'jobs.offload', 'interactive.walltimeMinutes'],
  ...['jobs.transfers', 'jobs.transfersPerAccount'],
  ...['uploads.sizeMaxBytes', 'uploads.privateHosts', 'uploads.fileSources', 'storage.minFreeBytes'],
] as (keyof NodeOptions)[];

export function getJobLimits(options: NodeOptions) {
  const minutes = options['jobs.walltimeMinutes'];
  const machineMemoryMb = Math.floor(readMachineSize().memoryBytes / 2 ** 20);
  return {
    queueMax: options['jobs.queueMax'],
    coresPerJob: options['jobs.cores'] ?? 1,
    threadsPerJob: options['jobs.threads'],
    coresMax: options['jobs.cores'] ?? undefined,
    memoryMbPerJob: options['jobs.memoryMb'] ?? Math.floor(machineMemoryMb / options['jobs.slots']),
    memoryMbMin: ANNOUNCED_MEMORY_MB_MIN,
    machineMemoryMb,
    memoryMbMax: options['jobs.memoryMb'] ?? undefined,
    walltimeMs: minutes === null ? null : Math.ceil(minutes * 60_000),
    processesMax: options['jobs.processesMax'],
    batchSlots: options['jobs.batchSlots'],
    transfers: { transfersMax: options['jobs.transfers'], transfersPerAccountMax: options['jobs.transfersPerAccount'] },
    fetchBytesMax: options['uploads.sizeMaxBytes'],
    minFreeBytes: options['storage.minFreeBytes'],
    privateHosts: options['uploads.privateHosts'],
    fileSources: options['uploads.fileSources'],
  } satisfies Partial<JobManagerOptions>;
}

/** Loads the job routing rules from their files. Throws if a file is entirely unusable. */
export async function loadJobRules(
  options: NodeOptions,
  node?: { clock: Clock; dataFolder: string; adminFiles: AdminFiles },
): Promise<ReloadableJobSettings> {
  const { coresPerJob: cores, walltimeMs } = getJobLimits(options);
  const files = { jobConf: options['jobs.conf'], tpv: options['jobs.tpv'], adminFiles: node?.adminFiles };
  const downloads = node && {
    clock: node.clock,
    privateHosts: options['uploads.privateHosts'],
    copyFolder: join(node.dataFolder, 'routing'),
  };
  return {
    routing: await loadRouting(
      files,
      { cores, memoryMb: options['jobs.memoryMb'], walltimeMs, isOffloadOff: !options['jobs.offload'] },
      downloads,
    ),
    interactiveWalltimeMs: Math.ceil(options['interactive.walltimeMinutes'] * 60_000),
  };
}

export function logJobRoutingProblems(log: Logger, { routing }: ReloadableJobSettings): void {
  const serious = routing.problems.filter(
    ({ level, entity }) => level !== 'note' || entity === ROUTING_DOWNLOAD_ENTITY,
  );
  for (const problem of serious.slice(0, PROBLEMS_LOGGED_MAX)) {
    log.warn(
      { problem: formatJobRoutingConfigProblem(problem) },
      'cannot apply a job routing rule: run `galaxy-node config validate` for details',
    );
  }
  logConfigProblems(
    log,
    routing.problems.filter((problem) => !serious.includes(problem) && problem.message !== TWO_PART_TIME_NOTE),
  );
  const ambiguous = routing.problems.find(({ message }) => message === TWO_PART_TIME_NOTE);
  if (ambiguous) {
    log.warn(
      { problem: formatJobRoutingConfigProblem(ambiguous) },
      'a time limit is ambiguous: run `galaxy-node config validate` to list all',
    );
  }
}
