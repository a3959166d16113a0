/** Applies `view` and `keys` to a dataset or a collection. */
import type { ComputedHistoryItemState } from '../../data/datasets/item-info.js';
import { escapeActiveMarkup } from '../../formats/markup/inert-text.js';
import { serializeHistoryItemSummary } from './collection.js';
import { type ResponseFieldSelection, selectResponseFields } from './keys.js';
import { formatGalaxySize } from './time.js';

/** Selects the requested fields of a history item. `keys` can also name fields that are in no view. */
export function selectHistoryItemFields<D extends object>(
  item: ComputedHistoryItemState,
  detailed: () => D,
  wanted: ResponseFieldSelection,
  defaultView: 'summary' | 'detailed',
) {
  const { keys } = wanted;
  // `collection` is Galaxy's older name for a collection's summary.
  const view = wanted.view === 'collection' ? 'summary' : wanted.view;
  const chosen = selectResponseFields(serializeHistoryItemSummary(item), detailed, { view, keys }, defaultView);
  if (item.kind !== 'dataset' || (keys === undefined && view !== 'extended')) return chosen;
  const extended = {
    tool_version: item.job?.toolVersion ?? null,
    parent_id: null,
    designation: item.record.output ?? null,
  };
  const optional = {
    ...extended,
    size: item.size,
    nice_size: formatGalaxySize(item.size),
    dbkey: item.genomeBuild,
    info: escapeActiveMarkup(item.info),
    quota_source_label: null,
  };
  const metadata = keys?.includes('metadata')
    ? Object.entries(detailed()).filter(([key]) => key.startsWith('metadata_'))
    : [];
  const named = Object.entries(optional).filter(([key]) => keys?.includes(key));
  return { ...chosen, ...(view === 'extended' && extended), ...Object.fromEntries([...named, ...metadata]) };
}
