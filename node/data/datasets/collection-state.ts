/**
 * Computes the current state of a collection from its elements, as item-info.ts does for a dataset. While jobs run, only
 * the blocks of elements in which something has changed are read again.
 */
import {
  type AccountView,
  type CollectionRecord,
  getHistoryItemNumber,
  type JobRecord,
} from '../../../protocol/account/records.js';
import {
  type CollectionElementSurvey,
  preloadUnsummarisedElements,
  surveyCollectionElements,
} from '../collections/element-survey.js';
import { type CollectionPopulatedState, countMissingSheetRows, getPopulatedState } from '../collections/traversal.js';
import { type ListBlock, listSummedBlocks, toSingleBlock } from '../histories/block-memo.js';
import { hasControlledCopies } from '../sharing/copy-control.js';
import {
  type ComputedCollectionState,
  type ComputedHistoryItemState,
  type DatasetState,
  getComputedDatasetState,
  getShownState,
  getSummarisedDatasetState,
  type LiveJobStates,
  resolveDatasetExtension,
  stateWithoutContent,
} from './item-info.js';
import { getJobState, type JobState } from './job-state.js';

/** What some consecutive elements contribute to their collection's state. */
interface ElementTotals extends Pick<CollectionElementSurvey, 'isComplete' | 'isBeingDiscovered'> {
  states: Partial<Record<DatasetState, number>>;
  extensions: Set<string>;
  genomeBuilds: Set<string>;
  deleted: number;
  /** The states of the producing jobs that exist. Several blocks can have the same job. */
  jobs: Map<string, JobState>;
  updatedAt: number;
}

function sumElements(
  view: AccountView,
  part: CollectionRecord,
  activity: LiveJobStates,
  dependOn: (id: string) => void,
): ElementTotals {
  const survey = surveyCollectionElements(view, part, activity.lostSuffixes?.());
  const { isComplete, isBeingDiscovered, applied: updatedAt } = survey;
  const totals: ElementTotals = {
    ...{ states: {}, extensions: new Set(), genomeBuilds: new Set(), deleted: 0, jobs: new Map() },
    ...{ isComplete, isBeingDiscovered, updatedAt },
  };
  const { states, extensions, genomeBuilds } = totals;
  for (const { id } of part.elements) dependOn(id);
  for (const [traits, count] of survey.traits) {
    const state = getSummarisedDatasetState(traits);
    states[state] = (states[state] ?? 0) + count;
    extensions.add(resolveDatasetExtension(traits.extension, traits.content));
    genomeBuilds.add(traits.genomeBuild ?? '?');
    if (traits.deleted) totals.deleted += count;
  }
  for (const dataset of survey.records) {
    const facts = getComputedDatasetState(view, dataset, activity);
    const state = getShownState(facts);
    states[state] = (states[state] ?? 0) + 1;
    if (!dataset.isWithheld) {
      extensions.add(facts.extension);
      genomeBuilds.add(facts.genomeBuild);
    }
    if (facts.deleted) totals.deleted += 1;
    if (facts.job) dependOn(facts.job.id);
    totals.updatedAt = Math.max(totals.updatedAt, facts.updatedAt);
  }
  for (const [id, finalState] of survey.jobs) {
    if (finalState !== undefined) {
      totals.jobs.set(id, finalState);
      continue;
    }
    dependOn(id);
    const job = view.get('job', id);
    if (job === undefined) continue;
    totals.jobs.set(id, getJobState(job, activity.local(id)));
    totals.updatedAt = Math.max(totals.updatedAt, job.applied, activity.touchedAt(id));
  }
  return totals;
}

function listElementBlocks(
  view: AccountView,
  record: CollectionRecord,
  activity: LiveJobStates,
): ListBlock<ElementTotals>[] {
  const { id, elements, job, implicit, discovered } = record;
  const list = {
    ...{ name: id, length: elements.length, activity },
    version: [elements, job, implicit, discovered, activity.lostSuffixes?.()],
    sum: (from: number, to: number, dependOn: (id: string) => void) =>
      sumElements(
        view,
        to - from === elements.length ? record : { ...record, elements: elements.slice(from, to) },
        activity,
        dependOn,
      ),
  };
  // A controlled copy can close without a change of its record.
  return view.changes && hasControlledCopies(view) ? [toSingleBlock(list)] : listSummedBlocks(view, list);
}

/** Loads the records that `getComputedCollectionState` will read, yielding after each so that the caller can pause. */
export function* preloadCollectionState(
  view: AccountView,
  record: CollectionRecord,
  activity: LiveJobStates,
): Generator<void, void> {
  for (const { from, to, isKnown } of listElementBlocks(view, record, activity))
    if (!isKnown) yield* preloadUnsummarisedElements(view, { elements: record.elements.slice(from, to) });
}

export function getComputedCollectionState(
  view: AccountView,
  record: CollectionRecord,
  activity: LiveJobStates,
): ComputedCollectionState {
  const blocks = listElementBlocks(view, record, activity).map((block) => block.read());
  const states: Partial<Record<DatasetState, number>> = {};
  const jobStates: Partial<Record<JobState, number>> = {};
  const countedJobs = blocks.length > 1 ? new Set<string>() : undefined;
  let firstJob: JobRecord | undefined;
  for (const block of blocks) {
    for (const state of Object.keys(block.states) as DatasetState[])
      states[state] = (states[state] ?? 0) + (block.states[state] ?? 0);
    for (const [id, state] of block.jobs) {
      firstJob ??= view.get('job', id);
      if (firstJob === undefined || countedJobs?.has(id)) continue;
      countedJobs?.add(id);
      jobStates[state] = (jobStates[state] ?? 0) + 1;
    }
  }
  const listDistinct = (field: 'extensions' | 'genomeBuilds') =>
    [...new Set(blocks.flatMap((block) => [...block[field]]))].sort();
  const ownTime = Math.max(record.applied, firstJob?.applied ?? 0, firstJob ? activity.touchedAt(firstJob.id) : 0);
  const population = getPopulation(view, record, blocks);
  return {
    kind: 'collection',
    record,
    id: record.id,
    hid: getHistoryItemNumber(record),
    states,
    jobs: jobStates,
    job: firstJob,
    population,
    state: worst(population.is === 'ok' ? states : { ...states, ...predictElementStates(jobStates) }),
    extensions: listDistinct('extensions'),
    genomeBuilds: listDistinct('genomeBuilds'),
    elementsDeleted: blocks.reduce((count, { deleted }) => count + deleted, 0),
    deleted: record.deleted ?? false,
    visible: record.visible ?? true,
    tags: record.tags ?? [],
    updatedAt: blocks.reduce((time, { updatedAt }) => Math.max(time, updatedAt), ownTime),
  };
}

/** Returns what `getPopulatedState` does. The totals decide the common cases without another walk. */
function getPopulation(view: AccountView, record: CollectionRecord, blocks: ElementTotals[]): CollectionPopulatedState {
  if (!record.failure && blocks.some(({ isBeingDiscovered }) => isBeingDiscovered)) return { is: 'new' };
  const isComplete =
    blocks.every((block) => block.isComplete) && !record.failure && countMissingSheetRows(record) === 0;
  return isComplete ? { is: 'ok' } : getPopulatedState(view, record);
}

/** Derives dataset states from job states, for collection elements that have not been discovered yet. */
function predictElementStates(jobs: Partial<Record<JobState, number>>): Partial<Record<DatasetState, number>> {
  return Object.fromEntries(
    (Object.keys(jobs) as JobState[]).filter((state) => state !== 'ok').map((state) => [stateWithoutContent(state), 1]),
  );
}

/** Precedence of states when summarising several datasets: errors first, then unfinished states. */
const STATE_PRECEDENCE: readonly DatasetState[] = [
  'error',
  'failed_metadata',
  'paused',
  'running',
  'setting_metadata',
  'upload',
  'queued',
  'new',
  'discarded',
  'deferred',
];

function worst(states: Partial<Record<DatasetState, number>>): DatasetState {
  return STATE_PRECEDENCE.find((state) => (states[state] ?? 0) > 0) ?? 'ok';
}

/** Returns all datasets and collections of a history, with their computed state. */
export function getHistoryItems(
  view: AccountView,
  history: string,
  activity: LiveJobStates,
): ComputedHistoryItemState[] {
  const { datasets, collections } = view.items(history);
  return [
    ...datasets.map((record) => getComputedDatasetState(view, record, activity)),
    ...collections.map((record) => getComputedCollectionState(view, record, activity)),
  ];
}
