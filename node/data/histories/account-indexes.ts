/**
 * The indexes of one account's histories. Each is built on first use, and all are released with the account view. They
 * track changes to the view and in-memory job state changes. See docs/design/decisions/050-running-totals.md.
 */

import type { AccountViewChangeFeed } from '../../../protocol/account/changes.js';
import type { AccountView } from '../../../protocol/account/records.js';
import { yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import type { LiveJobStateListener, LiveJobStates } from '../datasets/item-info.js';
import { getOwnerView } from '../sharing/owner-view.js';
import { type AccountRecordReindexQueue, processReindexQueues } from './backlog.js';
import { HistoryIndex } from './history-index.js';
import { getReaderRows, prepareReaderRows } from './reader-index.js';

/** Number of rows built from summaries per event-loop turn, which takes a few milliseconds. */
const SUMMARIES_PER_TURN = 4096;

export class AccountHistoryIndexes implements LiveJobStateListener {
  /** How often a job has changed its state on this node, which the account's log does not show. */
  jobMoveCount = 0;
  private readonly indexes = new Map<string, HistoryIndex>();
  /**
   * Time of the last local job state change in each history and collection. Tracked even for unindexed histories,
   * because lists are sorted by it.
   */
  private readonly touched = { history: new Map<string, number>(), collection: new Map<string, number>() };

  constructor(private readonly deps: { view: AccountView; changes: AccountViewChangeFeed; activity: LiveJobStates }) {
    for (const job of deps.changes.openJobIds()) if (deps.activity.touchedAt(job) > 0) this.jobMoved(job);
  }

  of(history: string): HistoryIndex {
    let index = this.indexes.get(history);
    if (index === undefined) {
      const { view, activity, changes } = this.deps;
      const touchedAt = (collection: string) => this.touched.collection.get(collection) ?? 0;
      index = new HistoryIndex(
        { view, activity, touchedAt },
        history,
        changes.followItems(history, { changesOnly: true }),
      );
      this.indexes.set(history, index);
    }
    index.noticeLostFiles();
    return index;
  }

  touchedAt(history: string): number {
    return this.touched.history.get(history) ?? 0;
  }

  jobMoved(job: string): void {
    this.jobMoveCount += 1;
    const at = this.deps.activity.touchedAt(job);
    for (const { kind, id, history } of this.deps.changes.itemsBehind(job)) {
      this.indexes.get(history)?.changed[kind].add(id);
      raise(this.touched.history, history, at);
      if (kind === 'collection') raise(this.touched.collection, id, at);
    }
  }
}

function raise(times: Map<string, number>, id: string, at: number): void {
  if (at > (times.get(id) ?? 0)) times.set(id, at);
}

/** Cached indexes, keyed by the view's `changes` object, which is replaced when all derived data becomes stale. */
const indexCache = new WeakMap<LiveJobStates, WeakMap<AccountViewChangeFeed, AccountHistoryIndexes>>();

/**
 * Returns an account's cached history indexes, or undefined if the view or the job activity does not report changes.
 */
export function getHistoryIndexes(view: AccountView, activity: LiveJobStates): AccountHistoryIndexes | undefined {
  const { changes } = view;
  if (changes === undefined || activity.follow === undefined) return undefined;
  const found = indexCache.get(activity)?.get(changes);
  if (found !== undefined) return found;
  const tallies = new AccountHistoryIndexes({ view, changes, activity });
  activity.follow(view.account, tallies);
  indexCache.set(activity, (indexCache.get(activity) ?? new WeakMap()).set(changes, tallies));
  return tallies;
}

/** Returns a function that reads a history's rows and totals as the view shows them; undefined as `getHistoryIndexes`. */
export function getHistoryRows(
  view: AccountView,
  activity: LiveJobStates,
): ((history: string) => ReturnType<HistoryIndex['now']>) | undefined {
  const indexes = getHistoryIndexes(getOwnerView(view), activity);
  if (indexes === undefined) return undefined;
  return (history) => {
    const own = indexes.of(history).now();
    if (view.unfiltered === undefined) return own;
    const changedAt = view.changedAt(history) + indexes.touchedAt(history);
    return getReaderRows(view, history, { index: indexes.of(history), changedAt }, activity);
  };
}

/**
 * Updates the indexes of these histories in batches that yield, so that the next read does not block other requests.
 */
export async function refreshHistoryIndexes(
  histories: readonly { view: AccountView; record: { id: string } }[],
  activity: LiveJobStates,
): Promise<void> {
  const backlogs: AccountRecordReindexQueue[] = [];
  let left = SUMMARIES_PER_TURN;
  for (const { view, record } of histories) {
    const index = getHistoryIndexes(getOwnerView(view), activity)?.of(record.id);
    if (index === undefined) continue;
    left -= index.addSummarisedRows(left);
    while (left === 0) {
      await yieldToEventLoop();
      left = SUMMARIES_PER_TURN - index.addSummarisedRows(SUMMARIES_PER_TURN);
    }
    backlogs.push(index.backlog);
  }
  await processReindexQueues(backlogs);
  const slices = new EventLoopYielder('reading a shared history');
  for (const { view, record } of histories) {
    if (view.unfiltered === undefined) continue;
    await prepareReaderRows(view, record.id, slices);
    getHistoryRows(view, activity)?.(record.id);
    if (slices.isDue(view.nextHid(record.id))) await slices.pause();
  }
}
