/** Encodes cells so that the order of their bytes is the order of the cells. No code is a prefix of another. */
import { explainMisspeltNumber, isMissingValue } from './cells.js';

export interface SortKey {
  column: number;
  /**
   * `text`, `caseless` and `general` give the orders of `LC_ALL=C sort` without a flag, with `-f` and with `-g`. `number`
   * is `-n`, except that it reads a plus sign, an exponent and infinity, and puts missing values last.
   */
  type: 'text' | 'caseless' | 'number' | 'general';
  isDescending: boolean;
}

/** The most bytes by which a code is longer than its cell. */
export const SORT_KEY_OVERHEAD_BYTES = 8;

const TAB = 9;
const LINE_FEED = 10;
const CARRIAGE_RETURN = 13;
const SPACE = 32;
const PLUS = 43;
const MINUS = 45;
const POINT = 46;
const ZERO = 48;
/**
 * The first byte of a number's code. Between `small` and `large`, it holds the power of ten; at those two, the power
 * follows in four bytes. A negative number has the complement of its size's code.
 */
const RANKS = { text: 0, nan: 1, zero: 0x80, small: 0x81, one: 0xbf, large: 0xfc, infinite: 0xfd, missing: 0xff };
const EXPONENT_MAX = 2 ** 30;
/** Longer cells are neither missing values nor misspelt numbers, and need no closer look. */
const ODD_NUMBER_BYTES_MAX = 40;
/** A cell contains no tab, so the lower bytes can move up by one, which frees 0 as the terminator. */
const TEXT_CODES = Uint8Array.from({ length: 256 }, (_, byte) => (byte < TAB ? byte + 1 : byte));
const CASELESS_CODES = TEXT_CODES.map((code) => (code >= 97 && code <= 122 ? code - 32 : code));

/** Writes the code of the cell that begins at `source[start]` to `target[at]`, and returns the position after it. */
export function writeSortKey(key: SortKey, source: Buffer, start: number, target: Buffer, at: number): number {
  const mask = key.isDescending ? 0xff : 0;
  if (key.type === 'number' || key.type === 'general') return writeNumber(key, mask, source, start, target, at);
  const codes = key.type === 'text' ? TEXT_CODES : CASELESS_CODES;
  for (let from = start; source[from] !== TAB && source[from] !== LINE_FEED; from++) {
    target[at++] = (codes[source[from] as number] as number) ^ mask;
  }
  target[at] = mask;
  return at + 1;
}

/** Writes the code for a line that lacks the column. It counts as text, so that the header of a SAM file stays first. */
export function writeAbsentSortKey({ type, isDescending }: SortKey, target: Buffer, at: number): number {
  target[at] = (type === 'number' ? RANKS.zero : RANKS.text) ^ (isDescending ? 0xff : 0);
  return at + 1;
}

/**
 * Encodes the decimal number that starts a cell: its power of ten, then its digits in pairs. The code is exact for any
 * length, so 1e-400 is not 0. The tab or line feed after the cell ends every scan.
 */
function writeNumber(
  key: SortKey,
  orderMask: number,
  source: Buffer,
  start: number,
  target: Buffer,
  at: number,
): number {
  let first = start;
  while (source[first] === SPACE) first += 1;
  const hasMinus = source[first] === MINUS;
  if (hasMinus || source[first] === PLUS) first += 1;
  const point = skipDigits(source, first);
  const hasPoint = source[point] === POINT;
  let end = hasPoint ? skipDigits(source, point + 1) : point;
  if (end - first === (hasPoint ? 1 : 0))
    return writeNonNumber(key, orderMask, readCellStart(source, start), target, at);
  let power = 0;
  if (source[end] !== TAB && source[end] !== LINE_FEED) {
    const hexadecimal = key.type === 'general' && /^ *([-+]?)(0x[\da-f]+)/i.exec(readCellStart(source, start));
    if (hexadecimal) {
      const decimal = Buffer.from(`${hexadecimal[1]}${BigInt(hexadecimal[2] as string)}\n`);
      return writeNumber(key, orderMask, decimal, 0, target, at);
    }
    power = readExponent(source, end, key.type === 'general');
    if (power === 0 && source[end] !== CARRIAGE_RETURN) rejectMisspeltNumber(readCellStart(source, start), key.column);
  }
  while (first < end && (source[first] === ZERO || first === point)) first += 1;
  while (end > first && (source[end - 1] === ZERO || end - 1 === point)) end -= 1;
  if (first === end) {
    target[at] = RANKS.zero ^ orderMask;
    return at + 1;
  }

  const mask = hasMinus ? orderMask ^ 0xff : orderMask;
  power += first < point ? point - first - 1 : point - first;
  const rank = Math.max(RANKS.small, Math.min(RANKS.large, RANKS.one + power));
  target[at++] = rank ^ mask;
  if (rank === RANKS.small || rank === RANKS.large) at = target.writeInt32BE(power ^ (mask ? 0x7fffffff : 1 << 31), at);
  for (let from = first; from < end;) {
    if (from === point) from += 1;
    const tens = (source[from++] as number) - ZERO;
    if (from === point) from += 1;
    const units = from < end ? (source[from++] as number) - ZERO : 0;
    target[at++] = (1 + 10 * tens + units) ^ mask;
  }
  target[at] = mask;
  return at + 1;
}

/** Returns the exponent at `start`, or 0. Unless `allowsSuffix`, it must end the cell: `2310009E13Rik` is a gene. */
function readExponent(source: Buffer, start: number, allowsSuffix: boolean): number {
  if (((source[start] as number) | 0x20) !== 0x65) return 0;
  const hasMinus = source[start + 1] === MINUS;
  const first = hasMinus || source[start + 1] === PLUS ? start + 2 : start + 1;
  const end = skipDigits(source, first);
  if (!allowsSuffix && (source[end] as number) > SPACE) return 0;
  let size = 0;
  for (let at = first; at < end; at++) size = Math.min(EXPONENT_MAX, 10 * size + (source[at] as number) - ZERO);
  return hasMinus ? -size : size;
}

function writeNonNumber({ type, column }: SortKey, mask: number, cell: string, target: Buffer, at: number): number {
  if (/^ *[(\x80-\xff]/.test(cell)) rejectMisspeltNumber(cell, column);
  const infinity = (type === 'general' ? /^ *([-+]?)inf/i : /^ *([-+]?)inf(?:inity)?\s*$/i).exec(cell);
  if (infinity) target[at] = RANKS.infinite ^ (infinity[1] === '-' ? 0xff : 0) ^ mask;
  else if (type === 'general') target[at] = (/^ *[-+]?nan/i.test(cell) ? RANKS.nan : RANKS.text) ^ mask;
  else target[at] = isMissingValue(cell) ? RANKS.missing : RANKS.zero ^ mask;
  return at + 1;
}

function rejectMisspeltNumber(cell: string, column: number): void {
  const misspelling = explainMisspeltNumber(cell, column);
  if (misspelling) throw new Error(`Cannot sort: ${misspelling}`);
}

function readCellStart(source: Buffer, start: number): string {
  let cell = '';
  for (let at = start; source[at] !== TAB && source[at] !== LINE_FEED && cell.length < ODD_NUMBER_BYTES_MAX; at++) {
    cell += String.fromCharCode(source[at] as number);
  }
  return cell;
}

function skipDigits(source: Buffer, at: number): number {
  while ((source[at] as number) >= ZERO && (source[at] as number) <= ZERO + 9) at += 1;
  return at;
}
