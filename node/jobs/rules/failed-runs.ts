/**
 * Handles failures in lent slots, which may be the lender's fault (for example a broken program). Such a lender always
 * has free slots and would fail most jobs. The job is therefore retried on its home node, and that run decides whether
 * the lender stays in cooldown.
 */
import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import type { JobFailureReason } from '../destination.js';
import { getLatestLentAttempt } from './fence.js';

export const LENDER_COOLDOWN_MS = 3_600_000;
/** The shell's exit codes for a program that is missing or cannot be started. */
const NOT_STARTED = new Set<number | null>([126, 127]);
/** Number of lenders on which a program must fail to start before it is assumed to be broken everywhere. */
const LENDERS_TRIED_MAX = 3;

/** Whether the home node should ignore a lender's failed outcome and run the job again. */
export function shouldRetryJobFailedOnLender(
  job: JobRecord,
  outcome: JobOutcome,
  canRunAtHome: () => boolean,
): boolean {
  if (!isFailureAtLender(job, outcome)) return false;
  return canRunAtHome() || (NOT_STARTED.has(outcome.exitCode) && listPastLenders(job).length < LENDERS_TRIED_MAX);
}

/** Whether the outcome is a failure of an unfinished job's latest attempt, which ran in a lent slot. */
export function isFailureAtLender(job: JobRecord, outcome: JobOutcome): boolean {
  const lent = getLatestLentAttempt(job);
  const isLentRun = lent?.attempt === outcome.attempt && lent.executor === outcome.executor;
  return isLentRun && outcome.state === 'error' && !job.cancelled && !job.outcome;
}

/** Returns why another node's run failed. Outcomes have no field for that, but their messages begin in fixed ways. */
export function getFailureReason({
  message = '',
  exitCode,
}: Pick<JobOutcome, 'message' | 'exitCode'>): JobFailureReason {
  if (/^The (job|tool) ran out of memory/m.test(message)) return 'memory_limit_reached';
  if (message.startsWith('The job ran longer than ')) return 'walltime_reached';
  return exitCode === null ? 'unknown_error' : 'tool_detected_failure';
}

/** Returns the PeerId of the lender for each of the job's attempts that ran in a lent slot. */
export function listPastLenders({ attempts }: Pick<JobRecord, 'attempts'>): string[] {
  return Object.values(attempts).flatMap(({ executor, lender }) => (lender === undefined ? [] : executor));
}

export class LenderCooldowns {
  /**
   * Periods in which a lender is avoided after failing a job, by job and lender. They start at the failure, as the
   * retry may take hours. `until` is monotonic.
   */
  private readonly cooldowns = new Map<string, { job: string; peer: string; tool: string; until: number }>();

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'> }) {}

  failed({ id: job, tool }: Pick<JobRecord, 'id' | 'tool'>, peer: string): void {
    this.cooldowns.set(`${job} ${peer}`, { job, peer, tool, until: this.deps.clock.monotonic() + LENDER_COOLDOWN_MS });
  }

  /**
   * Updates the cooldowns of the lenders on which a job failed, once its retry has finished. A successful retry shows
   * that they were at fault and restarts their cooldowns; a failed one cancels them.
   */
  ended(job: string, isSuccess: boolean): void {
    for (const [key, cooldown] of this.cooldowns) {
      if (cooldown.job === job && isSuccess) cooldown.until = this.deps.clock.monotonic() + LENDER_COOLDOWN_MS;
      else if (cooldown.job === job || cooldown.until <= this.deps.clock.monotonic()) this.cooldowns.delete(key);
    }
  }

  whyNot(peer: string, tool: string): string | undefined {
    const now = this.deps.clock.monotonic();
    const isCoolingDown = [...this.cooldowns.values()].some(
      (cooldown) => cooldown.peer === peer && cooldown.tool === tool && cooldown.until > now,
    );
    return isCoolingDown ? 'a job of this tool failed on it, so it is not used for this tool for an hour' : undefined;
  }
}
