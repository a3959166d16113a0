/** Writes and reads a snapshot's tables one piece at a time, so that no table is ever fully in memory. */
import { z } from 'zod';
import type { BlobRef } from '../../blobs/blob.js';
import type { Begin } from './pool.js';
import { bytesOfRow, endsPiece, packRows, type Row, unpackRows } from './rows.js';
import { blobIdSchema, type Entry, entrySchema, hashOf, pathSchema, sizeSchema, type Table } from './snapshot.js';
import { jsonIn, type Target } from './target.js';

/** Descriptions of the snapshot tables, used in damage reports. */
export const TABLE_NAMES = {
  store: 'the store',
  blobs: "the list of users' files",
  lacking: 'the list of files that could not be copied',
  files: 'the list of other files',
} as const;

export class TableWriter {
  private readonly table: Table = { pieces: [], rows: 0, bytes: 0 };
  private rows: Row[] = [];
  private bytes = 0;

  /** Pieces are written through the task pool of `begin`, and are complete only when that pool has finished. */
  constructor(
    private readonly target: Pick<Target, 'putPiece'>,
    private readonly begin: Begin,
  ) {}

  async add(row: Row): Promise<void> {
    this.rows.push(row);
    this.bytes += bytesOfRow(row);
    if (endsPiece(row, this.bytes)) await this.cut();
  }

  addJson(key: string, value: unknown): Promise<void> {
    return this.add([Buffer.from(key), Buffer.from(JSON.stringify(value))]);
  }

  async end(): Promise<Table> {
    if (this.rows.length > 0) await this.cut();
    return this.table;
  }

  private async cut(): Promise<void> {
    const bytes = packRows(this.rows);
    const hash = hashOf(bytes);
    this.table.pieces.push(hash);
    this.table.rows += this.rows.length;
    this.table.bytes += bytes.length;
    this.rows = [];
    this.bytes = 0;
    await this.begin(() => this.target.putPiece(hash, bytes));
  }
}

type Pieces = Pick<Table, 'pieces'>;

/**
 * Yields a table's rows, one piece at a time.
 * @throws `backup/damaged`
 */
export async function* pagesOf(target: Target, { pieces }: Pieces, what: string): AsyncGenerator<Row[]> {
  for (const hash of pieces) {
    const rows = unpackRows(await target.piece(hash, what));
    if (rows === undefined) throw target.damage(what, 'a row is truncated');
    yield rows;
  }
}

async function* pairsOf<T>(
  target: Target,
  table: Pieces,
  what: string,
  schema: z.ZodType<[string, T]>,
): AsyncGenerator<[string, T]> {
  for await (const rows of pagesOf(target, table, what)) {
    for (const [key, value] of rows) {
      const pair = schema.safeParse([Buffer.from(key).toString('utf8'), jsonIn(value)]).data;
      if (pair === undefined) throw target.damage(what, 'a row is invalid');
      yield pair;
    }
  }
}

const blobRow = z.tuple([blobIdSchema, sizeSchema]);
const lackingRow = z.tuple([blobIdSchema, z.string()]);
const fileRow = z.tuple([pathSchema, entrySchema]);

export async function* blobsOf(target: Target, table: Pieces): AsyncGenerator<BlobRef> {
  for await (const [blob, size] of pairsOf(target, table, TABLE_NAMES.blobs, blobRow)) yield { blob, size };
}

/** Reads the blobs that a backup could not copy, as a map from blob id to reason. */
export async function lackingOf(target: Target, table: Pieces): Promise<Map<string, string>> {
  const lacking = new Map<string, string>();
  for await (const pair of pairsOf(target, table, TABLE_NAMES.lacking, lackingRow)) lacking.set(...pair);
  return lacking;
}

/** Yields a snapshot's file entries, with each folder before its contents. */
export function entriesOf(target: Target, table: Pieces): AsyncGenerator<[string, Entry]> {
  return pairsOf(target, table, TABLE_NAMES.files, fileRow);
}
