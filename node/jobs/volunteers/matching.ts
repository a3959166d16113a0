/** Decides whether a volunteer fits a job, and which of several jobs it should take. Has no side effects. */

import { getOccupiedCores, type JobResources } from '../../../protocol/calls/lending.js';
import type { VolunteerReport, VolunteerShortage } from '../../../protocol/calls/volunteer.js';

/** A volunteer gets no further jobs while this many of its results per slot are held back. */
const HELD_RESULTS_PER_SLOT_MAX = 8;

/** A returned job needs this many times what it had, because a machine's free space changes by itself. */
const SHORTAGE_FACTOR = 1.2;

export interface VolunteerLoad {
  cores: number;
  memoryMb: number;
  /** Runs that have ended, and whose results are being received or are held back. */
  results: number;
}

type Offer = Pick<VolunteerReport, 'slots' | 'memoryMb' | 'roomBytes' | 'pause'>;

export interface JobDemand {
  resources: JobResources;
  shortage?: VolunteerShortage | undefined;
}

/** A job without a memory limit is expected to use its cores' share of the memory, unless it has needed more. */
export function getReservedMemoryMb(offer: Offer, { resources, shortage }: JobDemand): number {
  const share = Math.floor((offer.memoryMb * getOccupiedCores(resources, offer.slots)) / offer.slots);
  return resources.memoryMb ?? Math.max(share, SHORTAGE_FACTOR * (shortage?.memoryMb ?? 0));
}

/** Returns why a volunteer can take no job at all now, if so. */
export function checkVolunteerFree(offer: Offer, load: VolunteerLoad): string | undefined {
  if (offer.pause !== undefined) return offer.pause;
  if (load.cores >= offer.slots) return 'it has no free slot';
  return load.results >= HELD_RESULTS_PER_SLOT_MAX * offer.slots ? 'its results are waiting for a check' : undefined;
}

/** Returns why a free volunteer cannot take this job, if so. */
export function checkVolunteerFits(
  offer: Offer,
  load: VolunteerLoad,
  job: JobDemand & { lackingBytes: number },
): string | undefined {
  if (load.cores + getOccupiedCores(job.resources, offer.slots) > offer.slots) return 'it has too few free cores';
  if (load.memoryMb + getReservedMemoryMb(offer, job) > offer.memoryMb) return 'it has too little free memory';
  if (SHORTAGE_FACTOR * (job.shortage?.diskBytes ?? 0) > offer.roomBytes)
    return 'it has less disk space than the job has needed';
  return job.lackingBytes > offer.roomBytes ? 'it has no space for the inputs' : undefined;
}

/**
 * Returns the bytes that would be moved needlessly if this volunteer took the job. Files that it has count in its
 * favour, and files that another volunteer has count against it, so a workflow's next step stays with its input.
 */
export function scoreLocality(
  files: readonly { blob: string; size: number }[],
  has: { here(blob: string): boolean; anywhere(blob: string): boolean },
): number {
  return files.reduce((sum, { blob, size }) => sum + (has.here(blob) ? -size : has.anywhere(blob) ? size : 0), 0);
}
