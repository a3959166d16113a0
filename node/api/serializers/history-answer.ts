/**
 * One history as an answer. `state_ids` names every dataset, so it is made only where it is asked for, and from pieces of JSON
 * that are kept while their datasets stay as they are.
 */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { DATASET_STATES } from '../../data/datasets/facts.js';
import type { HistoryStats } from '../../data/histories/stats.js';
import { historySummary, historyWithoutIds } from './history.js';
import { chooseKeys, type Wanted } from './keys.js';

/** `usual`: the view when nothing is said. */
export function wantsIds({ view, keys }: Wanted, usual: 'summary' | 'detailed'): boolean {
  const named = view ?? (keys === undefined ? usual : 'summary');
  return named !== 'summary' || (keys?.includes('state_ids') ?? false);
}

/** `owner` is the value of the field of that name, which is left out when undefined. */
export function historyJson(
  view: AccountView,
  record: HistoryRecord,
  stats: HistoryStats,
  wanted: Wanted,
  owner?: boolean,
): Buffer {
  const detailed = () => Object.assign(historyWithoutIds(view, record, stats), { owner });
  const rest = JSON.stringify(chooseKeys(historySummary(record, stats), detailed, wanted, 'detailed'));
  if (!wantsIds(wanted, 'detailed')) return Buffer.from(rest);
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

const known = new WeakMap<readonly string[], Buffer>();

/** Each id with a comma before it. */
function encoded(ids: readonly string[]): Buffer {
  let bytes = known.get(ids);
  if (bytes === undefined) {
    bytes = Buffer.from(`,${JSON.stringify(ids).slice(1, -1)}`);
    known.set(ids, bytes);
  }
  return bytes;
}
