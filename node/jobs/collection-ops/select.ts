/** Operations that leave elements out, or order them. Pure. */
import type { DatasetRecord } from '../../../protocol/account/records.js';
import { type Element, type Inputs, impossible, leaves, type Made, sortedBy } from './elements.js';

type Keeps = (dataset: DatasetRecord, inputs: Inputs) => boolean;

/** A pair stays when both of its files do. With a `replacement`, no element is removed. */
export function filter(keeps: Keeps, { replacesInPairs = false } = {}): (inputs: Inputs) => Made {
  return (inputs) => {
    const elements = inputs.elements('input');
    const replacement = inputs.dataset('replacement');
    const isKept = (one: Element) => leaves([one]).every((dataset) => keeps(dataset, inputs));
    if (replacement === undefined) return { collections: { output: elements.filter(isKept) } };
    const replaced = (one: Element): Element => {
      if ('dataset' in one) return isKept(one) ? one : { ...one, dataset: replacement, tags: one.dataset.tags ?? [] };
      if (!replacesInPairs) throw impossible('a replacement works only in a plain list, and this is a list of pairs');
      return { ...one, elements: one.elements.map(replaced) };
    };
    return { collections: { output: elements.map(replaced) } };
  };
}

export const isOk: Keeps = (dataset, inputs) => {
  const state = inputs.content(dataset)?.state;
  return state === 'ok' || state === 'empty';
};

/** A packed file of a few bytes may hold nothing: those are unpacked, and come as texts. */
export const isNotEmpty: Keeps = (dataset, inputs) => {
  const size = inputs.content(dataset)?.size ?? 0;
  return size > 0 && (!mayHoldNothing(dataset, size) || inputs.bytesOf(dataset).length > 0);
};

const PACKED_NOTHING_BYTES_MAX = 128;

export function mayHoldNothing({ extension }: Pick<DatasetRecord, 'extension'>, size: number): boolean {
  return size > 0 && size <= PACKED_NOTHING_BYTES_MAX && /(?:gz|bz2|bgzip)$/.test(extension);
}

/** What a step that was not run leaves in the place of its output. */
export function isNull(dataset: DatasetRecord, inputs: Inputs): boolean {
  const content = inputs.content(dataset);
  if (content?.state === 'discarded') return true;
  return dataset.extension === 'expression.json' && inputs.bytesOf(dataset).trim() === 'null';
}

export const NULL_BYTES_MAX = 16;

/** Galaxy refuses a replacement within pairs here too, but 0.2.0 accepted it. */
export function filterNull(inputs: Inputs): Made {
  return filter((dataset) => !isNull(dataset, inputs), { replacesInPairs: true })(inputs);
}

export function sort(inputs: Inputs): Made {
  const elements = inputs.elements('input');
  const how = inputs.text('sort_type', 'sort_type');
  if (how === 'file') return { collections: { output: inOrderOf(inputs.lines('sort_type|sort_file'), elements) } };
  const sorted = sortedBy(elements, ({ identifier }) => (how === 'numeric' ? numberIn(identifier) : identifier));
  return { collections: { output: sorted } };
}

function numberIn(identifier: string): bigint {
  const digits = identifier.replace(/\D/g, '');
  if (digits === '') throw impossible(`the element "${identifier}" has no number to sort by`);
  return BigInt(digits);
}

function inOrderOf(names: readonly string[], elements: readonly Element[]): Element[] {
  if (names.length !== elements.length) {
    throw impossible(`the file has ${names.length} lines, and the collection ${elements.length} elements`);
  }
  const byName = new Map(elements.map((one) => [one.identifier, one]));
  return names.map((name) => {
    const found = byName.get(name);
    if (found === undefined) throw impossible(`the collection has no element "${name}", which the file names`);
    return found;
  });
}

/** What both have, in the order of the first. */
export function harmonize(inputs: Inputs): Made {
  const first = inputs.elements('input1');
  const second = inputs.collection('input2') ? inputs.elements('input2') : first;
  const others = new Map(second.map((one) => [one.identifier, one]));
  const common = first.filter(({ identifier }) => others.has(identifier));
  return {
    collections: { output1: common, output2: common.flatMap(({ identifier }) => others.get(identifier) ?? []) },
  };
}
