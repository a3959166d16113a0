/**
 * Reads a backup from a stopped server's data folder. Opening a store writes to it, and root-owned files would prevent
 * the service from starting. A scratch store is opened instead, with copies of the small files and links to the
 * immutable tables.
 *
 * The folder is not locked, because a nightly backup must not block a service from starting. The backup aborts instead.
 */
import { copyFile, lstat, mkdir, readdir, rm, stat, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import type { ObjectStorageClient } from '../../blobs/bucket-storage.js';
import { getErrnoCode } from '../../blobs/disk.js';
import { blobErrors } from '../../blobs/errors.js';
import { DataFolder } from '../../runtime/data-folder.js';
import { describeError } from '../../runtime/errors.js';
import { getProcessStartTime, isLockOwnerAlive } from '../../runtime/process-lock.js';
import { randomHex } from '../../runtime/random.js';
import { assertStoreIntact } from '../../runtime/store/store.js';
import { type KeyValueStoreSnapshot, openOfflineStoreSnapshot } from '../../runtime/store/store-snapshots.js';
import { type BackupDeps, BackupSourceFileReadError, isCausedByFullDisk } from './copying.js';
import { backupErrors } from './errors.js';
import { saveLastBackupTime } from './record.js';
import { TRANSIENT_NAMESPACES, toChangeRow } from './rows.js';
import { type BackupSource, readBackupSourceInRanges } from './source.js';

const TABLE = /^\d+\.(?:ldb|sst)$/;
const SMALL = /^(?:\d+\.log|MANIFEST-\d+|CURRENT)$/;

export interface OfflineBackupSourceOptions {
  folder: DataFolder;
  /** Path for the scratch copy of the store. It must not exist yet. */
  scratch: string;
  bucket: ObjectStorageClient | undefined;
}

/** Returns a path in the system's temporary folder, and removes what killed backups of `folder` have left there. */
export async function prepareLocalScratch({ random }: Pick<BackupDeps, 'random'>, folder: DataFolder): Promise<string> {
  const prefix = `galaxy-backup-${folder.info.peerId}-`;
  for (const name of (await readdir(tmpdir()).catch(() => [])).filter((one) => one.startsWith(prefix))) {
    const [pid, started = ''] = name.slice(prefix.length).split('-');
    const path = join(tmpdir(), name);
    // Any user can create such a name.
    const isOwn = (await lstat(path).catch(() => undefined))?.uid === process.geteuid?.();
    if (isOwn && !isLockOwnerAlive({ pid: Number(pid), started })) await rm(path, { recursive: true, force: true });
  }
  return join(
    tmpdir(),
    prefix + [process.pid, getProcessStartTime(process.pid) ?? 'x', randomHex(random, 8)].join('-'),
  );
}

export function createOfflineBackupSource(
  { clock, signal }: Pick<BackupDeps, 'clock' | 'signal'>,
  { folder, scratch, bucket }: OfflineBackupSourceOptions,
): BackupSource {
  const store = folder.file('store');
  let frozen: { takenAt: number; files: string } | undefined;
  let rows: KeyValueStoreSnapshot | undefined;

  return {
    isRunning: false,
    signal: new AbortController().signal,
    freeze: async () => {
      const files = await filesOf(store);
      frozen = { takenAt: Math.floor(clock.now()), files: JSON.stringify(files) };
      assertStoreIntact(store, { mustExist: folder.info.boot > 0, tables: false });
      await mkdir(scratch, { mode: 0o700 });
      for (const { name } of files) {
        const paths = [join(store, name), join(scratch, name)] as const;
        await (TABLE.test(name) ? symlink(...paths).catch(() => copyFile(...paths)) : copyFile(...paths));
      }
      rows = await openOfflineStoreSnapshot(scratch).catch((error: unknown) => {
        throw isCausedByFullDisk(error)
          ? Object.assign(new Error('the disk is full', { cause: error }), { code: 'ENOSPC' })
          : error;
      });
      return { takenAt: frozen.takenAt, underWay: folder.path, cursor: await rows.getCursor() };
    },
    rows: async () => (await rows?.next()) ?? [],
    changes: async (since) => (await rows?.nextChanges(since, TRANSIENT_NAMESPACES))?.map(toChangeRow),
    fromBucket:
      bucket && ((ref) => readBackupSourceInRanges(ref.size, (range) => fromBucket(bucket, ref, range, signal))),
    confirm: async () => {
      const isTouched = frozen !== undefined && frozen.files !== JSON.stringify(await filesOf(store));
      const { boot } = DataFolder.open(folder.path, folder.info.kind).info;
      if (isTouched || boot !== folder.info.boot || DataFolder.running(folder.path) !== undefined) {
        throw backupErrors('broken-off', { folder: folder.path, reason: 'a server was started on that folder' });
      }
    },
    close: async (isGood) => {
      await rows?.close();
      await rm(scratch, { recursive: true, force: true });
      if (isGood && frozen !== undefined) saveLastBackupTime(folder.path, frozen.takenAt);
    },
  };
}

/** Lists the store's files with their sizes. Opening the store always changes this list. */
async function filesOf(store: string): Promise<{ name: string; size: number }[]> {
  try {
    const names = (await readdir(store)).filter((name) => TABLE.test(name) || SMALL.test(name)).sort();
    const files: { name: string; size: number }[] = [];
    for (const name of names) files.push({ name, size: (await stat(join(store, name))).size });
    return files;
  } catch (cause) {
    if (getErrnoCode(cause) === 'ENOENT') return [];
    throw new BackupSourceFileReadError(store, cause);
  }
}

/**
 * Reads a byte range of a blob from the bucket.
 * @throws `blobs/damaged` if the bucket reports the blob as missing, otherwise `blobs/bucket-away`
 */
async function fromBucket(
  bucket: ObjectStorageClient,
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
    throw blobErrors('damaged', { blob, reason: 'it is missing from the bucket' }, { cause });
  }
}
