/** Applies `view` and `keys` to a dataset or a collection. */
import type { ItemFacts } from '../../data/datasets/facts.js';
import { itemSummary } from './collection.js';
import { chooseKeys, type Wanted } from './keys.js';

/** Selects the requested fields of a history item. A dataset's `size` is in no view, so `keys` must name it. */
export function chooseItemKeys<D extends object>(
  item: ItemFacts,
  detailed: () => D,
  wanted: Wanted,
  defaultView: 'summary' | 'detailed',
) {
  const chosen = chooseKeys(itemSummary(item), detailed, wanted, defaultView);
  return item.kind === 'dataset' && wanted.keys?.includes('size') ? { ...chosen, size: item.size } : chosen;
}
