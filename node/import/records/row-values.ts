/** Reads the columns of Galaxy's rows, any of which may be NULL, absent or damaged. All functions are pure. */
import { type GalaxyColumnValue, type GalaxyRow, readJsonColumn } from '../source/database.js';

export function getText(value: GalaxyColumnValue | undefined): string | undefined {
  return value == null ? undefined : String(value);
}

export function getNumber(value: GalaxyColumnValue | undefined): number | undefined {
  return typeof value === 'number' ? value : undefined;
}

/** Whether a value from a JSON column can be a row's id. PostgreSQL rejects a query for any other number. */
export function isRowNumber(value: unknown): value is number {
  return Number.isInteger(value) && Number(value) > 0 && Number(value) < 2 ** 31;
}

/** Returns the first of the times that is set, or 0. It never depends on the time of the run. */
export function getTime(...values: (GalaxyColumnValue | undefined)[]): number {
  return Math.max(0, Math.floor(values.find((value) => typeof value === 'number') ?? 0));
}

const NON_FINITE_NUMBERS: Record<string, string> = { NaN: '"nan"', Infinity: '"inf"', '-Infinity': '"-inf"' };

/** Python writes `NaN` and `Infinity` into JSON, which has neither. They become the texts that Python prints for them. */
export function quoteNonFiniteNumbers(json: string): string {
  if (!/NaN|Infinity/.test(json)) return json;
  let isInString = false;
  return json.replace(/\\.|"|NaN|-?Infinity/g, (token) => {
    if (token === '"') isInString = !isInString;
    return isInString ? token : (NON_FINITE_NUMBERS[token] ?? token);
  });
}

/** Parses a JSON column. Returns undefined if it is damaged, and null if it is empty. */
export function tryReadJsonColumn(value: GalaxyColumnValue | undefined): unknown {
  try {
    return readJsonColumn(typeof value === 'string' ? quoteNonFiniteNumbers(value) : value);
  } catch {
    return undefined;
  }
}

/** Returns the distinct row numbers in a column. */
export function listNumbers(rows: Iterable<GalaxyRow>, column: string): number[] {
  const numbers = new Set<number>();
  for (const { [column]: value } of rows) if (typeof value === 'number') numbers.add(value);
  return [...numbers];
}

export function indexRows(rows: readonly GalaxyRow[]): Map<number, GalaxyRow> {
  return new Map(rows.map((row) => [row.id, row]));
}

/** Returns a function that gives the rows whose column has a value, in their order. */
export function groupRows(rows: readonly GalaxyRow[], column: string): (value: unknown) => GalaxyRow[] {
  const groups = new Map<unknown, GalaxyRow[]>();
  for (const row of rows) if (groups.get(row[column])?.push(row) === undefined) groups.set(row[column], [row]);
  return (value) => groups.get(value) ?? [];
}

export function splitIntoPages<T>(items: readonly T[], pageItems: number): T[][] {
  return Array.from({ length: Math.ceil(items.length / pageItems) }, (_, page) =>
    items.slice(page * pageItems, (page + 1) * pageItems),
  );
}
