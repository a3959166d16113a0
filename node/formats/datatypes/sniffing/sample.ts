/**
 * The view of a file that sniffers get: its decompressed start, as bytes and as text. No I/O: the file's last bytes,
 * archive members and database tables are read in advance, within limits.
 */
import { decodeFileStartAsText, detectTextEncoding } from '../text-encoding.js';
import { type CsvDialect, guessCsvDialect } from './csv.js';

export type SniffedFileCompression = 'gzip' | 'bzip2' | 'xz' | 'zip';

export interface SniffedFileSampleParts {
  /** The start of the file, decompressed. */
  bytes: Buffer;
  /** Whether the file continues after `bytes`. */
  truncated: boolean;
  packing?: SniffedFileCompression | undefined;
  /** The file's size on disk. */
  size: number;
  /** The file's last bytes, not decompressed. */
  tail?: Buffer;
  /** Names of the members of a tar or zip archive, as far as they were read. */
  members?: readonly SniffedArchiveEntry[];
  /** The top-level structure of an HDF5 file. `tables` is the equivalent for SQLite. */
  tree?: Hdf5TopLevel | undefined;
  tables?: ReadonlyMap<string, boolean> | undefined;
}

export interface SniffedArchiveEntry {
  name: string;
  size: number;
  isFile: boolean;
  /** The content of a small metadata member, if a sniffer needs it. */
  text?: string;
}

/** The top of an HDF5 file: names in its root, and the root's attributes as text. */
export interface Hdf5TopLevel {
  children: readonly string[];
  attributes: ReadonlyMap<string, string>;
  /** The children and attributes of each top-level group. */
  groups: ReadonlyMap<string, Pick<Hdf5TopLevel, 'children' | 'attributes'>>;
}

/** Default number of rows that a sniffer examines. */
export const SNIFFED_ROWS_MAX = 60;

export class SniffedFileSample {
  readonly bytes: Buffer;
  readonly truncated: boolean;
  readonly packing: SniffedFileCompression | undefined;
  readonly size: number;
  readonly tail: Buffer;
  readonly members: readonly SniffedArchiveEntry[];
  readonly tree: Hdf5TopLevel | undefined;
  readonly tables: ReadonlyMap<string, boolean> | undefined;
  private readonly parts = new Map<string, unknown>();

  constructor(parts: SniffedFileSampleParts) {
    this.bytes = parts.bytes;
    this.truncated = parts.truncated;
    this.packing = parts.packing;
    this.size = parts.size;
    this.tail = parts.tail ?? parts.bytes;
    this.members = parts.members ?? [];
    this.tree = parts.tree;
    this.tables = parts.tables;
  }

  get isBinary(): boolean {
    return this.once('binary', () => isBinary(this.bytes));
  }

  /** The sample decoded as text, without a BOM. */
  get text(): string {
    return this.once('text', () => (this.isBinary ? this.bytes.toString('latin1') : decodeFileStartAsText(this.bytes)));
  }

  /** The sample's lines, without line endings. The last one may be truncated. */
  get lines(): readonly string[] {
    return this.once('lines', () => {
      const lines = this.text.includes('\r') ? this.text.split(/\r\n|\n|\r/) : this.text.split('\n');
      if (lines.at(-1) === '') lines.pop();
      return lines;
    });
  }

  /** The sample's lines, without a truncated last line. */
  get wholeLines(): readonly string[] {
    return this.once('whole', () =>
      this.truncated && !/[\r\n]$/.test(this.text.slice(-1)) ? this.lines.slice(0, -1) : this.lines,
    );
  }

  /** Returns the first complete non-comment lines, split into fields. */
  rows(options: { comment?: string; separator?: string; most?: number } = {}): string[][] {
    const { comment, separator = '\t', most = SNIFFED_ROWS_MAX } = options;
    const rows: string[][] = [];
    for (const line of this.wholeLines) {
      if (rows.length === most) break;
      if (comment === undefined || !line.startsWith(comment)) rows.push(line.split(separator));
    }
    return rows;
  }

  /** Returns the first non-blank lines, trimmed. */
  filledLines(most: number): string[] {
    const filled: string[] = [];
    for (const line of this.wholeLines) {
      if (filled.length === most) break;
      const trimmed = line.trim();
      if (trimmed !== '') filled.push(trimmed);
    }
    return filled;
  }

  /** Index of the first non-blank line, or -1 if there is none. */
  get start(): number {
    return this.once('start', () => this.lines.findIndex((line) => line.trim() !== ''));
  }

  /**
   * Returns up to `most` complete lines that match the predicate, stopping early: a sample can have a million lines.
   */
  first(most: number, fits: (line: string) => boolean): string[] {
    const found: string[] = [];
    for (const line of this.wholeLines) {
      if (found.length === most) break;
      if (fits(line)) found.push(line);
    }
    return found;
  }

  /** Whether the text contains any of the words. A cheap check to run before scanning lines. */
  mentions(...words: string[]): boolean {
    return words.some((word) => this.text.includes(word));
  }

  startsWith(text: string): boolean {
    return this.text.startsWith(text);
  }

  has(offset: number, bytes: string): boolean {
    return this.bytes.subarray(offset, offset + bytes.length).equals(Buffer.from(bytes, 'latin1'));
  }

  /** The detected CSV delimiter and quote character, if any. */
  get dialect(): CsvDialect | undefined {
    return this.once('dialect', () => guessCsvDialect(this.text));
  }

  /**
   * The parsed JSON object or array, or undefined if there is none. A truncated sample is recognised but not parsed.
   */
  get json(): { value: unknown } | undefined {
    return this.once('json', () => {
      if (!/^\s*[{[]/.test(this.text.slice(0, 100))) return undefined;
      if (this.truncated) return { value: undefined };
      try {
        return { value: JSON.parse(this.text) as unknown };
      } catch {
        return undefined;
      }
    });
  }

  private once<T>(name: string, make: () => T): T {
    if (!this.parts.has(name)) this.parts.set(name, make());
    return this.parts.get(name) as T;
  }
}

/** Control characters allowed in text: bell, backspace, tab, line feed, form feed, carriage return, escape. */
const TEXT_CONTROLS = new Set([7, 8, 9, 10, 12, 13, 27]);

function isBinary(bytes: Buffer): boolean {
  // NUL bytes mean binary, except in UTF-16 or UTF-32 text, which uploads convert to UTF-8.
  if (bytes.includes(0)) return detectTextEncoding(bytes) === undefined;
  if (bytes.subarray(0, 5).toString('latin1') === '%PDF-') return true;
  // `isUtf8` tolerates a sample that ends in the middle of a character.
  if (isUtf8(bytes)) return false;
  return bytes.some((byte) => byte === 127 || (byte < 32 && !TEXT_CONTROLS.has(byte)));
}

function isUtf8(bytes: Buffer): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: true });
    return true;
  } catch {
    return false;
  }
}
