/** Texts as tools want them: what a file would need for that, found in one pass, and the change itself. */
import { isUtf8 } from 'node:buffer';
import { createReadStream } from 'node:fs';
import { Transform, type TransformCallback } from 'node:stream';
import { wholeCharacters } from '../../formats/datatypes/text-encoding.js';

const LF = 0x0a;
const CR = 0x0d;

export interface TextScan {
  /** A line ends otherwise than with one LF, or the last one does not end. */
  hasOtherLineEnds: boolean;
  /** The last line does not end. */
  isOpen: boolean;
  /** The first line with bytes that are not UTF-8, counted from 1. */
  notUtf8InLine?: number;
}

/** `from`, `to`: the bytes that count. */
export async function scanText(file: string, from: number, to: number): Promise<TextScan> {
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
      const whole = bytes.subarray(0, wholeCharacters(bytes));
      rest = Buffer.from(bytes.subarray(whole.length));
      if (isUtf8(whole)) line += linesIn(whole);
      else notUtf8InLine = line + linesIn(whole.subarray(0, oddLineStart(whole)));
    }
  }
  // Half a character at the end is none.
  if (rest.length > 0) notUtf8InLine ??= line;
  const isOpen = last !== LF && last !== CR;
  return { hasOtherLineEnds: hasReturns || isOpen, isOpen, ...(notUtf8InLine === undefined ? {} : { notUtf8InLine }) };
}

/** The end of a text that passes by, and whether its lines end otherwise than with LF alone. */
export class TextEnd {
  hasReturns = false;
  private kept = Buffer.alloc(0);

  constructor(private readonly bytesMax: number) {}

  add(bytes: Uint8Array): void {
    this.hasReturns ||= bytes.includes(CR);
    const parts = bytes.length < this.bytesMax ? [this.kept, bytes] : [bytes.subarray(-this.bytesMax)];
    this.kept = Buffer.concat(parts).subarray(-this.bytesMax);
  }

  /** Whole lines, or nothing where they are longer. */
  lines(): string {
    return lastLines(this.kept, this.bytesMax);
  }

  get isOpen(): boolean {
    return this.kept.length > 0 && this.kept.at(-1) !== LF && this.kept.at(-1) !== CR;
  }
}

/** `bytes`: the last `bytesMax` of a text, or all of a shorter one. */
export function lastLines(bytes: Buffer, bytesMax: number): string {
  return bytes.subarray(bytes.length < bytesMax ? 0 : bytes.indexOf(LF) + 1).toString('utf8');
}

function linesIn(bytes: Buffer): number {
  let lines = 0;
  for (let at = bytes.indexOf(LF); at >= 0; at = bytes.indexOf(LF, at + 1)) lines += 1;
  return lines;
}

/** Where the first line begins that is not UTF-8. */
function oddLineStart(bytes: Buffer): number {
  let at = 0;
  for (let end = bytes.indexOf(LF); end >= 0 && isUtf8(bytes.subarray(at, end)); end = bytes.indexOf(LF, at))
    at = end + 1;
  return at;
}

/** Bytes of text with each line ended by one LF, and, when asked, each run of blanks turned into a tab. */
export class TextLines extends Transform {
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
      // Space, tab, vertical tab, form feed and (where line ends are kept) carriage return.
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
