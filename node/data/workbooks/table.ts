/**
 * Finds the table in a hand-edited sheet, which may have a heading, a row of units, and empty rows and columns. A row
 * with values is read, rejected, or reported in a note; it is never dropped silently. No I/O.
 */
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { spreadsheetWorkbookErrors } from './errors.js';
import { SPREADSHEET_HEADER_SEARCH_ROWS_MAX, type Spreadsheet } from './spreadsheet.js';
import type { SpreadsheetCell } from './xlsx-reader.js';

export interface SheetDataRow {
  /** One-based row number, as a spreadsheet program shows it. */
  number: number;
  cells: readonly SpreadsheetCell[];
}

export interface SheetHeaderRow {
  /** Zero-based index of the header row. */
  index: number;
  titles: string[];
}

/** Indices of the sheet columns that are read. */
export interface SheetColumnLayout {
  /** Index of the column that must have a value in every row. */
  key: number;
  used: readonly number[];
  numeric?: readonly number[];
}

const TITLE_CHARS_MAX = 300;
/** Maximum length of a title after an empty column. Longer text there is taken to be a template's instructions. */
const DETACHED_TITLE_CHARS_MAX = 30;
const BRACKETED = /^(?:\(.*\)|\[.*\]|-)$/;

export const cellText = (cell: SpreadsheetCell | undefined) => String(cell ?? '').trim();

/** Finds the header row: the first of the rows in which `countKnown` recognises the most titles. */
export function findHeader({ rows }: Spreadsheet, countKnown: (titles: string[]) => number): SheetHeaderRow {
  let best = { index: 0, titles: [] as string[], known: -1 };
  for (const [index, row] of rows.slice(0, SPREADSHEET_HEADER_SEARCH_ROWS_MAX).entries()) {
    const titles = Array.from(row, (cell) => cellText(cell).slice(0, TITLE_CHARS_MAX));
    const known = titles.some(Boolean) ? countKnown(titles) : -1;
    if (known > best.known) best = { index, titles, known };
  }
  return best;
}

/**
 * Replaces URLs and instructions in a header row with empty strings, because they may start or end with a title
 * keyword.
 */
export function blankNonTitleHeaderCells(titles: readonly string[]): string[] {
  const gap = titles.indexOf('', titles.findIndex(Boolean));
  return titles.map((title, at) =>
    title.includes('://') || (gap >= 0 && at > gap && title.length > DETACHED_TITLE_CHARS_MAX) ? '' : title,
  );
}

/**
 * Returns a sheet's data rows, and notes about the rows that were skipped.
 * @throws `workbooks/unfit`, `input/over-limit`
 */
export function readSheetDataRows(
  { rows, delimiter }: Spreadsheet,
  header: SheetHeaderRow,
  layout: SheetColumnLayout,
): { lines: SheetDataRow[]; notes: string[] } {
  const { key, used, numeric = [] } = layout;
  const { titles } = header;
  new UntrustedInputLimitTracker('workbook', 'The sheet').check('cells', rows.length * used.length);
  const width = titles.findLastIndex(Boolean) + 1;
  const lines: SheetDataRow[] = [];
  const notes =
    header.index > 0 ? [`The titles are in line ${header.index + 1}. The lines above it were not read.`] : [];
  for (const [index, cells] of rows.entries()) {
    const number = index + 1;
    const text = (at: number) => cellText(cells[at]);
    const filled = used.filter((at) => text(at) !== '');
    if (index <= header.index || filled.length === 0) continue;
    const isUnit = (at: number) => BRACKETED.test(text(at)) || (numeric.includes(at) && /^[^\d+.,-]/.test(text(at)));
    if (index === header.index + 1 && filled.every(isUnit)) {
      notes.push(`Line ${number} was skipped as a row of units.`);
    } else if (used.every((at) => text(at) === titles[at])) {
      notes.push(`Line ${number} was skipped, because it repeats the titles.`);
    } else if (filled.length === 1 && text(0).startsWith('# ')) {
      notes.push(`Line ${number} was skipped as a comment.`);
    } else if (text(key) === '') {
      throw createInvalidWorkbookError(
        `line ${number} has values, but no "${titles[key]}". Fill that cell, or delete the line`,
      );
    } else if (delimiter === ',' && text(width) !== '') {
      throw createInvalidWorkbookError(
        `line ${number} has more values than there are titles. Put values that contain a comma in quotes`,
      );
    } else lines.push({ number, cells });
  }
  return { lines, notes };
}

export function createInvalidWorkbookError(reason: string) {
  return spreadsheetWorkbookErrors('unfit', { reason });
}
