/**
 * Serialises one history to JSON bytes. `state_ids` lists every dataset, so it is built only on request, from JSON
 * fragments that are cached until their datasets change.
 */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { DATASET_STATES } from '../../data/datasets/item-info.js';
import type { HistoryStats } from '../../data/histories/stats.js';
import { serializeHistorySummary, serializeHistoryWithoutStateIds } from './history.js';
import { type ResponseFieldSelection, selectResponseFields } from './keys.js';

/** Whether the requested history fields include `state_ids`. `defaultView` applies if the request selects no fields. */
export function wantsHistoryStateIdsField(
  { view, keys }: ResponseFieldSelection,
  defaultView: 'summary' | 'detailed',
): boolean {
  const named = view ?? (keys === undefined ? defaultView : 'summary');
  return named !== 'summary' || (keys?.includes('state_ids') ?? false);
}

/** Serialises a history with the requested fields. */
export function serializeHistoryJson(
  view: AccountView,
  record: HistoryRecord,
  stats: HistoryStats,
  wanted: ResponseFieldSelection,
): Buffer {
  const detailed = () => serializeHistoryWithoutStateIds(view, record, stats);
  const rest = JSON.stringify(
    selectResponseFields(serializeHistorySummary(record, stats), detailed, wanted, 'detailed'),
  );
  if (!wantsHistoryStateIdsField(wanted, 'detailed')) return Buffer.from(rest);
  const pieces: Buffer[] = [];
  let text = `${rest.slice(0, -1)}${rest === '{}' ? '' : ','}"state_ids":{`;
  for (const [index, state] of DATASET_STATES.entries()) {
    text += `${index === 0 ? '' : ','}"${state}":[`;
    const [first, ...others] = stats.states[state] === 0 ? [] : stats.idRuns(state).map(encoded);
    if (first !== undefined) {
      pieces.push(Buffer.from(text), first.subarray(1), ...others);
      text = '';
    }
    text += ']';
  }
  return Buffer.concat([...pieces, Buffer.from(`${text}}}`)]);
}

const fragmentCache = new WeakMap<readonly string[], Buffer>();

/** Encodes ids as a cached JSON fragment, with a comma before each id. */
function encoded(ids: readonly string[]): Buffer {
  let bytes = fragmentCache.get(ids);
  if (bytes === undefined) {
    bytes = Buffer.from(`,${JSON.stringify(ids).slice(1, -1)}`);
    fragmentCache.set(ids, bytes);
  }
  return bytes;
}
