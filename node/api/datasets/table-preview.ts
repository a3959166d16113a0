/** Renders the preview of a tabular dataset as a table with numbered columns. */
import { escapeHtml } from '../../../protocol/runtime/text/text.js';
import type { ComputedDatasetState } from '../../data/datasets/item-info.js';
import { getColumnTitles } from '../../formats/datatypes/column-titles.js';
import { splitFields } from '../../formats/datatypes/columns.js';
import { numberedHeader } from '../serializers/dataset.js';

/** Wider tables are shown as text, as in Galaxy. */
const TABLE_COLUMNS_MAX = 100;
/** A browser needs seconds to lay out more cells or rows. */
const TABLE_CELLS_MAX = 100_000;
const TABLE_ROWS_MAX = 10_000;

export const TABLE_STYLE = `table{border-collapse:collapse;font:13px/1.4 system-ui,sans-serif;min-width:100%}
td,th{padding:.2em .6em;text-align:left;white-space:pre}
td[colspan]{white-space:pre-wrap}
th{background:#25537b;color:#fff;position:sticky;top:0}
tbody tr:nth-child(even){background:#f2f4f7}`;

export interface TablePreview {
  html: string;
  /** Whether the table has all lines of the dataset. */
  isWhole: boolean;
}

/** Returns undefined if the dataset is no table. If the text `isCut`, its incomplete last line is left out. */
export function renderTablePreview(
  text: string,
  isCut: boolean,
  { metadata, extension }: Pick<ComputedDatasetState, 'metadata' | 'extension'>,
): TablePreview | undefined {
  const { columns } = metadata;
  if (typeof columns !== 'number' || columns < 2 || columns > TABLE_COLUMNS_MAX) return undefined;
  const delimiter = typeof metadata.delimiter === 'string' ? metadata.delimiter : '\t';
  const lines = text.split(/\r?\n/);
  if (isCut || lines.at(-1) === '') lines.pop();
  if (lines.length === 0) return undefined;
  const rowsMax = Math.min(TABLE_ROWS_MAX, Math.floor(TABLE_CELLS_MAX / columns));
  const shown = lines.slice(0, rowsMax);
  // A quoted field that continues on the next line would put its row's other values under wrong columns.
  if (delimiter !== '\t' && shown.some((line) => line.split('"').length % 2 === 0)) return undefined;
  const rows = shown.map((line) => renderRow(line, delimiter, columns));
  const header = numberedHeader(columns, metadata, getColumnTitles(extension));
  const html = `<table><thead>${header}</thead><tbody>${rows.join('\n')}</tbody></table>`;
  return { html, isWhole: !isCut && lines.length <= rowsMax };
}

function renderRow(line: string, delimiter: string, columns: number): string {
  const fields = splitFields(line, delimiter);
  // A comment spans the table, unless it holds the columns' titles.
  if (line.startsWith('#') && fields.length !== columns)
    return `<tr><td colspan="${columns}">${escapeHtml(line)}</td></tr>`;
  // Surplus fields, such as the optional ones of SAM, share the last cell.
  const cells = [...fields.slice(0, columns - 1), fields.slice(columns - 1).join(delimiter)];
  return `<tr>${cells.map((cell) => `<td>${escapeHtml(cell)}</td>`).join('')}</tr>`;
}
