/**
 * The folder of a process that does not run. Opening a store writes to it, and files of root's would keep the service from
 * starting. So a stand-in is opened: a scratch folder with copies of the store's few small files, and links to its tables, which the
 * database never changes.
 *
 * The folder is not locked either: a nightly backup must not keep a service from starting. The backup gives way instead.
 */
import { copyFile, mkdir, readdir, rm, stat, symlink } from 'node:fs/promises';
import { join } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import { errnoOf } from '../../blobs/disk.js';
import { blobErrors } from '../../blobs/errors.js';
import type { Bucket } from '../../blobs/offsite.js';
import { DataFolder } from '../../runtime/data-folder.js';
import { describeError } from '../../runtime/errors.js';
import { refuseDamaged } from '../../runtime/store/store.js';
import { type StoreSnapshot, snapshotOfFolder } from '../../runtime/store/store-snapshots.js';
import { type BackupDeps, isFull, ReadFailure } from './copying.js';
import { backupErrors } from './errors.js';
import { recordBackup } from './record.js';
import { inRanges, type Source } from './source.js';

const TABLE = /^\d+\.(?:ldb|sst)$/;
const SMALL = /^(?:\d+\.log|MANIFEST-\d+|CURRENT)$/;

export interface StoppedOptions {
  folder: DataFolder;
  /** It does not exist yet. */
  scratch: string;
  bucket: Bucket | undefined;
}

export function stoppedSource(
  { clock, signal }: Pick<BackupDeps, 'clock' | 'signal'>,
  { folder, scratch, bucket }: StoppedOptions,
): Source {
  const store = folder.file('store');
  let frozen: { takenAt: number; files: string } | undefined;
  let rows: StoreSnapshot | undefined;

  return {
    isRunning: false,
    signal: new AbortController().signal,
    freeze: async () => {
      const files = await filesOf(store);
      frozen = { takenAt: Math.floor(clock.now()), files: JSON.stringify(files) };
      refuseDamaged(store, { mustExist: folder.info.boot > 0, tables: false });
      await mkdir(scratch, { mode: 0o700 });
      for (const { name } of files) {
        const paths = [join(store, name), join(scratch, name)] as const;
        await (TABLE.test(name) ? symlink(...paths).catch(() => copyFile(...paths)) : copyFile(...paths));
      }
      rows = await snapshotOfFolder(scratch).catch((error: unknown) => {
        throw isFull(error) ? Object.assign(new Error('no room', { cause: error }), { code: 'ENOSPC' }) : error;
      });
      return { takenAt: frozen.takenAt, underWay: folder.path };
    },
    rows: async () => (await rows?.next()) ?? [],
    fromBucket: bucket && ((ref) => inRanges(ref.size, (range) => fromBucket(bucket, ref, range, signal))),
    confirm: async () => {
      const isTouched = frozen !== undefined && frozen.files !== JSON.stringify(await filesOf(store));
      const { boot } = DataFolder.open(folder.path, folder.info.kind).info;
      if (isTouched || boot !== folder.info.boot || DataFolder.running(folder.path) !== undefined) {
        throw backupErrors('broken-off', { folder: folder.path, reason: 'a process has started on it' });
      }
    },
    close: async (isGood) => {
      await rows?.close();
      await rm(scratch, { recursive: true, force: true });
      if (isGood && frozen !== undefined) recordBackup(folder.path, frozen.takenAt);
    },
  };
}

/** Every opening of a store changes this list. */
async function filesOf(store: string): Promise<{ name: string; size: number }[]> {
  try {
    const names = (await readdir(store)).filter((name) => TABLE.test(name) || SMALL.test(name)).sort();
    const files: { name: string; size: number }[] = [];
    for (const name of names) files.push({ name, size: (await stat(join(store, name))).size });
    return files;
  } catch (cause) {
    if (errnoOf(cause) === 'ENOENT') return [];
    throw new ReadFailure(store, cause);
  }
}

/** Errors: `blobs/damaged` when the bucket says that it lacks the blob, else `blobs/bucket-away`. */
async function fromBucket(
  bucket: Bucket,
  { blob, size }: BlobRef,
  range: { start: number; end: number },
  signal: AbortSignal,
): Promise<Uint8Array> {
  try {
    return await bucket.read(blob, range, signal);
  } catch (cause) {
    const isWhole = async () =>
      (await bucket.has(blob, signal)) && ((await bucket.size?.(blob, signal)) ?? size) === size;
    if (await isWhole().catch(() => true)) throw blobErrors('bucket-away', { reason: describeError(cause) }, { cause });
    throw blobErrors('damaged', { blob, reason: 'it is missing in the bucket' }, { cause });
  }
}
