/**
 * The snapshot format. A snapshot is one backup, stored as tables of rows. Each table is a list of
 * content-addressed pieces, so snapshots share unchanged data.
 *
 * - `store`: the database's keys and values
 * - `blobs`: a blob's name in the target (naming.ts) → size
 * - `lacking`: a blob's name → why the blob could not be copied
 * - `files`: path in the data folder → `BackupFileSystemEntry`
 * - `storeChanges`, `blobChanges`: in an incremental snapshot, what changed since `store` and `blobs`, oldest first
 * - `stamps`: in an encrypted snapshot, the pieces of `files` under blinded paths, for use without the private key
 */
import { z } from 'zod';
import { BLOB_BYTES_MAX, isBlobId } from '../../blobs/manifest.js';
import { blake3 } from '../../runtime/blake3.js';
import type { DataFolderKind } from '../../runtime/data-folder.js';
import { storeCursorSchema } from '../../runtime/store/change-journal.js';

export const BACKUP_FORMAT_VERSION = 1;
/** The format of an encrypted target, which keeps earlier versions from adding unencrypted data to it. */
export const ENCRYPTED_BACKUP_FORMAT_VERSION = 2;
/** A full backup follows after this time at the latest. It drops deleted rows, and checks the whole store. */
export const BACKUP_CHAIN_AGE_MS_MAX = 30 * 86_400_000;
/** Files of the data folder are cut into pieces of this size. */
export const BACKUP_FILE_PIECE_BYTES = 4 * 2 ** 20;

const count = z.number().int().nonnegative();
const hash = z.string().regex(/^[0-9a-f]{64}$/);
const amount = z.object({ files: count, bytes: count });
const table = z.object({ pieces: z.array(hash), rows: count, bytes: count });
const kind = z.enum(['node', 'coordinator']) satisfies z.ZodType<DataFolderKind>;

export const ageRecipientSchema = z.string().regex(/^age1[02-9ac-hj-np-z]{58}$/);
export const backupSecretSchema = hash;
/** Identifies the public key and the naming secret of an encrypted target. */
const encryptionLabel = z.object({ recipient: ageRecipientSchema, secretId: z.string().regex(/^[0-9a-f]{32}$/) });

export type BackupEncryptionLabel = z.output<typeof encryptionLabel>;
export type FileCountAndSize = z.output<typeof amount>;
export type BackupSnapshotTable = z.output<typeof table>;

/** Schema of `backup.json`, which identifies the node or coordinator whose backups a target holds. */
export const backupTargetOwnerFileSchema = z.object({
  format: count,
  kind,
  peerId: z.string().regex(/^\w{1,128}$/),
  encryption: encryptionLabel.optional(),
});
export type BackupTargetOwnerFile = z.output<typeof backupTargetOwnerFileSchema>;

/** A set of snapshots, as spans of their `order` for each writer (ancestry.ts). */
export const backupAncestrySchema = z.array(z.object({ writer: z.string().max(128), from: count, until: count }));
export type BackupAncestry = z.output<typeof backupAncestrySchema>;

const origin = z.object({
  /** The copy of the data folder that wrote the snapshot, and its target, as `STORE_ID/INODE/SERIES_ID`. */
  writer: z.string().max(128),
  /** The snapshot's time, or just after that of its writer's previous one if the clock has stepped back. */
  order: count,
  /** The snapshots that this one descends from, and itself. */
  ancestry: backupAncestrySchema,
  /** Whether the data folder was full or read-only, and so does not know that it wrote this snapshot. */
  isUnrecorded: z.boolean().optional(),
});
export type SnapshotOrigin = z.output<typeof origin>;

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
  tables: z.object({
    store: table,
    blobs: table,
    lacking: table,
    files: table,
    storeChanges: table.optional(),
    blobChanges: table.optional(),
    stamps: table.optional(),
  }),
  /** What the next backup needs in order to copy only changes. */
  chain: z
    .object({
      /** When the last full backup was taken. */
      fullAt: count,
      storeId: z.string(),
      cursor: storeCursorSchema,
      /** The highest number among the store's table files, up to which their checksums have been verified. */
      checkedTable: count,
      /** The end of the table `store`, which belongs to this snapshot only. */
      tail: table,
    })
    .optional(),
  /** Absent in snapshots of 0.5.0 and earlier. */
  origin: origin.optional(),
  /** `sealed` is an age file in base64, with the real `path`, `uid` and `folder` (snapshot-file.ts). */
  encryption: encryptionLabel.extend({ sealed: z.string() }).optional(),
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
  return tables.store.bytes + (tables.storeChanges?.bytes ?? 0) + blobs.bytes + files.bytes;
}

/** Returns all snapshot ids except the newest `keep`, oldest first. The newest snapshot is always kept. */
export function selectBackupsToPrune(ids: readonly number[], keep: number): number[] {
  return [...ids].sort((a, b) => a - b).slice(0, Math.max(0, ids.length - Math.max(1, keep)));
}

export function isSameEncryption(a: BackupEncryptionLabel | undefined, b: BackupEncryptionLabel | undefined): boolean {
  return a?.recipient === b?.recipient && a?.secretId === b?.secretId;
}
