/**
 * What a history adds up to now: sizes, counts and states. They are never stored. They come from its tally, or, where none can be
 * kept, from a walk over all its items.
 */
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { DATASET_STATES, type DatasetState, historyItems, type JobActivity } from '../datasets/facts.js';
import { talliesOf } from './tallies.js';
import { noTotals, type Totals } from './tally.js';

export type HistoryState = 'new' | 'queued' | 'running' | 'ok' | 'error' | 'paused';

export interface HistoryStats extends Totals {
  /** Items that are not deleted. */
  count: number;
  empty: boolean;
  state: HistoryState;
  /** The datasets that `states` counts. They are gathered when this is read, which is to be before the history changes. */
  readonly ids: Partial<Record<DatasetState, string[]>>;
  /** The same in pieces, none of them empty. A piece that has not changed is the same object as at the last reading. */
  idRuns(state: DatasetState): readonly (readonly string[])[];
  /** Datasets whose job has not ended. */
  unfinished: number;
  hidCounter: number;
  updatedAt: number;
}

const MOVING: readonly DatasetState[] = ['running', 'setting_metadata', 'upload'];
const WAITING: readonly DatasetState[] = ['new', 'queued'];

type Sums = Pick<HistoryStats, 'idRuns' | 'updatedAt'> & { totals: Totals };

export function historyStats(view: AccountView, history: HistoryRecord, activity: JobActivity): HistoryStats {
  const { totals, idRuns, updatedAt } = tallied(view, history, activity) ?? walked(view, history, activity);
  const { size, active, hidden, deleted } = totals;
  const states = { ...totals.states };
  const empty = active + hidden + deleted === 0;
  const stats = {
    ...{ size, active, hidden, deleted, states, empty, idRuns, updatedAt },
    count: active + hidden,
    state: empty ? 'new' : stateOf(states),
    unfinished: [...MOVING, ...WAITING, 'paused' as const].reduce((sum, state) => sum + states[state], 0),
    hidCounter: view.nextHid(history.id),
  };
  return Object.defineProperty(stats, 'ids', IDS) as HistoryStats;
}

/** All stats share one getter, because a getter of its own would keep each alive until a major collection. */
const IDS = {
  enumerable: true,
  get(this: HistoryStats): HistoryStats['ids'] {
    const present = DATASET_STATES.filter((state) => this.states[state] > 0);
    return Object.fromEntries(present.map((state) => [state, this.idRuns(state).flat()]));
  },
};

function tallied(view: AccountView, history: HistoryRecord, activity: JobActivity): Sums | undefined {
  const tally = talliesOf(view, activity)?.of(history.id);
  if (tally === undefined) return undefined;
  const { totals, blocks } = tally.now();
  return { totals, idRuns: (state) => blocks.idRuns(state), updatedAt: historyChangedAt(view, history, activity) };
}

function walked(view: AccountView, history: HistoryRecord, activity: JobActivity): Sums {
  const totals = noTotals();
  const ids: Partial<Record<DatasetState, string[]>> = {};
  const contents = new Set<string>();
  let updatedAt = Math.max(view.changedAt(history.id), history.applied);
  for (const item of historyItems(view, history.id, activity)) {
    updatedAt = Math.max(updatedAt, item.updatedAt);
    if (item.deleted) totals.deleted += 1;
    else if (item.visible) totals.active += 1;
    else totals.hidden += 1;
    if (item.kind === 'collection') continue;
    if (!item.purged) {
      for (const file of item.content?.files ?? []) {
        if (contents.has(file.blob)) continue;
        contents.add(file.blob);
        totals.size += file.size;
      }
    }
    if (item.deleted) continue;
    totals.states[item.state] += 1;
    const list = ids[item.state] ?? [];
    list.push(item.id);
    ids[item.state] = list;
  }
  return { totals, idRuns: (state) => (ids[state] ? [ids[state]] : []), updatedAt };
}

/** Together: a history whose items were all deleted is done, and no script waits for it. */
function stateOf(states: Record<DatasetState, number>): HistoryState {
  const any = (names: readonly DatasetState[]) => names.some((name) => states[name] > 0);
  if (any(MOVING)) return 'running';
  if (any(WAITING)) return 'queued';
  if (any(['error', 'failed_metadata'])) return 'error';
  if (any(['paused'])) return 'paused';
  return 'ok';
}

/** When the history or anything in it last changed here: what the client's poll compares with. */
export function historyChangedAt(view: AccountView, history: HistoryRecord, activity: JobActivity): number {
  const tallies = talliesOf(view, activity);
  if (tallies === undefined) return walked(view, history, activity).updatedAt;
  return Math.max(view.changedAt(history.id), history.applied, tallies.touchedAt(history.id));
}
