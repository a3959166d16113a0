/** Adds the fields of a downloaded .ga file that Galaxy derives from its tools, and that other programs read. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isInputStepType } from '../check.js';
import type { WorkflowDefinition, WorkflowStep } from '../definition.js';
import { resolveStepTool, type WorkflowEditorStepModelDeps } from '../step-model.js';

type Deps = Pick<WorkflowEditorStepModelDeps, 'toolbox' | 'ownTool'>;

/**
 * Adds each step's `inputs` and `outputs` lists for export. Non-empty imported lists are preserved; empty or missing
 * ones are computed from the step and its tool.
 */
export function prepareWorkflowForExport(definition: WorkflowDefinition, deps: Deps): WorkflowDefinition {
  const steps = definition.steps.map((step): WorkflowStep => {
    if (step.subworkflow) return { ...step, subworkflow: prepareWorkflowForExport(step.subworkflow, deps) };
    const { tool } = resolveStepTool(step, deps);
    const given = (list: JsonValue | undefined) => (Array.isArray(list) && list.length > 0 ? list : undefined);
    const inputs = given(step.rest.inputs) ?? getRuntimeInputs(step, tool?.name ?? step.tool?.id ?? '');
    const outputs =
      given(step.rest.outputs) ?? (tool?.outputs ?? []).map(({ name, format }) => ({ name, type: format }));
    return { ...step, rest: { ...step.rest, inputs, outputs } };
  });
  return { ...definition, steps };
}

function getRuntimeInputs({ type, label, annotation, state }: WorkflowStep, tool: string): JsonObject[] {
  if (isInputStepType(type)) return label ? [{ name: label, description: annotation }] : [];
  const hasRuntimeValue = (value: JsonValue): boolean =>
    isObject(value) && (value.__class__ === 'RuntimeValue' || Object.values(value).some(hasRuntimeValue));
  return Object.entries(state)
    .filter(([, value]) => hasRuntimeValue(value))
    .map(([name]) => ({ name, description: `runtime parameter for tool ${tool}` }));
}
