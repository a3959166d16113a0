/**
 * Lists a collection operation's outputs in the format of a tool's discovered outputs. If two home nodes ran the
 * operation, applying the account log retains only one node's elements; result-conflicts.ts restores the other node's
 * from this list.
 */
import { type AccountView, getDatasetContent } from '../../../protocol/account/records.js';
import { DISCOVERED_DATASETS_MAX } from '../../toolbox/outputs/discovery-limit.js';
import {
  DISCOVERED_COLLECTION_DEPTH_MAX,
  DISCOVERED_OUTPUT_LIST_BYTES_MAX,
  type DiscoveredOutputList,
} from '../outputs/discovered-list.js';
import { withoutListedPeeks } from '../rules/discovered-format.js';
import type { CollectionOpElement, CollectionOpLeafElement, CollectionOpResult } from './elements.js';

/**
 * Serialises the result's elements as JSON. Returns undefined if there is no collection, an element is unfinished, or
 * the list would be too large.
 */
export function collectionOpElementsToJson(view: AccountView, { collections }: CollectionOpResult): string | undefined {
  if (collections === undefined) return undefined;
  const list: DiscoveredOutputList = { version: 1, datasets: [], collections: {}, files: {}, said: {} };
  for (const [output, elements] of Object.entries(collections)) {
    list.collections[output] = [];
    for (const [identifiers, { dataset }] of leavesOf(elements, [])) {
      const content = getDatasetContent(view, dataset);
      if (
        content === undefined ||
        identifiers.length > DISCOVERED_COLLECTION_DEPTH_MAX ||
        list.datasets.length >= DISCOVERED_DATASETS_MAX
      )
        return undefined;
      // Use the same key from which the ids of the operation's dataset copies are derived.
      const key = JSON.stringify([output, ...identifiers]);
      list.datasets.push({ key, name: dataset.name, extension: dataset.extension, visible: false, content });
      list.collections[output].push({ identifiers, key });
    }
  }
  const text = JSON.stringify(withoutListedPeeks(list));
  return Buffer.byteLength(text) > DISCOVERED_OUTPUT_LIST_BYTES_MAX ? undefined : text;
}

function* leavesOf(
  elements: readonly CollectionOpElement[],
  path: readonly string[],
): Iterable<[string[], CollectionOpLeafElement]> {
  for (const one of elements) {
    if ('elements' in one) yield* leavesOf(one.elements, [...path, one.identifier]);
    else yield [[...path, one.identifier], one];
  }
}
