/**
 * What a snapshot says: one backup, as four tables of sorted rows. Each table is a list of pieces, named by their hashes, so
 * snapshots share what is equal. Pure.
 *
 * | table   | key                       | value                        |
 * |---------|---------------------------|------------------------------|
 * | store   | as the database has it    | as the database has it       |
 * | blobs   | a blob's id               | its size                     |
 * | lacking | a blob's id               | why it could not be copied   |
 * | files   | a path in the data folder | an `Entry`                   |
 */
import { z } from 'zod';
import { BLOB_BYTES_MAX, isBlobId } from '../../blobs/manifest.js';
import { blake3 } from '../../runtime/blake3.js';
import type { FolderKind } from '../../runtime/data-folder.js';

export const BACKUP_FORMAT = 1;
/** Files of the data folder are cut into pieces of this size. */
export const FILE_PIECE_BYTES = 4 * 2 ** 20;

const count = z.number().int().nonnegative();
const hash = z.string().regex(/^[0-9a-f]{64}$/);
const amount = z.object({ files: count, bytes: count });
const table = z.object({ pieces: z.array(hash), rows: count, bytes: count });
const kind = z.enum(['node', 'coordinator']) satisfies z.ZodType<FolderKind>;

export type Amount = z.output<typeof amount>;
export type Table = z.output<typeof table>;

/** `backup.json`: whose backups a target holds. */
export const targetSchema = z.object({ format: count, kind, peerId: z.string().regex(/^\w{1,128}$/) });
export type TargetInfo = z.output<typeof targetSchema>;

export const snapshotSchema = z.object({
  /** Counts up from 1. Times would not do for the order, because clocks step back. */
  id: z.number().int().positive(),
  /** The moment that it shows, ms since 1970. */
  takenAt: count,
  /** The version of the program that made it. */
  version: z.string().max(64),
  wasRunning: z.boolean(),
  /** Where the data folder was, and whose. */
  path: z.string(),
  uid: count,
  /** `folder.json` with all its fields, those that this version does not know included. */
  folder: z.looseObject({ format: count }),
  /** What `store/FORMAT` said, if it was there. It is below the folder's format while an upgrade has not ended. */
  storeFormat: z.number().int().positive().optional(),
  /** Whether the blobs are in a bucket, and whether they were left out for that reason. */
  bucket: z.enum(['none', 'copied', 'skipped']),
  tables: z.object({ store: table, blobs: table, lacking: table, files: table }),
  blobs: amount,
  files: amount,
  /** What this backup added to the target. */
  copied: amount,
});
export type Snapshot = z.output<typeof snapshotSchema>;

const mode = count.max(0o777);

export const entrySchema = z.discriminatedUnion('is', [
  z.object({ is: z.literal('folder'), mode }),
  z.object({ is: z.literal('link'), to: z.string().min(1) }),
  z.object({
    is: z.literal('file'),
    mode,
    size: count,
    mtimeMs: z.number(),
    /** A file with the same stamp is not read again. It is empty where a change could have gone unnoticed. */
    stamp: z.string(),
    pieces: z.array(hash),
  }),
]);
export type Entry = z.output<typeof entrySchema>;
export type FileEntry = Extract<Entry, { is: 'file' }>;

/** A restore writes nowhere but into its folder, whatever a backup says. */
export const pathSchema = z
  .string()
  .refine((path) => path.split('/').every((part) => !['', '.', '..'].includes(part) && !part.includes('\0')));
export const blobIdSchema = z.string().refine(isBlobId);
export const sizeSchema = count.max(BLOB_BYTES_MAX);

export function hashOf(bytes: Uint8Array): string {
  return Buffer.from(blake3(bytes)).toString('hex');
}

/** All that a restore of it writes, bytes. */
export function bytesOf({ tables, blobs, files }: Snapshot): number {
  return tables.store.bytes + blobs.bytes + files.bytes;
}

/** All but the newest `keep`, oldest first. The very newest always stays. */
export function toRemove(ids: readonly number[], keep: number): number[] {
  return [...ids].sort((a, b) => a - b).slice(0, Math.max(0, ids.length - Math.max(1, keep)));
}
