/** Decides whether to resubmit a failed job. The first matching entry in its environment's `resubmit` list applies. */
import { isTruthy, PyFloat, type PyValue } from '../../toolbox/cheetah/values.js';
import type { JobFailureReason } from '../destination.js';
import { type JobRoutingAllowedVariables, JobRoutingPythonExpression } from './code.js';
import {
  formatJobRoutingFileLocation,
  type JobRoutingFileLocation,
  type JobRoutingProblemCollector,
} from './problems.js';
import type { JobResubmitRule } from './settings.js';
import type { JobConfOrTpvDestination } from './target.js';
import { interpreterValueToNumber } from './tpv-names.js';
import type { JobFailureReasonAndTiming } from './types.js';

/** Maximum number of resubmissions per job. Galaxy has no limit, so a condition without `attempt` loops forever. */
export const RESUBMITS_MAX = 10;
const DELAY_MAX_MS = 24 * 3_600_000;

const WHY: Record<JobFailureReason, string> = {
  memory_limit_reached: 'it ran out of memory',
  walltime_reached: 'it ran out of time',
  tool_detected_failure: 'its tool reported a failure',
  unknown_error: 'it failed for an unknown reason',
};

function namesOf(
  { failure, secondsRunning, secondsSinceQueued }: JobFailureReasonAndTiming,
  attempt: number,
): Map<string, PyValue> {
  return new Map<string, PyValue>([
    ...Object.keys(WHY).map((name) => [name, name === failure] as const),
    ['any_failure', true],
    ['any_potential_job_failure', true],
    ['attempt', attempt],
    ['seconds_running', new PyFloat(secondsRunning)],
    ['seconds_since_queued', new PyFloat(secondsSinceQueued)],
  ]);
}

const VOCABULARY: JobRoutingAllowedVariables = new Map(
  [...namesOf({ failure: 'unknown_error', secondsRunning: 0, secondsSinceQueued: 0 }, 1).keys()].map((name) => [
    name,
    undefined,
  ]),
);

export function validateResubmitRule(
  item: JobResubmitRule,
  place: JobRoutingFileLocation,
  problems: JobRoutingProblemCollector,
): void {
  for (const field of ['condition', 'delay'] as const) {
    const source = item[field];
    if (source) JobRoutingPythonExpression.expression(place, `resubmit ${field}`, source).check(VOCABULARY, problems);
  }
}

export interface ResubmitDecision {
  environment: string | undefined;
  delayMs: number;
  reason: string;
}

/**
 * Returns the resubmission for a failed run, if a rule matches. `attempt` is that run's 1-based number.
 * @throws `JobRoutingAbort`
 */
export function evaluateResubmitRules(
  target: JobConfOrTpvDestination,
  ended: JobFailureReasonAndTiming,
  attempt: number,
): ResubmitDecision | undefined {
  const names = namesOf(ended, attempt);
  const lookup = (name: string) => names.get(name);
  for (const { place, condition, environment, delay } of target.resubmit()) {
    if (
      condition &&
      !isTruthy(JobRoutingPythonExpression.expression(place, 'resubmit condition', condition).value(lookup))
    )
      continue;
    const seconds = delay
      ? interpreterValueToNumber(JobRoutingPythonExpression.expression(place, 'resubmit delay', delay).figure(lookup))
      : 0;
    return {
      environment,
      delayMs: Math.min(DELAY_MAX_MS, Math.round((seconds ?? 0) * 1000)),
      reason: `The job was resubmitted${environment ? ` to ${environment}` : ''} because ${WHY[ended.failure]}, as configured in ${formatJobRoutingFileLocation(place)}.`,
    };
  }
  return undefined;
}
