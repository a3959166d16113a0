/** What goes to the process of DuckDB and what comes back: one request, one answer. */
import type { Horizon } from './layout.js';
import type { Table } from './report.js';
import type { TableName } from './tables.js';

export interface QueryWork {
  folder: string;
  /** Paths, the oldest first. */
  batches: string[];
  /** The tables begin with this day. */
  from: string;
  sql: string;
  rowsMax: number;
}

export interface MergeWork extends Pick<QueryWork, 'folder' | 'batches'>, Horizon {
  /** The new files are written below it, as they will lie below `folder`. */
  work: string;
}

export interface MergedFile {
  table: TableName;
  period: string;
  rows: number;
}

export type EngineRequest = { memoryMb: number; threads: number } & ({ query: QueryWork } | { merge: MergeWork });

export interface Refusal {
  code: 'bad-sql' | 'not-select' | 'forbidden' | 'too-big' | 'unreadable' | 'engine';
  reason: string;
}

export type EngineAnswer = { result: Table | MergedFile[] } | { refusal: Refusal };
