/**
 * Builds the log entries that copy a history's items. A copy shares the blobs of a finished dataset, or, within one
 * account, the job of an unfinished one. No side effects except allocating ids.
 */

import { type DatasetRecord, getHistoryItemNumber } from '../../../protocol/account/records.js';
import { BULK_CHANGE_HISTORY_ITEMS_MAX, type BulkChangeDraftLogEntry } from '../bulk/plan.js';
import {
  buildNewCollectionDrafts,
  generateElementTreeDrafts,
  mapCollectionDatasets,
} from '../collections/collection-drafts.js';
import { getPopulatedState, iterateCollectionDatasets } from '../collections/traversal.js';
import { splitLongFileLists } from '../datasets/content-files.js';
import { buildDatasetCopyDraft } from '../datasets/copies.js';
import { CopiedItemToJobLinker } from '../provenance/job-links.js';
import type { ReadPermissionCheck } from '../provenance/lineage.js';
import {
  createReaderOf,
  findSharingStart,
  mayReadShareable,
  type UserDataAccessSettings,
  type UserRequestingDataAccess,
} from '../sharing/access.js';
import { isCopyOpen } from '../sharing/copy-control.js';
import { getOwnerView } from '../sharing/owner-view.js';
import type { HistoryWithOwner } from '../sharing/owners.js';
import { hasAllRequiredRoles } from '../sharing/role-checks.js';
import { toDiscardedElement } from '../sharing/withheld.js';
import { historyErrors } from './errors.js';
import { iterateHistoryRecords } from './item-walk.js';
import { isPartlyPurged } from './purge.js';

export interface HistoryCopyTarget {
  account: string;
  history: string;
  /** The default access roles of the new history. */
  defaults: readonly string[] | undefined;
  includeDeleted: boolean;
  community: UserDataAccessSettings;
  /** Checks which source records the copying user may read; see `HistoryItemCopyTarget`. */
  mayRead?: ReadPermissionCheck | undefined;
  at: number;
  nextId(): string;
}

/**
 * Generates the steps that copy a history's datasets, collections and jobs.
 * @throws `histories/too-large`
 */
export function* generateHistoryItemCopySteps(
  source: HistoryWithOwner,
  { account, history, defaults, includeDeleted, community, mayRead, at, nextId }: HistoryCopyTarget,
): Iterable<BulkChangeDraftLogEntry | undefined> {
  const sharesJob = source.account === account;
  const links = new CopiedItemToJobLinker(source.view, { account, history, mayRead });
  const isInOtherHistory = (dataset: DatasetRecord) => dataset.history !== source.record.id;
  const mayCopy = (dataset: DatasetRecord) => {
    if (dataset.isWithheld || !isCopyOpen(source.view, dataset)) return false;
    if (!sharesJob && isInOtherHistory(dataset) && !mayRead?.('dataset', dataset.id)) return false;
    // Skip restricted datasets, because a copy would give permanent access to their content.
    return sharesJob || hasAllRequiredRoles(createReaderOf(account), source.view, dataset, community);
  };
  const toCopied = (dataset: DatasetRecord | undefined) =>
    dataset && !dataset.purged ? (mayCopy(dataset) ? dataset : toDiscardedElement(source.view, dataset)) : undefined;
  // The records are read again later, so that the account's cache can let go of them.
  const wanted: { id: string; hid: number }[] = [];
  for (const dataset of datasetsToCopy(source, includeDeleted)) {
    yield;
    const copied = toCopied(dataset);
    if (copied && wanted.push({ id: copied.id, hid: getHistoryItemNumber(copied) }) > BULK_CHANGE_HISTORY_ITEMS_MAX)
      throw historyErrors('too-large', { name: source.record.name, max: BULK_CHANGE_HISTORY_ITEMS_MAX });
  }
  wanted.sort((a, b) => a.hid - b.hid);
  const copies = new Map<string, string>();
  let nextHid = source.view.nextHid(source.record.id);
  for (const { id } of wanted) {
    const dataset = toCopied(source.view.get('dataset', id));
    if (dataset === undefined) {
      yield;
      continue;
    }
    const copy = buildDatasetCopyDraft(source.view, dataset, {
      id: nextId(),
      history,
      hid: isInOtherHistory(dataset) ? nextHid++ : getHistoryItemNumber(dataset),
      at,
      sharesJob,
      derivation: { kind: 'history-copy', user: account, defaults },
    });
    if (copy === undefined) continue;
    copies.set(dataset.id, String(copy.payload.id));
    if (isInOtherHistory(dataset)) copy.payload.visible = false;
    yield* splitLongFileLists([links.dataset(dataset, copy)]);
  }
  for (const collection of iterateHistoryRecords(source.view, source.record.id, 'collection')) {
    yield;
    if (collection.deleted && !includeDeleted) continue;
    // The checks below read all elements at once, and must find them cached.
    for (const _ of iterateCollectionDatasets(source.view, collection)) yield;
    // A copy would never receive the missing elements, and would pass for the complete collection.
    if (getPopulatedState(source.view, collection).is !== 'ok') continue;
    const level = mapCollectionDatasets(source.view, collection, (dataset) => copies.get(dataset));
    if (level === undefined) continue;
    const { name, collectionType } = collection;
    const copy = nextId();
    const base = { history, hid: getHistoryItemNumber(collection), createdAt: at, collectionType };
    const linked = links.collection(collection, copy, level);
    yield* buildNewCollectionDrafts({
      ...base,
      ...linked.fields,
      id: copy,
      name,
      elements: [],
      ...(collection.tags ? { tags: collection.tags } : {}),
      ...(collection.sheet ? { sheet: collection.sheet } : {}),
      ...(collection.visible === undefined ? {} : { visible: collection.visible }),
    });
    yield* generateElementTreeDrafts(copy, linked.level, base);
    if (collection.deleted) yield { type: 'collection.updated', payload: { id: copy, deleted: true } };
  }
  yield* links.jobDrafts();
}

/**
 * Returns a check that throws if a history has been purged, or closed to the reader, since this call, or is being purged.
 * Each hides items that a copy has not reached yet, and the copy would pass for a complete one.
 * @throws `histories/copy-withdrawn`, `histories/partly-purged`
 */
export function watchCopySource(
  { view, record: { id, name } }: HistoryWithOwner,
  reader: UserRequestingDataAccess,
  community: UserDataAccessSettings,
): () => Generator<undefined> {
  const owner = getOwnerView(view);
  const describeAccess = () => {
    const record = owner.get('history', id);
    if (record === undefined || record.purged) return 'gone';
    if (reader.admin || reader.view?.account === owner.account) return 'open';
    // A new reader has no memoised decisions.
    const anew = { ...reader };
    const isOpen = mayReadShareable(anew, owner, record, community);
    return isOpen ? findSharingStart(anew, owner, 'history', record, community) : 'closed';
  };
  const before = describeAccess();
  return function* () {
    if (yield* isPartlyPurged(owner, id)) throw historyErrors('partly-purged', { name });
    if (describeAccess() !== before) throw historyErrors('copy-withdrawn', { name });
  };
}

/**
 * Yields a history's datasets, plus collection elements that are deleted or in other histories. Yields undefined for a
 * skipped dataset.
 */
function* datasetsToCopy(
  { view, record }: HistoryWithOwner,
  includeDeleted: boolean,
): Iterable<DatasetRecord | undefined> {
  const seen = new Set<string>();
  const once = (dataset: DatasetRecord) => {
    if (seen.has(dataset.id)) return undefined;
    seen.add(dataset.id);
    return dataset;
  };
  for (const dataset of iterateHistoryRecords(view, record.id, 'dataset')) {
    yield dataset.deleted && !includeDeleted ? undefined : once(dataset);
  }
  for (const collection of iterateHistoryRecords(view, record.id, 'collection')) {
    if (collection.deleted && !includeDeleted) continue;
    for (const dataset of iterateCollectionDatasets(view, collection)) yield once(dataset);
  }
}
