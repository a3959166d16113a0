/**
 * Invocations of a model store → entries of the log. What a step made is found by ids that follow from the invocation, so its
 * jobs and collections get those. Nothing of it is run again: each has ended. Pure but for the ids.
 */
import { draftOf, type EntryPayload } from '../../../protocol/account/entries.js';
import type { Draft } from '../../../protocol/account/entry.js';
import type { InvocationInput } from '../../../protocol/account/records.js';
import type { RunAttributes } from '../../data/model-store/attributes.js';
import { type Into, itemDrafts, timeOf } from '../../data/model-store/import.js';
import { badArchive, type ReadStore } from '../../data/model-store/read.js';
import type { WorkflowDefinition } from '../definition.js';
import { readWorkflow, workflowBudget } from '../read.js';
import { implicitId, innerId, jobId } from './progress.js';

/** A version of a workflow that is there, or is with these drafts. */
export interface KeptWorkflow {
  workflow: string;
  version: string;
  drafts: Draft[];
}

interface Run {
  id: string;
  said: RunAttributes;
  kept: Pick<KeptWorkflow, 'workflow' | 'version'>;
  steps: EntryPayload<'invocation.advanced'>['steps'];
  parent?: { invocation: string; step: number };
}

/** Errors: `histories/bad-archive`, those of `readWorkflow`. */
export function runDrafts(
  store: ReadStore,
  into: Omit<Into, 'decided'>,
  keep: (definition: WorkflowDefinition) => KeptWorkflow,
): { drafts: Draft[]; invocations: string[] } {
  if (store.invocations.length === 0) throw badArchive('it has no invocation');
  const decided = { jobs: new Map<string, string>(), collections: new Map<string, string>() };
  const jobs = new Set(store.jobs.map((one) => String(one.encoded_id)));
  const collections = new Set(store.collections.map((one) => String(one.encoded_id)));
  const implicit = new Map(store.implicit.map((one) => [String(one.encoded_id), one.jobs ?? []]));
  const runs: Run[] = [];
  const plan = (run: Omit<Run, 'steps'>, definition: WorkflowDefinition) => {
    const { id, said, kept } = run;
    const steps: Run['steps'] = {};
    runs.push({ ...run, steps });
    for (const one of said.steps ?? []) {
      const index = one.order_index;
      const step = definition.steps[index];
      if (step?.subworkflow && one.subworkflow_invocation) {
        const inner = { id: innerId(id, index), said: one.subworkflow_invocation, kept };
        plan({ ...inner, parent: { invocation: id, step: index } }, step.subworkflow);
      }
      if (step?.type !== 'tool') continue;
      const over = one.implicit_collection_jobs;
      const made = over ? (implicit.get(String(over.encoded_id)) ?? []) : [one.job?.encoded_id];
      const known = made.map(String).filter((job) => jobs.has(job) && !decided.jobs.has(job));
      for (const [number, job] of known.entries()) decided.jobs.set(job, jobId(id, index, number));
      if (!over) continue;
      const around = (one.output_collections ?? []).flatMap(({ output_name: name, dataset_collection: list }) => {
        const key = String(list?.encoded_id);
        if (!collections.has(key) || decided.collections.has(key)) return [];
        decided.collections.set(key, implicitId({ id }, index, name));
        return [name];
      });
      steps[index] = { jobs: known.length, implicit: around };
    }
  };
  const before: Draft[] = [];
  const budget = workflowBudget();
  const workflows = new Map<string, { definition: WorkflowDefinition; kept: KeptWorkflow }>();
  // Several runs of one workflow share it, also where it is only made by these drafts.
  const workflowOf = (name: string) => {
    const known = workflows.get(name);
    if (known) return known;
    const text = store.workflows.get(`${name}.ga`) ?? store.workflows.get(`${name}.gxwf.yml`);
    if (text === undefined) throw badArchive(`it has no workflow "${name.slice(0, 100)}"`);
    const definition = readWorkflow(text, undefined, budget);
    const found = { definition, kept: keep(definition) };
    workflows.set(name, found);
    before.push(...found.kept.drafts);
    return found;
  };
  const invocations = store.invocations.map((said) => {
    const { definition, kept } = workflowOf(said.workflow);
    const id = into.nextId();
    plan({ id, said, kept }, definition);
    return id;
  });
  const items = itemDrafts(store, { ...into, decided });
  const drafts = runs.flatMap((run) => draftsOf(run, into, items.ids));
  // Last: who has only a part of the log finds no invocation without what it made.
  return { drafts: [...before, ...items.drafts, ...drafts], invocations };
}

function draftsOf(
  { id, said, kept, steps, parent }: Run,
  { history, now }: Pick<Into, 'history' | 'now'>,
  ids: ReturnType<typeof itemDrafts>['ids'],
): Draft[] {
  const inputs: { [step: string]: InvocationInput } = {};
  const give = (index: number, kind: 'dataset' | 'collection', key: string | number | null | undefined) => {
    const found = ids[`${kind}s`].get(String(key));
    inputs[index] = found === undefined ? { kind: 'value', value: null } : { kind, id: found };
  };
  for (const one of said.input_step_parameters ?? []) {
    inputs[one.order_index] = { kind: 'value', value: one.parameter_value ?? null };
  }
  for (const one of said.input_datasets ?? []) give(one.order_index, 'dataset', one.dataset?.encoded_id);
  for (const one of said.input_dataset_collections ?? []) {
    give(one.order_index, 'collection', one.dataset_collection?.encoded_id);
  }
  const replacements = (said.input_parameters ?? []).flatMap(({ name, value, type }) =>
    type === 'replacements' && name && typeof value === 'string' ? [[name.slice(0, 255), value.slice(0, 4096)]] : [],
  );
  const reviews = (said.steps ?? []).flatMap(({ order_index: index, action }) =>
    typeof action === 'boolean' ? [[String(index), action]] : [],
  );
  const createdAt = timeOf(said.create_time, now);
  const { workflow, version } = kept;
  return [
    draftOf('invocation.created', {
      ...{ id, createdAt, workflow, version, history, inputs },
      ...(replacements.length > 0 ? { replacements: Object.fromEntries(replacements) } : {}),
      ...(parent ? { parent } : {}),
    }),
    ...(Object.keys(steps).length > 0 ? [draftOf('invocation.advanced', { id, steps })] : []),
    ...(reviews.length > 0 ? [draftOf('invocation.reviewed', { id, reviews: Object.fromEntries(reviews) })] : []),
    draftOf('invocation.ended', {
      ...{ id, state: endOf(said.state), endedAt: Math.max(createdAt, timeOf(said.update_time, now)) },
    }),
  ];
}

/** As in Galaxy, one that was under way is cancelled. */
function endOf(state: string | null | undefined): EntryPayload<'invocation.ended'>['state'] {
  if (state === 'scheduled' || state === 'completed') return 'scheduled';
  return state === 'failed' ? 'failed' : 'cancelled';
}
