/** Serialises a collection like `serializeCollectionDetailed`, but loads its elements lazily as they are sent. */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { CollectionElementInfo, DatasetCollectionService } from '../../data/collections/collections.js';
import type { ComputedCollectionState, ComputedDatasetState } from '../../data/datasets/item-info.js';
import { LazyJsonList } from '../http/long-json.js';
import { serializeCollectionDetailed, serializeCollectionElement } from './collection.js';

type Elements = Pick<DatasetCollectionService, 'eachElement'>;

/** `describe` returns further fields for a dataset. Without it, the response reveals nothing of the datasets' content. */
export function serializeCollectionLazily(
  collections: Elements,
  view: AccountView,
  facts: ComputedCollectionState,
  describe?: (dataset: ComputedDatasetState) => object,
) {
  const elementsOf = (one: ComputedCollectionState, sheet?: SampleSheet): LazyJsonList<CollectionElementInfo, object> =>
    new LazyJsonList(collections.eachElement(view, one), (element) => {
      const shaped = serializeCollectionElement(element, facts.id, sheet);
      if (element.dataset && shaped.object) Object.assign(shaped.object, describe?.(element.dataset));
      if (element.collection === undefined) return shaped;
      return { ...shaped, object: { ...shaped.object, elements: elementsOf(element.collection) } };
    });
  return { ...serializeCollectionDetailed(facts, []), elements: elementsOf(facts, facts.record.sheet) };
}
