/** Collection operations that filter or sort elements. */
import type { DatasetRecord } from '../../../protocol/account/records.js';
import {
  type CollectionOpElement,
  type CollectionOpInputs,
  type CollectionOpResult,
  collectLeafDatasets,
  createElementLookup,
  invalidCollectionOpError,
  sortByKeyLikePython,
} from './elements.js';
import { readNameList, toComparableName } from './name-file.js';

type DatasetPredicate = (dataset: DatasetRecord, inputs: CollectionOpInputs) => boolean;

/** Creates a filter operation. A pair passes if both datasets do. With a `replacement`, no element is removed. */
export function createCollectionFilterOperation(
  keeps: DatasetPredicate,
  { replacesInPairs = false } = {},
): (inputs: CollectionOpInputs) => CollectionOpResult {
  return (inputs) => {
    const elements = inputs.elements('input');
    const replacement = inputs.dataset('replacement');
    const isKept = (one: CollectionOpElement) => collectLeafDatasets([one]).every((dataset) => keeps(dataset, inputs));
    if (replacement === undefined) return { collections: { output: elements.filter(isKept) } };
    const replaced = (one: CollectionOpElement): CollectionOpElement => {
      if ('dataset' in one) return isKept(one) ? one : { ...one, dataset: replacement, tags: one.dataset.tags ?? [] };
      if (!replacesInPairs)
        throw invalidCollectionOpError('a replacement works only in a plain list, and this is a list of pairs');
      return { ...one, elements: one.elements.map(replaced) };
    };
    return { collections: { output: elements.map(replaced) } };
  };
}

export const isSuccessfulDataset: DatasetPredicate = (dataset, inputs) => {
  const state = inputs.content(dataset)?.state;
  return state === 'ok' || state === 'empty';
};

/** Whether a dataset has any data. Very small compressed files may be empty, so their decompressed text is checked. */
export const isNonEmptyDataset: DatasetPredicate = (dataset, inputs) => {
  const source = inputs.fetched(dataset);
  const size = inputs.content(source)?.size ?? 0;
  return size > 0 && (!mayBeEmptyCompressedFile(source, size) || inputs.bytesOf(dataset).length > 0);
};

const EMPTY_COMPRESSED_BYTES_MAX = 128;

export function mayBeEmptyCompressedFile({ extension }: Pick<DatasetRecord, 'extension'>, size: number): boolean {
  return size > 0 && size <= EMPTY_COMPRESSED_BYTES_MAX && /(?:gz|bz2|bgzip)$/.test(extension);
}

/** Whether the dataset is the null placeholder that a skipped workflow step produces. */
export function isNullDataset(dataset: DatasetRecord, inputs: CollectionOpInputs): boolean {
  const content = inputs.content(dataset);
  if (content?.state === 'discarded') return true;
  return dataset.extension === 'expression.json' && inputs.bytesOf(dataset).trim() === 'null';
}

export const NULL_DATASET_BYTES_MAX = 16;

/**
 * Removes or replaces null elements. Unlike Galaxy, allows a replacement within pairs, for compatibility with release
 * 0.2.0.
 */
export function filterNull(inputs: CollectionOpInputs): CollectionOpResult {
  return createCollectionFilterOperation((dataset) => !isNullDataset(dataset, inputs), { replacesInPairs: true })(
    inputs,
  );
}

export function sortCollection(inputs: CollectionOpInputs): CollectionOpResult {
  const elements = inputs.elements('input');
  const how = inputs.text('sort_type', 'sort_type');
  if (how === 'file')
    return { collections: { output: inOrderOf(readNameList(inputs, 'sort_type|sort_file', elements), elements) } };
  const sorted = sortByKeyLikePython(elements, ({ identifier }) =>
    how === 'numeric' ? numberIn(identifier) : identifier.normalize(),
  );
  return { collections: { output: sorted } };
}

function numberIn(identifier: string): bigint {
  const digits = identifier.replace(/\D/g, '');
  if (digits === '') throw invalidCollectionOpError(`the element "${identifier}" has no number to sort by`);
  return BigInt(digits);
}

function inOrderOf(names: readonly string[], elements: readonly CollectionOpElement[]): CollectionOpElement[] {
  if (names.length !== elements.length) {
    throw invalidCollectionOpError(
      `the number of lines in the file (${names.length}) differs from the number of elements (${elements.length})`,
    );
  }
  const byName = new Map(elements.map((one) => [toComparableName(one.identifier), one]));
  return names.map((name) => {
    const found = byName.get(name);
    if (found === undefined)
      throw invalidCollectionOpError(`the file lists "${name}", but the collection has no such element`);
    return found;
  });
}

/** Reduces two collections to the identifiers that they have in common, in the order of the first. */
export function harmonizeCollections(inputs: CollectionOpInputs): CollectionOpResult {
  const first = inputs.elements('input1');
  const second = inputs.collection('input2') ? inputs.elements('input2') : first;
  const findOther = createElementLookup(second);
  const common = first.filter(({ identifier }) => findOther(identifier));
  return {
    collections: { output1: common, output2: common.flatMap(({ identifier }) => findOther(identifier) ?? []) },
  };
}
