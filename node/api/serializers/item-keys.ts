/** Applies `view` and `keys` to a dataset or a collection. */
import type { ItemFacts } from '../../data/datasets/facts.js';
import { itemSummary } from './collection.js';
import { chooseKeys, type Wanted } from './keys.js';

/** A dataset's `size` belongs to no view, so it is sent only when `keys` names it. */
export function chooseItemKeys<D extends object>(
  item: ItemFacts,
  detailed: () => D,
  wanted: Wanted,
  usual: 'summary' | 'detailed',
) {
  const chosen = chooseKeys(itemSummary(item), detailed, wanted, usual);
  return item.kind === 'dataset' && wanted.keys?.includes('size') ? { ...chosen, size: item.size } : chosen;
}
