/** The request and response messages of the DuckDB child process. */
import type { UsageRetentionWindow } from './layout.js';
import type { UsageQueryResultTable } from './report.js';
import type { UsageTableName } from './tables.js';

export interface UsageStatsQueryTask {
  folder: string;
  /** Paths of the unmerged batch files, oldest first. */
  batches: string[];
  /** The first day of usage statistics that the query covers, as YYYY-MM-DD. */
  from: string;
  sql: string;
  rowsMax: number;
}

export interface UsageStatsMergeTask extends Pick<UsageStatsQueryTask, 'folder' | 'batches'>, UsageRetentionWindow {
  /** Staging folder for the merged usage statistics files, with the same layout as `folder`. */
  work: string;
}

export interface MergedUsageStatsFile {
  table: UsageTableName;
  period: string;
  rows: number;
}

export type DuckDbRequest = { memoryMb: number; threads: number } & (
  | { query: UsageStatsQueryTask }
  | { merge: UsageStatsMergeTask }
);

export interface DuckDbFailure {
  code: 'bad-sql' | 'not-select' | 'forbidden' | 'too-big' | 'unreadable' | 'engine';
  reason: string;
}

export type DuckDbResponse = { result: UsageQueryResultTable | MergedUsageStatsFile[] } | { refusal: DuckDbFailure };
