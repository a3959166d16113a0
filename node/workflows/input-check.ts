/** Finds workflow inputs that no value could satisfy. Stored workflows are not checked, so that they open for repair. */
import { isObject } from '../toolbox/parameters/data-reference.js';
import { createBadStepError } from './check.js';
import type { WorkflowDefinition, WorkflowStep } from './definition.js';

const NAMED_LEVELS = ['paired', 'paired_or_unpaired', 'record'];

function isCollectionType(type: string): boolean {
  const levels = type.split(':');
  return levels[0] === 'sample_sheet'
    ? levels.length <= 2 && levels.slice(1).every((level) => NAMED_LEVELS.includes(level))
    : levels.every((level) => level === 'list' || NAMED_LEVELS.includes(level));
}

/** Returns what is wrong with an input step, as a phrase to follow its name. */
export function findInputStepProblem({ type, state }: Pick<WorkflowStep, 'type' | 'state'>): string | undefined {
  if (type === 'data_collection_input') {
    const types = String(state.collection_type).split(',');
    const unknown = types.find((one) => !isCollectionType(one.trim()));
    if (unknown === undefined) return undefined;
    return `has the unknown collection type "${unknown.slice(0, 100).replace(/[^\w: ]/g, '?')}"; use one such as list, paired, list:paired or sample_sheet`;
  }
  for (const validator of type === 'parameter_input' && Array.isArray(state.validators) ? state.validators : []) {
    const { min, max } = isObject(validator) ? validator : {};
    if (typeof min === 'number' && typeof max === 'number' && min > max)
      return `has the minimum ${min}, which is above its maximum ${max}`;
  }
  return undefined;
}

/** @throws `workflows/bad-step` */
export function assertInputStepsValid({ steps }: WorkflowDefinition): void {
  for (const [index, step] of steps.entries()) {
    const problem = findInputStepProblem(step);
    if (problem !== undefined) throw createBadStepError(index, step, problem);
    if (step.subworkflow) assertInputStepsValid(step.subworkflow);
  }
}
