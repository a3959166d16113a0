/** Classifies the cells that are not plain numbers: missing values, column titles and misspelt numbers. */
import { decodeByteString, quoteExcerptForMessage } from './lines.js';
import { parseFloatCell } from './numbers.js';

const MISSING_VALUE =
  /^[^\w\x80-\xff]*(?:(?:n\W?[ad]|nan|none|null|missing|unknown|fail(?:ed)?|error|#(?:div\/0|value|num|ref|name))\W*)?$/i;
/** The ways in which spreadsheets and documents show numbers. `1,234` and `1 234` have two readings each. */
const MISSPELLINGS: readonly [pattern: RegExp, feature: string][] = [
  [/^[-+]?(?:\d[\d.]*,\d+(?:e[-+]?\d+)?|\d{1,3}(?:,\d{3})+(?:\.\d+)?)$/i, 'a comma'],
  [/^[-+]?[1-9]\d{0,2}(?:(?:[ '’]\d{3})+(?:[.,]\d+)?|(?:\.\d{3}){2,})$/, 'separators between thousands'],
  [/^(?:[−–]\d[\d.,]*(?:e[-+−–]?\d+)?|-?\d[\d.,]*e[−–]\d+)$/i, 'a typographic minus sign'],
  [/^(?:\(\d[\d.,]*\)|\d+(?:[.,]\d+)?-)$/, 'brackets or a final minus sign'],
];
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

function findMisspelling(cell: string): string | undefined {
  const text = decodeByteString(cell).trim();
  // No-break and narrow spaces become plain ones.
  const plain = text.normalize('NFKC');
  const found = MISSPELLINGS.find(([pattern]) => pattern.test(plain))?.[1];
  return found ?? (/^[-+.\d\uff0b-\uff19]+$/.test(text) && plain !== text ? 'full-width characters' : undefined);
}

/** Returns a message if a person would read a cell as a number that programs cannot. Skipping or cutting it is wrong. */
export function explainMisspeltNumber(cell: string, column: number): string | undefined {
  const misspelling = findMisspelling(cell);
  return (
    misspelling &&
    `${quoteExcerptForMessage(cell)} in column ${column} is not a number, because it has ${misspelling}. Write numbers as in -1234.5, with a decimal point and without separators between thousands.`
  );
}

/** Whether text outnumbers the numbers among the first cells of a column. Missing values count as neither. */
export function isMostlyText(cells: Iterable<string | undefined>): boolean {
  let texts = 0;
  let numbers = 0;
  for (const cell of cells) {
    if (cell === undefined || isMissingValue(cell)) continue;
    if (parseFloatCell(cell) !== undefined || findMisspelling(cell) || QUALIFIED_NUMBER.test(cell)) numbers += 1;
    else texts += 1;
    if (texts + numbers === SAMPLE_CELLS) break;
  }
  return texts > numbers;
}
