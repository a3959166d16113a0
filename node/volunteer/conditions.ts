/** Decides whether the owner's conditions allow jobs to run: hours, idleness and mains power. */
import { isWithinTimeWindow } from '../network/replication/hours.js';
import type { VolunteerOptions } from './options.js';

/** How long a machine must be unused before it counts as idle. */
export const VOLUNTEER_IDLE_AFTER_MS = 5 * 60_000;

export type VolunteerConditions = Pick<VolunteerOptions, 'hours' | 'onlyWhenIdle' | 'onlyOnMains'>;

/** What is known about the machine. A reading that no condition needs may be omitted. */
export interface MachineReadings {
  isOnBattery?: boolean;
  /** When a person or another program last used the machine, in Unix milliseconds. */
  usedAt?: number;
}

/** Returns why no job may run now, as a clause, or undefined if jobs may run. */
export function findUnmetCondition(
  { hours, onlyWhenIdle, onlyOnMains }: VolunteerConditions,
  { isOnBattery = false, usedAt = Number.NEGATIVE_INFINITY }: MachineReadings,
  now: number,
): string | undefined {
  if (hours !== null && !isWithinTimeWindow(hours, new Date(now))) return `it works only during ${hours}`;
  if (onlyOnMains && isOnBattery) return 'it is on battery power';
  return onlyWhenIdle && now - usedAt < VOLUNTEER_IDLE_AFTER_MS ? 'its owner is using it' : undefined;
}

/** How long running jobs may continue after a pause has begun or a condition has ended, unless they are paused. */
export const VOLUNTEER_PAUSE_GRACE_MS = 30_000;

/** A time in which the owner allows no jobs. */
export interface Interruption {
  /** Monotonic time. */
  since: number;
  /** Whether the owner wants the jobs returned at once. */
  isUrgent: boolean;
}

/** Decides what happens to running jobs. `pauseMs` is how long they may stay paused. */
export function decideRunHandling(
  interruption: Interruption | undefined,
  pauseMs: number,
  now: number,
): 'run' | 'pause' | 'return' {
  if (interruption === undefined) return 'run';
  if (interruption.isUrgent || now - interruption.since >= (pauseMs || VOLUNTEER_PAUSE_GRACE_MS)) return 'return';
  return pauseMs > 0 ? 'pause' : 'run';
}
