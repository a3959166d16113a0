/**
 * Splits table rows and detects column types by Galaxy's rules. The first line is treated as a possible header and only
 * decides the type of otherwise empty columns. `NA`, `nan` and `inf` count as numbers.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { readCsvRow } from './sniffing/csv.js';

export type ColumnType = 'int' | 'float' | 'list' | 'str';

export interface DelimitedTextFormat {
  delimiter: string;
  /** Matches comment lines, which are not data rows. */
  comment: RegExp;
  /** Whether the first row is a header: `always` (it holds the column names), `perhaps` or `never`. */
  header: 'always' | 'perhaps' | 'never';
}

/** Maximum number of rows examined for column types, the same as in Galaxy. */
const ROWS_MAX = 100_000;
/** A wider table without names stores an empty list, because earlier releases omitted the names of such tables. */
const NARROW_COLUMNS_MAX = 250;

const INTEGER = /^\s*[+-]?\d+\s*$/;
const DECIMAL = /^\s*(?:[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|nan)|na)\s*$/i;
/** Column types from narrowest to widest. A column gets the widest type of its fields. */
const WIDTHS: readonly ColumnType[] = ['int', 'float', 'list', 'str'];

export function detectTableCellType(field: string, delimiter: string): ColumnType | undefined {
  if (field === '') return undefined;
  if (INTEGER.test(field)) return 'int';
  if (DECIMAL.test(field)) return 'float';
  return delimiter !== ',' && field.includes(',') ? 'list' : 'str';
}

/**
 * Detects the column count, types and names from the start of a table. If `truncated`, the last line may be incomplete.
 */
export function detectColumnMetadata(text: string, truncated: boolean, form: DelimitedTextFormat): JsonObject {
  const { delimiter } = form;
  const seen = new ColumnTypeTracker(delimiter);
  let first: ColumnTypeTracker | undefined;
  let names: string[] | undefined;
  /** The fields of a first line that starts like a comment. */
  let marked: string[] | undefined;
  let columns = 0;
  let rows = 0;
  for (const { fields, line, isFirst, isCut } of iterateTableRows(text, truncated, form)) {
    if (fields === undefined) {
      if (isFirst && form.header === 'always') marked = splitFields(line, delimiter);
      if (names === undefined && !line.startsWith('##')) names = splitFields(line.slice(1), delimiter);
      continue;
    }
    // A first row that is cut has an unknown number of columns.
    if (isCut && rows === 0) return { delimiter };
    if (isCut) break;
    columns = Math.max(columns, fields.length);
    if (rows === 0 && marked?.length === fields.length) {
      // A first line that is as wide as the table is its header, even if it starts with `#`.
      names = marked;
      seen.add(fields);
    } else if (rows === 0 && isHeader(fields, isFirst, form)) {
      first = new ColumnTypeTracker(delimiter);
      first.add(fields);
      if (form.header === 'always') names = fields;
    } else seen.add(fields);
    rows += 1;
    if (rows > ROWS_MAX) break;
  }
  if (rows === 0 && marked !== undefined) [names, columns] = [marked, marked.length];
  // R writes no name for a table's first column.
  const hasNames = form.header === 'always' || names?.length === columns;
  const types = Array.from({ length: columns }, (_, i) => seen.at(i) ?? first?.at(i) ?? 'str');
  return {
    columns,
    column_types: types,
    delimiter,
    ...(columns > NARROW_COLUMNS_MAX && { column_names: [] }),
    ...(names && hasNames && { column_names: names.map((name) => name.trim()) }),
  };
}

/** Whether a row is the header. As in Galaxy, the file's first line is; a row after comments must contain only text. */
function isHeader(fields: readonly string[], isFirst: boolean, { header, delimiter }: DelimitedTextFormat): boolean {
  if (header !== 'perhaps') return header === 'always';
  return isFirst || (fields.length > 1 && fields.every((field) => detectTableCellType(field, delimiter) === 'str'));
}

class ColumnTypeTracker {
  private readonly widths: number[] = [];

  constructor(private readonly delimiter: string) {}

  add(fields: readonly string[]): void {
    for (let i = 0; i < fields.length; i++) {
      const current = this.widths[i] ?? -1;
      if (current === WIDTHS.length - 1) continue;
      const type = detectTableCellType(fields[i] ?? '', this.delimiter);
      this.widths[i] = type === undefined ? current : Math.max(current, WIDTHS.indexOf(type));
    }
  }

  at(column: number): ColumnType | undefined {
    return WIDTHS[this.widths[column] ?? -1];
  }
}

interface Row {
  /** The row's fields. Undefined for a comment line. */
  fields?: string[];
  line: string;
  isFirst: boolean;
  isCut: boolean;
}

/** Yields a table's rows and comment lines, skipping blank lines. */
export function* iterateTableRows(
  text: string,
  truncated: boolean,
  { delimiter, comment }: DelimitedTextFormat,
): Generator<Row> {
  const plain = text.includes('\r') ? text.replace(/\r\n?/g, '\n') : text;
  let isFirst = true;
  for (let at = 0, next = 0; at < plain.length; at = next) {
    const found = plain.indexOf('\n', at);
    const line = plain.slice(at, found < 0 ? undefined : found);
    next = found < 0 ? plain.length + 1 : found + 1;
    const isCut = () => truncated && next > plain.length;
    if (comment.test(line)) yield { line, isFirst, isCut: isCut() };
    else if (line.trim() !== '') {
      let fields: string[];
      // A quoted field may contain newlines, so the record can span several lines.
      if (hasQuotes(line, delimiter)) ({ fields, end: next } = readCsvRow(plain, at, { delimiter, quote: '"' }));
      else fields = line.split(delimiter);
      yield { fields, line, isFirst, isCut: isCut() };
    }
    isFirst = false;
  }
}

/** Whether a line needs quote-aware parsing. In tab-separated data, quotes are ordinary characters. */
function hasQuotes(line: string, delimiter: string): boolean {
  return delimiter !== '\t' && line.includes('"');
}

/** Splits one line into fields. For a multi-line record, returns only the fields that start on this line. */
export function splitFields(line: string, delimiter: string): string[] {
  return hasQuotes(line, delimiter) ? readCsvRow(line, 0, { delimiter, quote: '"' }).fields : line.split(delimiter);
}
