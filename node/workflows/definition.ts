/**
 * A workflow as this node works with it: every format is read into it, and written from it. What we do not use ourselves
 * is kept in `rest`, so that a workflow leaves as it came.
 */
import type { JsonObject, JsonValue } from '../../protocol/account/entry.js';

export interface WorkflowDefinition {
  name: string;
  annotation: string;
  tags: string[];
  uuid: string;
  /** A step's index is its place here, and what connections name. */
  steps: WorkflowStep[];
  comments: JsonValue[];
  /** Galaxy's markdown, for the report of an invocation. */
  report?: string;
  /** Further fields of its file: licence, creator, readme, … */
  rest: JsonObject;
}

export type StepType = 'data_input' | 'data_collection_input' | 'parameter_input' | 'tool' | 'subworkflow' | 'pause';

export interface WorkflowStep {
  type: StepType;
  uuid: string;
  label: string | undefined;
  annotation: string;
  /** Only of tools. */
  tool?: StepTool;
  /** Only of subworkflows. */
  subworkflow?: WorkflowDefinition;
  /** Nested as a tool's parameters are. What is connected or asked for at the start stands as Galaxy writes it: `{__class__: 'ConnectedValue'}`. */
  state: JsonObject;
  connections: Connection[];
  /** What counts as an output of the workflow. */
  outputs: WorkflowOutput[];
  actions: PostJobAction[];
  /** JavaScript, `$(inputs.run)`: the step is left out when it says false. */
  when: string | undefined;
  position: JsonValue;
  rest: JsonObject;
}

export interface StepTool {
  /** As the workflow's author named it: short, or with its whole address in a Tool Shed. */
  id: string;
  version: string;
  /** A tool that a user wrote. */
  uuid?: string;
  /** Present if 0.2.0 stored the step: a bundled tool that takes all of this may stand in (stand-ins.ts). */
  standInFor?: Pick<WorkflowStep, 'state' | 'connections' | 'when'>;
}

/** Galaxy's name for both ends of a connection that carries no data, and only makes one step wait for another. */
export const ORDER_ONLY = '__NO_INPUT_OUTPUT_NAME__';

/** The steps of a workflow, each followed by those of its subworkflow. */
export function allSteps({ steps }: Pick<WorkflowDefinition, 'steps'>): WorkflowStep[] {
  return steps.flatMap((step) => [step, ...(step.subworkflow ? allSteps(step.subworkflow) : [])]);
}

export interface Connection {
  /** The path of the parameter, `queries_0|input2`; of a subworkflow the label or index of its input; of `when`, its variable. */
  input: string;
  /** Several connections of one input keep their order. */
  from: { step: number; output: string };
  /** Index of the subworkflow's step that it goes to. */
  inner?: number;
}

export interface WorkflowOutput {
  output: string;
  label: string | undefined;
  uuid: string;
}

export interface PostJobAction {
  /** `RenameDatasetAction`, `HideDatasetAction`, … */
  type: string;
  /** Empty: all outputs. */
  output: string;
  arguments: JsonObject;
}
