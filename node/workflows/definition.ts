/**
 * The internal model of a workflow, to and from which every file format is converted. Unused fields are preserved in
 * `rest`, so that they survive an import and export.
 */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';
import { toVersion4Uuid } from '../formats/uuid.js';

export interface WorkflowDefinition {
  name: string;
  annotation: string;
  tags: string[];
  uuid: string;
  /** The workflow's steps. Connections refer to a step by its index in this array. */
  steps: WorkflowStep[];
  comments: JsonValue[];
  /** Template for invocation reports, in Galaxy's Markdown. */
  report?: string;
  /** Other fields of the workflow file, preserved for export: licence, creator, readme, … */
  rest: JsonObject;
}

export type WorkflowStepType =
  'data_input' | 'data_collection_input' | 'parameter_input' | 'tool' | 'subworkflow' | 'pause' | 'pick_value';

export const BUILT_IN_STEP_TITLES: Record<Exclude<WorkflowStepType, 'tool' | 'subworkflow'>, string> = {
  data_input: 'Input dataset',
  data_collection_input: 'Input dataset collection',
  parameter_input: 'Input parameter',
  pause: 'Pause for dataset review',
  pick_value: 'Pick Value',
};

export interface WorkflowStep {
  type: WorkflowStepType;
  uuid: string;
  label: string | undefined;
  annotation: string;
  /** The tool to run. Only set for tool steps. */
  tool?: WorkflowStepToolRef;
  /** The nested workflow. Only set for subworkflow steps. */
  subworkflow?: WorkflowDefinition;
  /**
   * Parameter values, nested like the tool's parameters. Connected and runtime values use Galaxy's placeholders, such
   * as `{__class__: 'ConnectedValue'}`.
   */
  state: JsonObject;
  connections: StepConnection[];
  /** The step's outputs that are marked as workflow outputs. */
  outputs: WorkflowOutput[];
  actions: PostJobAction[];
  /** JavaScript condition, such as `$(inputs.run)`. The step is skipped if it evaluates to false. */
  when: string | undefined;
  position: JsonValue;
  rest: JsonObject;
}

export interface WorkflowStepToolRef {
  /** Tool id as written in the workflow: a short id, or a full Tool Shed id. */
  id: string;
  version: string;
  /** UUID of a user-defined tool, or `ABSENT_TOOL_UUID`. */
  uuid?: string;
  /** Set for steps stored by 0.2.0. A bundled tool that accepts this state and these connections may be substituted. */
  standInFor?: Pick<WorkflowStep, 'state' | 'connections' | 'when'>;
}

/** The UUID of a step that embeds a user-defined tool and names none. No tool has it, so no namesake runs instead. */
export const ABSENT_TOOL_UUID = '00000000-0000-4000-8000-000000000000';

/** Returns the UUID of the tool of a step in a .ga file. */
export function readStepToolUuid(step: Readonly<Record<string, unknown>>): string | undefined {
  if (typeof step.tool_uuid === 'string' && step.tool_uuid !== '') return step.tool_uuid;
  const isUserTool = (step.tool_representation as JsonObject | null | undefined)?.class === 'GalaxyUserTool';
  return isUserTool && (step.tool_id || step.content_id) ? ABSENT_TOOL_UUID : undefined;
}

/** Returns the `tool_uuid` that is written for a step. `ABSENT_TOOL_UUID` is left out if the embedded tool implies it. */
export function getWrittenToolUuid({ tool, rest }: Pick<WorkflowStep, 'tool' | 'rest'>): string | undefined {
  const implied = readStepToolUuid({ tool_id: tool?.id, tool_representation: rest.tool_representation });
  return tool?.uuid === implied ? undefined : tool?.uuid;
}

/** Galaxy's name for both ends of a connection that carries no data, and only makes one step wait for another. */
export const ORDER_ONLY_CONNECTION = '__NO_INPUT_OUTPUT_NAME__';

/** The steps of a workflow, each followed by those of its subworkflow. */
export function flattenWorkflowSteps({ steps }: Pick<WorkflowDefinition, 'steps'>): WorkflowStep[] {
  return steps.flatMap((step) => [step, ...(step.subworkflow ? flattenWorkflowSteps(step.subworkflow) : [])]);
}

/** Finds the subworkflows with a UUID, at any depth. */
export function findSubworkflows(definition: WorkflowDefinition, uuid: string): WorkflowDefinition[] {
  const sought = toWorkflowUuidKey(uuid);
  return flattenWorkflowSteps(definition).flatMap(({ subworkflow }) =>
    subworkflow?.uuid.toLowerCase() === sought ? [subworkflow] : [],
  );
}

/**
 * Returns the form in which a workflow's UUID is compared. A request or a record may have the one that the workflow had
 * before `parseGaWorkflow` changed its version.
 */
export function toWorkflowUuidKey(uuid: string): string {
  return toVersion4Uuid(uuid).toLowerCase();
}

/** Returns a copy of a workflow in which each step, including those of subworkflows, is replaced by `change`. */
export function mapWorkflowSteps(
  definition: WorkflowDefinition,
  change: (step: WorkflowStep) => WorkflowStep,
): WorkflowDefinition {
  const steps = definition.steps.map((step) =>
    change(step.subworkflow ? { ...step, subworkflow: mapWorkflowSteps(step.subworkflow, change) } : step),
  );
  return { ...definition, steps };
}

export interface StepConnection {
  /**
   * The connected input: a parameter path (`queries_0|input2`), a subworkflow input's label or index, or a `when`
   * variable.
   */
  input: string;
  /** The source step's index and output name. Several connections to one input keep their order. */
  from: { step: number; output: string };
  /** Index of the receiving input step inside the subworkflow. */
  inner?: number;
}

export interface WorkflowOutput {
  output: string;
  label: string | undefined;
  uuid: string;
}

export interface PostJobAction {
  /** Galaxy's action type, such as `RenameDatasetAction` or `HideDatasetAction`. */
  type: string;
  /** Name of the output to which the action applies; empty for all outputs. */
  output: string;
  arguments: JsonObject;
}
