/**
 * The snapshot format. A snapshot is one backup, stored as four tables of sorted rows. Each table is a list of
 * content-addressed pieces, so snapshots share unchanged data.
 *
 * - `store`: the database's keys and values
 * - `blobs`: blob id → size
 * - `lacking`: blob id → why the blob could not be copied
 * - `files`: path in the data folder → `BackupFileSystemEntry`
 */
import { z } from 'zod';
import { BLOB_BYTES_MAX, isBlobId } from '../../blobs/manifest.js';
import { blake3 } from '../../runtime/blake3.js';
import type { DataFolderKind } from '../../runtime/data-folder.js';

export const BACKUP_FORMAT_VERSION = 1;
/** Files of the data folder are cut into pieces of this size. */
export const BACKUP_FILE_PIECE_BYTES = 4 * 2 ** 20;

const count = z.number().int().nonnegative();
const hash = z.string().regex(/^[0-9a-f]{64}$/);
const amount = z.object({ files: count, bytes: count });
const table = z.object({ pieces: z.array(hash), rows: count, bytes: count });
const kind = z.enum(['node', 'coordinator']) satisfies z.ZodType<DataFolderKind>;

export type FileCountAndSize = z.output<typeof amount>;
export type BackupSnapshotTable = z.output<typeof table>;

/** Schema of `backup.json`, which identifies the node or coordinator whose backups a target holds. */
export const backupTargetOwnerFileSchema = z.object({ format: count, kind, peerId: z.string().regex(/^\w{1,128}$/) });
export type BackupTargetOwnerFile = z.output<typeof backupTargetOwnerFileSchema>;

export const backupSnapshotSchema = z.object({
  /** Sequence number, starting at 1. Timestamps cannot order snapshots, because clocks can step back. */
  id: z.number().int().positive(),
  /** The point in time that the snapshot captures, in ms since 1970. */
  takenAt: count,
  /** Version of the program that created the snapshot. */
  version: z.string().max(64),
  wasRunning: z.boolean(),
  /** Original path of the data folder. `uid` was its owner. */
  path: z.string(),
  uid: count,
  /** `folder.json` with all its fields, those that this version does not know included. */
  folder: z.looseObject({ format: count }),
  /**
   * The value of `store/FORMAT`, if that file existed. It is lower than the folder's format during an unfinished
   * upgrade.
   */
  storeFormat: z.number().int().positive().optional(),
  /** Whether the blobs are in a bucket, and whether they were left out for that reason. */
  bucket: z.enum(['none', 'copied', 'skipped']),
  tables: z.object({ store: table, blobs: table, lacking: table, files: table }),
  blobs: amount,
  files: amount,
  /** The number and size of the files that this backup added to the target. */
  copied: amount,
});
export type BackupSnapshot = z.output<typeof backupSnapshotSchema>;

const mode = count.max(0o777);

export const backupFileSystemEntrySchema = z.discriminatedUnion('is', [
  z.object({ is: z.literal('folder'), mode }),
  z.object({ is: z.literal('link'), to: z.string().min(1) }),
  z.object({
    is: z.literal('file'),
    mode,
    size: count,
    mtimeMs: z.number(),
    /** The file's inode, size and times, used to skip unchanged files. Empty if a change could have gone unnoticed. */
    stamp: z.string(),
    pieces: z.array(hash),
  }),
]);
export type BackupFileSystemEntry = z.output<typeof backupFileSystemEntrySchema>;
export type BackupFileEntry = Extract<BackupFileSystemEntry, { is: 'file' }>;

/** A relative path that cannot escape the restore folder, even in a tampered backup. */
export const safeRelativePathSchema = z
  .string()
  .refine((path) => path.split('/').every((part) => !['', '.', '..'].includes(part) && !part.includes('\0')));
export const blobIdSchema = z.string().refine(isBlobId);
export const backupBlobSizeSchema = count.max(BLOB_BYTES_MAX);

export function blake3Hex(bytes: Uint8Array): string {
  return Buffer.from(blake3(bytes)).toString('hex');
}

/** Returns the total number of bytes that restoring the snapshot writes. */
export function getSnapshotRestoreBytes({ tables, blobs, files }: BackupSnapshot): number {
  return tables.store.bytes + blobs.bytes + files.bytes;
}

/** Returns all snapshot ids except the newest `keep`, oldest first. The newest snapshot is always kept. */
export function selectBackupsToPrune(ids: readonly number[], keep: number): number[] {
  return [...ids].sort((a, b) => a - b).slice(0, Math.max(0, ids.length - Math.max(1, keep)));
}
