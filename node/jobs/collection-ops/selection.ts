/**
 * Describes an operation's output collections in the format of a tool's discovered outputs. Applying the account log
 * retains only one home node's elements, so result-conflicts.ts restores another's from this list.
 */
import { type AccountView, contentOf } from '../../../protocol/account/records.js';
import { DEPTH_MAX, FOUND_MAX, type FoundList, LIST_BYTES_MAX } from '../outputs/found.js';
import type { Element, Leaf, Made } from './elements.js';

/**
 * Serialises the result's elements as JSON. Returns undefined if there is no collection, an element is unfinished, or
 * the list would be too large.
 */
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
