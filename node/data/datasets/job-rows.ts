/** An index of a user's jobs, sorted by creation and by update time, and updated from the view's change tracking. */

import type { AccountViewChangeFeed } from '../../../protocol/account/changes.js';
import { type AccountView, getLastChangeTime, type JobRecord } from '../../../protocol/account/records.js';
import { looksImported } from '../../../protocol/ops/usage/origin.js';
import { AccountRecordReindexQueue } from '../histories/backlog.js';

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

  constructor(view: AccountView, changed: Set<string>) {
    this.backlog = new AccountRecordReindexQueue([{ ids: changed, look: (id) => this.replace(view.get('job', id)) }]);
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

const indexCache = new WeakMap<AccountViewChangeFeed, SortedJobIndex>();

/** Returns the cached job index of an account view, or undefined if the view does not track changes. */
export function getSortedJobIndex(view: AccountView): SortedJobIndex | undefined {
  const { changes } = view;
  if (changes === undefined) return undefined;
  if (!indexCache.has(changes)) indexCache.set(changes, new SortedJobIndex(view, changes.followJobs()));
  return indexCache.get(changes);
}
