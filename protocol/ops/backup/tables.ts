/** Writes and reads a snapshot's tables one piece at a time, so that no table is ever fully in memory. */
import { z } from 'zod';
import type { BlobRef } from '../../blobs/blob.js';
import type { SubmitPoolTask } from './pool.js';
import {
  decodeBackupRows,
  encodeBackupRows,
  getEncodedBackupRowSize,
  isBackupPieceBoundary,
  type Row,
} from './rows.js';
import {
  type BackupFileSystemEntry,
  type BackupSnapshotTable,
  backupBlobSizeSchema,
  backupFileSystemEntrySchema,
  blake3Hex,
  blobIdSchema,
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
    private readonly target: Pick<BackupTarget, 'putPiece'>,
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
    const hash = blake3Hex(bytes);
    this.table.pieces.push(hash);
    this.table.rows += this.rows.length;
    this.table.bytes += bytes.length;
    this.rows = [];
    this.bytes = 0;
    await this.begin(() => this.target.putPiece(hash, bytes));
  }
}

type Pieces = Pick<BackupSnapshotTable, 'pieces'>;

/**
 * Yields a table's rows, one piece at a time.
 * @throws `backup/damaged`
 */
export async function* readSnapshotTableRows(
  target: BackupTarget,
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
  target: BackupTarget,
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

const blobRow = z.tuple([blobIdSchema, backupBlobSizeSchema]);
const lackingRow = z.tuple([blobIdSchema, z.string()]);
const fileRow = z.tuple([safeRelativePathSchema, backupFileSystemEntrySchema]);

export async function* readSnapshotBlobRefs(target: BackupTarget, table: Pieces): AsyncGenerator<BlobRef> {
  for await (const [blob, size] of pairsOf(target, table, BACKUP_TABLE_LABELS.blobs, blobRow)) yield { blob, size };
}

/** Reads the blobs that a backup could not copy, as a map from blob id to reason. */
export async function readBlobsMissingFromBackup(target: BackupTarget, table: Pieces): Promise<Map<string, string>> {
  const lacking = new Map<string, string>();
  for await (const pair of pairsOf(target, table, BACKUP_TABLE_LABELS.lacking, lackingRow)) lacking.set(...pair);
  return lacking;
}

/** Yields a snapshot's file entries, with each folder before its contents. */
export function readSnapshotFileEntries(
  target: BackupTarget,
  table: Pieces,
): AsyncGenerator<[string, BackupFileSystemEntry]> {
  return pairsOf(target, table, BACKUP_TABLE_LABELS.files, fileRow);
}
