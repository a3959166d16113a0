/** The request and response messages of the DuckDB child process. */
import type { Horizon } from './layout.js';
import type { Table } from './report.js';
import type { TableName } from './tables.js';

export interface QueryWork {
  folder: string;
  /** Paths of the unmerged batch files, oldest first. */
  batches: string[];
  /** The first day to include, as YYYY-MM-DD. */
  from: string;
  sql: string;
  rowsMax: number;
}

export interface MergeWork extends Pick<QueryWork, 'folder' | 'batches'>, Horizon {
  /** Staging folder for the new files, with the same layout as `folder`. */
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
