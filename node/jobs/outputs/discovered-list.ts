/**
 * The list of a run's discovered outputs: datasets, collection elements, and extra files that do not fit in the
 * outcome. The list is a blob that the outcome refers to, which keeps the outcome small. The home node converts it to
 * log entries in the outcome's commit.
 *
 * Ids are derived from the job and the item's key, never from the attempt. A repeated outcome or a second run therefore
 * creates no duplicates, and the winning run decides the content.
 *
 * The executing node cannot create the datasets itself, because it may not be the home node.
 */

import { createDraftEntry, type JobOutcome } from '../../../protocol/account/entries.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { getIntermediateMarker } from '../../../protocol/account/intermediates.js';
import type { AccountView, JobRecord } from '../../../protocol/account/records.js';
import { getHistoryItemNumber } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import {
  buildElementTree,
  buildElementTreeDrafts,
  type CollectionElementWithPath,
  createEmptyListElement,
} from '../../data/collections/collection-drafts.js';
import { buildFileListDrafts, splitLongFileLists } from '../../data/datasets/content-files.js';
import { isUploadJob } from '../../data/datasets/job-state.js';
import { deriveDatasetUuid } from '../../formats/uuid.js';
import type { DiscoveredCollectionElement, DiscoveredOutputList } from '../rules/discovered-format.js';
import { listEmptyUploadLists } from '../rules/empty-lists.js';
import { inputNameTags } from '../rules/name-tags.js';

export {
  DISCOVERED_COLLECTION_DEPTH_MAX,
  DISCOVERED_OUTPUT_LIST_BYTES_MAX,
  type DiscoveredCollectionElement,
  type DiscoveredDataset,
  type DiscoveredOutputList,
  discoveredCollectionElementSchema,
  discoveredDatasetSchema,
  discoveredOutputListSchema,
  EXTRA_FILES_PER_JOB_MAX,
  readDiscoveredOutputList,
} from '../rules/discovered-format.js';

export function isDiscoveredOutputListEmpty(list: DiscoveredOutputList): boolean {
  const { datasets, collections, files, said } = list;
  return datasets.length === 0 && [collections, files, said].every((one) => Object.keys(one).length === 0);
}

/** Returns all blobs that a list of discovered outputs refers to, with their sizes. */
export function listDiscoveredFiles(list: DiscoveredOutputList | undefined): { blob: string; size: number }[] {
  if (list === undefined) return [];
  const contents = list.datasets.flatMap((dataset) => dataset.content.files);
  return [...contents, ...Object.values(list.files).flat()];
}

export function deriveDiscoveredDatasetId(job: string, datasetKey: string): string {
  return deriveEntityId(job, getDiscoveredDatasetIdSeed(datasetKey));
}

/** Returns the name from which a discovered dataset's id is derived. It is unique among the job's outputs. */
export function getDiscoveredDatasetIdSeed(datasetKey: string): string {
  return `found/${datasetKey}`;
}

/** Builds the log entries that create an outcome's discovered datasets and collection elements. */
export function buildDiscoveredOutputEntries(
  view: AccountView,
  outcome: JobOutcome,
  list: DiscoveredOutputList | undefined,
): DraftLogEntry[] {
  const job = view.get('job', outcome.id);
  if (job === undefined || list === undefined) return [];
  const made = getPrecedence(job, outcome);
  const drafts: DraftLogEntry[] = [];
  const tags = inputNameTags(view, job);
  let hid = view.nextHid(job.history);
  const reserved = assignReservedHids(view, job, list);
  for (const found of list.datasets) {
    const id = deriveDiscoveredDatasetId(job.id, found.key);
    const known = view.get('dataset', id);
    const isVisible = found.visible && job.repeats === undefined;
    // If an earlier outcome created the dataset, preserve the user's edits and replace only the content.
    const attributes = known ?? { name: found.name, extension: found.extension, visible: isVisible };
    const { removedTags = [] } = job.outputChanges?.[found.key.split('/')[0] ?? ''] ?? {};
    const created = createDraftEntry('dataset.created', {
      id,
      history: job.history,
      hid: known?.hid ?? reserved.get(found.key) ?? hid++,
      uuid: known?.uuid ?? deriveDatasetUuid(id),
      createdAt: known?.createdAt ?? outcome.endedAt,
      job: job.id,
      name: attributes.name,
      extension: attributes.extension,
      ...((known?.visible ?? isVisible) ? {} : { visible: false }),
      ...(found.genomeBuild === undefined || known ? {} : { genomeBuild: found.genomeBuild }),
      ...(known ? {} : tagged([...tags, ...(found.tags ?? [])].filter((tag) => !removedTags.includes(tag)))),
      ...getIntermediateMarker(job, found.key.split('/')[0]),
      ...(job.repeats && { recomputes: deriveDiscoveredDatasetId(job.repeats, found.key) }),
      content: found.content,
      made,
    });
    drafts.push(...splitLongFileLists([created]));
  }
  for (const [output, files] of Object.entries(list.files)) {
    const id = job.outputs[output];
    if (id !== undefined) drafts.push(...buildFileListDrafts(id, files, made));
  }
  for (const [output, attributes] of Object.entries(list.said)) {
    const id = job.outputs[output];
    if (id !== undefined && Object.keys(attributes).length > 0) {
      drafts.push(createDraftEntry('dataset.updated', { id, ...attributes }));
    }
  }
  for (const [output, elements] of Object.entries(list.collections)) {
    const id = job.outputCollections?.[output];
    if (id !== undefined) drafts.push(...collectionDrafts(view, job, id, listMembers(job, output, elements), outcome));
  }
  return drafts;
}

/** Maps dataset keys to the item numbers that their collection reserved, unless another home has used those numbers. */
function assignReservedHids(view: AccountView, job: JobRecord, list: DiscoveredOutputList): Map<string, number> {
  const assigned = new Map<string, number>();
  for (const [output, elements] of Object.entries(list.collections)) {
    const { hid = 0, elementHids } = view.get('collection', job.outputCollections?.[output] ?? '') ?? {};
    if (!elementHids || !view.areHidsFree?.(job.history, hid + 1, hid + elementHids)) continue;
    for (const [index, { key }] of elements.slice(0, elementHids).entries()) assigned.set(key, hid + 1 + index);
  }
  return assigned;
}

/** Ranks what a run discovered. The files of a failed tool rank lowest, so that any successful run replaces them. */
function getPrecedence(job: JobRecord, { state, epoch, attempt }: JobOutcome): { epoch: number; attempt: number } {
  return state === 'error' && !isUploadJob(job) ? { epoch: 0, attempt: 0 } : { epoch, attempt };
}

function tagged(tags: readonly string[]): { tags?: string[] } {
  return tags.length > 0 ? { tags: [...new Set(tags)].slice(0, 200) } : {};
}

/** Lists a collection's datasets, and an upload's empty lists at their places among them. */
function listMembers(
  job: JobRecord,
  output: string,
  elements: readonly DiscoveredCollectionElement[],
): CollectionElementWithPath[] {
  const pending = listEmptyUploadLists(job, output).toReversed();
  const members: CollectionElementWithPath[] = [];
  for (const { identifiers, key } of elements) {
    // An upload's keys begin with the index of their item, as in `output3`, or `output3/0` for a file of an archive.
    const item = Number(/\d+/.exec(key)?.[0]);
    for (let next = pending.at(-1); next && next.before <= item; next = pending.at(-1)) {
      members.push(createEmptyListElement(next));
      pending.pop();
    }
    members.push({ identifiers, kind: 'dataset', id: deriveDiscoveredDatasetId(job.id, key) });
  }
  return [...members, ...pending.reverse().map(createEmptyListElement)];
}

function collectionDrafts(
  view: AccountView,
  job: JobRecord,
  id: string,
  members: readonly CollectionElementWithPath[],
  outcome: JobOutcome,
): DraftLogEntry[] {
  const record = view.get('collection', id);
  const root = buildElementTree(members);
  const made = getPrecedence(job, outcome);
  const base = {
    history: job.history,
    hid: record ? getHistoryItemNumber(record) : 1,
    createdAt: outcome.endedAt,
    job: job.id,
    collectionType: record?.collectionType ?? 'list',
  };
  return buildElementTreeDrafts(id, root, base, made);
}

/** Returns the total size of a run's declared and discovered datasets. */
export function sumOutputSizes(declared: Iterable<{ size: number }>, list: DiscoveredOutputList | undefined): number {
  const discovered = list?.datasets.map(({ content }) => content) ?? [];
  return [...declared, ...discovered].reduce((sum, { size }) => sum + size, 0);
}
