/**
 * Checks that collections can be matched by position, as a tool request or workflow step that is mapped over several
 * does. Equal identifiers in different orders would combine one sample with another. Pure.
 */
import type { ToolInputCollection, ToolInputCollectionElement } from '../tool.js';
import { sampleSheetToListType } from './collection-type.js';
import { quoteValueForMessage } from './parameter-value.js';

/** A collection whose outer `levels` are matched with those of others. */
export interface MatchedCollection {
  collection: ToolInputCollection;
  levels: number;
}

export interface ElementMismatch<T> {
  /** The input that does not fit an earlier one. */
  input: T;
  /** Sentences that give the cause and the remedy. */
  message: string;
}

/** One list at some position inside a matched collection. `above` has the identifiers that lead to it. */
interface Siblings<T> {
  input: T;
  above: readonly string[];
  elements: readonly ToolInputCollectionElement[];
}

/** Finds a collection that has a pair where another has a list. As in Galaxy, equal lengths do not make them match. */
export function findTypeMismatch<T extends MatchedCollection>(inputs: readonly T[]): ElementMismatch<T> | undefined {
  const firstAtLevel: { input: T; isList: boolean }[] = [];
  for (const input of inputs) {
    const ranks = sampleSheetToListType(input.collection.collectionType).split(':').slice(0, input.levels);
    for (const [level, rank] of ranks.entries()) {
      const own = { input, isList: rank === 'list' };
      const first = firstAtLevel[level] ?? own;
      firstAtLevel[level] = first;
      if (first.isList === own.isList) continue;
      const [a, b] = [first.input, input].map((one) => `${describe(one)}, a ${one.collection.collectionType}`);
      return { input, message: `A list cannot be matched with a pair: ${a}, and ${b}. Use collections of one type.` };
    }
  }
  return undefined;
}

/** Finds the first position at which two lists with the same identifiers differ. The inputs have equal structures. */
export function findOrderMismatch<T extends MatchedCollection>(inputs: readonly T[]): ElementMismatch<T> | undefined {
  return findInSiblings(
    inputs.map((input) => ({ input, above: [], elements: input.collection.tree ?? input.collection.elements })),
  );
}

function findInSiblings<T extends MatchedCollection>(lists: readonly Siblings<T>[]): ElementMismatch<T> | undefined {
  if (lists.length < 2) return undefined;
  // Two lists may contradict each other although a third has other identifiers.
  const firstWithNames = new Map<string, Siblings<T>>();
  for (const list of lists) {
    const names = list.elements.map(({ identifier }) => identifier.normalize());
    const key = JSON.stringify(names.toSorted());
    const first = firstWithNames.get(key) ?? list;
    firstWithNames.set(key, first);
    const position = first.elements.findIndex(({ identifier }, at) => identifier.normalize() !== names[at]);
    if (position >= 0) return { input: list.input, message: describeOrder(first, list, position) };
  }
  const deeper = lists.filter(({ input, above }) => above.length + 1 < input.levels);
  for (const position of deeper[0]?.elements.keys() ?? []) {
    const mismatch = findInSiblings(
      deeper.flatMap(({ input, above, elements }) => {
        const element = elements[position];
        if (element === undefined || !('elements' in element)) return [];
        return [{ input, above: [...above, element.identifier], elements: element.elements }];
      }),
    );
    if (mismatch) return mismatch;
  }
  return undefined;
}

function describeOrder<T extends MatchedCollection>(first: Siblings<T>, second: Siblings<T>, position: number): string {
  const [a, b] = [first, second].map(({ input, above, elements }) => {
    const path = [...above, elements[position]?.identifier ?? ''];
    return `${path.map(quoteValueForMessage).join(' / ')} in ${describe(input)}`;
  });
  // Harmonize reorders only the innermost lists.
  const hasInnerList = [first, second].some(({ input, above }) =>
    input.collection.collectionType.split(':').includes('list', above.length + 1),
  );
  const remedy = hasInnerList ? 'Sort both with “Apply rules”' : 'Reorder them with “Harmonize two collections”';
  return `Two collections have the same identifiers in different orders, so samples would be mixed: element ${position + 1} is ${a}, but ${b}. ${remedy}, and use the results.`;
}

function describe({ collection }: MatchedCollection): string {
  return `collection ${collection.hid} (${quoteValueForMessage(collection.name)})`;
}
