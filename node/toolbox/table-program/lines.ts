/**
 * Reads and writes lines as byte strings, with one character for each byte. Cells therefore pass through unchanged in
 * any encoding, and only the cells whose characters matter are decoded.
 */
import { isUtf8 } from 'node:buffer';
import { closeSync, openSync, readSync, writeFileSync } from 'node:fs';

const CHUNK_BYTES = 64 * 1024;
/** A slice keeps its whole chunk in memory, so a writer holds only this many strings before it copies them. */
const PENDING_WRITES_MAX = 32;
const EXCERPT_CHARS = 200;
const NON_ASCII = /[\u0080-\uffff]/;
const WESTERN = new TextDecoder('windows-1252');
/** The character of each byte in Windows-1252. */
const WESTERN_CHARACTERS = WESTERN.decode(Uint8Array.from({ length: 256 }, (_, byte) => byte));
/** Python's white space as a character class, except 0x85, which is an ellipsis in text from Windows. */
export const PYTHON_WHITESPACE = '[\\t-\\r\\x1c-\\x20\\xa0\\u1680\\u2000-\\u200a\\u2028\\u2029\\u202f\\u205f\\u3000]';
const IS_SPACE = new RegExp(PYTHON_WHITESPACE);

/** Yields pieces of a file that end with a line feed, except perhaps the last. */
export function* readLineChunks(path: string, chunkBytes = CHUNK_BYTES): Generator<string, void> {
  const file = openSync(path, 'r');
  const buffer = Buffer.allocUnsafe(chunkBytes);
  let rest = '';
  try {
    for (let size = readSync(file, buffer); size > 0; size = readSync(file, buffer)) {
      const end = buffer.lastIndexOf(10, size - 1) + 1;
      if (end > 0) yield rest + buffer.toString('latin1', 0, end);
      rest = (end > 0 ? '' : rest) + buffer.toString('latin1', end, size);
    }
    if (rest !== '') yield rest;
  } finally {
    closeSync(file);
  }
}

/** The path of a file, or chunks of whole lines. */
export type LineSource = string | Generator<string, void>;

/** Reads a file line by line. As in Python's text mode, LF, CR LF and CR all end a line. */
export class LineReader {
  /** The number of the line that was read last, from 1. */
  number = 0;
  private readonly chunks: Generator<string, void>;
  private lines: string[] = [];
  private position = 0;

  constructor(source: LineSource) {
    this.chunks = typeof source === 'string' ? readLineChunks(source) : source;
  }

  peek(): string | undefined {
    if (this.position === this.lines.length) {
      const chunk = this.chunks.next().value;
      if (chunk === undefined) return undefined;
      this.lines = chunk.includes('\r') ? chunk.split(/\r\n?|\n/) : chunk.split('\n');
      if (this.lines.at(-1) === '') this.lines.pop();
      this.position = 0;
    }
    return this.lines[this.position];
  }

  read(): string | undefined {
    const line = this.peek();
    if (line === undefined) return undefined;
    this.position += 1;
    this.number += 1;
    return line;
  }

  /** Closes a file that was not read to its end. */
  close(): void {
    this.chunks.return();
  }
}

/** Visits each line of a file with its 1-based number, and returns the line count. */
export function eachLine(source: LineSource, visit: (line: string, number: number) => void): number {
  const reader = new LineReader(source);
  for (let line = reader.read(); line !== undefined; line = reader.read()) visit(line, reader.number);
  return reader.number;
}

export class LineWriter {
  private readonly file: number;
  private readonly buffer = Buffer.allocUnsafe(2 * CHUNK_BYTES);
  private buffered = 0;
  private pending = '';
  private pendingWrites = 0;

  constructor(path: string) {
    this.file = openSync(path, 'w');
  }

  write(line: string, end = '\n'): void {
    this.pending += line + end;
    if (++this.pendingWrites === PENDING_WRITES_MAX || this.pending.length >= CHUNK_BYTES / 2) this.copyPending();
  }

  close(): void {
    this.copyPending();
    this.flush();
    closeSync(this.file);
  }

  private copyPending(): void {
    if (this.buffered + this.pending.length > this.buffer.length) this.flush();
    if (this.pending.length > this.buffer.length) writeFileSync(this.file, this.pending, 'latin1');
    else this.buffered += this.buffer.write(this.pending, this.buffered, 'latin1');
    this.pending = '';
    this.pendingWrites = 0;
  }

  private flush(): void {
    writeFileSync(this.file, this.buffer.subarray(0, this.buffered));
    this.buffered = 0;
  }
}

/** The cell in a column, counted from 1, found without splitting the whole line. */
export function getTabularCell(line: string, column: number): string | undefined {
  let start = 0;
  for (let skipped = 1; skipped < column; skipped++) {
    start = line.indexOf('\t', start) + 1;
    if (start === 0) return undefined;
  }
  const end = line.indexOf('\t', start);
  return line.slice(start, end < 0 ? line.length : end);
}

export function isBlankOrComment(line: string): boolean {
  return line === '' || line[0] === '#';
}

/** Decodes a byte string as UTF-8, or as Windows-1252 if it is not valid UTF-8. */
export function decodeByteString(bytes: string): string {
  if (!NON_ASCII.test(bytes)) return bytes;
  const buffer = Buffer.from(bytes, 'latin1');
  return isUtf8(buffer) ? buffer.toString() : WESTERN.decode(buffer);
}

export function encodeTextAsByteString(text: string): string {
  return NON_ASCII.test(text) ? Buffer.from(text).toString('latin1') : text;
}

/** Encodes text for a line, in Windows-1252 if the line is, so that a file does not get two encodings. */
export function encodeTextLike(line: string, text: string): string {
  if (!NON_ASCII.test(text)) return text;
  if (isUtf8ByteString(line)) return encodeTextAsByteString(text);
  const codes = Array.from(text, (character) => WESTERN_CHARACTERS.indexOf(character));
  return codes.includes(-1) ? encodeTextAsByteString(text) : Buffer.from(codes).toString('latin1');
}

/** Puts two lines side by side. If their encodings differ, both become UTF-8, because a line is decoded as a whole. */
export function joinByteStrings(left: string, right: string): string {
  const line = `${left}\t${right}`;
  if (!NON_ASCII.test(right) || !NON_ASCII.test(left) || isUtf8ByteString(left) === isUtf8ByteString(right))
    return line;
  return encodeTextAsByteString(`${decodeByteString(left)}\t${decodeByteString(right)}`);
}

function isUtf8ByteString(bytes: string): boolean {
  return isUtf8(Buffer.from(bytes, 'latin1'));
}

/** Applies a text transformation to a byte string, preserving its encoding. */
export function transformByteString(bytes: string, change: (text: string) => string): string {
  if (!NON_ASCII.test(bytes)) return change(bytes);
  return encodeTextLike(bytes, change(decodeByteString(bytes)));
}

export function stripWhitespace(text: string): string {
  let start = 0;
  let end = text.length;
  while (start < end && IS_SPACE.test(text.charAt(start))) start += 1;
  while (end > start && IS_SPACE.test(text.charAt(end - 1))) end -= 1;
  return text.slice(start, end);
}

/** Strips a byte string. Most cells start and end with a visible ASCII character, and need no decoding. */
export function stripCell(cell: string): string {
  const isStripped =
    cell === '' || (isVisibleAscii(cell.charCodeAt(0)) && isVisibleAscii(cell.charCodeAt(cell.length - 1)));
  return isStripped ? cell : transformByteString(cell, stripWhitespace);
}

function isVisibleAscii(code: number): boolean {
  return code > 0x20 && code < 0x7f;
}

/** A line or cell, quoted for a message. */
export function quoteExcerptForMessage(bytes: string): string {
  const text = decodeByteString(bytes);
  return `"${text.length > EXCERPT_CHARS ? `${text.slice(0, EXCERPT_CHARS)}…` : text}"`;
}

/** Puts notes about a result before the tool's report, because a dataset's Info shows only the start of it. */
export function prependNotes(notes: Iterable<string>, report: string): string {
  return [...notes, report].join('\n');
}

export function describeKeptLines(kept: number, total: number): string {
  return `Kept ${kept} of ${total} ${total === 1 ? 'line' : 'lines'}.`;
}

/** Counts the lines on which an expression failed, so that the job's report can name them. */
export class TableToolFailedLineCounter {
  count = 0;
  /** The first line, with its number and the reason. */
  first = '';

  add(number: number, line: string, reason: string): void {
    if (this.count === 0) this.first = `line #${number}: ${quoteExcerptForMessage(line)} (${reason})`;
    this.count += 1;
  }

  report(verb = 'Skipped'): string {
    return this.count === 0 ? '' : `\n${verb} ${this.count} invalid line(s) starting at ${this.first}`;
  }
}
