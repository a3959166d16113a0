/** Decides whether a job fits into the owner's limits, and gives it the resources that the sponsor assigned. */

import { getOccupiedCores, type JobResources, type LendingRejection } from '../../protocol/calls/lending.js';
import type { VolunteerAssignment } from '../../protocol/calls/volunteer.js';
import { formatBytes, pluralise } from '../../protocol/runtime/text/amounts.js';
import { type JobRoutingInput, type JobRoutingResult, JobRoutingRules } from '../jobs/routing/routing.js';
import type { VolunteerCapacity } from './options.js';

export type GrantedResources = JobResources & VolunteerCapacity;

/** What a job's run is limited to, and told of. */
export type RunResources = JobResources &
  Pick<VolunteerAssignment, 'announcedMemoryMb'> & {
    /** The threads of a tool that shares fewer `cores`. */
    threads?: number | undefined;
  };

/** Returns what is reserved for a job. For one without a memory limit, that is its cores' share of the owner's limit. */
export function grantResources(wanted: JobResources, capacity: VolunteerCapacity): GrantedResources & RunResources {
  const cores = getOccupiedCores(wanted, capacity.cores);
  const share = Math.floor((capacity.memoryMb * cores) / capacity.cores);
  return {
    ...wanted,
    ...(wanted.mayShareCores && { cores, threads: wanted.cores }),
    memoryMb: wanted.memoryMb ?? Math.max(1, share),
  };
}

/** Returns why a job could not run even if no other did, or undefined. */
export function checkOwnerLimits(wanted: JobResources, capacity: VolunteerCapacity): LendingRejection | undefined {
  const reject = (reason: string) => ({ of: 'job' as const, reason });
  if (wanted.gpus > 0) return reject('it gives no GPU to jobs');
  if (getOccupiedCores(wanted, capacity.cores) > capacity.cores)
    return reject(`its owner allows only ${pluralise(capacity.cores, 'core')}`);
  return (wanted.memoryMb ?? 0) > capacity.memoryMb
    ? reject(`its owner allows only ${formatBytes(capacity.memoryMb * 2 ** 20)} of memory`)
    : undefined;
}

/** Returns why a job cannot run beside the `others`, or undefined. */
export function checkFreeResources(
  job: VolunteerCapacity,
  others: readonly VolunteerCapacity[],
  capacity: VolunteerCapacity,
): LendingRejection | undefined {
  const exceeds = (what: keyof VolunteerCapacity) =>
    [job, ...others].reduce((sum, one) => sum + Math.ceil(one[what]), 0) > capacity[what];
  if (exceeds('cores')) return { of: 'busy', reason: 'it has no free slot' };
  return exceeds('memoryMb') ? { of: 'busy', reason: 'it has too little free memory' } : undefined;
}

export type ScarceResource = 'memory' | 'disk space';

export interface RunMemory {
  usedMb: number;
  reservedMb: number;
  limitMb: number;
}

/**
 * Selects the runs to return, given oldest first: those above their own limit, and then, until the rest fits, those
 * above their reservation. Of these the youngest goes first, because it loses the least work.
 */
export function selectRunsOverMemory<T extends { memory: RunMemory }>(runs: readonly T[], memoryMbMax: number): T[] {
  const selected = runs.filter(({ memory }) => memory.usedMb > memory.limitMb);
  const others = runs.filter(({ memory }) => memory.usedMb <= memory.limitMb);
  let usedMb = others.reduce((sum, { memory }) => sum + memory.usedMb, 0);
  for (const run of others.reverse()) {
    if (usedMb <= memoryMbMax || run.memory.usedMb <= run.memory.reservedMb) continue;
    selected.push(run);
    usedMb -= run.memory.usedMb;
  }
  return selected;
}

/** A volunteer's only routing rule: each job runs here, with the resources of its assignment. */
export class AssignedResourceRules extends JobRoutingRules {
  override readonly isEmpty = false;

  override readonly dependsOnlyOnTool = false;

  constructor(private readonly resourcesOf: (job: string) => RunResources | undefined) {
    super(undefined, { cores: 1, memoryMb: null, walltimeMs: null });
  }

  override route({ job }: JobRoutingInput): JobRoutingResult {
    const resources = this.resourcesOf(job);
    if (resources === undefined) return { is: 'fails', reason: 'The job is no longer assigned.', steps: [] };
    const { threads, cores } = resources;
    const shared = threads && { cores: threads, sharedCores: cores };
    return { is: 'placed', destination: { ...this.withoutRules, ...resources, ...shared }, steps: [] };
  }
}
