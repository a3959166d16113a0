/**
 * Converts the result of a collection operation to account log entries. Ids are derived from the job and each element's
 * position, so two nodes that run the same operation do not create duplicates.
 */

import { createDraftEntry, type DatasetContent, type JobOutcome } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import { buildCopyPurge, getIntermediateMarker } from '../../../protocol/account/intermediates.js';
import { getQuotaSource } from '../../../protocol/account/kinds/dataset.js';
import {
  type AccountView,
  getDatasetContent,
  getHistoryItemNumber,
  getMergedMetadata,
  type JobRecord,
} from '../../../protocol/account/records.js';
import {
  buildElementTreeDrafts,
  buildSampleSheetRowLogEntries,
  type CollectionElementTree,
} from '../../data/collections/collection-drafts.js';
import { buildDatasetCopyDraft } from '../../data/datasets/copies.js';
import { resolveDatasetExtension } from '../../data/datasets/item-info.js';
import { applyPeekCorrections } from '../../data/datasets/outdated-metadata.js';
import { buildRestatedDatasetDraft } from '../../data/sharing/copy-control.js';
import { buildAddedRoleDrafts } from '../../data/sharing/derivation.js';
import { getRequiredRoles } from '../../data/sharing/restrictions.js';
import { deriveDiscoveredDatasetId } from '../outputs/discovered-list.js';
import { computeJobResultDigest } from '../rules/ranked-outcome.js';
import {
  assertValidElementIdentifiers,
  type CollectionOpElement,
  type CollectionOpLeafElement,
  type CollectionOpResult,
  collectLeafDatasets,
  invalidCollectionOpError,
  TAGS_MAX,
} from './elements.js';
import { findCollectionOperation } from './operations.js';
import { listSourceTags, type PlacedTags, placeSourceTags } from './source-tags.js';

export type CollectionOpOutcomeFields = Pick<JobOutcome, 'epoch' | 'attempt' | 'executor' | 'endedAt' | 'found'>;

/** Maximum number of dataset copies that one operation may create. */
const COPIES_MAX = 20_000;

/**
 * Validates the element identifiers in an operation's result.
 * @throws `operations/impossible`
 */
export function validateCollectionOpResult({ collections = {} }: CollectionOpResult): void {
  for (const elements of Object.values(collections)) assertValidElementIdentifiers(elements);
}

/**
 * Builds the log entries for an operation's result, including the job outcome.
 * @throws `operations/impossible`
 */
export function buildCollectionOpLogEntries(
  now: AccountView,
  job: JobRecord,
  result: CollectionOpResult,
  by: CollectionOpOutcomeFields,
  reservedHids?: { get(collection: string): number | undefined },
): DraftLogEntry[] {
  validateCollectionOpResult(result);
  const run = { epoch: by.epoch, attempt: by.attempt };
  const drafts: DraftLogEntry[] = [];
  let hid = now.nextHid(job.history);
  let reserved = { next: 0, end: 0 };
  let copies = 0;
  const derivation = { kind: 'collection-operation', user: now.account, defaults: undefined } as const;
  // Tags that were read from a file reveal its content.
  const files = (findCollectionOperation(job.tool)?.files ?? []).flatMap((path) => job.inputs[path] ?? []);
  const fileRoles = files.flatMap(({ id }) => getRequiredRoles(now, now.get('dataset', id) ?? {}));
  const sourceTags = listSourceTags(now, job);
  const copied = ({ dataset, tags, note }: CollectionOpLeafElement, path: string[], addedTags: string[]): string => {
    const id = deriveDiscoveredDatasetId(job.id, JSON.stringify(path));
    copies += 1;
    if (copies > COPIES_MAX) throw invalidCollectionOpError(`it would create more than ${COPIES_MAX} datasets`);
    // A former home node may already have created this dataset copy with different content, so write it again with the
    // same item number (hid).
    const existing = now.get('dataset', id);
    const draft = buildDatasetCopyDraft(now, dataset, {
      id,
      history: job.history,
      hid: existing?.hid ?? (reserved.next < reserved.end ? reserved.next++ : hid++),
      at: by.endedAt,
      sharesJob: true,
      derivation: tags ? { ...derivation, defaults: fileRoles } : derivation,
    });
    if (draft === undefined)
      throw invalidCollectionOpError(`dataset ${getHistoryItemNumber(dataset)} (${dataset.name}) has no content`);
    const allTags = addedTags.length > 0 ? [...new Set([...(tags ?? dataset.tags ?? []), ...addedTags])] : tags;
    const payload = {
      ...draft.payload,
      visible: false,
      made: run,
      ...getIntermediateMarker(job, path[0]),
      ...(allTags && { tags: allTags.slice(0, TAGS_MAX) }),
    };
    const info = note && [note, dataset.info ?? getDatasetContent(now, dataset)?.info].filter(Boolean).join('\n');
    drafts.push({ ...draft, payload: info ? { ...payload, info } : payload });
    if (dataset.purged) drafts.push(buildCopyPurge(id, dataset));
    return id;
  };
  const levelOf = (
    elements: readonly CollectionOpElement[],
    path: readonly string[],
    placed: PlacedTags,
  ): CollectionElementTree =>
    elements.map((one) => {
      const { identifier } = one;
      const here = [...path, identifier];
      if ('elements' in one) return { identifier, inner: levelOf(one.elements, here, placed) };
      return { identifier, kind: 'dataset', id: copied(one, here, placed.addedTo(one.dataset)) };
    });
  for (const [output, id] of Object.entries(job.outputCollections ?? {})) {
    const record = now.get('collection', id);
    if (record === undefined) continue;
    const elements = result.collections?.[output] ?? [];
    reserved = { next: record.hid - (reservedHids?.get(id) ?? 0), end: record.hid };
    const { tags = [] } = record;
    const placed = placeSourceTags(sourceTags, tags, collectLeafDatasets(elements));
    if (placed.collectionTags.length < tags.length)
      drafts.push(createDraftEntry('collection.updated', { id, tags: placed.collectionTags }));
    const level = levelOf(elements, [output], placed);
    if (record.sheet) {
      drafts.push(
        ...buildSampleSheetRowLogEntries(
          id,
          Object.fromEntries(elements.map(({ identifier, row = [] }) => [identifier, row])),
        ),
      );
    }
    const { history, collectionType } = record;
    const base = { history, hid: getHistoryItemNumber(record), createdAt: by.endedAt, job: job.id, collectionType };
    drafts.push(...buildElementTreeDrafts(id, level, base, run));
  }
  const outputs: Record<string, DatasetContent> = {};
  for (const [output, id] of Object.entries(job.outputs)) {
    const given = result.datasets?.[output];
    if (given === undefined) continue;
    const { dataset, name = dataset.name } = given;
    const stored = getDatasetContent(now, dataset);
    const content = stored && applyPeekCorrections(resolveDatasetExtension(dataset.extension, stored), stored);
    outputs[output] = content
      ? { ...content, metadata: getMergedMetadata(content, dataset) }
      : discardedContent(dataset.extension);
    const record = now.get('dataset', id);
    const { extension, tags = [], info } = dataset;
    // The output was planned with the build of any of the input's elements.
    const genomeBuild = dataset.genomeBuild ?? (record?.genomeBuild && '?');
    const update: JsonObject = { id, name, extension };
    for (const [field, value] of Object.entries({ genomeBuild, tags, info })) {
      if (value !== undefined) update[field] = value as JsonValue;
    }
    // The output is a further copy of the element, and so is a copy of it that was made while the job waited.
    const inherited = { control: dataset.control ?? undefined, quotaSource: getQuotaSource(dataset) };
    for (const made of inherited.control || inherited.quotaSource !== undefined ? now.madeBy(job.id) : []) {
      const copy = now.get('dataset', made);
      if (copy?.output === output) drafts.push(buildRestatedDatasetDraft(copy, inherited));
    }
    drafts.push({ type: 'dataset.updated', payload: update });
    // Only an intermediate can be purged here. Its copy is computed again in the same way.
    if (dataset.purged) drafts.push(buildCopyPurge(id, dataset));
    // The dataset may have been restricted, or put into its collection, after this job was submitted.
    if (record)
      drafts.push(...buildAddedRoleDrafts(derivation.kind, { view: now, record }, [{ view: now, record: dataset }]));
  }
  // The outcome comes last, so that a node with only a part of the log never shows the job as ended without its
  // elements.
  return [...drafts, outcomeDraft(job, outputs, by)];
}

function outcomeDraft(
  { id, skipped }: JobRecord,
  outputs: Record<string, DatasetContent>,
  by: CollectionOpOutcomeFields,
): DraftLogEntry {
  return createDraftEntry('job.outcome', {
    ...by,
    id,
    state: skipped ? 'skipped' : 'ok',
    ...(skipped ? {} : { result: computeJobResultDigest({ outputs, found: by.found }) }),
    exitCode: 0,
    commandLine: '',
    stdout: '',
    stderr: '',
    startedAt: by.endedAt,
    outputs,
  });
}

/** Returns placeholder content for a dataset whose job never reported any. */
function discardedContent(extension: string): DatasetContent {
  return { state: 'discarded', extension, files: [], size: 0, peek: '', blurb: '', info: '', metadata: {} };
}
