/** Validates a workflow before it is saved, whatever its source format. Errors name the offending step. */
import { UNTRUSTED_INPUT_LIMITS } from '../../protocol/runtime/input/limits.js';
import { ORDER_ONLY_CONNECTION, type WorkflowDefinition, type WorkflowStep } from './definition.js';
import { workflowErrors } from './errors.js';

/** Maximum number of steps in a workflow, including its subworkflows. */
export const WORKFLOW_STEPS_MAX = UNTRUSTED_INPUT_LIMITS.workflow.max.steps;

type Named = Pick<Partial<WorkflowStep>, 'label' | 'tool'>;

/** Formats a step's name for messages: its 1-based number, and its label or tool id. */
export function formatStepName(index: number, { label, tool }: Named = {}): string {
  const name = label ?? tool?.id;
  return name ? `step ${index + 1} ("${name.slice(0, 200)}")` : `step ${index + 1}`;
}

export function createBadStepError(index: number, step: Named | undefined, reason: string): Error {
  return workflowErrors('bad-step', { step: formatStepName(index, step), reason });
}

/** Maps the names of a subworkflow's inputs (label or index) to the indices of its input steps. */
export function getSubworkflowInputs({ steps }: WorkflowDefinition): Map<string, number> {
  const inputs = new Map<string, number>();
  for (const [index, { type, label }] of steps.entries()) {
    if (!isInputStepType(type)) continue;
    inputs.set(String(index), index);
    if (label) inputs.set(label, index);
  }
  return inputs;
}

/** Maps the names of a subworkflow's outputs (label, or Galaxy's `step:output`) to its steps' outputs. */
export function getSubworkflowOutputs({ steps }: WorkflowDefinition): Map<string, { step: number; output: string }> {
  const outputs = new Map<string, { step: number; output: string }>();
  for (const [step, { outputs: marked }] of steps.entries()) {
    for (const { output, label } of marked) {
      outputs.set(`${step}:${output}`, { step, output });
      if (label) outputs.set(label, { step, output });
    }
  }
  return outputs;
}

export function isInputStepType(type: WorkflowStep['type']): boolean {
  return type === 'data_input' || type === 'data_collection_input' || type === 'parameter_input';
}

/**
 * Checks that labels are unique and that connections from inputs are valid. The outputs of tools and subworkflows are
 * checked at invocation, so that a workflow with an outdated connection can be imported and repaired in the editor.
 * @throws `workflows/bad-step`
 */
export function validateWorkflowSteps(steps: readonly WorkflowStep[]): void {
  const labels = new Set<string>();
  const outputLabels = new Set<string>();
  for (const [index, step] of steps.entries()) {
    if (step.label && labels.has(step.label))
      throw createBadStepError(index, step, 'has the same label as another step');
    if (step.label) labels.add(step.label);
    const named = new Set<string>();
    for (const { output, label } of step.outputs) {
      if (output === '') throw createBadStepError(index, step, 'has a workflow output without a name');
      if (named.has(output)) throw createBadStepError(index, step, `lists "${output}" as a workflow output twice`);
      named.add(output);
      if (label && outputLabels.has(label)) {
        throw createBadStepError(index, step, `uses the output label "${label}", which another output already has`);
      }
      if (label) outputLabels.add(label);
    }
    for (const { input, from } of step.connections) {
      const source = steps[from.step];
      if (!source || !isInputStepType(source.type) || ['output', ORDER_ONLY_CONNECTION].includes(from.output)) continue;
      const name = formatStepName(from.step, source);
      throw createBadStepError(
        index,
        step,
        `has its input "${input}" connected to the output "${from.output}" of ${name}, which has no such output`,
      );
    }
  }
}
