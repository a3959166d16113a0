/** Collection operations that restructure collections, such as zip, flatten and merge. */
import { sampleSheetToListType } from '../../toolbox/parameters/collection-type.js';
import {
  type CollectionOpElement,
  type CollectionOpInputs,
  type CollectionOpResult,
  createElementLookup,
  invalidCollectionOpError,
  renameElements,
} from './elements.js';

/** Maximum number of elements that a duplication or cross product may create. */
const COPIES_MAX = 10_000;

export function zipIntoPair(inputs: CollectionOpInputs): CollectionOpResult {
  const output = (['forward', 'reverse'] as const).map((identifier) => ({
    identifier,
    dataset: inputs.needed(`input_${identifier}`),
  }));
  return { collections: { output } };
}

export function unzipPair(inputs: CollectionOpInputs): CollectionOpResult {
  const elements = inputs.elements('input');
  const named = (identifier: string) => {
    const found = elements.find((one) => one.identifier === identifier);
    if (found === undefined || !('dataset' in found))
      throw invalidCollectionOpError(`the pair has no "${identifier}" dataset`);
    return { dataset: found.dataset };
  };
  return { datasets: { forward: named('forward'), reverse: named('reverse') } };
}

export function flattenCollection(inputs: CollectionOpInputs): CollectionOpResult {
  const separator = inputs.text('join_identifier') || '_';
  const flat = (elements: readonly CollectionOpElement[], above: string): CollectionOpElement[] =>
    elements.flatMap((one) => {
      const identifier = `${above}${one.identifier}`;
      return 'dataset' in one ? [{ ...one, identifier }] : flat(one.elements, `${identifier}${separator}`);
    });
  return { collections: { output: flat(inputs.elements('input'), '') } };
}

export function nestCollection(inputs: CollectionOpInputs): CollectionOpResult {
  const output = inputs.elements('input').map((one) => ({ identifier: one.identifier, elements: [one] }));
  return { collections: { output } };
}

/** Converts a sample sheet to a list. Only the collection type changes (see output-type.ts). */
export function convertSampleSheetToList(inputs: CollectionOpInputs): CollectionOpResult {
  return { collections: { output: inputs.elements('input') } };
}

export function mergeCollections(inputs: CollectionOpInputs): CollectionOpResult {
  const rule = inputs.text('advanced', 'conflict', 'duplicate_options') || 'keep_first';
  const pattern = inputs.text('advanced', 'conflict', 'suffix_pattern');
  const paths = Array.from({ length: inputs.count('inputs') }, (_, index) => `inputs_${index}|input`);
  const lists = paths.map((path) => inputs.elements(path));
  const types = paths.map((path) => sampleSheetToListType(inputs.collection(path)?.collectionType ?? ''));
  const fits = (type: string) =>
    type === types[0] || `${type}_or_unpaired` === types[0] || (type === 'paired' && types[0] === 'list');
  const other = types.find((type, index) => !fits(type) && lists[index]?.length);
  if (other !== undefined) throw invalidCollectionOpError(`a ${other} cannot be merged into a ${types[0]}`);
  /** Identifier in Unicode NFC → the index of the first list that contains it, and the number of lists that do. */
  const names = new Map<string, { first: number; count: number }>();
  for (const [index, list] of lists.entries()) {
    for (const { identifier } of list) {
      const known = names.get(identifier.normalize());
      if (known && rule === 'fail')
        throw invalidCollectionOpError(`the identifier "${identifier}" occurs in more than one of the collections`);
      names.set(identifier.normalize(), known ? { ...known, count: known.count + 1 } : { first: index, count: 1 });
    }
  }
  const merged = new Map<string, CollectionOpElement>();
  for (const [index, path] of paths.entries()) {
    const suffixed = (identifier: string) => {
      const { first, count } = names.get(identifier.normalize()) ?? { first: index, count: 1 };
      const hasSuffix =
        rule === 'suffix_every' ||
        (count > 1 && (rule === 'suffix_conflict' || (rule === 'suffix_conflict_rest' && first !== index)));
      return hasSuffix ? identifier + pattern.replaceAll('#', String(index + 1)) : identifier;
    };
    for (const element of renameElements(inputs, path, suffixed)) {
      const key = element.identifier.normalize();
      if (rule !== 'keep_first' || !merged.has(key)) merged.set(key, element);
    }
  }
  return { collections: { output: [...merged.values()] } };
}

export function buildListCollection(inputs: CollectionOpInputs): CollectionOpResult {
  const output: CollectionOpElement[] = [];
  for (let index = 0; index < inputs.count('datasets'); index += 1) {
    const path = `datasets_${index}|input`;
    const dataset = inputs.dataset(path);
    if (dataset === undefined) continue;
    const how = inputs.text(`datasets_${index}`, 'id_cond', 'id_select') || 'idx';
    const manual = inputs.text(`datasets_${index}`, 'id_cond', 'identifier');
    const identifier = how === 'idx' ? String(index) : how === 'manual' ? manual : inputs.identifier(path);
    output.push({ identifier, dataset });
  }
  return { collections: { output } };
}

export function extractDatasetFromCollection(inputs: CollectionOpInputs): CollectionOpResult {
  const elements = inputs.elements('input');
  const found = selectElement(inputs, elements);
  if (found === undefined) {
    const wanted = inputs.text('which', 'identifier') || inputs.text('which', 'index');
    throw invalidCollectionOpError(
      elements.length === 0 ? 'the collection is empty' : `the collection has no element "${wanted}"`,
    );
  }
  if (!('dataset' in found))
    throw invalidCollectionOpError(`the element "${found.identifier}" is a collection, not a dataset`);
  return { datasets: { output: { dataset: found.dataset, name: found.identifier } } };
}

function selectElement(
  inputs: CollectionOpInputs,
  elements: readonly CollectionOpElement[],
): CollectionOpElement | undefined {
  switch (inputs.text('which', 'which_dataset')) {
    case 'by_identifier':
      return createElementLookup(elements)(inputs.text('which', 'identifier'));
    case 'by_index':
      return elements.at(Number(inputs.text('which', 'index')));
    default:
      return elements[0];
  }
}

export function duplicateToCollection(inputs: CollectionOpInputs): CollectionOpResult {
  const dataset = inputs.needed('input');
  const count = Number(inputs.text('number'));
  if (!(count >= 0 && count <= COPIES_MAX))
    throw invalidCollectionOpError(`the number of copies must be between 0 and ${COPIES_MAX}`);
  // Galaxy renders a missing name as Python's `None`.
  const name = String(inputs.value('element_identifier') ?? 'None');
  const output = Array.from({ length: count }, (_, index) => ({ identifier: `${name} ${index + 1}`, dataset }));
  return { collections: { output } };
}

/** Returns the cross product of two collections as two flat lists, which a tool can map over pairwise. */
export function flatCrossProduct(inputs: CollectionOpInputs): CollectionOpResult {
  const separator = inputs.text('join_identifier') || '_';
  const [first, second] = crossProductInputs(inputs);
  const pairs = first.flatMap((a) =>
    second.map((b) => ({ identifier: `${a.identifier}${separator}${b.identifier}`, a, b })),
  );
  return {
    collections: {
      output_a: pairs.map(({ identifier, a }) => ({ ...a, identifier })),
      output_b: pairs.map(({ identifier, b }) => ({ ...b, identifier })),
    },
  };
}

export function nestedCrossProduct(inputs: CollectionOpInputs): CollectionOpResult {
  const [first, second] = crossProductInputs(inputs);
  return {
    collections: {
      output_a: first.map((a) => ({
        identifier: a.identifier,
        elements: second.map(({ identifier }) => ({ ...a, identifier })),
      })),
      output_b: first.map(({ identifier }) => ({ identifier, elements: second })),
    },
  };
}

function crossProductInputs(
  inputs: CollectionOpInputs,
): [readonly CollectionOpElement[], readonly CollectionOpElement[]] {
  const [first, second] = [inputs.elements('input_a'), inputs.elements('input_b')];
  if (first.length * second.length > COPIES_MAX)
    throw invalidCollectionOpError(`it would create more than ${COPIES_MAX} elements`);
  return [first, second];
}

/** Splits a mixed collection into one collection of pairs and one of unpaired datasets. */
export function splitPairedAndUnpaired(inputs: CollectionOpInputs): CollectionOpResult {
  const [paired, unpaired]: [CollectionOpElement[], CollectionOpElement[]] = [[], []];
  for (const one of inputs.elements('input')) {
    if ('dataset' in one) unpaired.push(one);
    else if (one.elements.length === 2) paired.push(one);
    else for (const inner of one.elements) unpaired.push({ ...inner, identifier: one.identifier });
  }
  return { collections: { output_paired: paired, output_unpaired: unpaired } };
}
