/**
 * Marks the items that a revision has taken out of a run, so that nobody takes them for its results. They are hidden and
 * tagged but not deleted, because the user may want to compare them, and a later revision may need them again. No I/O.
 */
import { createDraftEntry } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord, DatasetRecord, JobRecord } from '../../../protocol/account/records.js';
import { isInCollection } from '../../data/collections/lookup.js';
import { iterateCollectionDatasets, iterateNestedCollections } from '../../data/collections/traversal.js';
import { TAGS_MAX } from '../../jobs/collection-ops/elements.js';
import type { JobSubmission } from '../../jobs/job.js';

export const SUPERSEDED_TAG = 'superseded';
export const SUPERSEDED_JOB_REASON =
  "The job is no longer part of its workflow run, because the run's samples have changed.";

export type HistoryItem = DatasetRecord | CollectionRecord;

export function isSuperseded({ tags }: HistoryItem): boolean {
  return tags?.includes(SUPERSEDED_TAG) ?? false;
}

export function getOwnTags({ tags = [] }: HistoryItem): string[] {
  return tags.filter((tag) => tag !== SUPERSEDED_TAG);
}

export function buildSupersededDrafts(item: HistoryItem | undefined): DraftLogEntry[] {
  if (item === undefined || isSuperseded(item)) return [];
  const tags = [SUPERSEDED_TAG, ...getOwnTags(item)].slice(0, TAGS_MAX);
  return [buildUpdateDraft(item, { visible: false, tags })];
}

export function buildReinstatedDrafts(item: HistoryItem | undefined, visible: boolean): DraftLogEntry[] {
  if (item === undefined || !isSuperseded(item)) return [];
  return [buildUpdateDraft(item, { visible, tags: getOwnTags(item), ...(isRestorable(item) && { deleted: false }) })];
}

/** Gives the outputs of an adopted job the visibility that those of a new job would have. */
export function buildAdoptedOutputDrafts(view: AccountView, job: JobRecord, planned: JobSubmission, isMapped: boolean) {
  const declared = new Map([...planned.outputs, ...(planned.collections ?? [])].map((one) => [one.name, one]));
  return listJobOutputs(view, job).flatMap((item) => {
    if (!isSuperseded(item)) return [];
    const declaration = declared.get(item.output ?? '');
    const isElement = declaration ? isMapped : isInCollection(view, item.id, () => true);
    return buildReinstatedDrafts(item, !isElement && !declaration?.hidden);
  });
}

/** Lists a job's declared and discovered outputs, without the copies of them. */
export function listJobOutputs(view: AccountView, { id, outputs, outputCollections = {} }: JobRecord): HistoryItem[] {
  const datasets = [...new Set([...Object.values(outputs), ...view.madeBy(id)])].flatMap((one) => {
    const dataset = view.get('dataset', one);
    return dataset && dataset.copiedFrom === undefined ? dataset : [];
  });
  return [...datasets, ...Object.values(outputCollections).flatMap((one) => view.get('collection', one) ?? [])];
}

/** Yields the entries that restore a deleted dataset, or a collection with all that it contains. */
export function* generateUndeletionDrafts(view: AccountView, item: HistoryItem): Generator<DraftLogEntry> {
  const parts: Iterable<HistoryItem>[] =
    'elements' in item ? [iterateNestedCollections(view, item), iterateCollectionDatasets(view, item)] : [[item]];
  for (const some of parts)
    for (const part of some) if (isRestorable(part)) yield buildUpdateDraft(part, { deleted: false });
}

function isRestorable(item: HistoryItem): boolean {
  return item.deleted === true && !('purged' in item && item.purged);
}

function buildUpdateDraft(item: HistoryItem, fields: { visible?: boolean; tags?: string[]; deleted?: boolean }) {
  return createDraftEntry('elements' in item ? 'collection.updated' : 'dataset.updated', { id: item.id, ...fields });
}
