/** How a node divides its machine among jobs: a new node's slots and threads, and the memory that a tool is told of. */
import type { MachineSize } from '../../../protocol/runtime/machine-size.js';

/** The same on every machine, because the number of threads can change a result, and nodes compare their results. */
export const DEFAULT_JOB_THREADS = 4;
export const JOB_SLOTS_MIN = 2;
/**
 * A plain Galaxy names no memory, and Java wrappers then take a heap of up to this size. A smaller share, which nothing
 * enforces, would make them fail on an idle machine.
 */
export const ANNOUNCED_MEMORY_MB_MIN = 8192;
/** For the node and its job handler. */
const RESERVED = { cores: 2, memoryBytes: 4 * 2 ** 30 };
const MEMORY_BYTES_PER_SLOT = 2 * 2 ** 30;
const JOB_MEMORY_FRACTION_MAX = 0.9;

export function chooseJobSlots({ cores, memoryBytes }: MachineSize): number {
  const byMemory = Math.floor((memoryBytes - RESERVED.memoryBytes) / MEMORY_BYTES_PER_SLOT);
  return Math.max(JOB_SLOTS_MIN, Math.min(Math.floor(cores) - RESERVED.cores, byMemory));
}

/** Returns the memory at which a job without a limit of its own is killed, so that the node survives it. */
export function getDefaultMemoryLimitMb(machineMb: number): number {
  return Math.floor(machineMb * JOB_MEMORY_FRACTION_MAX);
}

export interface LocalJobMemory {
  machineMb: number;
  /** The part of the machine that belongs to the job's slots. */
  shareMb: number;
  /** What the share is raised to. */
  floorMb: number;
  /** The limit from an administrator, the job's home or a volunteer's owner. */
  limitMb: number | undefined;
  /** The figure of a volunteer's sponsor. */
  assignedMb: number | undefined;
}

/** Returns the memory that a tool on this machine is told of. It never exceeds a limit that would end the job. */
export function chooseAnnouncedMemoryMb({ machineMb, shareMb, floorMb, limitMb, assignedMb }: LocalJobMemory): number {
  const wantedMb = assignedMb ?? limitMb ?? Math.max(shareMb, floorMb);
  return Math.min(wantedMb, limitMb ?? getDefaultMemoryLimitMb(machineMb), machineMb);
}
