/**
 * This folder generates and parses workbooks: spreadsheets that describe uploads and sample sheets. This file reads an
 * Excel workbook, or text delimited by tabs, commas or semicolons, detecting the format from the first bytes.
 */

import { isDomainError } from '../../../protocol/runtime/errors.js';
import { UntrustedInputLimitTracker } from '../../../protocol/runtime/input/limits.js';
import { readCsvRows } from '../../formats/datatypes/sniffing/csv.js';
import { decodeFileStartAsText, isText } from '../../formats/datatypes/text-encoding.js';
import { spreadsheetWorkbookErrors } from './errors.js';
import { readXlsx, type SpreadsheetCell } from './xlsx-reader.js';

export interface Spreadsheet {
  contentType: string;
  /** Field delimiter of a text file; undefined for an Excel workbook. */
  delimiter?: string;
  rows: readonly (readonly SpreadsheetCell[])[];
}

/** Maximum number of rows in a sheet, including the header row. */
export const WORKBOOK_ROWS_MAX = 20_001;
/** Number of leading rows that are searched for the header row. */
export const SPREADSHEET_HEADER_SEARCH_ROWS_MAX = 30;
const SAMPLE_CHARS_MAX = 64 * 1024;
const DELIMITERS = ['\t', ';', ','] as const;
const COLUMNS_MAX = 256;
const ZIP = Buffer.from('PK\x03\x04', 'latin1');
export const XLSX_TYPE = 'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet';

/**
 * Parses a Base64-encoded spreadsheet, as clients send it.
 * @throws `workbooks/unreadable`, `input/over-limit`
 */
export async function parseBase64Spreadsheet(content: string): Promise<Spreadsheet> {
  const bytes = Buffer.from(content, 'base64');
  if (bytes.length === 0)
    throw spreadsheetWorkbookErrors('unreadable', { reason: 'it is empty, or not sent in Base64' });
  const sheet = bytes.subarray(0, ZIP.length).equals(ZIP) ? await workbook(bytes) : delimited(bytes);
  // The readers return one row more than the limit, so that an oversized sheet can be detected.
  if (sheet.rows.length > WORKBOOK_ROWS_MAX) {
    throw spreadsheetWorkbookErrors('unfit', {
      reason: `it has more than ${WORKBOOK_ROWS_MAX - 1} rows below its titles`,
    });
  }
  checkSize(sheet.rows);
  return sheet;
}

/**
 * Checks size limits on the table as it will be returned: a cell for each title in every row, with shared strings
 * expanded.
 */
function checkSize(rows: Spreadsheet['rows']): void {
  const budget = new UntrustedInputLimitTracker('workbook', 'The sheet');
  budget.check('cells', rows.length * (rows[0]?.filter((title) => title !== null && title !== '').length ?? 0));
  for (const row of rows) {
    for (const cell of row) {
      if (typeof cell !== 'string') continue;
      budget.check('cellLength', cell.length);
      budget.spend('characters', cell.length);
    }
  }
}

async function workbook(bytes: Buffer): Promise<Spreadsheet> {
  try {
    const rows = await readXlsx(bytes, { rowsMax: WORKBOOK_ROWS_MAX + 1, columnsMax: COLUMNS_MAX + 1 });
    for (const row of rows) assertNotTooWide(row);
    return { contentType: XLSX_TYPE, rows };
  } catch (error) {
    if (isDomainError(error)) throw error;
    throw spreadsheetWorkbookErrors(
      'unreadable',
      { reason: 'it is damaged, or is not an Excel workbook' },
      { cause: error },
    );
  }
}

/** A table that goes on at the limit would lose columns. A stray cell further out is no part of it. */
function assertNotTooWide(row: readonly unknown[]): void {
  if ((row[COLUMNS_MAX] ?? '') !== '')
    throw spreadsheetWorkbookErrors('unreadable', { reason: `it has more than ${COLUMNS_MAX} columns` });
}

function delimited(bytes: Buffer): Spreadsheet {
  if (!isText(bytes))
    throw spreadsheetWorkbookErrors('unreadable', { reason: 'it is neither an .xlsx workbook nor text' });
  const text = decodeFileStartAsText(bytes);
  const delimiter = delimiterOf(text);
  const rows: string[][] = [];
  for (const row of readCsvRows(text, { delimiter, quote: '"' })) {
    assertNotTooWide(row);
    rows.push(row.slice(0, COLUMNS_MAX));
    if (rows.length > WORKBOOK_ROWS_MAX) break;
  }
  const contentType = { '\t': 'text/tab-separated-values', ',': 'text/csv', ';': 'text/plain' }[delimiter];
  return { contentType, delimiter, rows };
}

/**
 * Detects the delimiter that splits most of the leading rows. The first row is not enough, because it may be a heading.
 */
function delimiterOf(text: string): (typeof DELIMITERS)[number] {
  const counts = DELIMITERS.map((delimiter) => {
    const rows = [...readCsvRows(text.slice(0, SAMPLE_CHARS_MAX), { delimiter, quote: '"' })];
    const split = rows.slice(0, 2 * SPREADSHEET_HEADER_SEARCH_ROWS_MAX).map((row) => row.length > 1);
    // Do not count a heading's commas, or a table with decimal commas in every row could be detected as
    // comma-separated.
    const prose = delimiter === ',' ? rows.findIndex((row) => !row[1]?.startsWith(' ')) : 0;
    return split.slice(Math.max(0, prose)).filter(Boolean).length;
  });
  const most = Math.max(...counts);
  return most === 0 ? ',' : (DELIMITERS[counts.indexOf(most)] ?? ',');
}
