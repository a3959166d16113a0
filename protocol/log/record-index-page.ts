/**
 * Packs a few hundred record index entries into one store row, by columns. A column is parsed when it is first read, and
 * an unpacked entry only points into the columns. Allocating every field of every entry would take most of the time to
 * open an account.
 * A page is a CRC-32 and lines of JSON: the names of the columns, the ids, and one array for each named column.
 */
import { crc32 } from 'node:zlib';
import type { BlobSuffixAndSize } from './blob-size-total.js';
import { type AccountRecordIndexEntry, RECORD_INDEX_ENTRY_FIELDS } from './record-index-entry.js';

const CHECKSUM_BYTES = 4;
const NEWLINE = 0x0a;

type Entry = AccountRecordIndexEntry;
type Field = (typeof RECORD_INDEX_ENTRY_FIELDS)[number];
/** The first file of a dataset has two columns of its own, because most datasets have no other. */
type ColumnValues = Omit<Entry, 'id'> & { blob?: string; blobSize?: number };
type ColumnName = keyof ColumnValues;
type Column<Name extends ColumnName> = readonly (ColumnValues[Name] | null)[];

/** Columns with few distinct values. In them, a number refers to the earlier position that has the same value. */
const REPETITIVE: ReadonlySet<ColumnName> = new Set(['history', 'traits', 'tags']);

export function packRecordIndexPage(entries: readonly Entry[]): Buffer {
  const names: ColumnName[] = [];
  const lines = [JSON.stringify(entries.map(({ id }) => id))];
  const add = (name: ColumnName, read: (entry: Entry) => unknown) => {
    const values = entries.map(read);
    if (values.every((value) => value === undefined)) return;
    names.push(name);
    lines.push(JSON.stringify(REPETITIVE.has(name) ? replaceRepeats(values) : values));
  };
  for (const field of RECORD_INDEX_ENTRY_FIELDS) if (field !== 'files') add(field, (entry) => entry[field]);
  add('blob', ({ files }) => files?.[0]?.[0]);
  add('blobSize', ({ files }) => files?.[0]?.[1]);
  add('files', ({ files = [] }) => (files.length > 1 ? files.slice(1) : undefined));
  const page = Buffer.from(`${' '.repeat(CHECKSUM_BYTES)}${JSON.stringify(names)}\n${lines.join('\n')}\n`);
  page.writeUInt32BE(crc32(page.subarray(CHECKSUM_BYTES)));
  return page;
}

function replaceRepeats(values: readonly unknown[]): unknown[] {
  const positions = new Map<string, number>();
  return values.map((value, position) => {
    const text = typeof value === 'string' ? value : JSON.stringify(value);
    const earlier = positions.get(text);
    if (earlier === undefined) positions.set(text, position);
    return earlier ?? value;
  });
}

/** Returns the entries of a page, or undefined if it is damaged. The checksum ensures that no column fails later. */
export function unpackRecordIndexPage(bytes: Uint8Array): Entry[] | undefined {
  const page = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  if (page.length <= CHECKSUM_BYTES || page.readUInt32BE() !== crc32(page.subarray(CHECKSUM_BYTES))) return undefined;
  const columns = new PageColumns(page);
  return columns.ids.map((id, position) => new PackedEntry(id, columns, position));
}

/** The parsed columns of a page, by name. All pages start from this object, so that they share one shape in V8. */
const UNPARSED: { [Name in ColumnName]?: Column<Name> } = Object.fromEntries(
  [...RECORD_INDEX_ENTRY_FIELDS, 'blob', 'blobSize'].map((name) => [name, undefined]),
);

class PageColumns {
  readonly ids: readonly string[];
  readonly parsed = { ...UNPARSED };
  private readonly names: readonly ColumnName[];
  private readonly lineStarts: number[] = [];

  constructor(private readonly page: Buffer) {
    for (let start = CHECKSUM_BYTES; start > 0; start = page.indexOf(NEWLINE, start) + 1) this.lineStarts.push(start);
    this.names = this.parseLine(0) as ColumnName[];
    this.ids = this.parseLine(1) as string[];
  }

  parse<Name extends ColumnName>(name: Name): Column<Name> {
    const number = this.names.indexOf(name);
    let values = number < 0 ? [] : this.parseLine(number + 2);
    if (REPETITIVE.has(name)) values = values.map((value, _, all) => (typeof value === 'number' ? all[value] : value));
    (this.parsed as Record<ColumnName, unknown>)[name] = values;
    return values as Column<Name>;
  }

  private parseLine(number: number): unknown[] {
    return JSON.parse(this.page.toString('utf8', this.lineStarts[number], this.lineStarts[number + 1]));
  }
}

/** An entry of a page. Each getter names its column, because a lookup by a variable name is several times slower. */
class PackedEntry implements Entry, Record<Field, unknown> {
  constructor(
    readonly id: string,
    private readonly columns: PageColumns,
    private readonly position: number,
  ) {}

  get files(): BlobSuffixAndSize[] | undefined {
    const { parsed } = this.columns;
    const blob = this.read('blob', parsed.blob);
    if (blob === undefined) return undefined;
    const first = [blob, this.read('blobSize', parsed.blobSize) ?? 0] as const;
    const others = this.read('files', parsed.files);
    return others === undefined ? [first] : [first, ...others];
  }
  get applied() {
    return this.read('applied', this.columns.parsed.applied);
  }
  get open() {
    return this.read('open', this.columns.parsed.open);
  }
  get hidden() {
    return this.read('hidden', this.columns.parsed.hidden);
  }
  get hasRivals() {
    return this.read('hasRivals', this.columns.parsed.hasRivals);
  }
  get history() {
    return this.read('history', this.columns.parsed.history);
  }
  get nested() {
    return this.read('nested', this.columns.parsed.nested);
  }
  get hid() {
    return this.read('hid', this.columns.parsed.hid);
  }
  get hidMax() {
    return this.read('hidMax', this.columns.parsed.hidMax);
  }
  get from() {
    return this.read('from', this.columns.parsed.from);
  }
  get tags() {
    return this.read('tags', this.columns.parsed.tags);
  }
  get traits() {
    return this.read('traits', this.columns.parsed.traits);
  }
  get name() {
    return this.read('name', this.columns.parsed.name);
  }
  get createdAt() {
    return this.read('createdAt', this.columns.parsed.createdAt);
  }
  get size() {
    return this.read('size', this.columns.parsed.size);
  }
  get copiedFrom() {
    return this.read('copiedFrom', this.columns.parsed.copiedFrom);
  }
  get firstOriginal() {
    return this.read('firstOriginal', this.columns.parsed.firstOriginal);
  }
  get controller() {
    return this.read('controller', this.columns.parsed.controller);
  }
  get quotaSource() {
    return this.read('quotaSource', this.columns.parsed.quotaSource);
  }
  get purged() {
    return this.read('purged', this.columns.parsed.purged);
  }
  get groupKeys() {
    return this.read('groupKeys', this.columns.parsed.groupKeys);
  }

  private read<Name extends ColumnName>(name: Name, column: Column<Name> | undefined): ColumnValues[Name] | undefined {
    const values = column ?? this.columns.parse(name);
    return values.length === 0 ? undefined : (values[this.position] ?? undefined);
  }
}
