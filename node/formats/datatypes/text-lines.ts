/** Scans uploaded text for encoding and line ending problems in one pass, and normalises line endings and blanks. */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { Readable, Transform, type TransformCallback } from 'node:stream';
import { type CountedText, LineCounter } from './line-counts.js';
import { type DetectedTextEncoding, DOS_EOF_BYTE, getCompleteUtf8Length, transcodeToUtf8 } from './text-encoding.js';
import { getTruncationWarnings } from './upload-warnings.js';

const LF = 0x0a;
const CR = 0x0d;
/** Number of trailing bytes in which a text's last lines are looked for. */
export const TEXT_TAIL_BYTES = 64 * 1024;

export interface LineEndingAndEncodingScan {
  /** Whether any line ends with something other than a single LF, or the last line is unterminated. */
  hasOtherLineEnds: boolean;
  /** Whether the last line has no line ending. */
  isOpen: boolean;
  /** The first line with bytes that are not UTF-8, counted from 1. */
  notUtf8InLine?: number;
}

/** Scans the byte range `from` to `to` of a file for non-Unix line endings and invalid UTF-8. */
export async function scanLineEndingsAndEncoding(
  file: string,
  from: number,
  to: number,
): Promise<LineEndingAndEncodingScan> {
  const scanner = new TextScanner();
  if (to > from) {
    for await (const chunk of createReadStream(file, { start: from, end: to - 1, highWaterMark: 1024 * 1024 }))
      scanner.add(chunk);
  }
  return scanner.end().lines;
}

/** Counts the lines of a streamed text, and checks its line endings and encoding. */
export class TextScanner {
  size = 0;
  private readonly counter = new LineCounter();
  private hasReturns = false;
  private last = LF;
  private notUtf8InLine: number | undefined;
  /** The start of a character that continues in the next chunk. */
  private rest = Buffer.alloc(0);

  add(chunk: Buffer): void {
    this.size += chunk.length;
    this.hasReturns ||= chunk.includes(CR);
    this.last = chunk.at(-1) ?? this.last;
    if (this.notUtf8InLine === undefined) {
      const bytes = this.rest.length > 0 ? Buffer.concat([this.rest, chunk]) : chunk;
      const whole = bytes.subarray(0, getCompleteUtf8Length(bytes));
      this.rest = Buffer.from(bytes.subarray(whole.length));
      if (!isUtf8(whole)) this.notUtf8InLine = this.counter.nextLine + countValidLines(whole);
    }
    this.counter.add(chunk);
  }

  end(): { lines: LineEndingAndEncodingScan; counted: CountedText } {
    const { counter, size, last } = this;
    // An incomplete character at the end is invalid UTF-8.
    const notUtf8InLine = this.notUtf8InLine ?? (this.rest.length > 0 ? counter.nextLine : undefined);
    const isOpen = last !== LF && last !== CR;
    return {
      lines: {
        hasOtherLineEnds: this.hasReturns || isOpen,
        isOpen,
        ...(notUtf8InLine === undefined ? {} : { notUtf8InLine }),
      },
      counted: { size, counts: counter.end(), samComments: counter.countStartingWith('@') },
    };
  }
}

/** The warnings that a text's last lines cause, for each kind of text that it may turn out to be. */
export type TruncationWarnings = Record<'reads' | 'table', string[]>;

export interface TextEnding {
  hasReturns: boolean;
  /** Whether the last line has no line ending. */
  isOpen: boolean;
  truncation: TruncationWarnings;
}

export function findTruncationWarnings(end: string, isOpen: boolean): TruncationWarnings {
  return { reads: getTruncationWarnings(end, 'reads', isOpen), table: getTruncationWarnings(end, 'table', isOpen) };
}

/** Retains the tail of a streamed text, and records whether it contains carriage returns. */
export class TextTailBuffer {
  hasReturns = false;
  private tail = Buffer.alloc(0);

  constructor(private readonly bytesMax = TEXT_TAIL_BYTES) {}

  add(bytes: Uint8Array): void {
    this.hasReturns ||= bytes.includes(CR);
    const parts = bytes.length < this.bytesMax ? [this.tail, bytes] : [bytes.subarray(-this.bytesMax)];
    this.tail = Buffer.concat(parts).subarray(-this.bytesMax);
  }

  /** Returns the retained tail, without a truncated first line. */
  lines(): string {
    return lastLines(this.tail, this.bytesMax);
  }

  ending(): TextEnding {
    const { hasReturns, isOpen } = this;
    return { hasReturns, isOpen, truncation: findTruncationWarnings(this.lines(), isOpen) };
  }

  get isOpen(): boolean {
    return this.tail.length > 0 && this.tail.at(-1) !== LF && this.tail.at(-1) !== CR;
  }
}

/** Decodes a text's tail, dropping a truncated first line. `bytes` is the last `bytesMax` bytes, or the whole text. */
export function lastLines(bytes: Buffer, bytesMax: number): string {
  return bytes.subarray(bytes.length < bytesMax ? 0 : bytes.indexOf(LF) + 1).toString('utf8');
}

/** Returns the number of lines before the first one that is not valid UTF-8. */
function countValidLines(bytes: Buffer): number {
  let lines = 0;
  let at = 0;
  for (let end = bytes.indexOf(LF); end >= 0 && isUtf8(bytes.subarray(at, end)); end = bytes.indexOf(LF, at)) {
    at = end + 1;
    lines += 1;
  }
  return lines;
}

/** With `posix`, converts text to UTF-8 with Unix line endings and no marks. With `tabs`, converts blanks to tabs. */
export function repairText(
  bytes: AsyncIterable<Buffer>,
  form: DetectedTextEncoding,
  how: { posix: boolean; tabs: boolean },
): AsyncIterable<Buffer> {
  const text = dropDosEndMark(how.posix ? transcodeToUtf8(bytes, form) : bytes);
  return Readable.from(text, { objectMode: false }).compose(new LineEndingAndSpaceNormalizer(how));
}

async function* dropDosEndMark(text: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  let last: Buffer | undefined;
  for await (const chunk of text) {
    if (chunk.length === 0) continue;
    if (last) yield last;
    last = chunk;
  }
  if (last) yield last.at(-1) === DOS_EOF_BYTE ? last.subarray(0, -1) : last;
}

/** Stream that optionally converts line endings to LF, and runs of blanks to single tabs. */
export class LineEndingAndSpaceNormalizer extends Transform {
  private afterCr = false;
  private inBlank = false;
  private last = 0x0a;

  constructor(private readonly how: { posix: boolean; tabs: boolean }) {
    super({ highWaterMark: 256 * 1024 });
  }

  override _transform(chunk: Buffer, _encoding: BufferEncoding, done: TransformCallback): void {
    if (!this.how.tabs && !this.afterCr && !chunk.includes(CR)) {
      this.last = chunk.at(-1) ?? this.last;
      done(null, chunk);
      return;
    }
    const out = Buffer.allocUnsafe(chunk.length);
    let length = 0;
    for (let at = 0; at < chunk.length; at++) {
      const byte = chunk[at] as number;
      let put = byte;
      if (this.how.posix) {
        if (byte === 0x0a && this.afterCr) {
          this.afterCr = false;
          continue;
        }
        this.afterCr = byte === 0x0d;
        if (byte === 0x0d) put = 0x0a;
      }
      // Blanks are space, tab, vertical tab and form feed.
      if (this.how.tabs && (put === 0x20 || put === 0x09 || put === 0x0b || put === 0x0c)) {
        if (this.inBlank) continue;
        this.inBlank = true;
        put = 0x09;
      } else this.inBlank = false;
      out[length++] = put;
    }
    if (length > 0) this.last = out[length - 1] as number;
    done(null, out.subarray(0, length));
  }

  override _flush(done: TransformCallback): void {
    done(null, this.how.posix && this.last !== 0x0a ? Buffer.from('\n') : undefined);
  }
}
