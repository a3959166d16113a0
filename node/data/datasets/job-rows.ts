/** An index of a user's jobs, sorted by creation and by update time, and updated from the view's change tracking. */

import type { AccountViewChangeFeed } from '../../../protocol/account/changes.js';
import { JOBS_BY_HISTORY } from '../../../protocol/account/job-groupings.js';
import { type AccountView, getLastChangeTime, type JobRecord } from '../../../protocol/account/records.js';
import { looksImported } from '../../../protocol/ops/usage/origin.js';
import { AccountRecordReindexQueue, type AccountRecordsAwaitingReindex } from '../histories/backlog.js';

/** The fields by which jobs are filtered and sorted without loading their records. */
export interface JobIndexRow {
  id: string;
  history: string;
  tool: string;
  create_time: number;
  update_time: number;
  outcome: NonNullable<JobRecord['outcome']>['state'] | undefined;
  isImported?: boolean;
}

export type JobOrder = 'create_time' | 'update_time';

const ORDERS: readonly JobOrder[] = ['create_time', 'update_time'];

export function toJobIndexRow(job: JobRecord): JobIndexRow {
  const { id, history, tool, createdAt, outcome } = job;
  return {
    id,
    history,
    tool,
    create_time: createdAt,
    update_time: getLastChangeTime(job),
    outcome: outcome?.state,
    isImported: looksImported(job),
  };
}

export function compareJobRowsOldestFirst(order: JobOrder): (a: JobIndexRow, b: JobIndexRow) => number {
  return (a, b) => a[order] - b[order] || (a.id < b.id ? -1 : Number(a.id > b.id));
}

export class SortedJobIndex {
  readonly backlog: AccountRecordReindexQueue;
  private readonly rows = new Map<string, JobIndexRow>();
  /** Rows in each order, oldest first, so that most insertions are near the end and move few rows. */
  private readonly sorted: Record<JobOrder, JobIndexRow[]> = { create_time: [], update_time: [] };

  /** `sources` are processed first, and may add to `changed`. */
  constructor(
    view: AccountView,
    readonly changed: Set<string>,
    sources: readonly AccountRecordsAwaitingReindex[] = [],
  ) {
    const own = { ids: changed, look: (id: string) => this.replace(view.get('job', id)) };
    this.backlog = new AccountRecordReindexQueue([...sources, own]);
  }

  /** Returns the rows in the given order, oldest first. The array is valid until the account view changes. */
  by(order: JobOrder): readonly JobIndexRow[] {
    this.backlog.clear();
    return this.sorted[order];
  }

  private replace(job: JobRecord | undefined): void {
    if (job === undefined) return;
    const [before, row] = [this.rows.get(job.id), toJobIndexRow(job)];
    this.rows.set(job.id, row);
    for (const order of ORDERS) {
      const rows = this.sorted[order];
      if (before?.[order] === row[order]) {
        rows[findPosition(rows, before, order)] = row;
        continue;
      }
      if (before !== undefined) rows.splice(findPosition(rows, before, order), 1);
      rows.splice(findPosition(rows, row, order), 0, row);
    }
  }
}

/** Finds the row's index, or its insertion point, by binary search. */
function findPosition(rows: readonly JobIndexRow[], row: JobIndexRow, order: JobOrder): number {
  const compare = compareJobRowsOldestFirst(order);
  let [from, to] = [0, rows.length];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (compare(rows[middle] as JobIndexRow, row) < 0) from = middle + 1;
    else to = middle;
  }
  return from;
}

/** The indexes of single histories, which spare a list of one history's jobs the account's other jobs. */
class HistoryJobIndexes {
  private readonly indexes = new Map<string, SortedJobIndex>();
  /** The changed jobs whose histories have not been looked up. */
  private readonly unsorted: AccountRecordsAwaitingReindex;

  constructor(
    private readonly view: AccountView,
    changes: AccountViewChangeFeed,
  ) {
    const look = (id: string) => this.indexes.get(view.get('job', id)?.history ?? '')?.changed.add(id);
    this.unsorted = { ids: changes.followJobs({ changesOnly: true }), look };
  }

  of(history: string): SortedJobIndex {
    const { view, indexes } = this;
    const index =
      indexes.get(history) ??
      new SortedJobIndex(view, new Set(view.groupsBy?.(JOBS_BY_HISTORY).idsOf(history)), [this.unsorted]);
    // The id comes from a request, so an unknown one must take no memory.
    if (index.changed.size > 0) indexes.set(history, index);
    return index;
  }
}

const accountIndexes = new WeakMap<AccountViewChangeFeed, SortedJobIndex>();
const historyIndexes = new WeakMap<AccountViewChangeFeed, HistoryJobIndexes>();

/** Returns the cached index of an account's or a history's jobs, or undefined if the view does not track changes. */
export function getSortedJobIndex(view: AccountView, history?: string): SortedJobIndex | undefined {
  const { changes } = view;
  if (changes === undefined) return undefined;
  if (history === undefined)
    return accountIndexes.getOrInsertComputed(changes, () => new SortedJobIndex(view, changes.followJobs()));
  return historyIndexes.getOrInsertComputed(changes, () => new HistoryJobIndexes(view, changes)).of(history);
}
