/** Encodes cells so that the order of their bytes is the order of `LC_ALL=C sort`. No code is a prefix of another. */

export interface SortKey {
  column: number;
  /** `caseless` is the flag `-f` of `sort`, and `number` is `-n`. */
  type: 'text' | 'caseless' | 'number';
  isDescending: boolean;
}

/** The most bytes by which a code is longer than its cell. */
export const SORT_KEY_OVERHEAD_BYTES = 8;

const TAB = 9;
const LINE_FEED = 10;
const SPACE = 32;
const MINUS = 45;
const POINT = 46;
const ZERO = 48;
const LONG_INTEGER_DIGITS = 127;
/** A cell contains no tab, so the lower bytes can move up by one, which frees 0 as the terminator. */
const TEXT_CODES = Uint8Array.from({ length: 256 }, (_, byte) => (byte < TAB ? byte + 1 : byte));
const CASELESS_CODES = TEXT_CODES.map((code) => (code >= 97 && code <= 122 ? code - 32 : code));

/** Writes the code of the cell that begins at `source[start]` to `target[at]`, and returns the position after it. */
export function writeSortKey(key: SortKey, source: Buffer, start: number, target: Buffer, at: number): number {
  const mask = key.isDescending ? 0xff : 0;
  if (key.type === 'number') return writeNumber(mask, source, start, target, at);
  const codes = key.type === 'text' ? TEXT_CODES : CASELESS_CODES;
  for (let from = start; source[from] !== TAB && source[from] !== LINE_FEED; from++) {
    target[at++] = (codes[source[from] as number] as number) ^ mask;
  }
  target[at] = mask;
  return at + 1;
}

/**
 * Encodes the decimal number that starts a cell, or 0 if there is none: the length of its integer part, then its digits
 * in pairs. The code is exact for any length. The tab or line feed after the cell ends every scan.
 */
function writeNumber(orderMask: number, source: Buffer, start: number, target: Buffer, at: number): number {
  let first = start;
  while (source[first] === SPACE) first += 1;
  const hasMinus = source[first] === MINUS;
  if (hasMinus) first += 1;
  while (source[first] === ZERO) first += 1;
  const point = skipDigits(source, first);
  let end = source[point] === POINT ? skipDigits(source, point + 1) : point;
  while (end > first && (source[end - 1] === ZERO || source[end - 1] === POINT)) end -= 1;

  const mask = hasMinus && end > first ? orderMask ^ 0xff : orderMask;
  const length = point - first;
  target[at++] = (0x80 + Math.min(length, LONG_INTEGER_DIGITS)) ^ mask;
  if (length >= LONG_INTEGER_DIGITS) at = target.writeInt32BE(mask ? ~length : length, at);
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

function skipDigits(source: Buffer, at: number): number {
  while ((source[at] as number) >= ZERO && (source[at] as number) <= ZERO + 9) at += 1;
  return at;
}
