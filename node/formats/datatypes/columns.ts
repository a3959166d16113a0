/**
 * The columns of a table and what is in them, by Galaxy's rules: the first line of a file is taken for a header, so its
 * words make no column a text unless there is nothing else in it; `NA`, `nan` and `inf` are numbers. Tools offer columns by
 * these types. Also the fields of one line, for whoever shows a table.
 */
import type { JsonObject } from '../../../protocol/account/entry.js';
import { readRow } from './sniffing/csv.js';

export type ColumnType = 'int' | 'float' | 'list' | 'str';

export interface TableForm {
  delimiter: string;
  /** Lines that begin so are no rows. */
  comment: RegExp;
  /** `always`: the first row holds the names, and nothing else. `perhaps`: the file's first line may. */
  header: 'always' | 'perhaps' | 'never';
}

/** As many rows as Galaxy looks at. */
const ROWS_MAX = 100_000;
/** Types and names of that many columns are kept: they travel in the account log. */
const COLUMNS_MAX = 250;
const COLUMN_NAME_CHARS = 100;

const WHOLE = /^\s*[+-]?\d+\s*$/;
const DECIMAL = /^\s*(?:[+-]?(?:(?:\d+(?:\.\d*)?|\.\d+)(?:e[+-]?\d+)?|inf(?:inity)?|nan)|na)\s*$/i;
/** From the narrowest: a column has the widest type of its fields. */
const WIDTHS: readonly ColumnType[] = ['int', 'float', 'list', 'str'];

export function typeOfField(field: string, delimiter: string): ColumnType | undefined {
  if (field === '') return undefined;
  if (WHOLE.test(field)) return 'int';
  if (DECIMAL.test(field)) return 'float';
  return delimiter !== ',' && field.includes(',') ? 'list' : 'str';
}

/** `text`: the beginning of a table; `truncated`: there is more, and its last line may be a part. */
export function columnMetadata(text: string, truncated: boolean, form: TableForm): JsonObject {
  const { delimiter } = form;
  const seen = new Types(delimiter);
  let first: Types | undefined;
  let names: string[] | undefined;
  let columns = 0;
  let rows = 0;
  for (const { fields, line, isFirst, isCut } of rowsOf(text, truncated, form)) {
    if (fields === undefined) {
      if (names === undefined && !line.startsWith('##')) names = splitFields(line.slice(1), delimiter);
      continue;
    }
    // Half a line counts only when there is no other.
    if (isCut && rows > 0) break;
    columns = Math.max(columns, fields.length);
    if (rows === 0 && isHeader(fields, isFirst, form)) {
      first = new Types(delimiter);
      first.add(fields);
      if (form.header === 'always') names = fields;
    } else seen.add(fields);
    rows += 1;
    if (rows > ROWS_MAX) break;
  }
  const types = Array.from({ length: Math.min(columns, COLUMNS_MAX) }, (_, i) => seen.at(i) ?? first?.at(i) ?? 'str');
  return {
    columns,
    column_types: types,
    delimiter,
    ...(names?.length === columns && columns <= COLUMNS_MAX
      ? { column_names: names.map((name) => name.trim().slice(0, COLUMN_NAME_CHARS)) }
      : {}),
  };
}

/** Galaxy takes the file's first line for one; below comments it is one when there is no number in it. */
function isHeader(fields: readonly string[], isFirst: boolean, { header, delimiter }: TableForm): boolean {
  if (header !== 'perhaps') return header === 'always';
  return isFirst || (fields.length > 1 && fields.every((field) => typeOfField(field, delimiter) === 'str'));
}

class Types {
  private readonly widths: number[] = [];

  constructor(private readonly delimiter: string) {}

  add(fields: readonly string[]): void {
    const count = Math.min(fields.length, COLUMNS_MAX);
    for (let i = 0; i < count; i++) {
      const held = this.widths[i] ?? -1;
      if (held === WIDTHS.length - 1) continue;
      const type = typeOfField(fields[i] ?? '', this.delimiter);
      this.widths[i] = type === undefined ? held : Math.max(held, WIDTHS.indexOf(type));
    }
  }

  at(column: number): ColumnType | undefined {
    return WIDTHS[this.widths[column] ?? -1];
  }
}

interface Row {
  /** Undefined: a comment. */
  fields?: string[];
  line: string;
  isFirst: boolean;
  isCut: boolean;
}

/** Rows and comments, without blank lines. */
export function* rowsOf(text: string, truncated: boolean, { delimiter, comment }: TableForm): Generator<Row> {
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
      // A quoted field may hold line ends: then the record takes more than this line.
      if (hasQuotes(line, delimiter)) ({ fields, end: next } = readRow(plain, at, { delimiter, quote: '"' }));
      else fields = line.split(delimiter);
      yield { fields, line, isFirst, isCut: isCut() };
    }
    isFirst = false;
  }
}

/** Between tabs quotes are letters as any. */
function hasQuotes(line: string, delimiter: string): boolean {
  return delimiter !== '\t' && line.includes('"');
}

/** The fields of one line; of a record that goes on below it, those that begin here. */
export function splitFields(line: string, delimiter: string): string[] {
  return hasQuotes(line, delimiter) ? readRow(line, 0, { delimiter, quote: '"' }).fields : line.split(delimiter);
}
