/** Decides how long a sponsor waits for a run on a volunteer. Has no side effects. */

import type { VolunteerRun } from '../queue/queue.js';
import { sumFileSizes } from '../rules/loan.js';
import { getSilentRunWaitMs } from '../rules/silent-runs.js';
import { VOLUNTEER_SILENCE_MS } from './presence.js';

const HOUR_MS = 3_600_000;
const SILENCE_MS_MAX = HOUR_MS;
/** A transfer can resume, so a wireless link gets the time to return. */
const TRANSFER_SILENCE_MS = 60_000;
/** The run time after which a job without a walltime is taken back. */
const RUN_MS_MAX = 72 * HOUR_MS;
/** The longest pause that an owner can choose. */
const PAUSE_MS_MAX = 7 * 24 * HOUR_MS;
/** The time allowed for transfers, on top of the run: this base, and the files at a very slow rate. */
const TRANSFER_MS_MIN = 300_000;
const TRANSFER_BYTES_PER_MS = 125;

export interface RunTimes {
  ageMs: number;
  /** The part of its age in which it may not have run: before this node's start, or before it was accepted. */
  unobservedMs: number;
  silentMs: number;
  /** All pauses together, and the current one. */
  pausedMs: number;
  currentPauseMs: number;
  /** Undefined until the transfer of the outputs begins. */
  receivedBytes: number | undefined;
}

/** Returns why the sponsor no longer waits for the run, if so. */
export function whyRunIsOverdue({ name, files, resources }: VolunteerRun, times: RunTimes): string | undefined {
  const { ageMs, silentMs, pausedMs, receivedBytes } = times;
  const leastMs = receivedBytes === undefined ? VOLUNTEER_SILENCE_MS : TRANSFER_SILENCE_MS;
  if (silentMs > getSilentRunWaitMs(ageMs - silentMs, { leastMs, mostMs: SILENCE_MS_MAX }))
    return `the volunteer ${name} has stopped responding`;
  const transferMs = TRANSFER_MS_MIN + (sumFileSizes(files) + (receivedBytes ?? 0)) / TRANSFER_BYTES_PER_MS;
  const allowedMs = (resources.walltimeMs ?? RUN_MS_MAX) + transferMs + Math.min(pausedMs, PAUSE_MS_MAX);
  return ageMs - times.unobservedMs > allowedMs ? `the volunteer ${name} took too long` : undefined;
}

/** Whether a paused job should start again on a machine that is idle. */
export function isPauseTooLong({ ageMs, pausedMs, currentPauseMs }: RunTimes): boolean {
  return currentPauseMs > getSilentRunWaitMs(ageMs - pausedMs, { leastMs: VOLUNTEER_SILENCE_MS, mostMs: PAUSE_MS_MAX });
}
