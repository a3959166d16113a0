/** Scans uploaded text for encoding and line ending problems in one pass, and normalises line endings and blanks. */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { Transform, type TransformCallback } from 'node:stream';
import { getCompleteUtf8Length } from '../../formats/datatypes/text-encoding.js';

const LF = 0x0a;
const CR = 0x0d;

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
  let hasReturns = false;
  let last = LF;
  let line = 1;
  let notUtf8InLine: number | undefined;
  let rest = Buffer.alloc(0);
  const source = createReadStream(file, { start: from, end: Math.max(from, to - 1), highWaterMark: 1024 * 1024 });
  if (to > from) {
    for await (const chunk of source as AsyncIterable<Buffer>) {
      hasReturns ||= chunk.includes(CR);
      last = chunk[chunk.length - 1] as number;
      if (notUtf8InLine !== undefined) continue;
      const bytes = rest.length > 0 ? Buffer.concat([rest, chunk]) : chunk;
      const whole = bytes.subarray(0, getCompleteUtf8Length(bytes));
      rest = Buffer.from(bytes.subarray(whole.length));
      if (isUtf8(whole)) line += linesIn(whole);
      else notUtf8InLine = line + linesIn(whole.subarray(0, firstInvalidLineStart(whole)));
    }
  }
  // An incomplete character at the end is invalid UTF-8.
  if (rest.length > 0) notUtf8InLine ??= line;
  const isOpen = last !== LF && last !== CR;
  return { hasOtherLineEnds: hasReturns || isOpen, isOpen, ...(notUtf8InLine === undefined ? {} : { notUtf8InLine }) };
}

/** Retains the tail of a streamed text, and records whether it contains carriage returns. */
export class TextTailBuffer {
  hasReturns = false;
  private tail = Buffer.alloc(0);

  constructor(private readonly bytesMax: number) {}

  add(bytes: Uint8Array): void {
    this.hasReturns ||= bytes.includes(CR);
    const parts = bytes.length < this.bytesMax ? [this.tail, bytes] : [bytes.subarray(-this.bytesMax)];
    this.tail = Buffer.concat(parts).subarray(-this.bytesMax);
  }

  /** Returns the retained tail, without a truncated first line. */
  lines(): string {
    return lastLines(this.tail, this.bytesMax);
  }

  get isOpen(): boolean {
    return this.tail.length > 0 && this.tail.at(-1) !== LF && this.tail.at(-1) !== CR;
  }
}

/** Decodes a text's tail, dropping a truncated first line. `bytes` is the last `bytesMax` bytes, or the whole text. */
export function lastLines(bytes: Buffer, bytesMax: number): string {
  return bytes.subarray(bytes.length < bytesMax ? 0 : bytes.indexOf(LF) + 1).toString('utf8');
}

function linesIn(bytes: Buffer): number {
  let lines = 0;
  for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, at + 1)) lines += 1;
  return lines;
}

/** Returns the offset of the first line that is not valid UTF-8. */
function firstInvalidLineStart(bytes: Buffer): number {
  let at = 0;
  for (let end = bytes.indexOf(LF); end >= 0 && isUtf8(bytes.subarray(at, end)); end = bytes.indexOf(LF, at))
    at = end + 1;
  return at;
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
    const out = Buffer.allocUnsafe(chunk.length);
    let length = 0;
    for (const byte of chunk) {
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
