/** Compares what this node's rules give another node's job with what the rules of its home node give it. No I/O. */
import type { JobResources } from '../../../protocol/calls/lending.js';
import { formatDuration, pluralise } from '../../../protocol/runtime/text/amounts.js';
import type { JobDestination } from '../destination.js';

/**
 * Returns the destination of a borrowed job, with the home's limits where this node's rules set none or higher ones, or
 * a clause that says why the job cannot run there. `machine` is the size of this machine.
 */
export function fitBorrowedDestination(
  destination: JobDestination,
  wanted: JobResources | undefined,
  machine: { slots: number; memoryMb: number; lentSlots?: number },
): JobDestination | { why: string } {
  if (destination.institution !== undefined) return { why: 'they send it on to another institution' };
  if (destination.isUnisolated) return { why: 'they send it to a destination without isolation' };
  const { lentSlots = machine.slots } = machine;
  const shared = destination.sharedCores && { sharedCores: Math.min(destination.sharedCores, lentSlots) };
  if (wanted === undefined) return { ...destination, ...shared };
  const isLocal = destination.runner === 'local';
  const cores = isLocal && !wanted.mayShareCores ? Math.min(destination.cores, machine.slots) : destination.cores;
  const memoryMb = destination.memoryMb ?? (isLocal ? machine.memoryMb : Number.POSITIVE_INFINITY);
  const walltimeMs = destination.walltimeMs ?? Number.POSITIVE_INFINITY;
  const shortfalls = [
    cores < wanted.cores && `${pluralise(cores, 'core')} instead of ${wanted.cores}`,
    destination.gpus < wanted.gpus && `${pluralise(destination.gpus, 'GPU')} instead of ${wanted.gpus}`,
    memoryMb < (wanted.memoryMb ?? 0) && `${memoryMb} MB instead of ${wanted.memoryMb}`,
    walltimeMs < (wanted.walltimeMs ?? 0) &&
      `${formatDuration(walltimeMs)} instead of ${formatDuration(wanted.walltimeMs ?? 0)}`,
  ].filter(Boolean);
  if (shortfalls.length > 0) return { why: `it would get ${shortfalls.join(', and ')}` };
  const outputLimits = [destination.outputBytesMax, wanted.outputBytesMax].filter((bytes) => bytes !== null);
  return {
    ...destination,
    ...shared,
    memoryMb: destination.memoryMb ?? wanted.memoryMb,
    walltimeMs: wanted.walltimeMs ?? destination.walltimeMs,
    outputBytesMax: outputLimits.length > 0 ? Math.min(...outputLimits) : null,
  };
}
