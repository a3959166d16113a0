/** Serialises an invocation in Galaxy's archive format: its steps with their jobs, inputs and outputs. No I/O. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import type { InvocationInput } from '../../../protocol/account/records.js';
import { isInputStepType } from '../check.js';
import type { ReorderedWorkflow } from '../order.js';
import { serializeSampleChanges } from '../revisions/sample-changes.js';
import {
  deriveInvocationStepId,
  flattenInvocations,
  getProducedOutputs,
  getStepProgress,
  getSubworkflowInvocation,
  iterateStepJobs,
  OMITTED_WORKFLOW_INPUT,
  type ResolvedWorkflowInvocation,
  resolveStepOutput,
} from './progress.js';

export interface ArchivedRun {
  invocation: ResolvedWorkflowInvocation;
  /** The workflow as the archive has it. */
  order: ReorderedWorkflow;
  /** The name of the workflow's file, without the extension. */
  workflow: string;
}

/** Whether a dataset, collection or job is in the archive. Galaxy fails at a link to anything else. */
type IsArchived = (id: string) => boolean;

/** An input or output, with the fields that say which one it is. */
type PlacedValue = [place: JsonObject, value: InvocationInput];

export function toModelStoreInvocation(run: ArchivedRun, has: IsArchived): JsonObject {
  const { invocation, order, workflow } = run;
  const { record, definition } = invocation;
  const { ended } = record;
  const times = { create_time: runTime(record.createdAt), update_time: runTime(ended?.endedAt ?? record.createdAt) };
  const inputs = definition.steps.flatMap(({ type, label }, index): PlacedValue[] => {
    const place = { order_index: order.indexOf(index), name: label ?? null };
    return isInputStepType(type) ? placeOutput(place, invocation, index, 'output') : [];
  });
  const outputs = definition.steps.flatMap((step, index) =>
    step.outputs.flatMap(({ output, label = null, uuid }, number) => {
      const order_index = order.indexOf(index);
      const output_name = order.definition.steps[order_index]?.outputs[number]?.output ?? output;
      const workflow_output = { model_class: 'WorkflowOutput', output_name, label, uuid };
      return placeOutput({ order_index, workflow_output }, invocation, index, output);
    }),
  );
  const indices = [...definition.steps.keys()].sort((a, b) => order.indexOf(a) - order.indexOf(b));
  return {
    model_class: 'WorkflowInvocation',
    encoded_id: record.id,
    state: ended?.state ?? 'ready',
    ...times,
    workflow,
    steps: indices.flatMap((index) => serializeStep(run, index, has, times) ?? []),
    input_parameters: Object.entries(record.replacements ?? {}).map(([name, value]) => ({
      model_class: 'WorkflowRequestInputParameter',
      name,
      value,
      type: 'replacements',
    })),
    step_states: [],
    ...serializeSampleChanges(record),
    input_step_parameters: listValues(inputs, 'parameter_value'),
    input_datasets: listLinks(inputs, 'dataset', has),
    input_dataset_collections: listLinks(inputs, 'collection', has),
    output_dataset_collections: listLinks(outputs, 'collection', has),
    output_datasets: listLinks(outputs, 'dataset', has),
    output_values: listValues(outputs, 'value'),
    subworkflow_invocations: indices.flatMap((index) => {
      const id = getSubworkflowInvocation(invocation, index)?.record.id;
      const link = id && { model_class: 'WorkflowInvocation', encoded_id: id };
      return link ? [{ order_index: order.indexOf(index), subworkflow_invocation: link }] : [];
    }),
  };
}

function serializeStep(run: ArchivedRun, index: number, has: IsArchived, times: JsonObject): JsonObject | undefined {
  const { invocation, order } = run;
  const { record } = invocation;
  const outputs = listStepOutputs(run, index);
  if (outputs === undefined) return undefined;
  const isImplicit = getStepProgress(record, index)?.implicit !== undefined;
  const [job] = isImplicit ? [] : iterateStepJobs(invocation, index);
  return {
    model_class: 'WorkflowInvocationStep',
    encoded_id: deriveInvocationStepId(record.id, index),
    ...times,
    order_index: order.indexOf(index),
    action: record.reviews[index] ?? null,
    state: 'scheduled',
    ...(isImplicit ? { implicit_collection_jobs: { encoded_id: deriveInvocationStepId(record.id, index) } } : {}),
    ...(job !== undefined && has(job.id) ? { job: { model_class: 'Job', encoded_id: job.id } } : {}),
    outputs: listLinks(outputs, 'dataset', has),
    output_collections: listLinks(outputs, 'collection', has),
  };
}

/** Returns what a step has produced or passed on, or undefined if the run has not reached it. */
function listStepOutputs({ invocation, order }: ArchivedRun, index: number): PlacedValue[] | undefined {
  const { type, subworkflow } = invocation.definition.steps[index] ?? {};
  if (type === 'tool' || type === 'pick_value') {
    const produced = getProducedOutputs(invocation, index);
    return produced && Array.from(produced, ([name, value]) => [{ output_name: name }, value]);
  }
  if (subworkflow === undefined) return placeOutput({ output_name: 'output' }, invocation, index, 'output');
  if (getSubworkflowInvocation(invocation, index) === undefined) return undefined;
  const within = order.inner.get(index) as ReorderedWorkflow;
  return subworkflow.steps.flatMap(({ outputs }, step) =>
    outputs.flatMap(({ label, output }, number) => {
      const moved = within.indexOf(step);
      const name = label ?? `${moved}:${within.definition.steps[moved]?.outputs[number]?.output}`;
      return placeOutput({ output_name: name }, invocation, index, label ?? `${step}:${output}`);
    }),
  );
}

function placeOutput(
  place: JsonObject,
  invocation: ResolvedWorkflowInvocation,
  step: number,
  output: string,
): PlacedValue[] {
  const found = resolveStepOutput(invocation, step, output);
  return found.is === 'known' && found.value !== OMITTED_WORKFLOW_INPUT ? [[place, found.value]] : [];
}

function listLinks(values: readonly PlacedValue[], kind: 'dataset' | 'collection', has: IsArchived): JsonObject[] {
  const field = kind === 'dataset' ? 'dataset' : 'dataset_collection';
  return values.flatMap(([place, value]) =>
    value.kind === kind && has(value.id) ? [{ ...place, [field]: { encoded_id: value.id } }] : [],
  );
}

function listValues(values: readonly PlacedValue[], field: string): JsonObject[] {
  return values.flatMap(([place, value]) => (value.kind === 'value' ? [{ ...place, [field]: value.value }] : []));
}

/** Serialises the job list of each mapped step as an `ImplicitCollectionJobs` record, including in subworkflows. */
export function* toModelStoreImplicitJobs(invocation: ResolvedWorkflowInvocation): Generator<void, JsonObject[]> {
  const records: JsonObject[] = [];
  for (const one of flattenInvocations(invocation)) {
    for (const index of one.definition.steps.keys()) {
      if (getStepProgress(one.record, index)?.implicit === undefined) continue;
      const jobs: string[] = [];
      for (const { id } of iterateStepJobs(one, index)) yield void jobs.push(id);
      const id = deriveInvocationStepId(one.record.id, index);
      records.push({ model_class: 'ImplicitCollectionJobs', encoded_id: id, populated_state: 'ok', jobs });
    }
  }
  return records;
}

function runTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString().replace('Z', '000');
}
