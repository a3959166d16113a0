/**
 * A failure in a lent slot may be the lender's fault, for example a program that does not start there. Such a lender always has
 * a free slot and would fail most jobs. So the job runs once more at home, and that run decides whether the lender is rested.
 */
import type { JobOutcome } from '../../../protocol/account/entries.js';
import type { JobRecord } from '../../../protocol/account/records.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { lentAttempt } from './fence.js';

export const REST_MS = 3_600_000;
/** The shell's exit codes for a program that is missing or cannot be started. */
const NOT_STARTED = new Set<number | null>([126, 127]);
/** A program that did not start in this many lent slots is taken to be broken everywhere. */
const LENDERS_TRIED_MAX = 3;

/** Whether the home sets a reported outcome aside and runs the job again. */
export function isRunAgain(job: JobRecord, outcome: JobOutcome, canRunAtHome: () => boolean): boolean {
  const lent = lentAttempt(job);
  const isLentRun = lent?.attempt === outcome.attempt && lent.executor === outcome.executor;
  if (!isLentRun || outcome.state !== 'error' || job.cancelled || job.outcome) return false;
  return canRunAtHome() || (NOT_STARTED.has(outcome.exitCode) && lendersOf(job).length < LENDERS_TRIED_MAX);
}

/** The executor of each lent attempt. */
export function lendersOf({ attempts }: Pick<JobRecord, 'attempts'>): string[] {
  return Object.values(attempts).flatMap(({ executor, lender }) => (lender === undefined ? [] : executor));
}

export class RestedLenders {
  /** By job and lender. A rest begins with the failure, because the second run may take hours. `until` is monotonic. */
  private readonly rests = new Map<string, { job: string; peer: string; tool: string; until: number }>();

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'> }) {}

  failed({ id: job, tool }: Pick<JobRecord, 'id' | 'tool'>, peer: string): void {
    this.rests.set(`${job} ${peer}`, { job, peer, tool, until: this.deps.clock.monotonic() + REST_MS });
  }

  /** A second failure shows that the fault was the job's, and a success that it was the lender's. */
  ended(job: string, isSuccess: boolean): void {
    for (const [key, rest] of this.rests) {
      if (rest.job === job && isSuccess) rest.until = this.deps.clock.monotonic() + REST_MS;
      else if (rest.job === job || rest.until <= this.deps.clock.monotonic()) this.rests.delete(key);
    }
  }

  whyNot(peer: string, tool: string): string | undefined {
    const now = this.deps.clock.monotonic();
    const isResting = [...this.rests.values()].some(
      (rest) => rest.peer === peer && rest.tool === tool && rest.until > now,
    );
    return isResting ? 'a job of this tool failed there, so it gets none for an hour' : undefined;
  }
}
