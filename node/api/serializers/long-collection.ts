/** Serialises a collection like `collectionDetailed`, but loads its elements lazily as they are sent. */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { CollectionElementInfo, Collections } from '../../data/collections/collections.js';
import type { CollectionInfo } from '../../data/datasets/item-info.js';
import { LazyJsonList } from '../http/long-json.js';
import { collectionDetailed, collectionElement } from './collection.js';

type Elements = Pick<Collections, 'eachElement'>;

export function serializeCollectionLazily(collections: Elements, view: AccountView, facts: CollectionInfo) {
  const elementsOf = (one: CollectionInfo, sheet?: SampleSheet): LazyJsonList<CollectionElementInfo, object> =>
    new LazyJsonList(collections.eachElement(view, one), (element) => {
      const shaped = collectionElement(element, facts.id, sheet);
      if (element.collection === undefined) return shaped;
      return { ...shaped, object: { ...shaped.object, elements: elementsOf(element.collection) } };
    });
  return { ...collectionDetailed(facts, []), elements: elementsOf(facts, facts.record.sheet) };
}
