/** Answers of the usage tables as text. Whatever a cell holds stays text: it moves no cursor and is no formula. */

import type { Cell, ReportInfo, Table } from '../../protocol/ops/usage/report.js';
import { inBytes } from '../../protocol/runtime/text/amounts.js';
import { replaceControlCharacters } from '../../protocol/runtime/text/text.js';

const CELL_CHARS_MAX = 200;
const BAR_CHARS = 30;
const EIGHTHS = ['', '▏', '▎', '▍', '▌', '▋', '▊', '▉'];
/** They turn the direction of the text behind them, which would mix up the columns. */
const DIRECTIONS = /[\u202a-\u202e\u2066-\u2069]/g;

function harmless(text: string, keep = ''): string {
  return replaceControlCharacters(text, '\ufffd', keep).replace(DIRECTIONS, '\ufffd');
}

function shown(cell: Cell): string {
  const text = harmless(cell === null ? 'NULL' : String(cell));
  return text.length > CELL_CHARS_MAX ? `${text.slice(0, CELL_CHARS_MAX - 1)}…` : text;
}

/** Columns of numbers stand to the right. `show` gives the text of a cell. */
export function tableLines({ columns, rows }: Table, show: (cell: Cell, column: number) => string = shown): string[] {
  const lines = [columns.map(shown), ...rows.map((row) => row.map(show))];
  const layout = columns.map((_, column) => ({
    width: lines.reduce((most, line) => Math.max(most, line[column]?.length ?? 0), 0),
    isNumber: rows.some((row) => typeof row[column] === 'number'),
  }));
  return lines.map((line) =>
    layout
      .map(({ width, isNumber }, column) => line[column]?.[isNumber ? 'padStart' : 'padEnd'](width))
      .join('  ')
      .trimEnd(),
  );
}

/** NULL is an empty field, and an empty text is two quotes. */
export function csvLines({ columns, rows }: Table): string[] {
  return [columns, ...rows].map((row) => row.map(csvField).join(','));
}

function csvField(cell: Cell): string {
  if (typeof cell !== 'string') return cell === null ? '' : String(cell);
  const clean = harmless(cell, '\n\t');
  // A spreadsheet would compute it. A whole number that was too long for JSON is a text here, and no formula.
  const text = /^(\s*[=+\-@]|[\t\n])/.test(clean) && !/^-\d+$/.test(clean) ? `'${clean}` : clean;
  return text === '' || /[",;\s]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/** JSON itself escapes only the first 32 control characters. */
export function jsonLine(value: object): string {
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(value)
    .replace(/[\u007f-\u009f\u2028\u2029]/g, escaped)
    .replace(DIRECTIONS, escaped);
}

/** The table of a report with sizes as people read them, and a bar for the first column that the report draws. */
export function reportLines({ plot }: ReportInfo, table: Table): string[] {
  const drawn = table.columns.indexOf(plot.y[0] ?? '');
  const values = table.rows.map((row) => Math.max(0, Number(row[drawn] ?? 0)));
  const most = values.reduce((a, b) => Math.max(a, b), 0);
  const lines = tableLines(table, (cell, column) => {
    if (typeof cell !== 'number' || !table.columns[column]?.endsWith('_bytes')) return shown(cell);
    return `${cell < 0 ? '-' : ''}${inBytes(Math.abs(cell))}`;
  });
  const width = lines.reduce((longest, line) => Math.max(longest, line.length), 0);
  const ends = [plot.y[0] ?? '', ...values.map((value) => bar(value, most))];
  return lines.map((line, index) => `${line.padEnd(width)}  ${ends[index]}`.trimEnd());
}

/** Whatever is above zero can be seen. */
function bar(value: number, most: number): string {
  const eighths = value > 0 ? Math.max(1, Math.round((value / most) * BAR_CHARS * 8)) : 0;
  return '█'.repeat(Math.floor(eighths / 8)) + EIGHTHS[eighths % 8];
}
