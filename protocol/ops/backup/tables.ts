/** Writes and reads a snapshot's tables one piece at a time, so that no table is ever fully in memory. */
import { z } from 'zod';
import type { BlobRef } from '../../blobs/blob.js';
import { BLOB_BYTES_MAX, isBlobId } from '../../blobs/manifest.js';
import type { BackupPieces } from './pieces.js';
import { type SubmitPoolTask, withTaskPool } from './pool.js';
import {
  decodeBackupRows,
  encodeBackupRows,
  getEncodedBackupRowSize,
  isBackupPieceBoundary,
  type Row,
  sliceBackupRows,
} from './rows.js';
import {
  type BackupFileSystemEntry,
  type BackupSnapshotTable,
  backupFileSystemEntrySchema,
  blake3Hex,
  safeRelativePathSchema,
} from './snapshot.js';
import { type BackupTarget, tryParseJsonBytes } from './target.js';

/** Descriptions of the snapshot tables, used in damage reports. */
export const BACKUP_TABLE_LABELS = {
  store: 'the store',
  blobs: "the list of users' files",
  lacking: 'the list of files that could not be copied',
  files: 'the list of other files',
} as const;

export class BackupTableWriter {
  private readonly table: BackupSnapshotTable = { pieces: [], rows: 0, bytes: 0 };
  private rows: Row[] = [];
  private bytes = 0;

  /**
   * `begin` submits the write of each piece of the table to a task pool. The pieces are on disk only when that pool has
   * finished.
   */
  constructor(
    private readonly target: Pick<BackupPieces, 'putPiece'> & Partial<Pick<BackupPieces, 'nameOf'>>,
    private readonly begin: SubmitPoolTask,
  ) {}

  async add(row: Row): Promise<void> {
    this.rows.push(row);
    this.bytes += getEncodedBackupRowSize(row);
    if (isBackupPieceBoundary(row, this.bytes)) await this.cut();
  }

  addJson(key: string, value: unknown): Promise<void> {
    return this.add([Buffer.from(key), Buffer.from(JSON.stringify(value))]);
  }

  async end(): Promise<BackupSnapshotTable> {
    if (this.rows.length > 0) await this.cut();
    return this.table;
  }

  private async cut(): Promise<void> {
    const bytes = encodeBackupRows(this.rows);
    const hash = this.target.nameOf?.(bytes) ?? blake3Hex(bytes);
    this.table.pieces.push(hash);
    this.table.rows += this.rows.length;
    this.table.bytes += bytes.length;
    this.rows = [];
    this.bytes = 0;
    await this.begin(() => this.target.putPiece(hash, bytes));
  }
}

/** Writes a full list of blobs, which arrive in the order of their ids. */
export class BlobListWriter {
  private readonly table: BackupTableWriter;
  /** An encrypted target's rows are sorted again, because a blob's rank would reveal the start of its hash. */
  private readonly unsorted: string[] | undefined;

  constructor(target: BackupTarget, begin: SubmitPoolTask) {
    this.table = new BackupTableWriter(target.lists, begin);
    this.unsorted = target.isEncrypted ? [] : undefined;
  }

  async add(name: string, size: number | null): Promise<void> {
    if (this.unsorted) this.unsorted.push([name, size].join(' '));
    else await this.table.addJson(name, size);
  }

  async end(): Promise<BackupSnapshotTable> {
    for (const row of this.unsorted?.sort() ?? []) {
      const [name = '', size] = row.split(' ');
      await this.table.addJson(name, Number(size));
    }
    return this.table.end();
  }
}

export function writeSortedTable(
  pieces: BackupPieces,
  values: ReadonlyMap<string, unknown>,
  signal: AbortSignal,
): Promise<BackupSnapshotTable> {
  return withTaskPool(signal, async (begin) => {
    const table = new BackupTableWriter(pieces, begin);
    for (const key of [...values.keys()].sort()) await table.addJson(key, values.get(key));
    return table.end();
  });
}

export function joinTables(first: BackupSnapshotTable | undefined, second: BackupSnapshotTable): BackupSnapshotTable {
  const { pieces = [], rows = 0, bytes = 0 } = first ?? {};
  return { pieces: [...pieces, ...second.pieces], rows: rows + second.rows, bytes: bytes + second.bytes };
}

type Pieces = Pick<BackupSnapshotTable, 'pieces'>;
type PieceReader = Pick<BackupPieces, 'piece' | 'damage'>;

/**
 * Yields a table's rows, one piece at a time.
 * @throws `backup/damaged`
 */
export async function* readSnapshotTableRows(
  target: PieceReader,
  { pieces }: Pieces,
  what: string,
): AsyncGenerator<Row[]> {
  for (const hash of pieces) {
    const rows = decodeBackupRows(await target.piece(hash, what));
    if (rows === undefined) throw target.damage(what, 'a row is truncated');
    yield rows;
  }
}

async function* pairsOf<T>(
  target: PieceReader,
  table: Pieces,
  what: string,
  schema: z.ZodType<[string, T]>,
): AsyncGenerator<[string, T]> {
  for await (const rows of readSnapshotTableRows(target, table, what)) {
    for (const [key, value] of rows) {
      const pair = schema.safeParse([Buffer.from(key).toString('utf8'), tryParseJsonBytes(value)]).data;
      if (pair === undefined) throw target.damage(what, 'a row is invalid');
      yield pair;
    }
  }
}

const lackingRow = z.tuple([z.string(), z.string()]);
const fileRow = z.tuple([safeRelativePathSchema, backupFileSystemEntrySchema]);

/** A blob's name in the target, and its size. In a table of changes, null means that the blob was removed. */
export type BlobListRow = [name: string, size: number | null];

/** Yields the pages of one list of blobs. Each backup reads the whole list, so its rows are checked without a schema. */
export async function* listBlobRows(target: BackupTarget, table: Pieces): AsyncGenerator<BlobListRow[]> {
  const what = BACKUP_TABLE_LABELS.blobs;
  const isName = target.isEncrypted ? (name: string) => /^[0-9a-f]{64}$/.test(name) : isBlobId;
  for (const piece of table.pieces) {
    const bytes = await target.lists.piece(piece, what);
    const text = bytes.toString('latin1');
    const rows = sliceBackupRows(bytes, (start, end) => text.slice(start, end));
    if (rows === undefined) throw target.damage(what, 'a row is truncated');
    yield rows.map(([name, size]) => {
      if (!isName(name) || !/^(?:\d+|null)$/.test(size) || Number(size) > BLOB_BYTES_MAX)
        throw target.damage(what, 'a row is invalid');
      return [name, size === 'null' ? null : Number(size)];
    });
  }
}

/** Yields pages with the name and size of each blob of a snapshot. */
export async function* listSnapshotBlobs(
  target: BackupTarget,
  table: Pieces,
  changes: Pieces = { pieces: [] },
): AsyncGenerator<[name: string, size: number][]> {
  const isPresent = (row: BlobListRow): row is [string, number] => row[1] !== null;
  const changed = new Map<string, number | null>();
  for await (const rows of listBlobRows(target, changes)) for (const row of rows) changed.set(...row);
  for await (const rows of listBlobRows(target, table))
    yield rows.filter(isPresent).filter(([name]) => !changed.has(name));
  yield [...changed].filter(isPresent);
}

export async function* readSnapshotBlobRefs(
  target: BackupTarget,
  table: Pieces,
  changes?: Pieces,
): AsyncGenerator<BlobRef> {
  for await (const page of listSnapshotBlobs(target, table, changes))
    for (const [name, size] of page) yield { blob: target.naming.blobOfName(name), size };
}

/** Reads the blobs that a backup could not copy, as a map from their names in the target to the reason. */
export async function readBlobsMissingFromBackup(target: BackupTarget, table: Pieces): Promise<Map<string, string>> {
  const lacking = new Map<string, string>();
  for await (const pair of pairsOf(target.lists, table, BACKUP_TABLE_LABELS.lacking, lackingRow)) lacking.set(...pair);
  return lacking;
}

/** Yields a snapshot's file entries, with each folder before its contents. */
export function readSnapshotFileEntries(
  target: PieceReader,
  table: Pieces,
): AsyncGenerator<[string, BackupFileSystemEntry]> {
  return pairsOf(target, table, BACKUP_TABLE_LABELS.files, fileRow);
}
