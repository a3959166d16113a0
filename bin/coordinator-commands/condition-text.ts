/** Formats the list of conditions for `status` and `peers`. */
import { describeCondition, type NetworkCondition } from '../../coordinator/members/conditions.js';
import { sanitiseListForDisplay } from '../../protocol/runtime/errors.js';

const LABELS: Record<NetworkCondition['severity'], string> = {
  critical: 'Critical',
  warning: 'Warning',
  notice: 'Notice',
};

/** Returns one line for each condition. Consecutive conditions with the same remedy share the line that gives it. */
export function formatConditions(conditions: readonly NetworkCondition[], now: number): string[] {
  return conditions
    .flatMap((condition, at) => [
      `${LABELS[condition.severity]}: ${describeCondition(condition, now)}`,
      ...(conditions[at + 1]?.remedy === condition.remedy ? [] : [`  ${condition.remedy}`]),
    ])
    .map(sanitiseListForDisplay);
}
