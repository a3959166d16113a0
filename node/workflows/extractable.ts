/** Finds the candidates for workflow extraction in a history: jobs with their outputs, and input data. */
import type { AccountView, JobRecord } from '../../protocol/account/records.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import {
  getProducingJobIds,
  iterateCollectionDatasets,
  iterateNestedCollections,
} from '../data/collections/traversal.js';
import type { ComputedHistoryItemState } from '../data/datasets/item-info.js';
import { isUploadJob } from '../data/datasets/job-state.js';
import { getCopiedFromChain } from '../data/provenance/lineage.js';

export interface WorkflowExtractionCandidate {
  is: 'tool' | 'input_dataset' | 'input_collection';
  /** The job of a tool step; the first job, if the tool was mapped over a collection. */
  job?: JobRecord;
  /** Set if the tool was mapped over a collection: one of the output collections, and the number of jobs. */
  mapped?: { collection: string; jobs: number };
  items: ComputedHistoryItemState[];
}

/** Groups a history's items into candidate workflow steps and inputs, in history order. */
export async function findExtractionCandidates(
  view: AccountView,
  items: readonly ComputedHistoryItemState[],
): Promise<WorkflowExtractionCandidate[]> {
  const slices = new EventLoopYielder('finding the steps of a history');
  const found = new Map<string, WorkflowExtractionCandidate>();
  const put = (key: string, origin: Omit<WorkflowExtractionCandidate, 'items'>, item: ComputedHistoryItemState) => {
    const known = found.get(key);
    if (known) known.items.push(item);
    else found.set(key, { ...origin, items: [item] });
  };
  const elements = new Set<string>();
  for (const item of items) {
    if (item.kind === 'collection')
      await slices.each(iterateCollectionDatasets(view, item.record), ({ id }) => elements.add(id));
  }
  for (const item of await slices.sorted(items, (a, b) => a.hid - b.hid)) {
    if (slices.isDue()) await slices.pause();
    if (item.kind === 'dataset') {
      // A hidden element is represented by its collection.
      if (!item.visible && elements.has(item.id)) continue;
      const { job } = item;
      if (job === undefined || isUploadJob(job)) put(item.id, { is: 'input_dataset' }, item);
      else put(job.id, { is: 'tool', job }, item);
      continue;
    }
    const jobs = getProducingJobIds(view, item.record);
    const [first = ''] = jobs;
    const job = view.get('job', first);
    if (job === undefined || isUploadJob(job)) put(item.id, { is: 'input_collection' }, item);
    else if (item.record.implicit) {
      put(job.id, { is: 'tool', job, mapped: { collection: item.id, jobs: jobs.size } }, item);
    } else put(job.id, { is: 'tool', job }, item);
  }
  return dropUnusedHidden(view, [...found.values()], slices);
}

/** Keeps the visible candidates, and the hidden ones that feed them, without which the workflow would have gaps. */
async function dropUnusedHidden(
  view: AccountView,
  candidates: readonly WorkflowExtractionCandidate[],
  slices: EventLoopYielder,
): Promise<WorkflowExtractionCandidate[]> {
  const kept = new Set(candidates.filter(({ items }) => items.some(({ visible }) => visible)));
  const hiddenSources = new Map<string, WorkflowExtractionCandidate[]>();
  await slices.each(candidates, (candidate) => {
    for (const item of kept.has(candidate) ? [] : candidate.items) {
      const nested = item.kind === 'collection' ? [...iterateNestedCollections(view, item.record)] : [];
      const ids = [
        ...getCopiedFromChain(view, item.id),
        ...nested.flatMap(({ elements }) => elements.map(({ id }) => id)),
      ];
      for (const id of ids)
        if (hiddenSources.get(id)?.push(candidate) === undefined) hiddenSources.set(id, [candidate]);
    }
  });
  // Iterating a set also visits the candidates that are added meanwhile.
  await slices.each(kept, ({ job }) => {
    for (const { id } of Object.values(job?.inputs ?? {}).flat()) {
      for (const source of hiddenSources.get(id) ?? []) kept.add(source);
      hiddenSources.delete(id);
    }
  });
  return candidates.filter((candidate) => kept.has(candidate));
}
