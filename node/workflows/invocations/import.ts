/**
 * Converts the invocations in a model store to log entries. A step's results are found by ids derived from the
 * invocation, so imported jobs and collections get those ids. Every invocation is imported as finished, so nothing is
 * run again. No side effects except allocating ids.
 */
import { createDraftEntry, type LogEntryPayload } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { InvocationInput, InvocationRecord } from '../../../protocol/account/records.js';
import type { ModelStoreInvocationStep, ModelStoreInvocationWithSteps } from '../../data/model-store/attributes.js';
import {
  generateItemImport,
  type ImportedHistoryItems,
  type ModelStoreImportTarget,
  parseTimeOrDefault,
} from '../../data/model-store/import.js';
import { createInvalidModelStoreError, type ParsedModelStore } from '../../data/model-store/read.js';
import { isInputStepType } from '../check.js';
import type { WorkflowDefinition } from '../definition.js';
import type { ReorderedWorkflow, StepRenumbering } from '../order.js';
import { createWorkflowSizeBudget, readWorkflow } from '../read.js';
import { parseSampleChanges } from '../revisions/sample-changes.js';
import { withMissingRunDatasets } from './archive-gaps.js';
import { restoreOwnOrder } from './archive-order.js';
import { deriveImplicitCollectionId, deriveStepJobId, deriveSubInvocationId } from './progress.js';

/** A stored workflow version, with the drafts that create it if it does not exist yet. */
export interface WorkflowVersionRefWithDrafts {
  workflow: string;
  version: string;
  drafts: DraftLogEntry[];
}

interface Run {
  id: string;
  attributes: ModelStoreInvocationWithSteps;
  stored: Pick<WorkflowVersionRefWithDrafts, 'workflow' | 'version'>;
  steps: LogEntryPayload<'invocation.advanced'>['steps'];
  /** The `pick_value` steps, which name their outputs instead. */
  picks: ModelStoreInvocationStep[];
  parent?: { invocation: string; step: number };
}

/**
 * Generates the log entries that import a model store's invocations, with their workflows, jobs and data. It returns
 * their ids, each followed by those of its subworkflows.
 * @throws `histories/bad-archive`, and the errors of `readWorkflow`
 */
export function* generateInvocationImport(
  store: ParsedModelStore,
  target: Omit<ModelStoreImportTarget, 'decided'>,
  keep: (definition: WorkflowDefinition) => WorkflowVersionRefWithDrafts,
): Generator<DraftLogEntry | undefined, string[]> {
  if (store.invocations.length === 0) throw createInvalidModelStoreError('it contains no workflow invocation');
  const decided = { jobs: new Map<string, string>(), collections: new Map<string, string>() };
  const jobs = new Set<string>();
  for (const one of store.jobs) yield void jobs.add(String(one.encoded_id));
  const collections = new Set(store.collections.map((one) => String(one.encoded_id)));
  const implicit = new Map(store.implicit.map((one) => [String(one.encoded_id), one.jobs ?? []]));
  const runs: Run[] = [];
  const byKey = new Map(store.invocations.map((one) => [String(one.encoded_id), one]));
  const planned = new Set<ModelStoreInvocationWithSteps>();
  const plan = (run: Omit<Run, 'steps' | 'picks'>, definition: WorkflowDefinition, order: ReorderedWorkflow) => {
    const { id, stored } = run;
    planned.add(run.attributes);
    const attributes = addPassedInputs(renumberSteps(run.attributes, order.indexOf), definition);
    const steps: Run['steps'] = {};
    const picks = (attributes.steps ?? []).filter((one) => definition.steps[one.order_index]?.type === 'pick_value');
    runs.push({ ...run, attributes, steps, picks });
    for (const [archivedIndex, inner] of listInnerRuns(run.attributes, byKey)) {
      const index = order.indexOf(archivedIndex);
      const [workflow, within] = [definition.steps[index]?.subworkflow, order.inner.get(archivedIndex)];
      if (workflow === undefined || within === undefined || planned.has(inner)) continue;
      const parent = { invocation: id, step: index };
      plan({ id: deriveSubInvocationId(id, index), attributes: inner, stored, parent }, workflow, within);
    }
    for (const one of attributes.steps ?? []) {
      const index = one.order_index;
      const step = definition.steps[index];
      if (step?.type !== 'tool') continue;
      const over = one.implicit_collection_jobs;
      const jobKeys = over ? (implicit.get(String(over.encoded_id)) ?? []) : [one.job?.encoded_id];
      const known = jobKeys.map(String).filter((job) => jobs.has(job) && !decided.jobs.has(job));
      for (const [number, job] of known.entries()) decided.jobs.set(job, deriveStepJobId(id, index, number));
      // A step whose job is not in the archive has still run.
      if (!over && known.length === 0) steps[index] = { jobs: 0 };
      if (!over) continue;
      const implicitOutputs = (one.output_collections ?? []).flatMap(
        ({ output_name: name, dataset_collection: list }) => {
          const key = String(list?.encoded_id);
          if (!collections.has(key) || decided.collections.has(key)) return [];
          decided.collections.set(key, deriveImplicitCollectionId({ id }, index, name));
          return [name];
        },
      );
      steps[index] = { jobs: known.length, implicit: implicitOutputs };
    }
  };
  const before: DraftLogEntry[] = [];
  const budget = createWorkflowSizeBudget();
  const workflows = new Map<string, { order: ReorderedWorkflow; stored: WorkflowVersionRefWithDrafts }>();
  // Cache workflows by name, so that several invocations share one even if this import creates it.
  const workflowOf = (name: string) => {
    const known = workflows.get(name);
    if (known) return known;
    const text = store.workflows.get(`${name}.ga`) ?? store.workflows.get(`${name}.gxwf.yml`);
    if (text === undefined)
      throw createInvalidModelStoreError(`it does not contain the workflow "${name.slice(0, 100)}"`);
    const order = restoreOwnOrder(readWorkflow(text, undefined, budget));
    const found = { order, stored: keep(order.definition) };
    workflows.set(name, found);
    before.push(...found.stored.drafts);
    return found;
  };
  const linked = new Set(store.invocations.flatMap((one) => [...listInnerRuns(one, byKey).values()]));
  // An inner run that fits no step of its parent is imported on its own.
  for (const attributes of store.invocations.toSorted((a, b) => Number(linked.has(a)) - Number(linked.has(b)))) {
    if (planned.has(attributes)) continue;
    const { order, stored } = workflowOf(attributes.workflow);
    plan({ id: target.nextId(), attributes, stored }, order.definition, order);
  }
  yield* before;
  const items = yield* generateItemImport(yield* withMissingRunDatasets(store), { ...target, decided });
  // Invocation entries come last, so that a node with only part of the log never sees an invocation without its
  // results.
  for (const run of runs) yield* draftsOf(run, target, items.ids);
  return runs.map(({ id }) => id);
}

/** Returns the runs of an invocation's subworkflow steps, by the steps' numbers in the archive. */
function listInnerRuns(
  { steps, subworkflow_invocations: links }: ModelStoreInvocationWithSteps,
  byKey: ReadonlyMap<string, ModelStoreInvocationWithSteps>,
): Map<number, ModelStoreInvocationWithSteps> {
  const runs = new Map<number, ModelStoreInvocationWithSteps>();
  for (const { order_index: index, subworkflow_invocation: nested } of steps ?? []) if (nested) runs.set(index, nested);
  for (const { order_index: index, subworkflow_invocation: link } of links ?? []) {
    const found = link?.encoded_id == null ? undefined : byKey.get(String(link.encoded_id));
    if (found) runs.set(index, found);
  }
  return runs;
}

function renumberSteps(run: ModelStoreInvocationWithSteps, indexOf: StepRenumbering): ModelStoreInvocationWithSteps {
  const renumber = <T extends { order_index: number }>(list: T[] | null | undefined) =>
    list?.map((one) => ({ ...one, order_index: indexOf(one.order_index) }));
  return {
    ...run,
    steps: renumber(run.steps),
    input_step_parameters: renumber(run.input_step_parameters),
    input_datasets: renumber(run.input_datasets),
    input_dataset_collections: renumber(run.input_dataset_collections),
    output_values: renumber(run.output_values),
  };
}

/** Galaxy does not list every input, such as a default. Adds those that their steps show as outputs. */
function addPassedInputs(
  run: ModelStoreInvocationWithSteps,
  { steps }: WorkflowDefinition,
): ModelStoreInvocationWithSteps {
  const isInput = ({ order_index: index }: { order_index: number }) => isInputStepType(steps[index]?.type ?? 'tool');
  const passed = (run.steps ?? []).filter(isInput);
  const values = (run.output_values ?? []).filter(isInput);
  return {
    ...run,
    input_step_parameters: [
      ...values.map(({ order_index, value }) => ({ order_index, parameter_value: value })),
      ...(run.input_step_parameters ?? []),
    ],
    input_datasets: [
      ...passed.flatMap(({ order_index, outputs }) => outputs?.map(({ dataset }) => ({ order_index, dataset })) ?? []),
      ...(run.input_datasets ?? []),
    ],
    input_dataset_collections: [
      ...passed.flatMap(
        ({ order_index, output_collections: lists }) =>
          lists?.map(({ dataset_collection }) => ({ order_index, dataset_collection })) ?? [],
      ),
      ...(run.input_dataset_collections ?? []),
    ],
  };
}

function draftsOf(
  { id, attributes, stored, steps, picks, parent }: Run,
  { history, now }: Pick<ModelStoreImportTarget, 'history' | 'now'>,
  ids: ImportedHistoryItems['ids'],
): DraftLogEntry[] {
  const { reviews, ...request } = readInvocationChoices(attributes, (kind, key) => ids[`${kind}s`].get(String(key)));
  const createdAt = parseTimeOrDefault(attributes.create_time, now);
  const { workflow, version } = stored;
  for (const { order_index: index, outputs, output_collections: lists } of picks) {
    const [kind, link] = lists?.[0]
      ? ['collection' as const, lists[0].dataset_collection]
      : ['dataset' as const, outputs?.[0]?.dataset];
    const item = ids[`${kind}s`].get(String(link?.encoded_id));
    steps[index] = link ? { jobs: 0, outputs: item === undefined ? {} : { output: { kind, id: item } } } : {};
  }
  // A step whose job is not in the archive names its outputs too.
  for (const { order_index: index, outputs: links } of attributes.steps ?? []) {
    const progress = steps[index];
    if (progress?.jobs !== 0 || progress.outputs || progress.implicit) continue;
    const outputs = (links ?? []).flatMap(({ output_name: name, dataset }) => {
      const item = ids.datasets.get(String(dataset?.encoded_id));
      return name && item ? [[name, { kind: 'dataset', id: item }] as const] : [];
    });
    if (outputs.length > 0) steps[index] = { jobs: 0, outputs: Object.fromEntries(outputs) };
  }
  return [
    createDraftEntry('invocation.created', {
      id,
      createdAt,
      workflow,
      version,
      history,
      ...request,
      ...(parent ? { parent } : { importedSampleChanges: parseSampleChanges(attributes.sample_changes) }),
    }),
    ...(Object.keys(steps).length > 0 ? [createDraftEntry('invocation.advanced', { id, steps })] : []),
    ...(reviews ? [createDraftEntry('invocation.reviewed', { id, reviews })] : []),
    createDraftEntry('invocation.ended', {
      id,
      state: getImportedEndState(attributes.state),
      endedAt: Math.max(createdAt, parseTimeOrDefault(attributes.update_time, now)),
    }),
  ];
}

const REPLACED_NAME_CHARS_MAX = 255;
const REPLACEMENT_CHARS_MAX = 4096;

/** Whether an import shortens one of the run's replacements, which its subworkflows inherit. */
export function hasOverlongReplacement({ input_parameters: given }: ModelStoreInvocationWithSteps): boolean {
  return (given ?? []).some(
    ({ name, value, type }) =>
      type === 'replacements' &&
      typeof value === 'string' &&
      ((name ?? '').length > REPLACED_NAME_CHARS_MAX || value.length > REPLACEMENT_CHARS_MAX),
  );
}

type ItemKey = string | number | null | undefined;

/** Returns the inputs, replacements and decisions at pause steps. `findItem` returns an item's id here, if it has one. */
export function readInvocationChoices(
  attributes: ModelStoreInvocationWithSteps,
  findItem: (kind: 'dataset' | 'collection', key: ItemKey) => string | undefined,
): Pick<InvocationRecord, 'inputs' | 'replacements'> & Partial<Pick<InvocationRecord, 'reviews'>> {
  const inputs: { [step: string]: InvocationInput } = {};
  const give = (index: number, kind: 'dataset' | 'collection', key: ItemKey) => {
    const found = findItem(kind, key);
    inputs[index] = found === undefined ? { kind: 'value', value: null } : { kind, id: found };
  };
  for (const one of attributes.input_step_parameters ?? []) {
    inputs[one.order_index] = { kind: 'value', value: one.parameter_value ?? null };
  }
  for (const one of attributes.input_datasets ?? []) give(one.order_index, 'dataset', one.dataset?.encoded_id);
  for (const one of attributes.input_dataset_collections ?? []) {
    give(one.order_index, 'collection', one.dataset_collection?.encoded_id);
  }
  const replacements = (attributes.input_parameters ?? []).flatMap(({ name, value, type }) =>
    type === 'replacements' && name && typeof value === 'string'
      ? [[name.slice(0, REPLACED_NAME_CHARS_MAX), value.slice(0, REPLACEMENT_CHARS_MAX)]]
      : [],
  );
  const reviews = (attributes.steps ?? []).flatMap(({ order_index: index, action }) =>
    typeof action === 'boolean' ? [[String(index), action]] : [],
  );
  return {
    inputs,
    ...(replacements.length > 0 ? { replacements: Object.fromEntries(replacements) } : {}),
    ...(reviews.length > 0 ? { reviews: Object.fromEntries(reviews) } : {}),
  };
}

/** Returns an imported invocation's final state. As in Galaxy, an unfinished one becomes cancelled. */
export function getImportedEndState(state: string | null | undefined): LogEntryPayload<'invocation.ended'>['state'] {
  if (state === 'scheduled' || state === 'completed') return 'scheduled';
  return state === 'failed' ? 'failed' : 'cancelled';
}
