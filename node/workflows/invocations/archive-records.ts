/** Serialises an invocation in Galaxy's archive format: its steps with their jobs, inputs and outputs. No I/O. */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { isInputStepType } from '../check.js';
import {
  deriveInvocationStepId,
  flattenInvocations,
  getExistingStepJobs,
  getProducedOutputs,
  getStepProgress,
  getSubworkflowInvocation,
  type ResolvedWorkflowInvocation,
} from './progress.js';

/**
 * Serialises an invocation for an archive. `workflow` is the workflow's file name without extension; `has` returns
 * whether an item is in the archive.
 */
export function toModelStoreInvocation(
  invocation: ResolvedWorkflowInvocation,
  workflow: string,
  has: (id: string) => boolean,
): JsonObject {
  const { record, definition } = invocation;
  const { ended } = record;
  const times = { create_time: runTime(record.createdAt), update_time: runTime(ended?.endedAt ?? record.createdAt) };
  const given = definition.steps.flatMap(({ type, label }, index) => {
    const value = record.inputs[index];
    return isInputStepType(type) && value ? [{ value, place: { order_index: index, name: label ?? null } }] : [];
  });
  const inputsOfKind = (kind: 'dataset' | 'collection') =>
    given.flatMap(({ value, place }) => (value.kind === kind ? [{ id: value.id, place }] : []));
  return {
    model_class: 'WorkflowInvocation',
    encoded_id: record.id,
    state: ended?.state ?? 'ready',
    ...times,
    workflow,
    steps: definition.steps.flatMap((_, index) => serializeStep(invocation, index, workflow, has, times) ?? []),
    input_parameters: Object.entries(record.replacements ?? {}).map(([name, value]) => ({
      model_class: 'WorkflowRequestInputParameter',
      name,
      value,
      type: 'replacements',
    })),
    step_states: [],
    input_step_parameters: given.flatMap(({ value, place }) =>
      value.kind === 'value' ? [{ ...place, parameter_value: value.value }] : [],
    ),
    input_datasets: inputsOfKind('dataset').map(({ id, place }) => ({ ...place, dataset: linkTo(id, has) })),
    input_dataset_collections: inputsOfKind('collection').map(({ id, place }) => ({
      ...place,
      dataset_collection: linkTo(id, has),
    })),
    output_dataset_collections: [],
    output_datasets: [],
    output_values: [],
  };
}

function serializeStep(
  invocation: ResolvedWorkflowInvocation,
  index: number,
  workflow: string,
  has: (id: string) => boolean,
  times: JsonObject,
): JsonObject | undefined {
  const { record } = invocation;
  const produced = getProducedOutputs(invocation, index);
  const inner = getSubworkflowInvocation(invocation, index);
  const type = invocation.definition.steps[index]?.type;
  if ((type === 'tool' || type === 'pick_value') && produced === undefined) return undefined;
  const outputs = [...(produced ?? [])].flatMap(([name, value]) =>
    value.kind !== 'value' && has(value.id) ? [{ name, ...value }] : [],
  );
  const [job] = getExistingStepJobs(invocation, index);
  const isImplicit = getStepProgress(record, index)?.implicit !== undefined;
  return {
    model_class: 'WorkflowInvocationStep',
    encoded_id: deriveInvocationStepId(record.id, index),
    ...times,
    order_index: index,
    action: record.reviews[index] ?? null,
    state: 'scheduled',
    ...(isImplicit ? { implicit_collection_jobs: { encoded_id: deriveInvocationStepId(record.id, index) } } : {}),
    ...(!isImplicit && job !== undefined ? { job: { model_class: 'Job', encoded_id: job } } : {}),
    outputs: outputs.flatMap(({ kind, name, id }) =>
      kind === 'dataset' ? [{ output_name: name, dataset: linkTo(id, has) }] : [],
    ),
    output_collections: outputs.flatMap(({ kind, name, id }) =>
      kind === 'collection' ? [{ output_name: name, dataset_collection: linkTo(id, has) }] : [],
    ),
    ...(inner ? { subworkflow_invocation: toModelStoreInvocation(inner, workflow, has) } : {}),
  };
}

/** Serialises the job list of each mapped step as an `ImplicitCollectionJobs` record, including in subworkflows. */
export function toModelStoreImplicitJobs(invocation: ResolvedWorkflowInvocation): JsonObject[] {
  return flattenInvocations(invocation).flatMap((one) =>
    Object.entries({ ...one.record.steps, ...one.record.forks }).flatMap(([index, { implicit }]) =>
      implicit === undefined
        ? []
        : [
            {
              model_class: 'ImplicitCollectionJobs',
              encoded_id: deriveInvocationStepId(one.record.id, Number(index)),
              populated_state: 'ok',
              jobs: getExistingStepJobs(one, Number(index)),
            },
          ],
    ),
  );
}

function linkTo(id: string, has: (id: string) => boolean): JsonObject | null {
  return has(id) ? { encoded_id: id } : null;
}

function runTime(milliseconds: number): string {
  return new Date(milliseconds).toISOString().replace('Z', '000');
}
