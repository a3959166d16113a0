/** Bulk operations on history items: builds the log entries for each item, or the reason why it fails. No I/O. */

import type { LogEntryPayload, RecomputedMetadata } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import type { BulkChangeDraftLogEntry } from '../bulk/plan.js';
import { isInCollection, iterateOwnedDatasets } from '../collections/lookup.js';
import { iterateCollectionDatasets } from '../collections/traversal.js';
import { getHistoryItemKind, type HistoryItemRecord } from '../provenance/lineage.js';
import { buildRecomputedMetadataFields } from './inspection.js';

export type HistoryItemBulkOperation =
  | { operation: 'hide' | 'unhide' | 'delete' | 'undelete' | 'purge' }
  | { operation: 'change_datatype'; datatype: string }
  | { operation: 'change_dbkey'; dbkey: string }
  /** Sets fields. A collection takes only those that it has, and its datasets are not changed. */
  | { operation: 'update'; change: Omit<LogEntryPayload<'dataset.updated'>, 'id' | 'extension' | 'inspected'> }
  | { operation: 'add_tags' | 'remove_tags'; tags: readonly string[] };

export interface HistoryItemBulkOperationResult {
  successes: number;
  errors: { item: { kind: 'dataset' | 'collection'; id: string }; message: string }[];
}

export interface HistoryItemRef {
  kind: 'dataset' | 'collection';
  id: string;
}

/** How a long operation is named to its user, before the history's name. */
export const BULK_ACTIONS: Record<HistoryItemBulkOperation['operation'], string> = {
  hide: 'Hiding items of',
  unhide: 'Unhiding items of',
  delete: 'Deleting items of',
  undelete: 'Undeleting items of',
  purge: 'Purging items of',
  change_datatype: 'Changing datatypes in',
  change_dbkey: 'Changing genome builds in',
  update: 'Changing items of',
  add_tags: 'Adding tags in',
  remove_tags: 'Removing tags in',
};

const PURGED_FOR_GOOD = 'The dataset was purged and cannot be undeleted.';

export function buildDatasetDeletionDrafts(record: DatasetRecord, purge: boolean): DraftLogEntry[] {
  const drafts: DraftLogEntry[] = [];
  if (!record.deleted) drafts.push({ type: 'dataset.updated', payload: { id: record.id, deleted: true } });
  if (purge && !record.purged) drafts.push({ type: 'dataset.purged', payload: { id: record.id } });
  return drafts;
}

/** Generates the steps of a bulk operation on history items. Items that fail are appended to `errors`. */
export function* generateHistoryBulkEditSteps(
  view: AccountView,
  { history, items, action }: { history: string; items: readonly HistoryItemRef[]; action: HistoryItemBulkOperation },
  inspected: ReadonlyMap<string, RecomputedMetadata | string>,
  errors: HistoryItemBulkOperationResult['errors'],
): Iterable<BulkChangeDraftLogEntry | undefined> {
  const tags = 'tags' in action ? [...action.tags] : undefined;
  const retag = tags && (action.operation === 'add_tags' ? { add: tags, remove: [] } : { add: [], remove: tags });
  const isDeep = ['purge', 'change_datatype', 'change_dbkey'].includes(action.operation);
  for (const item of items) {
    const collection = isDeep && item.kind === 'collection' ? view.get('collection', item.id) : undefined;
    // Load the collection's elements one at a time, yielding in between, so that they are cached for the call below.
    if (collection) for (const _ of iterateCollectionDatasets(view, collection)) yield;
    const outcome = buildBulkHistoryItemLogEntries(view, history, item, action, inspected);
    if (typeof outcome === 'string') errors.push({ item, message: outcome });
    if (typeof outcome === 'string' || outcome.length === 0) yield;
    else for (const draft of outcome) yield { ...draft, retag };
  }
  if (action.operation === 'delete' || action.operation === 'undelete') {
    yield* generateHiddenElementSteps(view, history, items, action.operation === 'delete');
  }
}

/**
 * Deletes or restores the hidden datasets of collections along with them. Elements need not be copies, so a dataset
 * that is visible, in another history or in a collection that remains is never deleted.
 */
function* generateHiddenElementSteps(
  view: AccountView,
  history: string,
  items: readonly HistoryItemRef[],
  deleted: boolean,
): Iterable<DraftLogEntry | undefined> {
  const selected = new Set(items.filter(({ kind }) => kind === 'collection').map(({ id }) => id));
  const hidden = new Set<string>();
  for (const id of selected) {
    const record = view.get('collection', id);
    if (record?.history !== history || Boolean(record.deleted) === deleted) continue;
    for (const dataset of iterateCollectionDatasets(view, record)) {
      const isAffected = dataset.history === history && dataset.visible === false && !dataset.purged;
      if (isAffected && Boolean(dataset.deleted) !== deleted) hidden.add(dataset.id);
      yield;
    }
  }
  // A selected collection of another history is rejected, and so remains.
  const remains = (other: CollectionRecord) => !other.deleted && !(selected.has(other.id) && other.history === history);
  for (const id of hidden)
    yield deleted && isInCollection(view, id, remains)
      ? undefined
      : { type: 'dataset.updated', payload: { id, deleted } };
}

/**
 * Builds the entry that changes a dataset or collection, if anything is left to change. A deletion is not repeated,
 * because its time decides whether the readers of a shared history see the item.
 */
export function buildItemUpdateDrafts(record: HistoryItemRecord, fields: JsonObject): DraftLogEntry[] {
  const changed = Object.entries(fields).filter(([field, value]) => !(field === 'deleted' && value && record.deleted));
  const type = `${getHistoryItemKind(record)}.updated`;
  return changed.length === 0 ? [] : [{ type, payload: { id: record.id, ...Object.fromEntries(changed) } }];
}

/** Returns the log entries that apply the operation to one item, or an error message. */
export function buildBulkHistoryItemLogEntries(
  view: AccountView,
  history: string,
  item: HistoryItemRef,
  action: HistoryItemBulkOperation,
  /** Result of inspecting each dataset's content, or a message explaining why its datatype cannot be changed. */
  inspected: ReadonlyMap<string, RecomputedMetadata | string>,
): DraftLogEntry[] | string {
  const record = view.get(item.kind, item.id);
  if (record === undefined || record.history !== history) return 'The item is not in this history.';
  const change = (fields: JsonObject) => buildItemUpdateDrafts(record, fields);
  const purged = 'purged' in record && record.purged;
  switch (action.operation) {
    case 'update': {
      const { name, tags, deleted, visible } = action.change;
      if (purged && deleted === false) return PURGED_FOR_GOOD;
      const fields = Object.entries(item.kind === 'dataset' ? action.change : { name, tags, deleted, visible }).filter(
        ([, value]) => value !== undefined,
      );
      return fields.length === 0 ? [] : change(Object.fromEntries(fields) as JsonObject);
    }
    case 'hide':
      return change({ visible: false });
    case 'unhide':
      return change({ visible: true });
    case 'delete':
      return change({ deleted: true });
    case 'undelete':
      return purged ? PURGED_FOR_GOOD : change({ deleted: false });
    case 'purge':
      if (item.kind === 'dataset') return buildDatasetDeletionDrafts(record as DatasetRecord, true);
      return [
        ...change({ deleted: true }),
        ...('elements' in record ? [...iterateOwnedDatasets(view, record)] : []).flatMap((dataset) =>
          buildDatasetDeletionDrafts(dataset, true),
        ),
      ];
    case 'change_datatype':
      if ('elements' in record)
        return changeAllElements(view, record, (dataset) => changeDatatype(dataset, action, inspected));
      return changeDatatype(record, action, inspected);
    case 'change_dbkey': {
      const asBuild = ({ id, purged }: DatasetRecord): DraftLogEntry[] | string =>
        purged ? 'The dataset was purged.' : [{ type: 'dataset.updated', payload: { id, genomeBuild: action.dbkey } }];
      return 'elements' in record ? changeAllElements(view, record, asBuild) : asBuild(record);
    }
    case 'add_tags':
      return change({ tags: [...new Set([...(record.tags ?? []), ...action.tags])] });
    case 'remove_tags':
      return change({ tags: (record.tags ?? []).filter((tag) => !action.tags.includes(tag)) });
  }
}

function changeDatatype(
  record: DatasetRecord,
  { datatype }: { datatype: string },
  inspections: ReadonlyMap<string, RecomputedMetadata | string>,
): DraftLogEntry[] | string {
  const inspected = inspections.get(record.id);
  if (typeof inspected === 'string') return inspected;
  if (record.purged) return 'The dataset was purged.';
  if (datatype === 'auto' && inspected === undefined) {
    return 'The datatype could not be detected: the content is not on this node yet, or the request ran out of time. Try again with only this dataset.';
  }
  const extension = inspected?.extension ?? datatype;
  return [
    {
      type: 'dataset.updated',
      payload: { ...buildRecomputedMetadataFields(record, inspected), extension, id: record.id },
    },
  ];
}

/** Applies a change to all datasets of a collection or to none, because tools cannot use mixed datatypes. */
function changeAllElements(
  view: AccountView,
  record: CollectionRecord,
  change: (dataset: DatasetRecord) => DraftLogEntry[] | string,
): DraftLogEntry[] | string {
  const drafts: DraftLogEntry[] = [];
  for (const dataset of new Set(iterateCollectionDatasets(view, record))) {
    const one = change(dataset);
    if (typeof one === 'string') return `Element "${dataset.name}": ${one}`;
    drafts.push(...one);
  }
  return drafts;
}
