/** Decides whether a volunteer fits a job, and which of several jobs it should take. Has no side effects. */

import type { JobResources } from '../../../protocol/calls/lending.js';
import type { VolunteerReport } from '../../../protocol/calls/volunteer.js';

/** A volunteer gets no further jobs while this many of its results per slot are held back. */
const HELD_RESULTS_PER_SLOT_MAX = 8;

export interface VolunteerLoad {
  cores: number;
  memoryMb: number;
  /** Runs that have ended, and whose results are being received or are held back. */
  results: number;
}

type Offer = Pick<VolunteerReport, 'slots' | 'memoryMb' | 'roomBytes' | 'pause'>;

/** A volunteer gives a job without a memory limit its cores' share of the memory. */
export function getReservedMemoryMb(offer: Offer, { cores, memoryMb }: JobResources): number {
  return memoryMb ?? Math.floor((offer.memoryMb * Math.ceil(cores)) / offer.slots);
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
  job: { resources: JobResources; lackingBytes: number },
): string | undefined {
  if (load.cores + Math.ceil(job.resources.cores) > offer.slots) return 'it has too few free cores';
  if (load.memoryMb + getReservedMemoryMb(offer, job.resources) > offer.memoryMb)
    return 'it has too little free memory';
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
