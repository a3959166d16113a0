/** The entries that say what is in a collection, however deep: one that a user or a job makes, and a copy. Pure. */

import { draftOf, type EntryPayload, type SampleSheet } from '../../../protocol/account/entries.js';
import type { Draft, JsonObject, JsonValue } from '../../../protocol/account/entry.js';
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { derivedId } from '../../../protocol/wire/ids.js';
import { jsonBytes } from '../datasets/outcome-size.js';
import { ENTRY_BYTES, portions } from '../datasets/portions.js';
import { NESTING_MAX, placesIn } from './places.js';

/** As many as the schemas of entries.ts take. */
const ELEMENTS_PER_PART = 1000;
const ROWS_PER_PART = 1000;
/** Elements that are known when their collection is made: whatever a job says later stands above them. */
const AT_CREATION = { epoch: 0, attempt: 0 };

interface Item {
  kind: 'dataset' | 'collection';
  id: string;
}

/** `inner`: a collection that is made with this one; it may be empty. `fields` are added to its entry. */
export type Level = ({ identifier: string } & (Item | { inner: Level; fields?: JsonObject }))[];

/** A thing by its names from the outermost list to its own. */
export interface Member extends Item {
  identifiers: readonly string[];
}

const EMPTY_LIST = 'empty list';

/** The member for an inner list without elements. */
export function emptyList({ identifiers }: Pick<Member, 'identifiers'>): Member {
  return { identifiers, kind: 'collection', id: EMPTY_LIST };
}

/** What a collection and those in it have in common, but for their own part of the type. */
export interface LevelBase {
  history: string;
  hid: number;
  createdAt: number;
  job?: string;
  collectionType: string;
}

/** The `collection.created` entry, followed by the rows of a sample sheet that is too large for it. */
export function creationDrafts(created: EntryPayload<'collection.created'>): Draft[] {
  const { id, sheet } = created;
  if (sheet === undefined || jsonBytes(sheet) <= ENTRY_BYTES) return [draftOf('collection.created', created)];
  const rowCount = Object.keys(sheet.rows).length;
  return [
    draftOf('collection.created', { ...created, sheet: { ...sheet, rows: {} }, rowCount }),
    ...rowDrafts(id, sheet.rows),
  ];
}

/** The rows of a sample sheet, in entries small enough for the log. */
export function rowDrafts(id: string, byIdentifier: SampleSheet['rows']): Draft[] {
  const rows = Object.entries(byIdentifier).map(([identifier, values]) => ({ identifier, values }));
  return portions(rows, ROWS_PER_PART).map((portion, part) => draftOf('collection.rows', { id, part, rows: portion }));
}

/** The elements, in entries small enough for the log, and the collections among them. */
export function levelDrafts(id: string, level: Level, base: LevelBase, made: JsonObject = AT_CREATION): Draft[] {
  return [...levelSteps(id, level, base, made)];
}

/** The same, each made when it is asked for. */
export function* levelSteps(
  id: string,
  level: Level,
  base: LevelBase,
  made: JsonObject = AT_CREATION,
): Iterable<Draft> {
  const inner = { ...base, collectionType: base.collectionType.split(':').slice(1).join(':') || 'list' };
  const elements: JsonValue[] = [];
  for (const one of level) {
    const { identifier } = one;
    if ('kind' in one) {
      elements.push({ identifier, kind: one.kind, id: one.id });
      continue;
    }
    const innerId = innerCollectionId(id, identifier);
    yield {
      type: 'collection.created',
      payload: { ...inner, ...one.fields, id: innerId, name: identifier, elements: [], parent: id },
    };
    yield* levelSteps(innerId, one.inner, inner, made);
    elements.push({ identifier, kind: 'collection', id: innerId });
  }
  yield* elementDrafts(id, elements, made);
}

export function innerCollectionId(parent: string, identifier: string): string {
  return derivedId(parent, `inner/${identifier}`);
}

/** At least one part, so that "there is nothing in it" is said too. */
export function elementDrafts(id: string, elements: readonly JsonValue[], made: JsonObject): Draft[] {
  const parts = portions(elements, ELEMENTS_PER_PART);
  return (parts.length > 0 ? parts : [[]]).map((portion, part) => ({
    type: 'collection.elements',
    payload: { id, part, ...made, elements: portion },
  }));
}

/** Lists come first, each where the first of its members stands; of two with the same names the last stays. */
export function levelFrom(members: readonly Member[]): Level {
  const lists = new Map<string, Member[]>();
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
    ...Array.from(lists, ([identifier, list]) => ({ identifier, inner: levelFrom(list) })),
    ...Array.from(items, ([identifier, item]) => ({ identifier, ...item })),
  ];
}

/** What is in a collection, with other datasets in its places; undefined when one of them has none. */
export function levelOf(
  view: AccountView,
  record: CollectionRecord,
  instead: (dataset: string) => string | undefined,
  depth = 0,
): Level | undefined {
  const level: Level = [];
  for (const { identifier, dataset, collection } of placesIn(view, record)) {
    const other = dataset && instead(dataset.id);
    const inner = collection && depth < NESTING_MAX ? levelOf(view, collection, instead, depth + 1) : undefined;
    if (other !== undefined) level.push({ identifier, kind: 'dataset', id: other });
    else if (inner) level.push({ identifier, inner });
    else return undefined;
  }
  return level;
}
