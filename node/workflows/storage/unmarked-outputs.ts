/**
 * Finds the outputs of an ordinary run that "Keep only the marked outputs" would have purged. Such a run has no markers,
 * so the uses that intermediate-uses.ts records as they happen are read from the account afterwards. No I/O.
 */
import { VALUE_DATATYPE } from '../../../protocol/account/intermediate-uses.js';
import { getIntermediateMarker } from '../../../protocol/account/intermediates.js';
import type { RecordGroupIndex, RecordGrouping } from '../../../protocol/account/record-groups.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { DATASETS_BY_ORIGINAL } from '../../data/datasets/input-search.js';
import { findCurrentAttempt, listEarlierAttempts } from '../../data/provenance/attempts.js';
import { OuterCollections, readStoredDataset } from '../../data/storage/stored-datasets.js';
import { canRunAgain } from '../../jobs/dispatch/recompute/sources.js';
import type { Toolbox } from '../../toolbox/tool.js';
import { findRoot, selectUnmarkedOutputs } from '../intermediates/kept-outputs.js';
import {
  flattenInvocations,
  getProducedOutputs,
  iteratePlannedJobs,
  type ResolvedWorkflowInvocation,
} from '../invocations/progress.js';
import { findStepTool } from '../invocations/step-tool.js';
import { iterateEarlierJobs, listEarlierPlans } from '../revisions/earlier-plans.js';
import { isGrantedToOthers, listMarkedItems } from './needed-items.js';

/** The first use reads every job of the account once. */
const JOBS_BY_INPUT: RecordGrouping<'job'> = {
  kind: 'job',
  keyOf: ({ inputs }) => Object.values(inputs).flatMap((items) => items.map(({ id }) => id)),
};

/**
 * Returns the unpurged datasets in a run's unmarked outputs, also in those that a revision has superseded. It reads no
 * job's record, beyond one for each plan of a step.
 */
export function* listUnmarkedDatasets(
  run: ResolvedWorkflowInvocation,
  toolbox: Pick<Toolbox, 'tool' | 'ofUser'>,
): Generator<void, Set<string>> {
  const { view } = run;
  const items: string[] = [];
  for (const one of flattenInvocations(run)) {
    for (const [step, { tool }] of one.definition.steps.entries()) {
      // What a `pick_value` step has passed on may be a marked output of an earlier plan.
      for (const plan of [one, ...(tool ? listEarlierPlans(one, step) : [])]) {
        yield;
        const outputs = getProducedOutputs(plan, step);
        if (outputs === undefined) continue;
        const names = [...outputs.keys()];
        const intermediates = selectUnmarkedOutputs(one, step, names, tool && findStepTool(toolbox, view, tool));
        for (const [name, value] of outputs)
          if (value.kind !== 'value' && getIntermediateMarker({ intermediates }, name).intermediateOf)
            items.push(value.id);
      }
    }
  }
  const found = new Set<string>();
  for (const id of yield* expandCollections(view, items)) {
    const dataset = readStoredDataset(view, id);
    if (dataset && !dataset.purged && dataset.extension !== VALUE_DATATYPE) found.add(id);
    yield;
  }
  return found;
}

/**
 * Selects the unmarked datasets that a job of the run can make again, and that the user has not copied, shared or used
 * elsewhere. A dataset goes only together with the copies that the run's collection operations have made of it.
 */
export function* selectUnusedOutputs(
  run: ResolvedWorkflowInvocation,
  unmarked: ReadonlySet<string>,
  isNeeded: (id: string) => boolean,
): Generator<void, string[]> {
  const { view, record } = run;
  const [copies, readers] = [yield* refresh(view, DATASETS_BY_ORIGINAL), yield* refresh(view, JOBS_BY_INPUT)];
  const marked = yield* expandCollections(view, listMarkedItems(run));
  const { jobs, valueSources } = yield* surveyJobs(run);
  const outer = new OuterCollections(view);
  const isMadeByJobs = ({ id }: { id: string }) => {
    const { history, implicit, job, copiedFrom } = view.get('collection', id) ?? {};
    return history === record.history && copiedFrom === undefined && Boolean(implicit || job);
  };
  const isForeignJob = (id: string) => {
    const job = jobs.has(id) ? undefined : view.get('job', id);
    if (job === undefined || view.get('history', job.history)?.purged || isConversion(view, job)) return false;
    const invocation = view.get('invocation', job.invocation ?? job.intermediates?.run ?? '');
    return invocation === undefined || findRoot(view, invocation).root.id !== record.id;
  };
  const reads = new Map<string, boolean>();
  const isReadElsewhere = (id: string, kind: 'dataset' | 'collection'): boolean => {
    const known = reads.get(id);
    if (known !== undefined) return known;
    // This ends a cycle of collections.
    reads.set(id, false);
    const around = view.collectionsWith?.(id, kind) ?? [];
    const isRead = readers?.idsOf(id).some(isForeignJob) || around.some((one) => isReadElsewhere(one, 'collection'));
    reads.set(id, isRead);
    return isRead;
  };
  const isUnused = (id: string) => {
    const around = outer.of(id);
    // A plan that a revision has interrupted has collections and copies of its own.
    if (!unmarked.has(id) && (around.length === 0 || !around.every(isMadeByJobs))) return false;
    if (marked.has(id) || valueSources.has(id) || isNeeded(id)) return false;
    if (around.some((one) => !one.isDiscarded && !isMadeByJobs(one))) return false;
    return !isGrantedToOthers(view, view.get('dataset', id)) && !isReadElsewhere(id, 'dataset');
  };
  const selected: string[] = [];
  for (const id of unmarked) {
    yield;
    const dataset = view.get('dataset', id);
    if (dataset?.copiedFrom !== undefined || !jobs.get(dataset?.job ?? '')?.isRepeatable) continue;
    // The set grows while it is read, with the copies of copies.
    const family = new Set([id]);
    for (const member of family) for (const copy of copies?.idsOf(member) ?? []) family.add(copy);
    const unpurged = [...family].filter((member) => readStoredDataset(view, member)?.purged === false);
    if (unpurged.every(isUnused)) for (const member of unpurged) selected.push(member);
  }
  return selected;
}

/** Returns the jobs of all the run's plans with their failed attempts, and the datasets that they read parameters from. */
function* surveyJobs(run: ResolvedWorkflowInvocation) {
  const jobs = new Map<string, { isRepeatable: boolean }>();
  const valueSources = new Set<string>();
  const add = (planned: JobRecord) => {
    const job = findCurrentAttempt(run.view, planned);
    for (const { id } of listEarlierAttempts(run.view, job, planned)) jobs.set(id, { isRepeatable: false });
    jobs.set(job.id, { isRepeatable: canRunAgain(job) });
    for (const id of job.valuesFrom ?? []) valueSources.add(id);
  };
  for (const one of flattenInvocations(run)) {
    for (const step of one.definition.steps.keys()) {
      for (const job of iteratePlannedJobs(one, step)) yield add(job);
      for (const { job } of iterateEarlierJobs(one, step)) yield add(job);
    }
  }
  return { jobs, valueSources };
}

function isConversion(view: AccountView, { outputs }: JobRecord): boolean {
  return Object.values(outputs).some((id) => view.get('dataset', id)?.derivedFrom !== undefined);
}

/** Returns these ids, and those of the elements of the collections among them, at any depth. */
function* expandCollections(view: AccountView, items: readonly string[]): Generator<void, Set<string>> {
  const ids = new Set(items);
  for (const id of ids) {
    for (const element of view.get('collection', id)?.elements ?? []) ids.add(element.id);
    yield;
  }
  return ids;
}

function* refresh(view: AccountView, grouping: RecordGrouping): Generator<void, RecordGroupIndex | undefined> {
  const index = view.groupsBy?.(grouping);
  while (index?.indexNext()) yield;
  return index;
}
