/** Parses a spreadsheet cell as the type of its sample sheet column. No I/O. */
import type { SampleSheetCell, SampleSheetColumn } from '../collections/sample-sheet-columns.js';
import { createInvalidWorkbookError } from './table.js';
import type { SpreadsheetCell } from './xlsx-reader.js';

const DECIMAL = /^[+-]?(?:\d+(?:[.,]\d*)?|[.,]\d+)(?:e[+-]?\d+)?$/i;
/** Matches numbers such as `1,234` or `1.000`, whose separator may mark either decimals or thousands. */
const AMBIGUOUS = /^[+-]?[1-9]\d{0,2}[.,]\d{3}$/;

export interface SheetCellParseContext {
  line: number;
  /** Whether another value of the column shows that its author writes decimal commas. */
  hasDecimalCommas: boolean;
}

export function hasDecimalComma(text: string): boolean {
  return text.includes(',') && DECIMAL.test(text) && !AMBIGUOUS.test(text);
}

/**
 * Parses a cell as its column's type. An invalid value is returned unchanged, so that the user can correct it in the
 * client's table before the collection is validated.
 * @throws `workbooks/unfit` for an ambiguous number
 */
export function parseCellValue(
  value: SpreadsheetCell,
  { name, type, optional }: SampleSheetColumn,
  context: SheetCellParseContext,
): SampleSheetCell {
  if (value === null) return null;
  const text = String(value).trim();
  if (type === 'string') return text;
  if (text === '') return optional ? null : text;
  if (type === 'element_identifier') return text;
  if (type === 'boolean') {
    if (/^(?:true|yes|on|1)$/i.test(text)) return true;
    return /^(?:false|no|off|0)$/i.test(text) ? false : value;
  }
  const written = text.replace('\u2212', '-');
  if (typeof value !== 'string' || !DECIMAL.test(written)) return value;
  if (AMBIGUOUS.test(written) && (type === 'int' || written.includes(',') !== context.hasDecimalCommas)) {
    throw createInvalidWorkbookError(
      `"${text}" in line ${context.line}, column "${name}", is ambiguous: the separator could mark decimals or thousands. ` +
        'Write numbers without thousands separators, and decimals with a point',
    );
  }
  const number = Number(written.replace(',', '.'));
  return (type === 'int' ? Number.isSafeInteger(number) : Number.isFinite(number)) ? number : value;
}
