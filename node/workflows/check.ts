/** What must hold of a workflow before it is kept, whichever format it came in. Who breaks it is told the step's name. */
import { INPUT_LIMITS } from '../../protocol/runtime/input/limits.js';
import { ORDER_ONLY, type WorkflowDefinition, type WorkflowStep } from './definition.js';
import { workflowErrors } from './errors.js';

/** In one workflow with all that are nested in it. */
export const STEPS_MAX = INPUT_LIMITS.workflow.max.steps;

type Named = Pick<Partial<WorkflowStep>, 'label' | 'tool'>;

/** As people count: from 1. */
export function nameOfStep(index: number, { label, tool }: Named = {}): string {
  const name = label ?? tool?.id;
  return name ? `step ${index + 1} ("${name.slice(0, 200)}")` : `step ${index + 1}`;
}

export function badStep(index: number, step: Named | undefined, reason: string): Error {
  return workflowErrors('bad-step', { step: nameOfStep(index, step), reason });
}

/** What a workflow takes when it is a step: by label, or by its index where it has none. → index of the step in it. */
export function innerInputs({ steps }: WorkflowDefinition): Map<string, number> {
  const inputs = new Map<string, number>();
  for (const [index, { type, label }] of steps.entries()) {
    if (!isInput(type)) continue;
    inputs.set(String(index), index);
    if (label) inputs.set(label, index);
  }
  return inputs;
}

/** What a workflow gives when it is a step: by label, or as Galaxy names what has none. */
export function innerOutputs({ steps }: WorkflowDefinition): Map<string, { step: number; output: string }> {
  const outputs = new Map<string, { step: number; output: string }>();
  for (const [step, { outputs: marked }] of steps.entries()) {
    for (const { output, label } of marked) {
      outputs.set(`${step}:${output}`, { step, output });
      if (label) outputs.set(label, { step, output });
    }
  }
  return outputs;
}

export function isInput(type: WorkflowStep['type']): boolean {
  return type === 'data_input' || type === 'data_collection_input' || type === 'parameter_input';
}

/**
 * Labels are told apart, and what a connection takes is there, as far as a definition says: what a tool makes is only known
 * where it is installed. Errors: `workflows/bad-step`.
 */
export function checkSteps(steps: readonly WorkflowStep[]): void {
  const outputs = steps.map(outputsOf);
  const labels = new Set<string>();
  const outputLabels = new Set<string>();
  for (const [index, step] of steps.entries()) {
    if (step.label && labels.has(step.label)) throw badStep(index, step, 'has the same label as another step');
    if (step.label) labels.add(step.label);
    const named = new Set<string>();
    for (const { output, label } of step.outputs) {
      if (output === '') throw badStep(index, step, 'marks an output without a name');
      if (named.has(output)) throw badStep(index, step, `marks its output "${output}" twice`);
      named.add(output);
      if (label && outputLabels.has(label)) {
        throw badStep(index, step, `gives an output the label "${label}", which another has`);
      }
      if (label) outputLabels.add(label);
    }
    for (const { input, from } of step.connections) {
      const source = steps[from.step];
      const given = outputs[from.step];
      if (given === undefined || given.has(from.output) || from.output === ORDER_ONLY) continue;
      const name = nameOfStep(from.step, source);
      throw badStep(
        index,
        step,
        `takes "${input}" from the output "${from.output}" of ${name}, which has none of that name`,
      );
    }
  }
}

/** Undefined: the definition does not say. */
function outputsOf({ type, subworkflow }: WorkflowStep): Pick<Set<string>, 'has'> | undefined {
  if (isInput(type)) return new Set(['output']);
  return subworkflow && innerOutputs(subworkflow);
}
