/** A user's jobs in both orders that lists have, kept up to date from what the view says has changed. */

import type { ViewChanges } from '../../../protocol/account/changes.js';
import { type AccountView, type JobRecord, lastChange } from '../../../protocol/account/records.js';
import { Backlog } from '../histories/backlog.js';

/** What a list asks of a job before it reads the record. */
export interface JobRow {
  id: string;
  history: string;
  tool: string;
  create_time: number;
  update_time: number;
  outcome: NonNullable<JobRecord['outcome']>['state'] | undefined;
}

export type JobOrder = 'create_time' | 'update_time';

const ORDERS: readonly JobOrder[] = ['create_time', 'update_time'];

export function jobRow(job: JobRecord): JobRow {
  const { id, history, tool, createdAt, outcome } = job;
  return { id, history, tool, create_time: createdAt, update_time: lastChange(job), outcome: outcome?.state };
}

export function oldestFirst(order: JobOrder): (a: JobRow, b: JobRow) => number {
  return (a, b) => a[order] - b[order] || (a.id < b.id ? -1 : Number(a.id > b.id));
}

export class JobRows {
  readonly backlog: Backlog;
  private readonly rows = new Map<string, JobRow>();
  /** The oldest first: most changes are then near the end, where little has to move. */
  private readonly sorted: Record<JobOrder, JobRow[]> = { create_time: [], update_time: [] };

  constructor(view: AccountView, changed: Set<string>) {
    this.backlog = new Backlog([{ ids: changed, look: (id) => this.replace(view.get('job', id)) }]);
  }

  /** The oldest first; true until the view changes. */
  by(order: JobOrder): readonly JobRow[] {
    this.backlog.clear();
    return this.sorted[order];
  }

  private replace(job: JobRecord | undefined): void {
    if (job === undefined) return;
    const [before, row] = [this.rows.get(job.id), jobRow(job)];
    this.rows.set(job.id, row);
    for (const order of ORDERS) {
      const rows = this.sorted[order];
      if (before?.[order] === row[order]) {
        rows[placeOf(rows, before, order)] = row;
        continue;
      }
      if (before !== undefined) rows.splice(placeOf(rows, before, order), 1);
      rows.splice(placeOf(rows, row, order), 0, row);
    }
  }
}

/** Where it is, or belongs. */
function placeOf(rows: readonly JobRow[], row: JobRow, order: JobOrder): number {
  const compare = oldestFirst(order);
  let [from, to] = [0, rows.length];
  while (from < to) {
    const middle = (from + to) >>> 1;
    if (compare(rows[middle] as JobRow, row) < 0) from = middle + 1;
    else to = middle;
  }
  return from;
}

const known = new WeakMap<ViewChanges, JobRows>();

/** Undefined: the view does not tell what changes. */
export function jobRowsOf(view: AccountView): JobRows | undefined {
  const { changes } = view;
  if (changes === undefined) return undefined;
  if (!known.has(changes)) known.set(changes, new JobRows(view, changes.followJobs()));
  return known.get(changes);
}
