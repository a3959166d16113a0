/**
 * Decides when two cells name the same thing. Keys that look alike must match, although one has spaces around it, has
 * its accents as separate characters as on macOS, or comes from a file in another encoding.
 */
import {
  decodeByteString,
  eachLine,
  encodeTextAsByteString,
  encodeTextLike,
  getTabularCell,
  type LineWriter,
} from './lines.js';

/** Whether a cell, or one in some lines, may have another spelling. compare.xml has the same test. */
function mayBeIrregular(bytes: string): boolean {
  return /[\x80-\xff]/.test(bytes) || (bytes.includes(' ') && / (?:(?![^\t\r\n])|(?<![^\t\r\n] ))/.test(bytes));
}

function normaliseText(cell: string): string {
  return decodeByteString(cell).normalize().trim().replaceAll('\xa0', ' ');
}

/** Returns the bytes by which a cell is matched. They are UTF-8, and empty if the line lacks the column. */
export function getMatchingKey(line: string, column: number): string {
  const cell = getTabularCell(line, column) ?? '';
  return mayBeIrregular(cell) ? encodeTextAsByteString(normaliseText(cell)) : cell;
}

/** Respells the keys in whole lines, so that sorting brings equal ones together. Each line keeps its encoding. */
export function normaliseKeyColumn(lines: string, column: number): string {
  if (!mayBeIrregular(lines)) return lines;
  return lines.replace(/[^\r\n]+/g, (line) => {
    const cell = getTabularCell(line, column) ?? '';
    if (!mayBeIrregular(cell)) return line;
    const key = encodeTextLike(cell, normaliseText(cell));
    return key === cell
      ? line
      : line
          .split('\t')
          .with(column - 1, key)
          .join('\t');
  });
}

/** Copies a table with each line's key as a further first column. */
export function writeKeyedLines(input: string, out: LineWriter, column: number): string {
  eachLine(input, (line) => out.write(`${getMatchingKey(line, column)}\t${line}`));
  return '';
}
