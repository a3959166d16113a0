/** Describes a .ga file without what a server may choose: the numbers of steps and comments, and the canvas's origin. Pure. */

export interface GaFile {
  name: string;
  annotation?: string;
  uuid?: string;
  tags?: string[];
  license?: string;
  creator?: object[];
  report?: { markdown?: string };
  steps: Record<string, GaStep>;
  comments?: GaComment[];
}

interface GaConnection {
  id: number;
  output_name: string;
  input_subworkflow_step_id?: number;
}

export interface GaStep {
  type: string;
  uuid?: string;
  label: string | null;
  annotation: string;
  tool_id?: string | null;
  tool_version?: string | null;
  tool_state?: string | null;
  when?: string | null;
  position: { left: number; top: number };
  input_connections: Record<string, GaConnection | GaConnection[]>;
  workflow_outputs: { output_name: string; label: string | null }[];
  post_job_actions?: Record<string, object>;
  subworkflow?: GaFile;
}

interface GaComment {
  id: number;
  type: string;
  color: string;
  position: [number, number];
  size: [number, number];
  data: object;
  child_steps?: number[];
  child_comments?: number[];
}

/** Replaces the number in the name of a subworkflow's unlabelled output with the annotation of that step. */
export function nameOutput(step: GaStep | undefined, output: string): string {
  const [, number = '', name = ''] = /^(\d+):(.+)$/.exec(output) ?? [];
  const inner = step?.subworkflow?.steps[number];
  return inner ? `${inner.annotation}:${nameOutput(inner, name)}` : output;
}

/** Galaxy's import of Format 2 gives an unlabelled input its key as a label. */
export function readLabel(label: string | null): string | null {
  return label?.startsWith('_unlabeled_input_') ? null : label;
}

/** Describes a workflow. Its steps are named by their annotations, and its comments by their types. */
export function describeWorkflow(file: GaFile): object {
  const { steps, comments = [] } = file;
  const all = Object.values(steps);
  const left = Math.min(...all.map(({ position }) => position.left));
  const top = Math.min(...all.map(({ position }) => position.top));
  const describeConnections = ({ input_connections: connections, subworkflow }: GaStep) =>
    Object.entries(connections).map(([input, given]) => {
      const sources = [given].flat();
      const inner = subworkflow?.steps[sources[0]?.input_subworkflow_step_id ?? -1];
      const named = sources.map(
        ({ id, output_name: output }) => `${steps[id]?.annotation}/${nameOutput(steps[id], output)}`,
      );
      return [inner?.annotation ?? input, named];
    });
  const describeStep = (step: GaStep) => ({
    type: step.type,
    label: readLabel(step.label),
    tool: step.type === 'tool' ? [step.tool_id, step.tool_version] : undefined,
    state: step.subworkflow ? undefined : describeState(step),
    when: step.when ?? undefined,
    position: [step.position.left - left, step.position.top - top],
    connections: Object.fromEntries(describeConnections(step)),
    outputs: Object.fromEntries(
      step.workflow_outputs.map(({ output_name: name, label }) => [nameOutput(step, name), label]),
    ),
    actions: step.post_job_actions ?? {},
    subworkflow: step.subworkflow && describeWorkflow(step.subworkflow),
  });
  const describeComment = ({
    color,
    position,
    size,
    data,
    child_steps: inside = [],
    child_comments: children = [],
  }: GaComment) => ({
    ...{ color, size, data },
    position: [position[0] - left, position[1] - top],
    steps: inside.map((id) => steps[id]?.annotation).sort(),
    comments: children.map((id) => comments.find((one) => one.id === id)?.type).sort(),
  });
  return {
    name: file.name,
    annotation: file.annotation ?? '',
    tags: (file.tags ?? []).toSorted(),
    license: file.license,
    creator: file.creator,
    report: file.report?.markdown,
    steps: Object.fromEntries(all.map((step) => [step.annotation, describeStep(step)])),
    comments: Object.fromEntries(comments.map((one) => [one.type, describeComment(one)])),
  };
}

/** Lists the UUIDs of a workflow and of all its steps, by annotation. */
export function listUuids({ uuid, steps }: GaFile): object {
  const inner = Object.values(steps).map((step) => [
    step.annotation,
    [step.uuid, step.subworkflow ? listUuids(step.subworkflow) : null],
  ]);
  return { uuid, ...Object.fromEntries(inner) };
}

function describeState({ type, tool_state: text }: GaStep): unknown {
  const state = JSON.parse(text ?? '{}', (name, value) => {
    if (name.startsWith('__') && name !== '__class__') return undefined;
    // Galaxy writes a number as text.
    return typeof value === 'number' ? String(value) : value;
  });
  if (type === 'tool') return state;
  const { optional, collection_type, parameter_type, mode } = state;
  return { optional, collection_type, parameter_type, mode };
}
