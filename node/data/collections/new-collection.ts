/** Validates the type and elements of a new collection before anything is written. No I/O. */
import type { AccountView, CollectionRecord } from '../../../protocol/account/records.js';
import { isSampleSheetType } from '../../toolbox/parameters/collection-type.js';
import { datasetErrors } from '../datasets/errors.js';
import { getPopulatedState, listPositionedCollectionElements } from './traversal.js';

export type NewCollectionElement = { identifier: string } /** `tags` are added to the dataset, or to its copy. */ & (
  | { dataset: string; tags?: readonly string[] }
  /** Id of an existing collection whose elements are reused. That collection is not changed. */
  | { collection: string }
  /** A new nested collection. `type` is its collection type, if the request specifies one. */
  | { elements: readonly NewCollectionElement[]; type?: string | undefined }
);

/** An element of a new collection, with references to existing collections replaced by their elements. */
export type ResolvedCollectionElement = { identifier: string } & (
  | { dataset: string; tags?: readonly string[] }
  | { elements: ResolvedCollectionElement[] }
);

export const COLLECTION_ELEMENTS_MAX = 10_000;
/** Maximum number of nesting levels in a collection type. */
export const COLLECTION_LEVELS_MAX = 4;
const RANKS = ['list', 'paired', 'paired_or_unpaired'] as const;

/**
 * Validates the requested elements against the collection type, and expands references to existing collections.
 * @throws `datasets/collection-type`, `datasets/bad-collection`, `datasets/collection-not-found`
 */
export function resolveNewElements(
  view: AccountView,
  type: string,
  elements: readonly NewCollectionElement[],
): ResolvedCollectionElement[] {
  return new ElementResolver(view).group(elements, splitCollectionType(type));
}

/**
 * Splits a collection type such as `list:paired` into its levels, outermost first.
 * @throws `datasets/collection-type`
 */
export function splitCollectionType(type: string): string[] {
  const ranks = type.split(':');
  const plain = isSampleSheetType(type) ? ranks.slice(1) : ranks;
  if (ranks.length > COLLECTION_LEVELS_MAX || !plain.every((rank) => (RANKS as readonly string[]).includes(rank))) {
    throw datasetErrors('collection-type', {
      type,
      ranks: [...RANKS, 'and sample_sheet (outermost level only)'].join(', '),
    });
  }
  return ranks;
}

/**
 * Returns the reason why datasets and empty inner lists with these identifier paths do not form a collection of the
 * type, or undefined if they do.
 */
export function findCollectionTypeMismatch(
  type: string,
  places: readonly (readonly string[])[],
  emptyLists: readonly { identifiers: readonly string[] }[] = [],
): string | undefined {
  const ranks = type.split(':');
  const emptyPlaces = emptyLists.map(({ identifiers }) => identifiers);
  const misplaced = emptyPlaces.find((place) => ranks[place.length] !== 'list');
  if (misplaced) return `"${misplaced.join('/')}" has no elements, but a ${type} collection has no list at that level`;
  const wrong = places.find((place) => place.length !== ranks.length);
  if (wrong !== undefined) {
    const levels = `${wrong.length} ${wrong.length === 1 ? 'level' : 'levels'}`;
    return `"${wrong.join('/')}" has ${levels}, but a ${type} collection has ${ranks.length}`;
  }
  const groups = new Map<string, { rank: string; names: Set<string> }>([
    ['[]', { rank: ranks[0] ?? '', names: new Set() }],
  ]);
  const seen = new Set<string>();
  for (const place of [...places, ...emptyPlaces]) {
    const own = JSON.stringify(place);
    if (seen.has(own)) return `two elements are named "${place.join('/')}"`;
    seen.add(own);
    for (const [depth, name] of place.entries()) {
      const key = JSON.stringify(place.slice(0, depth));
      const group = groups.get(key) ?? { rank: ranks[depth] ?? '', names: new Set() };
      groups.set(key, group);
      group.names.add(name);
    }
  }
  const filled = emptyPlaces.find((place) => groups.has(JSON.stringify(place)));
  if (filled) return `two elements are named "${filled.join('/')}"`;
  for (const { rank, names } of groups.values()) {
    const problem = namesProblem([...names], rank);
    if (problem !== undefined) return problem;
  }
  return undefined;
}

class ElementResolver {
  private count = 0;

  constructor(private readonly view: AccountView) {}

  group(elements: readonly NewCollectionElement[], ranks: readonly string[]): ResolvedCollectionElement[] {
    this.count += elements.length;
    if (this.count > COLLECTION_ELEMENTS_MAX)
      throw badCollection(`it would have more than ${COLLECTION_ELEMENTS_MAX} elements`);
    checkNames(
      elements.map(({ identifier }) => identifier),
      ranks[0] ?? '',
    );
    // A pair starts with its forward dataset, whatever the order in the request.
    const isSwapped = ranks[0]?.startsWith('paired') && elements[0]?.identifier === 'reverse';
    return (isSwapped ? [...elements].reverse() : elements).map((element) => this.one(element, ranks.slice(1)));
  }

  private one(element: NewCollectionElement, inner: readonly string[]): ResolvedCollectionElement {
    const { identifier } = element;
    const type = inner.join(':');
    if ('dataset' in element) {
      if (inner.length > 0) throw badCollection(`its element "${identifier}" must be a collection of type ${type}`);
      return element;
    }
    const actualType = 'collection' in element ? this.typeOf(element.collection) : element.type;
    if (inner.length === 0) throw badCollection(`its element "${identifier}" must be a dataset`);
    if (actualType !== undefined && actualType !== type) {
      throw badCollection(`its element "${identifier}" must be a collection of type ${type}, not ${actualType}`);
    }
    const elements = 'collection' in element ? getElementsForCopy(this.view, element.collection) : element.elements;
    return { identifier, elements: this.group(elements, inner) };
  }

  private typeOf(id: string): string {
    const record = this.view.get('collection', id);
    if (record === undefined) throw datasetErrors('collection-not-found', { id });
    return record.collectionType;
  }
}

/**
 * Returns an existing collection's elements in the form used by a creation request.
 * @throws `datasets/collection-not-found`, and the errors of `requirePopulated`
 */
export function getElementsForCopy(view: AccountView, id: string): NewCollectionElement[] {
  const record = view.get('collection', id);
  if (record === undefined) throw datasetErrors('collection-not-found', { id });
  requirePopulated(view, record);
  return listPositionedCollectionElements(view, record).flatMap(
    ({ identifier, dataset, collection }): NewCollectionElement[] => {
      if (dataset) return [{ identifier, dataset: dataset.id }];
      return collection ? [{ identifier, collection: collection.id }] : [];
    },
  );
}

/**
 * Checks that all elements of a collection are known. A copy of only some would pass for the complete collection.
 * @throws `datasets/not-populated`, `datasets/bad-collection`
 */
export function requirePopulated(view: AccountView, record: CollectionRecord): void {
  const { is } = getPopulatedState(view, record);
  if (is === 'new') throw datasetErrors('not-populated', { name: record.name });
  if (is === 'failed')
    throw badCollection(
      `"${record.name}" is incomplete: its job failed, or parts of it have not reached this node yet`,
    );
}

function checkNames(identifiers: readonly string[], rank: string): void {
  const problem = namesProblem(identifiers, rank);
  if (problem !== undefined) throw badCollection(problem);
}

function namesProblem(identifiers: readonly string[], rank: string): string | undefined {
  if (new Set(identifiers).size !== identifiers.length) return 'two elements have the same identifier';
  if (identifiers.some((identifier) => identifier.trim() === '')) return 'an element has no identifier';
  const names = identifiers.slice().sort().join();
  const isPair = names === 'forward,reverse';
  if (rank === 'paired' && !isPair) return 'a pair must have exactly the elements "forward" and "reverse"';
  if (rank === 'paired_or_unpaired' && !isPair && names !== 'unpaired') {
    return 'it must have either the elements "forward" and "reverse", or the single element "unpaired"';
  }
  return undefined;
}

function badCollection(reason: string) {
  return datasetErrors('bad-collection', { reason });
}
