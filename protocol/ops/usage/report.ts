/** Types of the usage reports that the CLI prints and the dashboard charts. */

/** The report of core-hours given and received, which has its own page in the dashboard. */
export const POOLING_REPORT_NAME = 'pooling';

export type QueryResultCell = string | number | boolean | null;

export interface UsageQueryResultTable {
  columns: string[];
  rows: QueryResultCell[][];
  /** Whether the result was truncated at the size limit. */
  isCut: boolean;
}

export interface UsageReportDescription {
  name: string;
  title: string;
  /** One sentence that states the question that the report answers. */
  about: string;
  /**
   * How to chart the report. `bars`: one per row, labelled by column `x`. `lines`: `x` holds dates. `y` lists numeric
   * columns.
   */
  plot: { kind: 'bars' | 'lines'; x: string; y: string[]; unit: 'count' | 'seconds' | 'bytes' | 'percent' };
}

export interface UsageReportRunner {
  list(): UsageReportDescription[];
  /** Runs a report over the last `days` days, or over all data if null. */
  run(name: string, days: number | null): Promise<UsageQueryResultTable>;
}
