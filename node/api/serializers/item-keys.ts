/** Applies `view` and `keys` to a dataset or a collection. */
import type { ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { serializeHistoryItemSummary } from './collection.js';
import { type ResponseFieldSelection, selectResponseFields } from './keys.js';

/** Selects the requested fields of a history item. A dataset's `size` is in no view, so `keys` must name it. */
export function selectHistoryItemFields<D extends object>(
  item: ComputedHistoryItemState,
  detailed: () => D,
  wanted: ResponseFieldSelection,
  defaultView: 'summary' | 'detailed',
) {
  const chosen = selectResponseFields(serializeHistoryItemSummary(item), detailed, wanted, defaultView);
  return item.kind === 'dataset' && wanted.keys?.includes('size') ? { ...chosen, size: item.size } : chosen;
}
