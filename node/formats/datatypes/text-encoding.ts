/**
 * How the bytes of a text are to be read. Datasets hold UTF-8, because tools expect it; what people bring is not always
 * so: Excel and Notepad begin a file with a mark, or write UTF-16, and older programs use the code page of their country.
 * Whatever reads text asks here.
 */
import { isAscii, isUtf8 } from 'node:buffer';

export interface TextForm {
  encoding: 'utf-8' | 'utf-16le' | 'utf-16be' | 'utf-32le' | 'utf-32be';
  /** The byte-order mark before the text. */
  markBytes: number;
}

/** DOS ended files with it, and some programs still do. */
export const END_OF_TEXT = 0x1a;
/** What is looked at for control characters, and for UTF-16 without a mark. */
const LOOKED_BYTES = 64 * 1024;
const LINE_END = 0x0a;
const WESTERN = new TextDecoder('windows-1252');

/** Undefined: it is no text. Code pages other than UTF-8 count as text; which one it is, the bytes do not say. */
export function textForm(bytes: Buffer): TextForm | undefined {
  const marked = markOf(bytes);
  if (marked?.encoding === 'utf-8' || (marked === undefined && !bytes.includes(0))) {
    return hasFewControls(bytes) ? (marked ?? { encoding: 'utf-8', markBytes: 0 }) : undefined;
  }
  return marked ?? unmarkedUtf16(bytes);
}

/** The longer ones first: that of UTF-32 begins with that of UTF-16. */
const WIDE_MARKS: readonly [mark: Buffer, encoding: TextForm['encoding']][] = [
  [Buffer.from('fffe0000', 'hex'), 'utf-32le'],
  [Buffer.from('0000feff', 'hex'), 'utf-32be'],
  [Buffer.from('fffe', 'hex'), 'utf-16le'],
  [Buffer.from('feff', 'hex'), 'utf-16be'],
];

function markOf(bytes: Buffer): TextForm | undefined {
  if (bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf) return { encoding: 'utf-8', markBytes: 3 };
  const found = WIDE_MARKS.find(([mark]) => bytes.subarray(0, mark.length).equals(mark));
  const form: TextForm | undefined = found && { encoding: found[1], markBytes: found[0].length };
  // Other files begin with these bytes as well; no text is of rare signs alone.
  const text = form && wide(bytes.subarray(0, LOOKED_BYTES), form);
  return text !== undefined && isPrintable(text) && /^$|[^\u{10000}-\u{10ffff}]/u.test(text) ? form : undefined;
}

/** Every other byte is 0 where most characters are ASCII. */
function unmarkedUtf16(bytes: Buffer): TextForm | undefined {
  const looked = bytes.subarray(0, LOOKED_BYTES);
  const zeros = [0, 0];
  for (let i = 0; i < looked.length; i++) if (looked[i] === 0) zeros[i % 2] = (zeros[i % 2] ?? 0) + 1;
  const [even = 0, odd = 0] = zeros;
  if (looked.length < 4 || Math.min(even, odd) > 0 || Math.max(even, odd) < looked.length / 4) return undefined;
  const form: TextForm = { encoding: odd > 0 ? 'utf-16le' : 'utf-16be', markBytes: 0 };
  return isPrintable(wide(looked, form)) ? form : undefined;
}

/** But for its last character, which may be half of one, or the end mark of DOS. */
function isPrintable(text: string): boolean {
  return !/[^\P{Cc}\t\n\r\f]|[\ufffd\ufffe\uffff]/u.test(text.slice(0, -1));
}

/** Without its mark, and without a part of a character at its end. */
function wide(bytes: Buffer, { encoding }: TextForm): string {
  const unit = encoding.startsWith('utf-32') ? 4 : 2;
  return decoderOf(encoding).decode(bytes.subarray(0, bytes.length - (bytes.length % unit)));
}

interface Decoder {
  decode(bytes?: Uint8Array, options?: { stream?: boolean }): string;
}

function decoderOf(encoding: TextForm['encoding']): Decoder {
  return encoding === 'utf-32le' || encoding === 'utf-32be' ? new Utf32Decoder(encoding) : new TextDecoder(encoding);
}

/** `TextDecoder` knows no UTF-32, as the web has none. */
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
  const looked = bytes.subarray(0, LOOKED_BYTES);
  let controls = 0;
  for (const byte of looked)
    if (byte < 32 && byte !== 9 && byte !== 10 && byte !== 13 && byte !== 12 && byte !== 27) controls++;
  if (looked.at(-1) === END_OF_TEXT) controls--;
  return controls <= looked.length / 100;
}

/** No NUL but in UTF-16, few control characters. */
export function isText(bytes: Buffer): boolean {
  return textForm(bytes) !== undefined;
}

/**
 * The beginning of a file as text, without its mark. Lines that are not UTF-8 are read as Windows' Western European code
 * page, so that people recognise them.
 */
export function decodeText(bytes: Buffer): string {
  const form = textForm(bytes) ?? { encoding: 'utf-8', markBytes: 0 };
  if (form.encoding !== 'utf-8') return wide(bytes, form);
  const text = bytes.subarray(form.markBytes);
  const whole = text.subarray(0, wholeCharacters(text));
  return isUtf8(whole) ? whole.toString('utf8') : decodeLines(text);
}

function decodeLines(bytes: Buffer): string {
  const parts: string[] = [];
  // Lines that are read in the same way are read at once.
  let start = 0;
  let isWestern = false;
  const read = (end: number) => {
    const part = bytes.subarray(start, end);
    parts.push(isWestern ? WESTERN.decode(part) : part.toString('utf8'));
    start = end;
  };
  for (let at = 0; at < bytes.length; ) {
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

/** How many of the bytes are whole characters of UTF-8: the beginning of one may stand at the end of a part. */
export function wholeCharacters(bytes: Uint8Array): number {
  for (let back = 1; back <= 3 && back <= bytes.length; back++) {
    const byte = bytes[bytes.length - back] as number;
    if (byte < 0x80) break;
    if (byte < 0xc0) continue;
    const needed = byte >= 0xf0 ? 4 : byte >= 0xe0 ? 3 : 2;
    return needed > back ? bytes.length - back : bytes.length;
  }
  return bytes.length;
}

/** Parts of a text in UTF-8, whatever it is written in. */
export async function* asUtf8(
  source: AsyncIterable<Buffer>,
  { encoding, markBytes }: TextForm,
): AsyncGenerator<Buffer> {
  // The decoder leaves the mark out.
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
