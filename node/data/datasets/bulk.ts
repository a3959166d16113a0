/** Changes of many items at once: for each the entries that make it, or why it cannot be made. Pure. */

import type { Inspected } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord, DatasetRecord } from '../../../protocol/account/records.js';
import type { Step } from '../bulk/plan.js';
import { datasetsIn } from '../collections/places.js';
import { seenFields } from './looks.js';

export type BulkOperation =
  | { operation: 'hide' | 'unhide' | 'delete' | 'undelete' | 'purge' }
  | { operation: 'change_datatype'; datatype: string }
  | { operation: 'change_dbkey'; dbkey: string }
  | { operation: 'add_tags' | 'remove_tags'; tags: readonly string[] };

export interface BulkResult {
  successes: number;
  errors: { item: { kind: 'dataset' | 'collection'; id: string }; message: string }[];
}

export interface ItemRef {
  kind: 'dataset' | 'collection';
  id: string;
}

export function deletion(record: DatasetRecord, purge: boolean): Draft[] {
  const drafts: Draft[] = [];
  if (!record.deleted) drafts.push({ type: 'dataset.updated', payload: { id: record.id, deleted: true } });
  if (purge && !record.purged) drafts.push({ type: 'dataset.purged', payload: { id: record.id } });
  return drafts;
}

/** The steps of a plan. `errors` gets the items that fail. */
export function* bulkSteps(
  view: AccountView,
  { history, items, action }: { history: string; items: readonly ItemRef[]; action: BulkOperation },
  seen: ReadonlyMap<string, Inspected | string>,
  errors: BulkResult['errors'],
): Iterable<Step | undefined> {
  const tags = 'tags' in action ? [...action.tags] : undefined;
  const retag = tags && (action.operation === 'add_tags' ? { add: tags, remove: [] } : { add: [], remove: tags });
  const isDeep = ['purge', 'change_datatype', 'change_dbkey'].includes(action.operation);
  for (const item of items) {
    const collection = isDeep && item.kind === 'collection' ? view.get('collection', item.id) : undefined;
    // Its elements are read one by one here, and found in memory below.
    if (collection) for (const _ of datasetsIn(view, collection)) yield;
    const outcome = bulkDrafts(view, history, item, action, seen);
    if (typeof outcome === 'string') errors.push({ item, message: outcome });
    if (typeof outcome === 'string' || outcome.length === 0) yield;
    else for (const draft of outcome) yield { ...draft, retag };
  }
}

/** The entries, or why not. */
export function bulkDrafts(
  view: AccountView,
  history: string,
  item: ItemRef,
  action: BulkOperation,
  /** What looking at the bytes of each dataset gave; a text: why it cannot be changed. */
  seen: ReadonlyMap<string, Inspected | string>,
): Draft[] | string {
  const record = view.get(item.kind, item.id);
  if (record === undefined || record.history !== history) return 'It is not in this history.';
  const change = (fields: JsonObject): Draft[] => [
    { type: item.kind === 'dataset' ? 'dataset.updated' : 'collection.updated', payload: { id: item.id, ...fields } },
  ];
  const purged = 'purged' in record && record.purged;
  switch (action.operation) {
    case 'hide':
      return change({ visible: false });
    case 'unhide':
      return change({ visible: true });
    case 'delete':
      return change({ deleted: true });
    case 'undelete':
      return purged ? 'It was purged and cannot be undeleted.' : change({ deleted: false });
    case 'purge':
      if (item.kind === 'dataset') return deletion(record as DatasetRecord, true);
      return [
        ...change({ deleted: true }),
        ...('elements' in record ? [...datasetsIn(view, record)] : []).flatMap((dataset) => deletion(dataset, true)),
      ];
    case 'change_datatype':
      if ('elements' in record) return ofElements(view, record, (dataset) => asDatatype(dataset, action, seen));
      return asDatatype(record, action, seen);
    case 'change_dbkey': {
      const asBuild = ({ id, purged }: DatasetRecord): Draft[] | string =>
        purged ? 'It was purged.' : [{ type: 'dataset.updated', payload: { id, genomeBuild: action.dbkey } }];
      return 'elements' in record ? ofElements(view, record, asBuild) : asBuild(record);
    }
    case 'add_tags':
      return change({ tags: [...new Set([...(record.tags ?? []), ...action.tags])] });
    case 'remove_tags':
      return change({ tags: (record.tags ?? []).filter((tag) => !action.tags.includes(tag)) });
  }
}

function asDatatype(
  record: DatasetRecord,
  { datatype }: { datatype: string },
  looks: ReadonlyMap<string, Inspected | string>,
): Draft[] | string {
  const seen = looks.get(record.id);
  if (typeof seen === 'string') return seen;
  if (record.purged) return 'It was purged.';
  if (datatype === 'auto' && seen === undefined) {
    return 'Its bytes are not here now, or there was no time to look at them. Try again with this one alone.';
  }
  const extension = seen?.extension ?? datatype;
  return [{ type: 'dataset.updated', payload: { ...seenFields(record, seen), extension, id: record.id } }];
}

/** All of them or none: a collection of two datatypes is of use to no tool. */
function ofElements(
  view: AccountView,
  record: CollectionRecord,
  change: (dataset: DatasetRecord) => Draft[] | string,
): Draft[] | string {
  const drafts: Draft[] = [];
  for (const dataset of new Set(datasetsIn(view, record))) {
    const one = change(dataset);
    if (typeof one === 'string') return `Its element "${dataset.name}": ${one}`;
    drafts.push(...one);
  }
  return drafts;
}
