/** A named report on what was run, as commands print it and pages draw it. */

export type Cell = string | number | boolean | null;

export interface Table {
  columns: string[];
  rows: Cell[][];
  /** There were more rows than an answer may have. */
  isCut: boolean;
}

export interface ReportInfo {
  name: string;
  title: string;
  /** One sentence: the question that it answers. */
  about: string;
  /** `bars`: one for each row, named by `x`. `lines`: `x` holds days as YYYY-MM-DD. `y` names columns of numbers. */
  plot: { kind: 'bars' | 'lines'; x: string; y: string[]; unit: 'count' | 'seconds' | 'bytes' | 'percent' };
}

export interface Reports {
  list(): ReportInfo[];
  /** Covers the last `days` days; null covers everything. */
  run(name: string, days: number | null): Promise<Table>;
}
