/** Finds the default files and collections that a run needs, because nothing else was given in their place. Pure. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { getStepDefaults, isFileOrCollectionDefault } from '../step-defaults.js';
import { isEmptyValue } from '../step-parameters.js';
import type { NormalizedInvocationRequest } from './request.js';

/** Adds the workflow's default files and collections to a run request, wherever the request supplies no data. */
export function applyDefaultInputData(
  { steps }: WorkflowDefinition,
  run: NormalizedInvocationRequest,
): NormalizedInvocationRequest {
  const [inputs, parameters] = [{ ...run.inputs }, { ...run.parameters }];
  const omitted = new Set<number>();
  for (const [index, step] of steps.entries()) {
    if (isDataInput(step) && hasNoData(inputs[index])) {
      if (isFileOrCollectionDefault(step.state.default)) inputs[index] = step.state.default;
      else omitted.add(index);
    }
    const needed = defaultsOf(step, omitted).filter(([path]) => hasNoData(parameters[index]?.[path]));
    if (needed.length > 0) parameters[index] = { ...parameters[index], ...Object.fromEntries(needed) };
  }
  return { ...run, inputs, parameters };
}

/**
 * Returns the default data that a step needs, by path. Subworkflow paths start with the inner step's index. `omitted`
 * holds the input steps without data.
 */
function defaultsOf(step: WorkflowStep, omitted: ReadonlySet<number>): [string, JsonObject][] {
  const fed = step.connections.filter(({ from }) => !omitted.has(from.step));
  if (step.subworkflow === undefined) {
    return getStepDefaults(step).flatMap(([path, value]): [string, JsonObject][] =>
      isFileOrCollectionDefault(value) && !fed.some(({ input }) => input === path) ? [[path, value]] : [],
    );
  }
  const omittedWithin = new Set<number>();
  return step.subworkflow.steps.flatMap((inner, index): [string, JsonObject][] => {
    if (isDataInput(inner) && !fed.some((one) => one.inner === index)) {
      if (isFileOrCollectionDefault(inner.state.default)) return [[`${index}|input`, inner.state.default]];
      omittedWithin.add(index);
    }
    return defaultsOf(inner, omittedWithin).map(([path, value]) => [`${index}|${path}`, value]);
  });
}

function isDataInput({ type }: WorkflowStep): boolean {
  return type === 'data_input' || type === 'data_collection_input';
}

function hasNoData(value: JsonValue = null): boolean {
  const read = parseDataReferences(value);
  return isEmptyValue(value) || ('references' in read && read.references.length === 0);
}
