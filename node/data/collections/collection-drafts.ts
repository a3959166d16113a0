/** Builds the log entries for the elements of a new or copied collection, at any nesting depth. No I/O. */

import { createDraftEntry, type LogEntryPayload, type SampleSheet } from '../../../protocol/account/entries.js';
import type { DraftLogEntry, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { deriveEntityId } from '../../../protocol/wire/ids.js';
import { getJsonByteLength } from '../datasets/outcome-size.js';
import { LIST_IN_ACCOUNT_LOG_ENTRY_BYTES_MAX, splitToFitLogEntries } from '../datasets/portions.js';
import { COLLECTION_NESTING_MAX, listPositionedCollectionElements } from './traversal.js';

/** Maximum number of elements in one log entry, as allowed by the schemas in entries.ts. */
const ELEMENTS_PER_PART = 1000;
const ROWS_PER_PART = 1000;
/** Lowest precedence, for elements known when the collection is created: a job's later elements override them. */
const AT_CREATION = { epoch: 0, attempt: 0 };

interface Item {
  kind: 'dataset' | 'collection';
  id: string;
}

/**
 * The elements at one nesting level of a collection. `inner` is a nested collection, possibly empty, that is created
 * along with it; `fields` are added to the nested collection's entry.
 */
export type CollectionElementTree = ({ identifier: string } & (
  | Item
  | { inner: CollectionElementTree; fields?: JsonObject }
))[];

/** A collection element with its path of identifiers, from the outermost list down to the element. */
export interface CollectionElementWithPath extends Item {
  identifiers: readonly string[];
}

const EMPTY_LIST = 'empty list';

/** Returns the placeholder element for an empty nested list. */
export function createEmptyListElement({
  identifiers,
}: Pick<CollectionElementWithPath, 'identifiers'>): CollectionElementWithPath {
  return { identifiers, kind: 'collection', id: EMPTY_LIST };
}

/** Fields shared by a collection and its nested collections. `collectionType` is shortened at each level. */
export interface InheritedCollectionFields {
  history: string;
  hid: number;
  createdAt: number;
  job?: string;
  collectionType: string;
}

/** Builds the `collection.created` entry, followed by separate row entries if the sample sheet is too large for it. */
export function buildNewCollectionDrafts(created: LogEntryPayload<'collection.created'>): DraftLogEntry[] {
  const { id, sheet } = created;
  if (sheet === undefined || getJsonByteLength(sheet) <= LIST_IN_ACCOUNT_LOG_ENTRY_BYTES_MAX)
    return [createDraftEntry('collection.created', created)];
  const rowCount = Object.keys(sheet.rows).length;
  return [
    createDraftEntry('collection.created', { ...created, sheet: { ...sheet, rows: {} }, rowCount }),
    ...buildSampleSheetRowLogEntries(id, sheet.rows),
  ];
}

/** Splits the rows of a sample sheet into entries small enough for the account log. */
export function buildSampleSheetRowLogEntries(id: string, byIdentifier: SampleSheet['rows']): DraftLogEntry[] {
  const rows = Object.entries(byIdentifier).map(([identifier, values]) => ({ identifier, values }));
  return splitToFitLogEntries(rows, ROWS_PER_PART).map((portion, part) =>
    createDraftEntry('collection.rows', { id, part, rows: portion }),
  );
}

/** Builds the entries for a collection's elements and nested collections, each small enough for the account log. */
export function buildElementTreeDrafts(
  id: string,
  level: CollectionElementTree,
  base: InheritedCollectionFields,
  precedence: JsonObject = AT_CREATION,
): DraftLogEntry[] {
  return [...generateElementTreeDrafts(id, level, base, precedence)];
}

/** Lazily generates the log entries for a collection's elements and nested collections. */
export function* generateElementTreeDrafts(
  id: string,
  level: CollectionElementTree,
  base: InheritedCollectionFields,
  precedence: JsonObject = AT_CREATION,
): Iterable<DraftLogEntry> {
  const inner = { ...base, collectionType: base.collectionType.split(':').slice(1).join(':') || 'list' };
  const elements: JsonValue[] = [];
  for (const one of level) {
    const { identifier } = one;
    if ('kind' in one) {
      elements.push({ identifier, kind: one.kind, id: one.id });
      continue;
    }
    const innerId = deriveNestedCollectionId(id, identifier);
    yield {
      type: 'collection.created',
      payload: { ...inner, ...one.fields, id: innerId, name: identifier, elements: [], parent: id },
    };
    yield* generateElementTreeDrafts(innerId, one.inner, inner, precedence);
    elements.push({ identifier, kind: 'collection', id: innerId });
  }
  yield* buildElementDrafts(id, elements, precedence);
}

export function deriveNestedCollectionId(parent: string, identifier: string): string {
  return deriveEntityId(parent, `inner/${identifier}`);
}

/** Splits elements into `collection.elements` entries. Returns at least one, so an empty collection is recorded too. */
export function buildElementDrafts(
  id: string,
  elements: readonly JsonValue[],
  precedence: JsonObject,
): DraftLogEntry[] {
  const parts = splitToFitLogEntries(elements, ELEMENTS_PER_PART);
  return (parts.length > 0 ? parts : [[]]).map((portion, part) => ({
    type: 'collection.elements',
    payload: { id, part, ...precedence, elements: portion },
  }));
}

/**
 * Builds the nested element tree from identifier paths. Nested lists come first, in order of first appearance. If two
 * elements have the same path, the last one wins.
 */
export function buildElementTree(members: readonly CollectionElementWithPath[]): CollectionElementTree {
  const lists = new Map<string, CollectionElementWithPath[]>();
  const items = new Map<string, Item>();
  for (const { identifiers, kind, id } of members) {
    const [identifier = '', ...rest] = identifiers;
    if (rest.length === 0 && id === EMPTY_LIST) {
      lists.set(identifier, []);
      continue;
    }
    if (rest.length === 0) {
      items.set(identifier, { kind, id });
      continue;
    }
    const list = lists.get(identifier) ?? [];
    lists.set(identifier, list);
    list.push({ identifiers: rest, kind, id });
  }
  return [
    ...Array.from(lists, ([identifier, list]) => ({ identifier, inner: buildElementTree(list) })),
    ...Array.from(items, ([identifier, item]) => ({ identifier, ...item })),
  ];
}

/** Returns a collection's element tree with each dataset replaced, or undefined if one has no replacement. */
export function mapCollectionDatasets(
  view: AccountView,
  record: CollectionRecord,
  replace: (dataset: string) => string | undefined,
  depth = 0,
): CollectionElementTree | undefined {
  const level: CollectionElementTree = [];
  for (const { identifier, dataset, collection } of listPositionedCollectionElements(view, record)) {
    const other = dataset && replace(dataset.id);
    const inner =
      collection && depth < COLLECTION_NESTING_MAX
        ? mapCollectionDatasets(view, collection, replace, depth + 1)
        : undefined;
    if (other !== undefined) level.push({ identifier, kind: 'dataset', id: other });
    else if (inner) level.push({ identifier, inner });
    else return undefined;
  }
  return level;
}
