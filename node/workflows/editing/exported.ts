/** Adds the fields of a downloaded .ga file that Galaxy derives from its tools, and that other programs read. */
import type { JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { isObject } from '../../toolbox/parameters/data-reference.js';
import { isInputStepType } from '../check.js';
import { renumberFramedFirstComment } from '../comments.js';
import { mapWorkflowSteps, type StepConnection, type WorkflowDefinition, type WorkflowStep } from '../definition.js';
import { orderSubworkflowsAsGalaxy } from '../galaxy-order.js';
import { getInputConstraints } from '../invocations/input-rules.js';
import { resolveStepTool, type WorkflowEditorStepModelDeps } from '../step-model.js';
import { addConnectedRepeats } from './connected-repeats.js';
import { buildExportedToolState } from './exported-state.js';

export interface WorkflowExportDeps extends Pick<WorkflowEditorStepModelDeps, 'toolbox' | 'ownTool'> {
  /** Returns the definition of a tool that was added through the API, which another server cannot install. */
  representationOf?(uuid: string): JsonObject | undefined;
}

/**
 * Adds each step's `inputs` and `outputs` lists and the origin of its tool for export. Imported values are preserved;
 * empty or missing ones are computed from the step and its tool.
 */
export function prepareWorkflowForExport(definition: WorkflowDefinition, deps: WorkflowExportDeps): WorkflowDefinition {
  const withComments = (one: WorkflowDefinition) => ({ ...one, comments: renumberFramedFirstComment(one.comments) });
  const ordered = orderSubworkflowsAsGalaxy(definition);
  const optional = new Set(listOptionalConnections(ordered));
  return mapWorkflowSteps(withComments(ordered), (step) => {
    if (step.subworkflow) return { ...step, subworkflow: withComments(step.subworkflow) };
    const { tool, change } = resolveStepTool(step, deps);
    const given = (list: JsonValue | undefined) => (Array.isArray(list) && list.length > 0 ? list : undefined);
    const state = tool && !change ? buildExportedToolState(tool.inputs, step, optional) : addConnectedRepeats(step);
    const inputs = given(step.rest.inputs) ?? getRuntimeInputs({ ...step, state }, tool?.name ?? step.tool?.id ?? '');
    const outputs =
      given(step.rest.outputs) ?? (tool?.outputs ?? []).map(({ name, format }) => ({ name, type: format }));
    const rest: JsonObject = { ...step.rest, inputs, outputs };
    // Ephemeris and Planemo install a workflow's tools from this field, so it must not name a substitute's revision.
    if (tool?.repository && !change) {
      const { shed, owner, name, revision } = tool.repository;
      rest.tool_shed_repository ??= { changeset_revision: revision, name, owner, tool_shed: shed };
    }
    const representation = step.tool?.uuid && deps.representationOf?.(step.tool.uuid);
    if (representation) rest.tool_representation ??= representation;
    // As in Galaxy, the UUID of a user's own tool stays in the account, and an import makes a copy from the definition.
    if (representation && step.tool && deps.toolbox.tool(step.tool.uuid ?? '') === undefined) {
      const { id = step.tool.id } = representation;
      return {
        ...step,
        state,
        tool: { id: String(id), version: step.tool.version },
        rest: { ...rest, tool_representation: representation, tool_uuid: null },
      };
    }
    return { ...step, state, rest };
  });
}

function getRuntimeInputs({ type, label, annotation, state }: WorkflowStep, tool: string): JsonObject[] {
  if (isInputStepType(type)) return label ? [{ name: label, description: annotation }] : [];
  const hasRuntimeValue = (value: JsonValue): boolean =>
    isObject(value) && (value.__class__ === 'RuntimeValue' || Object.values(value).some(hasRuntimeValue));
  return Object.entries(state)
    .filter(([, value]) => hasRuntimeValue(value))
    .map(([name]) => ({ name, description: `runtime parameter for tool ${tool}` }));
}

/** Lists the connections, at any depth, whose source is an optional parameter of their workflow. */
function listOptionalConnections({ steps }: WorkflowDefinition): StepConnection[] {
  const isOptional = steps.map((step) => step.type === 'parameter_input' && getInputConstraints(step).optional);
  return steps.flatMap(({ connections, subworkflow }) =>
    subworkflow ? listOptionalConnections(subworkflow) : connections.filter(({ from }) => isOptional[from.step]),
  );
}
