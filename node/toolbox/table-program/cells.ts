/** Classifies the cells that are not plain numbers: missing values, column titles and numbers with commas. */
import { quoteExcerptForMessage } from './lines.js';
import { parseFloatCell } from './numbers.js';

const MISSING_VALUE = /^[^\w\x80-\xff]*(?:(?:n\W?[ad]|nan|none|null|missing|unknown|fail(?:ed)?|error)\W*)?$/i;
/** A decimal comma, or commas between thousands. */
const COMMA_NUMBER = /^\s*[-+]?(?:\d[\d.]*,\d+(?:e[-+]?\d+)?|\d{1,3}(?:,\d{3})+(?:\.\d+)?)\s*$/i;
const QUALIFIED_NUMBER = /^(?:[<>]=? ?[-+]?[\d.]+(?:e[-+]?\d+)?|[-+]?[\d.]+ ?%)$/i;
const SAMPLE_CELLS = 1000;

/** Whether a cell is empty, or holds a marker such as `NA` or `.`. */
export function isMissingValue(cell: string): boolean {
  return MISSING_VALUE.test(cell);
}

/**
 * Whether a cell is a column title. One that starts like a number, such as `1,5E-03` or `<5 ng`, is malformed data
 * instead.
 */
export function isTitle(cell: string): boolean {
  return parseFloatCell(cell) === undefined && !isMissingValue(cell) && /^\D*?[a-z]/i.test(cell);
}

/** `1,234` has two readings, and neither skipping the cell nor reading it as 1 is right. */
export function isCommaNumber(cell: string): boolean {
  return COMMA_NUMBER.test(cell);
}

export function describeCommaNumber(cell: string, column: number): string {
  return `${quoteExcerptForMessage(cell)} in column ${column} is not a number, because it has a comma. Write numbers with a decimal point, and without separators between thousands.`;
}

/** Whether text outnumbers the numbers among the first cells of a column. Missing values count as neither. */
export function isMostlyText(cells: Iterable<string | undefined>): boolean {
  let texts = 0;
  let numbers = 0;
  for (const cell of cells) {
    if (cell === undefined || isMissingValue(cell)) continue;
    if (parseFloatCell(cell) !== undefined || isCommaNumber(cell) || QUALIFIED_NUMBER.test(cell)) numbers += 1;
    else texts += 1;
    if (texts + numbers === SAMPLE_CELLS) break;
  }
  return texts > numbers;
}
