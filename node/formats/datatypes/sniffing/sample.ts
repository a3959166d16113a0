/**
 * What the rules of types see of a file: its beginning, unpacked when it is packed, as bytes and as text. Nothing here
 * reads; what a rule needs beyond the beginning (the end of the file, the names in an archive, the tables of a database)
 * has been read before, within the same bounds.
 */
import { decodeText, textForm } from '../text-encoding.js';
import { type Dialect, guessDialect } from './csv.js';

export type Packing = 'gzip' | 'bzip2' | 'xz' | 'zip';

export interface SampleParts {
  /** The beginning, unpacked. */
  bytes: Buffer;
  /** There is more than these bytes. */
  truncated: boolean;
  packing?: Packing | undefined;
  /** Length of the file as it lies on the disk. */
  size: number;
  /** Its last bytes as they lie on the disk. */
  tail?: Buffer;
  /** Names of the members of a tar or zip archive, as far as they were read. */
  members?: readonly Member[];
  /** What HDF5 and SQLite files say of themselves. */
  tree?: DataTree | undefined;
  tables?: ReadonlyMap<string, boolean> | undefined;
}

export interface Member {
  name: string;
  size: number;
  isFile: boolean;
  /** The beginning of a small member, where a rule asks for it. */
  text?: string;
}

/** The top of an HDF5 file: names in its root, and the root's attributes as text. */
export interface DataTree {
  children: readonly string[];
  attributes: ReadonlyMap<string, string>;
  /** The same one level down. */
  groups: ReadonlyMap<string, Pick<DataTree, 'children' | 'attributes'>>;
}

/** Rules look at so many lines unless they say otherwise. */
export const ROWS_MAX = 60;

export class Sample {
  readonly bytes: Buffer;
  readonly truncated: boolean;
  readonly packing: Packing | undefined;
  readonly size: number;
  readonly tail: Buffer;
  readonly members: readonly Member[];
  readonly tree: DataTree | undefined;
  readonly tables: ReadonlyMap<string, boolean> | undefined;
  private readonly parts = new Map<string, unknown>();

  constructor(parts: SampleParts) {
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

  /** Without a byte order mark. */
  get text(): string {
    return this.once('text', () => (this.isBinary ? this.bytes.toString('latin1') : decodeText(this.bytes)));
  }

  /** Lines without their ends; the last one may be cut off where the sample ends. */
  get lines(): readonly string[] {
    return this.once('lines', () => {
      const lines = this.text.includes('\r') ? this.text.split(/\r\n|\n|\r/) : this.text.split('\n');
      if (lines.at(-1) === '') lines.pop();
      return lines;
    });
  }

  /** Those lines that are whole. */
  get wholeLines(): readonly string[] {
    return this.once('whole', () =>
      this.truncated && !/[\r\n]$/.test(this.text.slice(-1)) ? this.lines.slice(0, -1) : this.lines,
    );
  }

  /** The first whole lines that are no comments, split into fields. */
  rows(options: { comment?: string; separator?: string; most?: number } = {}): string[][] {
    const { comment, separator = '\t', most = ROWS_MAX } = options;
    const rows: string[][] = [];
    for (const line of this.wholeLines) {
      if (rows.length === most) break;
      if (comment === undefined || !line.startsWith(comment)) rows.push(line.split(separator));
    }
    return rows;
  }

  /** The first lines with something on them, trimmed. */
  filledLines(most: number): string[] {
    const filled: string[] = [];
    for (const line of this.wholeLines) {
      if (filled.length === most) break;
      const trimmed = line.trim();
      if (trimmed !== '') filled.push(trimmed);
    }
    return filled;
  }

  /** Where the first line with something on it stands; -1: there is none. */
  get start(): number {
    return this.once('start', () => this.lines.findIndex((line) => line.trim() !== ''));
  }

  /** The first whole lines that fit. There may be a million lines, so a rule looks at no more than it needs. */
  first(most: number, fits: (line: string) => boolean): string[] {
    const found: string[] = [];
    for (const line of this.wholeLines) {
      if (found.length === most) break;
      if (fits(line)) found.push(line);
    }
    return found;
  }

  /** Whether one of the words is there at all: soon known, and lines need not be gone through for what is not there. */
  mentions(...words: string[]): boolean {
    return words.some((word) => this.text.includes(word));
  }

  startsWith(text: string): boolean {
    return this.text.startsWith(text);
  }

  has(offset: number, bytes: string): boolean {
    return this.bytes.subarray(offset, offset + bytes.length).equals(Buffer.from(bytes, 'latin1'));
  }

  /** How its fields are parted, if it is a table. */
  get dialect(): Dialect | undefined {
    return this.once('dialect', () => guessDialect(this.text));
  }

  /** JSON of an object or a list; undefined when it is none. Of a large file only how it begins is looked at. */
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

/** Control characters that texts have: bell, backspace, tab, line feed, form feed, carriage return, escape. */
const IN_TEXTS = new Set([7, 8, 9, 10, 12, 13, 27]);

function isBinary(bytes: Buffer): boolean {
  // UTF-16 is text, and becomes UTF-8 when it is uploaded.
  if (bytes.includes(0)) return textForm(bytes) === undefined;
  if (bytes.subarray(0, 5).toString('latin1') === '%PDF-') return true;
  // The sample may end inside a character.
  if (isUtf8(bytes)) return false;
  return bytes.some((byte) => byte === 127 || (byte < 32 && !IN_TEXTS.has(byte)));
}

function isUtf8(bytes: Buffer): boolean {
  try {
    new TextDecoder('utf-8', { fatal: true }).decode(bytes, { stream: true });
    return true;
  } catch {
    return false;
  }
}
