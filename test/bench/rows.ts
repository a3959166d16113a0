/** Benchmark results and their formatting: one row per case and metric, holding the median of all runs. */
export interface BenchResultRow {
  case: string;
  metric: string;
  value: number;
  unit: string;
}

/** Collects the measurements of all runs of a benchmark. */
export class BenchResults {
  private readonly found = new Map<string, Omit<BenchResultRow, 'value'> & { values: number[] }>();

  add(row: BenchResultRow): void {
    const key = `${row.case} ${row.metric}`;
    const figure = this.found.get(key) ?? { case: row.case, metric: row.metric, unit: row.unit, values: [] };
    figure.values.push(row.value);
    this.found.set(key, figure);
  }

  /** Returns the unrounded median of one case and metric. */
  median(name: string, metric: string): number {
    return percentile(this.found.get(`${name} ${metric}`)?.values ?? [], 0.5);
  }

  /** Returns the median for each case and metric, in insertion order. */
  medians(): BenchResultRow[] {
    return [...this.found.values()].map(({ values, unit, ...row }) => ({
      ...row,
      value: rounded(percentile(values, 0.5)),
      unit,
    }));
  }
}

export function percentile(values: readonly number[], share: number): number {
  const sorted = [...values].sort((a, b) => a - b);
  return sorted[Math.min(sorted.length - 1, Math.floor(sorted.length * share))] ?? 0;
}

function rounded(value: number): number {
  return value >= 100 ? Math.round(value) : Math.round(value * 100) / 100;
}

/** Formats results as a table with one row per case and one column per metric. */
export function formatResultTable(rows: readonly BenchResultRow[]): string[] {
  const metrics = [...new Map(rows.map(({ metric, unit }) => [metric, unit]))];
  const cases = [...new Set(rows.map((row) => row.case))];
  return alignTableCells([
    ['', ...metrics.map(([metric, unit]) => `${metric} (${unit})`)],
    ...cases.map((name) => [name, ...metrics.map(([metric]) => cell(rows, name, metric))]),
  ]);
}

/** Pads cells into columns. The first column is left-aligned, the others right-aligned. */
export function alignTableCells(lines: readonly (readonly string[])[]): string[] {
  const widths = lines[0]?.map((_, column) => Math.max(...lines.map((line) => (line[column] as string).length))) ?? [];
  return lines.map((line) =>
    line
      .map((text, column) => (column === 0 ? text.padEnd(widths[column] ?? 0) : text.padStart(widths[column] ?? 0)))
      .join('  '),
  );
}

function cell(rows: readonly BenchResultRow[], name: string, metric: string): string {
  const row = rows.find((one) => one.case === name && one.metric === metric);
  return row === undefined ? '–' : String(row.value);
}
