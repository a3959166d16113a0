/**
 * Reads the table names of an SQLite database, and whether each has rows, directly from its schema pages to avoid a
 * dependency on SQLite. https://www.sqlite.org/fileformat2.html
 */
import type { LimitedFileReader } from './file-window.js';

const PAGES_MAX = 500;
const LEAF = 13;
const INTERIOR = 5;

export async function readSqliteTables(file: LimitedFileReader): Promise<Map<string, boolean>> {
  const header = await file.read(0, 100);
  const raw = header.readUInt16BE(16);
  const pageSize = raw === 1 ? 65_536 : raw;
  const page = (number: number) => file.read((number - 1) * pageSize, pageSize);
  const roots = new Map<string, number>();
  const todo = [1];
  for (let seen = 0; todo.length > 0 && seen < PAGES_MAX; seen++) {
    const number = todo.pop() as number;
    const bytes = await page(number);
    const start = number === 1 ? 100 : 0;
    const kind = bytes[start];
    const cells = bytes.readUInt16BE(start + 3);
    const pointers = start + (kind === INTERIOR ? 12 : 8);
    if (kind === INTERIOR) todo.push(bytes.readUInt32BE(start + 8));
    for (let cell = 0; cell < cells && (kind === INTERIOR || kind === LEAF); cell++) {
      const at = bytes.readUInt16BE(pointers + 2 * cell);
      if (kind === INTERIOR) todo.push(bytes.readUInt32BE(at));
      else addTable(bytes, at, roots);
    }
  }
  const tables = new Map<string, boolean>();
  for (const [name, root] of roots) {
    const start = root === 1 ? 100 : 0;
    const first = await file.read((root - 1) * pageSize + start, 8);
    tables.set(name, first[0] === INTERIOR || first.readUInt16BE(3) > 0);
  }
  return tables;
}

/** Parses a schema row (type, name, table, root page, SQL) and records its root page if it is a table. */
function addTable(page: Buffer, at: number, roots: Map<string, number>): void {
  const reader = new VarintReader(page, at);
  reader.next();
  reader.next();
  const start = reader.at;
  const end = start + reader.next();
  const types: number[] = [];
  while (reader.at < end) types.push(reader.next());
  let from = end;
  const fields = types.slice(0, 4).map((type) => {
    const length = type >= 12 ? Math.floor((type - 12) / 2) : ([0, 1, 2, 3, 4, 6, 8, 8, 0, 0][type] ?? 0);
    from += length;
    return page.subarray(from - length, from);
  });
  const [kind, name, , root] = fields;
  if (kind?.toString() !== 'table' || name === undefined || root === undefined) return;
  roots.set(name.toString(), root.length === 0 ? 1 : root.readUIntBE(0, Math.min(root.length, 6)));
}

class VarintReader {
  constructor(
    private readonly bytes: Buffer,
    public at: number,
  ) {}

  next(): number {
    let value = 0;
    for (let index = 0; index < 9; index++) {
      const byte = this.bytes[this.at++];
      if (byte === undefined) throw new Error('unexpected end of an SQLite page');
      value = value * 128 + (byte & 127);
      if (byte < 128) break;
    }
    return value;
  }
}
