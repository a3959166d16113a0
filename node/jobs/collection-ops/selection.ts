/**
 * Describes the collections that an operation made, in the form of a tool's discovered outputs. The fold keeps only one home's
 * elements, so result-conflicts.ts restores those of another home from this list. Pure.
 */
import { type AccountView, contentOf } from '../../../protocol/account/records.js';
import { DEPTH_MAX, FOUND_MAX, type FoundList, LIST_BYTES_MAX } from '../outputs/found.js';
import type { Element, Leaf, Made } from './elements.js';

/** The list as JSON. Undefined if there is no collection, an element is unfinished, or the result exceeds a list's limits. */
export function selectionOf(view: AccountView, { collections }: Made): string | undefined {
  if (collections === undefined) return undefined;
  const list: FoundList = { version: 1, datasets: [], collections: {}, files: {}, said: {} };
  for (const [output, elements] of Object.entries(collections)) {
    list.collections[output] = [];
    for (const [identifiers, { dataset }] of leavesOf(elements, [])) {
      const content = contentOf(view, dataset);
      if (content === undefined || identifiers.length > DEPTH_MAX || list.datasets.length >= FOUND_MAX)
        return undefined;
      // The ids of the operation's copies derive from the same key.
      const key = JSON.stringify([output, ...identifiers]);
      list.datasets.push({ key, name: dataset.name, extension: dataset.extension, visible: false, content });
      list.collections[output].push({ identifiers, key });
    }
  }
  const text = JSON.stringify(list);
  return Buffer.byteLength(text) > LIST_BYTES_MAX ? undefined : text;
}

function* leavesOf(elements: readonly Element[], path: readonly string[]): Iterable<[string[], Leaf]> {
  for (const one of elements) {
    if ('elements' in one) yield* leavesOf(one.elements, [...path, one.identifier]);
    else yield [[...path, one.identifier], one];
  }
}
