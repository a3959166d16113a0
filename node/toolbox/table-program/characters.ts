/**
 * Trim (`trimmer`) and Convert delimiters (`Convert characters1`), which work on Unicode characters rather than bytes.
 */
import { indexByCodePoint } from '../cheetah/text.js';
import {
  decodeByteString,
  eachLine,
  encodeTextAsByteString,
  type LineWriter,
  PYTHON_WHITESPACE,
  readLineChunks,
  stripWhitespace,
  transformByteString,
} from './lines.js';

interface TrimParameters {
  col: number;
  start: number;
  end: number;
  fastq: string | null;
  ignore: string[];
}

export function runTrimTool(
  input: string,
  out: LineWriter,
  { col, start, end, fastq, ignore }: TrimParameters,
): string {
  const ignored = new Set(ignore.map(Number));
  const cut = (text: string) => {
    const kept = indexByCodePoint(text).slice(start - 1, end === 0 ? undefined : end);
    return typeof kept === 'string' ? kept : kept.join('');
  };
  eachLine(input, (line, number) => {
    // For FASTQ, keep all four lines of a record, and trim quality lines regardless of their first character.
    if (line === '' && (!fastq || number % 2 === 1)) return;
    if (fastq ? number % 2 === 1 : ignored.has(line.charCodeAt(0))) return out.write(line);
    if (col === 0) return out.write(transformByteString(line, cut));
    const cells = line.split('\t');
    const cell = cells[col - 1];
    if (cell === undefined)
      throw new Error(`Line ${number} has no column ${col}. Remove it, or ignore it by its first character.`);
    out.write(cells.with(col - 1, transformByteString(cell, cut)).join('\t'));
  });
  return '';
}

const DELIMITERS = {
  s: PYTHON_WHITESPACE,
  T: '\t',
  Sp: ' ',
  Dt: '[.]',
  C: ',',
  D: '-',
  U: '_',
  P: '[|]',
  Co: ':',
  Sc: ';',
};

export function convertDelimiters(
  input: string,
  out: LineWriter,
  parameters: { convert_from: keyof typeof DELIMITERS; strip: boolean; condense: boolean },
): string {
  const mark = DELIMITERS[parameters.convert_from];
  const delimiter = new RegExp(mark + (parameters.condense ? '+' : ''), 'g');
  // In CSV, a comma or semicolon within a quoted field is no delimiter.
  const isCsv = mark === ',' || mark === ';';
  const quotedOrDelimiter = new RegExp(`(?<=^|${mark})("(?:[^"]|"")*")(?=$|${mark})|${delimiter.source}`, 'g');
  const convert = (line: string) => {
    const text = parameters.strip ? stripWhitespace(line) : line;
    if (!isCsv || !text.includes('"')) return text.replace(delimiter, '\t');
    return text.replace(quotedOrDelimiter, (_, quoted) => quoted ?? '\t');
  };
  eachLine(input, (line) => out.write(transformByteString(line, convert)));
  return '';
}

/** Copies a file with its Latin-1 lines in UTF-8, for programs to which other bytes are no characters. */
export function writeAsUtf8(input: string, out: LineWriter): string {
  for (const chunk of readLineChunks(input)) {
    out.write(
      chunk.replace(/[^\n]+/g, (line) => encodeTextAsByteString(decodeByteString(line))),
      '',
    );
  }
  return '';
}
