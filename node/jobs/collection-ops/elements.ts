/** Input and result types of collection operations. Operations only rearrange datasets; they never copy content. */

import type { JsonValue } from '../../../protocol/account/entry.js';
import {
  type AccountView,
  type CollectionRecord,
  type DatasetRecord,
  getDatasetContent,
  type JobRecord,
} from '../../../protocol/account/records.js';
import type { SampleSheetCell } from '../../data/collections/sample-sheet-columns.js';
import { COLLECTION_NESTING_MAX, listPositionedCollectionElements } from '../../data/collections/traversal.js';
import { normalizeTag } from '../../data/datasets/tag-text.js';
import { isObject, parseDataReferences } from '../../toolbox/parameters/data-reference.js';
import { collectionOpErrors } from './errors.js';

const IDENTIFIER_CHARS_MAX = 1024;
const TAG_CHARS_MAX = 255;
export const TAGS_MAX = 200;

interface ElementBase {
  identifier: string;
  /** The element's values in its sample sheet. */
  row?: SampleSheetCell[] | undefined;
}

export interface CollectionOpLeafElement extends ElementBase {
  dataset: DatasetRecord;
  /** Tags that replace the dataset's own tags. */
  tags?: readonly string[];
  /** A note to put before the copy's Info. */
  note?: string;
}

export type CollectionOpElement =
  CollectionOpLeafElement | (ElementBase & { elements: readonly CollectionOpElement[] });

/** The collections and datasets that an operation produces, by output name. */
export interface CollectionOpResult {
  collections?: Record<string, readonly CollectionOpElement[]>;
  datasets?: Record<string, { dataset: DatasetRecord; name?: string }>;
}

export type CollectionOpRequest = Pick<JobRecord, 'params' | 'inputs'>;

/** The downloads and conversions that an operation reads instead of its input datasets, by the input's id. */
export type InputSubstitutes = ReadonlyMap<string, DatasetRecord>;

/** Gives a collection operation access to its job's parameters, datasets and collections. */
export class CollectionOpInputs {
  constructor(
    private readonly view: AccountView,
    private readonly job: CollectionOpRequest,
    private readonly texts: ReadonlyMap<string, string>,
    private readonly substitutes?: InputSubstitutes,
  ) {}

  /** Returns the elements of the collection passed as the parameter `path`, such as `inputs_0|input`. */
  elements(path: string): readonly CollectionOpElement[] {
    const record = this.collection(path);
    if (record === undefined) throw invalidCollectionOpError(`no collection was selected for the input "${path}"`);
    return this.readElements(record, 0);
  }

  collection(path: string): CollectionRecord | undefined {
    const [given] = this.job.inputs[path] ?? [];
    return given?.kind === 'collection' ? this.view.get('collection', given.id) : undefined;
  }

  dataset(path: string): DatasetRecord | undefined {
    const [given] = this.job.inputs[path] ?? [];
    return given?.kind === 'dataset' ? this.view.get('dataset', given.id) : undefined;
  }

  /**
   * Returns the dataset passed as the parameter `path`.
   * @throws `operations/impossible` if there is none
   */
  needed(path: string): DatasetRecord {
    const found = this.dataset(path);
    if (found === undefined) throw invalidCollectionOpError(`no dataset was selected for the input "${path}"`);
    return found;
  }

  /** Returns the input dataset's element identifier if it came from a collection, or else its name. */
  identifier(path: string): string {
    const read = parseDataReferences(this.value(...path.split('|')));
    const [reference] = 'references' in read ? read.references : [];
    return reference?.elementIdentifier ?? this.needed(path).name;
  }

  content(dataset: DatasetRecord) {
    return getDatasetContent(this.view, dataset);
  }

  /** Returns the parameter value at a path of names. A repeat block is addressed by an index suffix (`inputs_0`). */
  value(...names: readonly string[]): JsonValue {
    let found: JsonValue = this.job.params;
    for (const name of names) {
      const place = /^(.+)_(\d+)$/.exec(name);
      const held: JsonValue | undefined = isObject(found) ? found[name] : undefined;
      const repeat: JsonValue | undefined = isObject(found) && place?.[1] ? found[place[1]] : undefined;
      found = held ?? (Array.isArray(repeat) ? repeat[Number(place?.[2])] : undefined) ?? null;
    }
    return found;
  }

  text(...names: readonly string[]): string {
    const value = this.value(...names);
    return value === null || typeof value === 'object' ? '' : String(value);
  }

  /** Returns the number of blocks in a repeat parameter. */
  count(name: string): number {
    const value = this.value(name);
    return Array.isArray(value) ? value.length : 0;
  }

  bytesOf(dataset: DatasetRecord): string {
    this.fetched(dataset);
    return this.texts.get(dataset.id) ?? '';
  }

  /**
   * Returns the dataset that holds this one's content: itself, or the download of a deferred dataset.
   * @throws `operations/impossible` if there is no download, so that an absent file is never taken for an empty one
   */
  fetched(dataset: DatasetRecord): DatasetRecord {
    const source = this.content(dataset)?.deferred ? this.substitutes?.get(dataset.id) : dataset;
    if (source === undefined) throw invalidCollectionOpError(`"${dataset.name}" is deferred and was not downloaded`);
    return source;
  }

  private readElements(record: CollectionRecord, depth: number): CollectionOpElement[] {
    return listPositionedCollectionElements(this.view, record).map(
      ({ identifier, dataset, collection }): CollectionOpElement => {
        const row = record.sheet?.rows[identifier];
        if (dataset) return { identifier, row, dataset };
        if (collection && depth < COLLECTION_NESTING_MAX)
          return { identifier, row, elements: this.readElements(collection, depth + 1) };
        throw invalidCollectionOpError(`the element "${identifier}" is missing`);
      },
    );
  }
}

export function invalidCollectionOpError(reason: string) {
  return collectionOpErrors('impossible', { reason });
}

/** Returns the datasets at all nesting levels, in order. */
export function collectLeafDatasets(elements: readonly CollectionOpElement[]): DatasetRecord[] {
  return elements.flatMap((one) => ('dataset' in one ? [one.dataset] : collectLeafDatasets(one.elements)));
}

/** Creates a lookup by identifier that compares in Unicode NFC, because macOS stores accents in file names apart. */
export function createElementLookup(
  elements: readonly CollectionOpElement[],
): (identifier: string) => CollectionOpElement | undefined {
  const exact = new Map(elements.map((one) => [one.identifier, one]));
  const composed = new Map(elements.map((one) => [one.identifier.normalize(), one]));
  return (identifier) => exact.get(identifier) ?? composed.get(identifier.normalize());
}

/** @throws `operations/impossible` if an element identifier is empty, too long, or not unique in its list */
export function assertValidElementIdentifiers(elements: readonly CollectionOpElement[]): void {
  const seen = new Set<string>();
  for (const one of elements) {
    if (one.identifier.trim() === '') throw invalidCollectionOpError('an element would have no identifier');
    if (one.identifier.length > IDENTIFIER_CHARS_MAX) {
      throw invalidCollectionOpError(
        `the identifier "${one.identifier.slice(0, 40)}…" has more than ${IDENTIFIER_CHARS_MAX} characters`,
      );
    }
    if (seen.has(one.identifier))
      throw invalidCollectionOpError(`two elements would have the identifier "${one.identifier}"`);
    seen.add(one.identifier);
    if ('elements' in one) assertValidElementIdentifiers(one.elements);
  }
}

/** A stable sort as in Python, which orders texts by code points where JavaScript compares UTF-16 units. */
export function sortByKeyLikePython<T>(items: readonly T[], keyOf: (item: T) => string | number | bigint): T[] {
  const keyed = items.map((item) => {
    const key = keyOf(item);
    return { item, key: typeof key === 'string' ? key.replace(/[\ud800-\udbff]/g, '\uffff$&') : key };
  });
  return keyed.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0)).map(({ item }) => item);
}

/**
 * Parses tags from table cells, splitting at commas and semicolons as Galaxy does.
 * @throws `operations/impossible`
 */
export function parseTagCells(cells: readonly string[]): string[] {
  const written = new Set(cells.flatMap((cell) => cell.match(/[^,;]+/g) ?? []));
  if (written.size > TAGS_MAX) throw invalidCollectionOpError(`a dataset would have more than ${TAGS_MAX} tags`);
  const tags = new Set(Array.from(written, (tag) => normalizeTag(tag).slice(0, TAG_CHARS_MAX)));
  tags.delete('');
  // Galaxy lists tags in the order of their displayed form.
  return sortByKeyLikePython([...tags], (tag) => tag.replace(/^name:/, '#'));
}

/** Renames elements, and also the references to them in the `element_identifier` columns of their sample sheet. */
export function renameElements(
  inputs: CollectionOpInputs,
  path: string,
  nameOf: (identifier: string, index: number) => string,
): CollectionOpElement[] {
  const elements = inputs.elements(path);
  const columns = inputs.collection(path)?.sheet?.columns ?? [];
  const names = new Map<SampleSheetCell, string>(
    elements.map(({ identifier }, index) => [identifier, nameOf(identifier, index)]),
  );
  return elements.map((one) => ({
    ...one,
    identifier: names.get(one.identifier) ?? '',
    row: one.row?.map((value, at) =>
      columns[at]?.type === 'element_identifier' ? (names.get(value) ?? value) : value,
    ),
  }));
}
