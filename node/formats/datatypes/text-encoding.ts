/**
 * Detects and decodes text encodings. Tools expect UTF-8, but uploads from Excel or Notepad may have a BOM or use
 * UTF-16, and older programs use regional code pages.
 */
import { isAscii, isUtf8 } from 'node:buffer';

export interface DetectedTextEncoding {
  encoding: 'utf-8' | 'utf-16le' | 'utf-16be' | 'utf-32le' | 'utf-32be';
  /** Length of the byte order mark (BOM), or 0 if there is none. */
  markBytes: number;
}

/** The DOS end-of-file byte (Ctrl-Z), which some programs still append. */
export const DOS_EOF_BYTE = 0x1a;
/** Number of bytes examined for control characters and for UTF-16 without a BOM. */
const SAMPLE_BYTES = 64 * 1024;
const LINE_END = 0x0a;
const WESTERN = new TextDecoder('windows-1252');

/** Detects a text's encoding and BOM, or returns undefined for binary data. Legacy code pages are reported as UTF-8. */
export function detectTextEncoding(bytes: Buffer): DetectedTextEncoding | undefined {
  const marked = detectBom(bytes);
  if (marked?.encoding === 'utf-8' || (marked === undefined && !bytes.includes(0))) {
    return hasFewControls(bytes) ? (marked ?? { encoding: 'utf-8', markBytes: 0 }) : undefined;
  }
  return marked ?? detectUtf16WithoutBom(bytes);
}

/**
 * UTF-32 and UTF-16 byte order marks. The longer ones come first, because the UTF-32LE BOM starts with the UTF-16LE
 * one.
 */
const WIDE_BOMS: readonly [mark: Buffer, encoding: DetectedTextEncoding['encoding']][] = [
  [Buffer.from('fffe0000', 'hex'), 'utf-32le'],
  [Buffer.from('0000feff', 'hex'), 'utf-32be'],
  [Buffer.from('fffe', 'hex'), 'utf-16le'],
  [Buffer.from('feff', 'hex'), 'utf-16be'],
];

function detectBom(bytes: Buffer): DetectedTextEncoding | undefined {
  if (bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf) return { encoding: 'utf-8', markBytes: 3 };
  const found = WIDE_BOMS.find(([mark]) => bytes.subarray(0, mark.length).equals(mark));
  const form: DetectedTextEncoding | undefined = found && { encoding: found[1], markBytes: found[0].length };
  // Binary files can start with these bytes too, so require printable text with at least one BMP character.
  const text = form && decodeWide(bytes.subarray(0, SAMPLE_BYTES), form);
  return text !== undefined && isPrintable(text) && /^$|[^\u{10000}-\u{10ffff}]/u.test(text) ? form : undefined;
}

/** Detects UTF-16 without a BOM: in mostly ASCII text, every other byte is 0. */
function detectUtf16WithoutBom(bytes: Buffer): DetectedTextEncoding | undefined {
  const sample = bytes.subarray(0, SAMPLE_BYTES);
  const zeros = [0, 0];
  for (let i = 0; i < sample.length; i++) if (sample[i] === 0) zeros[i % 2] = (zeros[i % 2] ?? 0) + 1;
  const [even = 0, odd = 0] = zeros;
  if (sample.length < 4 || Math.min(even, odd) > 0 || Math.max(even, odd) < sample.length / 4) return undefined;
  const form: DetectedTextEncoding = { encoding: odd > 0 ? 'utf-16le' : 'utf-16be', markBytes: 0 };
  return isPrintable(decodeWide(sample, form)) ? form : undefined;
}

/** Whether text is printable. Ignores the last character, which may be incomplete or the DOS end-of-file marker. */
function isPrintable(text: string): boolean {
  return !/[^\P{Cc}\t\n\r\f]|[\ufffd\ufffe\uffff]/u.test(text.slice(0, -1));
}

/** Decodes UTF-16 or UTF-32, dropping the BOM and any incomplete trailing code unit. */
function decodeWide(bytes: Buffer, { encoding }: DetectedTextEncoding): string {
  const unit = encoding.startsWith('utf-32') ? 4 : 2;
  return decoderOf(encoding).decode(bytes.subarray(0, bytes.length - (bytes.length % unit)));
}

interface Decoder {
  decode(bytes?: Uint8Array, options?: { stream?: boolean }): string;
}

function decoderOf(encoding: DetectedTextEncoding['encoding']): Decoder {
  return encoding === 'utf-32le' || encoding === 'utf-32be' ? new Utf32Decoder(encoding) : new TextDecoder(encoding);
}

/** A streaming UTF-32 decoder, because `TextDecoder` does not support UTF-32. */
class Utf32Decoder implements Decoder {
  private rest = Buffer.alloc(0);
  private isBegun = false;

  constructor(private readonly encoding: 'utf-32le' | 'utf-32be') {}

  decode(bytes: Uint8Array = Buffer.alloc(0), options: { stream?: boolean } = {}): string {
    const all = Buffer.concat([this.rest, bytes]);
    const end = all.length - (all.length % 4);
    this.rest = Buffer.from(all.subarray(end));
    const parts: string[] = [];
    for (let at = 0; at < end; at += 4) {
      const code = this.encoding === 'utf-32le' ? all.readUInt32LE(at) : all.readUInt32BE(at);
      const isCharacter = code <= 0x10ffff && (code < 0xd800 || code > 0xdfff);
      if (this.isBegun || code !== 0xfeff) parts.push(isCharacter ? String.fromCodePoint(code) : '\ufffd');
      this.isBegun = true;
    }
    if (!options.stream && this.rest.length > 0) parts.push('\ufffd');
    return parts.join('');
  }
}

function hasFewControls(bytes: Buffer): boolean {
  const sample = bytes.subarray(0, SAMPLE_BYTES);
  let controls = 0;
  for (const byte of sample)
    if (byte < 32 && byte !== 9 && byte !== 10 && byte !== 13 && byte !== 12 && byte !== 27) controls++;
  if (sample.at(-1) === DOS_EOF_BYTE) controls--;
  return controls <= sample.length / 100;
}

/** Whether bytes are text: few control characters, and no NUL bytes except in UTF-16 or UTF-32. */
export function isText(bytes: Buffer): boolean {
  return detectTextEncoding(bytes) !== undefined;
}

/** Decodes the start of a file, without its BOM. Lines that are not valid UTF-8 are decoded as Windows-1252. */
export function decodeFileStartAsText(bytes: Buffer): string {
  const form = detectTextEncoding(bytes) ?? { encoding: 'utf-8', markBytes: 0 };
  if (form.encoding !== 'utf-8') return decodeWide(bytes, form);
  const text = bytes.subarray(form.markBytes);
  const whole = text.subarray(0, getCompleteUtf8Length(text));
  return isUtf8(whole) ? whole.toString('utf8') : decodeLines(text);
}

function decodeLines(bytes: Buffer): string {
  const parts: string[] = [];
  // Decode consecutive lines with the same encoding in one call.
  let start = 0;
  let isWestern = false;
  const read = (end: number) => {
    const part = bytes.subarray(start, end);
    parts.push(isWestern ? WESTERN.decode(part) : part.toString('utf8'));
    start = end;
  };
  for (let at = 0; at < bytes.length;) {
    const found = bytes.indexOf(LINE_END, at);
    const end = found < 0 ? bytes.length : found + 1;
    const line = bytes.subarray(at, end);
    if (isUtf8(line) === isWestern && !isAscii(line)) {
      read(at);
      isWestern = !isWestern;
    }
    at = end;
  }
  read(bytes.length);
  return parts.join('');
}

/** Returns the length of the bytes without any incomplete UTF-8 character at the end. */
export function getCompleteUtf8Length(bytes: Uint8Array): number {
  for (let back = 1; back <= 3 && back <= bytes.length; back++) {
    const byte = bytes[bytes.length - back] as number;
    if (byte < 0x80) break;
    if (byte < 0xc0) continue;
    const needed = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : 2;
    return needed > back ? bytes.length - back : bytes.length;
  }
  return bytes.length;
}

/** Transcodes a stream of text to UTF-8, without a BOM. */
export async function* transcodeToUtf8(
  source: AsyncIterable<Buffer> | Iterable<Buffer>,
  { encoding, markBytes }: DetectedTextEncoding,
): AsyncGenerator<Buffer> {
  // A decoder strips the BOM itself; UTF-8 is passed through, so its BOM is skipped below.
  const decoder = encoding === 'utf-8' ? undefined : decoderOf(encoding);
  let skip = decoder ? 0 : markBytes;
  for await (const chunk of source) {
    const bytes = skip > 0 ? chunk.subarray(skip) : chunk;
    skip = Math.max(0, skip - chunk.length);
    if (bytes.length > 0) yield decoder ? Buffer.from(decoder.decode(bytes, { stream: true })) : bytes;
  }
  const rest = decoder?.decode();
  if (rest) yield Buffer.from(rest);
}
