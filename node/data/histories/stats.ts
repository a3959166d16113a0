/**
 * Computes a history's size, counts and states, which are never stored. They come from the history's index, or from a
 * scan of all its items if no index is available.
 */

import { listRecordGroup } from '../../../protocol/account/record-groups.js';
import type { AccountView, HistoryRecord } from '../../../protocol/account/records.js';
import { getHistoryItems } from '../datasets/collection-state.js';
import { DATASET_STATES, type DatasetState, getShownState, type LiveJobStates } from '../datasets/item-info.js';
import { getJobState, groupOpenJobsBy } from '../datasets/job-state.js';
import { getOwnerView } from '../sharing/owner-view.js';
import { getHistoryIndexes, getHistoryRows } from './account-indexes.js';
import { createEmptyHistoryTotals, type HistoryTotals } from './history-index.js';

export type HistoryState = 'new' | 'queued' | 'running' | 'ok' | 'error' | 'paused';

export interface HistoryStats extends HistoryTotals {
  /** Number of items that are not deleted. */
  count: number;
  empty: boolean;
  /** Returns the history's state. It may visit its unfinished jobs, so it is computed only on request. */
  readState(): HistoryState;
  /** Ids of the non-deleted datasets, by state. Computed on access, so read this before the history changes. */
  readonly ids: Partial<Record<DatasetState, string[]>>;
  /**
   * Returns the ids of the datasets in a state, in non-empty chunks. An unchanged chunk is the same array on every
   * call.
   */
  idRuns(state: DatasetState): readonly (readonly string[])[];
  /** Number of datasets whose job has not finished. */
  unfinished: number;
  hidCounter: number;
  updatedAt: number;
}

const RUNNING: readonly DatasetState[] = ['running', 'setting_metadata', 'upload'];
const WAITING: readonly DatasetState[] = ['new', 'queued'];

const COLLECTION_JOBS_BY_HISTORY = groupOpenJobsBy(({ history, outputCollections = {} }) =>
  Object.keys(outputCollections).length > 0 ? history : undefined,
);

type Sums = Pick<HistoryStats, 'idRuns' | 'updatedAt'> & { totals: HistoryTotals };

export function computeHistoryStats(view: AccountView, history: HistoryRecord, activity: LiveJobStates): HistoryStats {
  const { totals, idRuns, updatedAt } = readFromIndex(view, history, activity) ?? scanItems(view, history, activity);
  const { size, active, hidden, deleted } = totals;
  const states = { ...totals.states };
  const empty = active + hidden + deleted === 0;
  const stats = {
    size,
    active,
    hidden,
    deleted,
    states,
    empty,
    idRuns,
    updatedAt,
    count: active + hidden,
    readState: () => (empty ? 'new' : stateOf(states, () => findCollectionJobState(view, history.id, activity))),
    unfinished: [...RUNNING, ...WAITING, 'paused' as const].reduce((sum, state) => sum + states[state], 0),
    hidCounter: view.nextHid(history.id),
  };
  return Object.defineProperty(stats, 'ids', IDS) as HistoryStats;
}

/**
 * Getter shared by all stats objects. A separate getter per object would keep each alive until a major garbage
 * collection.
 */
const IDS = {
  enumerable: true,
  get(this: HistoryStats): HistoryStats['ids'] {
    const present = DATASET_STATES.filter((state) => this.states[state] > 0);
    return Object.fromEntries(present.map((state) => [state, this.idRuns(state).flat()]));
  },
};

function readFromIndex(view: AccountView, history: HistoryRecord, activity: LiveJobStates): Sums | undefined {
  const rows = getHistoryRows(view, activity)?.(history.id);
  if (rows === undefined) return undefined;
  const { totals, blocks } = rows;
  return { totals, idRuns: (state) => blocks.idRuns(state), updatedAt: getHistoryUpdateTime(view, history, activity) };
}

function scanItems(view: AccountView, history: HistoryRecord, activity: LiveJobStates): Sums {
  const totals = createEmptyHistoryTotals();
  const ids: Partial<Record<DatasetState, string[]>> = {};
  const contents = new Set<string>();
  let updatedAt = Math.max(view.changedAt(history.id), history.applied);
  for (const item of getHistoryItems(view, history.id, activity)) {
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
    const state = getShownState(item);
    totals.states[state] += 1;
    const list = ids[state] ?? [];
    list.push(item.id);
    ids[state] = list;
  }
  updatedAt = getOwnerView(view).importedUpdateTime?.(history.id) ?? updatedAt;
  return { totals, idRuns: (state) => (ids[state] ? [ids[state]] : []), updatedAt };
}

/**
 * Derives a history's state from its dataset counts and the jobs that fill its collections. If all items are deleted
 * it is `ok`, so that scripts stop waiting.
 */
function stateOf(states: Record<DatasetState, number>, findJobState: () => HistoryState | undefined): HistoryState {
  const any = (names: readonly DatasetState[]) => names.some((name) => states[name] > 0);
  if (any(RUNNING)) return 'running';
  if (any(WAITING)) return 'queued';
  const filling = findJobState();
  if (filling !== undefined) return filling;
  if (any(['error', 'failed_metadata'])) return 'error';
  if (any(['paused'])) return 'paused';
  return 'ok';
}

/**
 * Returns the state of the unfinished jobs that fill a history's collections, if there are any. An upload of a collection,
 * or a tool whose elements are discovered, has no dataset until it ends.
 */
function findCollectionJobState(view: AccountView, history: string, activity: LiveJobStates): HistoryState | undefined {
  const isPresent = (id: string) => {
    const collection = view.get('collection', id);
    return collection !== undefined && !collection.deleted;
  };
  const states = listRecordGroup(getOwnerView(view), COLLECTION_JOBS_BY_HISTORY, history)
    .filter((job) => Object.values(job.outputCollections ?? {}).some(isPresent))
    .map((job) => getJobState(job, activity.local(job.id)));
  if (states.includes('running')) return 'running';
  return states.some((state) => state !== 'paused') ? 'queued' : undefined;
}

/** Returns when the history or one of its items last changed on this node. The client polls against this time. */
export function getHistoryUpdateTime(view: AccountView, history: HistoryRecord, activity: LiveJobStates): number {
  const imported = getOwnerView(view).importedUpdateTime?.(history.id);
  if (imported !== undefined) return imported;
  const indexes = getHistoryIndexes(getOwnerView(view), activity);
  if (indexes === undefined) return scanItems(view, history, activity).updatedAt;
  return Math.max(view.changedAt(history.id), history.applied, indexes.touchedAt(history.id));
}
