/** Serialises a collection like `collectionDetailed`, but loads its elements lazily as they are sent. */
import type { SampleSheet } from '../../../protocol/account/entries.js';
import type { AccountView } from '../../../protocol/account/records.js';
import type { Collections, ElementFacts } from '../../data/collections/collections.js';
import type { CollectionFacts } from '../../data/datasets/facts.js';
import { LongList } from '../http/long-json.js';
import { collectionDetailed, collectionElement } from './collection.js';

type Elements = Pick<Collections, 'eachElement'>;

export function longCollection(collections: Elements, view: AccountView, facts: CollectionFacts) {
  const elementsOf = (one: CollectionFacts, sheet?: SampleSheet): LongList<ElementFacts, object> =>
    new LongList(collections.eachElement(view, one), (element) => {
      const shaped = collectionElement(element, facts.id, sheet);
      if (element.collection === undefined) return shaped;
      return { ...shaped, object: { ...shaped.object, elements: elementsOf(element.collection) } };
    });
  return { ...collectionDetailed(facts, []), elements: elementsOf(facts, facts.record.sheet) };
}
