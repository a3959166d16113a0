/**
 * Formats usage query results. Cells are sanitised against terminal control codes and spreadsheet formula injection.
 */

import type {
  QueryResultCell,
  UsageQueryResultTable,
  UsageReportDescription,
} from '../../protocol/ops/usage/report.js';
import { formatBytes } from '../../protocol/runtime/text/amounts.js';
import { escapeFormula, replaceControlCharacters } from '../../protocol/runtime/text/text.js';

const CELL_CHARS_MAX = 200;
const BAR_CHARS = 30;
const EIGHTHS = ['', '▏', '▎', '▍', '▌', '▋', '▊', '▉'];
/** Unicode bidirectional controls, which would reorder the columns that follow them. */
const BIDI_CONTROLS = /[\u202a-\u202e\u2066-\u2069]/g;

function sanitize(text: string, keep = ''): string {
  return replaceControlCharacters(text, '\ufffd', keep).replace(BIDI_CONTROLS, '\ufffd');
}

function formatCell(cell: QueryResultCell): string {
  const text = sanitize(cell === null ? 'NULL' : String(cell));
  return text.length > CELL_CHARS_MAX ? `${text.slice(0, CELL_CHARS_MAX - 1)}…` : text;
}

/** Formats an aligned table with numeric columns right-aligned. `show` formats one cell. */
export function formatUsageTable(
  { columns, rows }: UsageQueryResultTable,
  show: (cell: QueryResultCell, column: number) => string = formatCell,
): string[] {
  const lines = [columns.map(formatCell), ...rows.map((row) => row.map(show))];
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

/** Formats a table as CSV. NULL becomes an empty field, and an empty string becomes `""`. */
export function formatUsageCsv({ columns, rows }: UsageQueryResultTable): string[] {
  return [columns, ...rows].map((row) => row.map(csvField).join(','));
}

function csvField(cell: QueryResultCell): string {
  if (typeof cell !== 'string') return cell === null ? '' : String(cell);
  const clean = sanitize(cell, '\n\t');
  // Negative integers are strings if too large for JSON.
  const text = /^-\d+$/.test(clean) ? clean : escapeFormula(clean);
  return text === '' || /[",;\s]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

/**
 * Serialises to JSON, also escaping the control and bidirectional characters that `JSON.stringify` leaves as they are.
 */
export function toTerminalSafeJson(value: object): string {
  const escaped = (char: string) => `\\u${char.charCodeAt(0).toString(16).padStart(4, '0')}`;
  return JSON.stringify(value)
    .replace(/[\u007f-\u009f\u2028\u2029]/g, escaped)
    .replace(BIDI_CONTROLS, escaped);
}

/** Formats a report's table with human-readable sizes and a bar chart of its first plotted column. */
export function formatUsageReport({ plot }: UsageReportDescription, table: UsageQueryResultTable): string[] {
  const drawn = table.columns.indexOf(plot.y[0] ?? '');
  const values = table.rows.map((row) => Math.max(0, Number(row[drawn] ?? 0)));
  const most = values.reduce((a, b) => Math.max(a, b), 0);
  const lines = formatUsageTable(table, (cell, column) => {
    if (typeof cell !== 'number' || !table.columns[column]?.endsWith('_bytes')) return formatCell(cell);
    return `${cell < 0 ? '-' : ''}${formatBytes(Math.abs(cell))}`;
  });
  const width = lines.reduce((longest, line) => Math.max(longest, line.length), 0);
  const ends = [plot.y[0] ?? '', ...values.map((value) => bar(value, most))];
  return lines.map((line, index) => `${line.padEnd(width)}  ${ends[index]}`.trimEnd());
}

/** Draws a bar scaled to `most`. Any positive value gets a visible bar. */
function bar(value: number, most: number): string {
  const eighths = value > 0 ? Math.max(1, Math.round((value / most) * BAR_CHARS * 8)) : 0;
  return '█'.repeat(Math.floor(eighths / 8)) + EIGHTHS[eighths % 8];
}
