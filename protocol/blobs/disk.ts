/** The blob store's disk operations into which tests inject faults. All others use node:fs directly. */
import { statfsSync } from 'node:fs';
import { type FileHandle, open, opendir, readdir, stat, statfs, unlink } from 'node:fs/promises';
import { isDomainError } from '../runtime/errors.js';
import { fsyncPath } from '../runtime/folders.js';
import type { BufferOrBuffers } from './blob.js';
import { blobErrors } from './errors.js';

/** ext4 and XFS report damaged structures with these errors, for which Node.js has no names. */
const UNNAMED_ERRNOS = new Map<number | undefined, string>([
  [-74, 'EBADMSG'],
  [-117, 'EUCLEAN'],
]);

export interface DiskMeasurement {
  /** Identifies the file system. */
  device: number;
  sizeBytes: number;
  freeBytes: number;
}

export interface DiskOperations {
  /** Bytes that this process may still write into the file system of `folder`. */
  freeBytes(folder: string): number;
  /** Writes all of `bytes` at `position`. */
  write(file: FileHandle, bytes: BufferOrBuffers, position: number): Promise<void>;
  /** Syncs a folder, so that earlier renames in it survive a power failure. */
  syncFolder(folder: string): Promise<void>;
  /**
   * Creates a new read-only file without syncing, and removes it on failure. If this method is absent, each file is
   * synced before it is recorded.
   */
  create?(path: string, bytes: Uint8Array): Promise<void>;
  /** Creates a hard link. Defaults to the system call. */
  link?(file: string, name: string): Promise<void>;
  /** Creates a file that shares the blocks of another until one is written. Defaults to the system call. */
  clone?(file: string, name: string): Promise<void>;
  /** Measures a storage folder's file system without blocking. Defaults to `measureDisk`. */
  measure?(folder: string): Promise<DiskMeasurement>;
}

export async function measureDisk(folder: string): Promise<DiskMeasurement> {
  const { blocks, bavail, bsize } = await statfs(folder);
  return { device: (await stat(folder)).dev, sizeBytes: blocks * bsize, freeBytes: bavail * bsize };
}

export const systemDisk: DiskOperations & Required<Pick<DiskOperations, 'create'>> = {
  freeBytes(folder) {
    const { bavail, bsize } = statfsSync(folder);
    return bavail * bsize;
  },
  async write(file, bytes, position) {
    let parts = (bytes instanceof Uint8Array ? [bytes] : bytes).filter(({ length }) => length > 0);
    let at = position;
    while (parts.length > 0) {
      const [first] = parts as [Uint8Array];
      const { bytesWritten } =
        parts.length === 1
          ? await file.write(first, 0, first.length, at)
          : await file.writev(parts.slice(0, VECTORS_MAX), at);
      at += bytesWritten;
      parts = withoutFirst(parts, bytesWritten);
    }
  },
  syncFolder: fsyncPath,
  async create(path, bytes) {
    const file = await open(path, 'wx', READ_ONLY_FILE_MODE);
    try {
      await fill(systemDisk, file, bytes).finally(() => file.close());
    } catch (error) {
      await unlink(path);
      throw error;
    }
  },
};

export const READ_ONLY_FILE_MODE = 0o444;

async function fill(disk: Pick<DiskOperations, 'write'>, file: FileHandle, bytes: BufferOrBuffers): Promise<void> {
  await disk.write(file, bytes, 0);
  await file.chmod(READ_ONLY_FILE_MODE); // Restore permission bits that the umask removed.
}

/** Creates a new read-only file and syncs it. */
export async function writeReadOnlyFile(
  disk: Pick<DiskOperations, 'write'>,
  path: string,
  bytes: BufferOrBuffers,
): Promise<void> {
  const file = await open(path, 'wx', READ_ONLY_FILE_MODE);
  try {
    await fill(disk, file, bytes);
    await file.datasync();
  } finally {
    await file.close();
  }
}

/** Maximum number of buffers in one `writev` call. */
const VECTORS_MAX = 1024;

function withoutFirst(parts: readonly Uint8Array[], bytes: number): Uint8Array[] {
  let left = bytes;
  let whole = 0;
  for (; whole < parts.length && (parts[whole] as Uint8Array).length <= left; whole++) {
    left -= (parts[whole] as Uint8Array).length;
  }
  const rest = parts.slice(whole);
  if (left > 0) rest[0] = (rest[0] as Uint8Array).subarray(left);
  return rest;
}

/** Converts any disk-full error to `blobs/no-space`. Returns other errors unchanged. */
export function mapDiskFullError(error: unknown, needed: number): unknown {
  const code = getErrnoCode(error);
  const isFull = code === 'ENOSPC' || code === 'EDQUOT' || isDomainError(error, 'store/full');
  return isFull ? blobErrors('no-space', { needed }, { cause: error }) : error;
}

export function getErrnoCode(error: unknown): string | undefined {
  if (!(error instanceof Error)) return undefined;
  const { code, errno } = error as NodeJS.ErrnoException;
  return UNNAMED_ERRNOS.get(errno) ?? code;
}

/** Whether the disk or the file system has lost a file's content or its inode. */
export function isDiskDamage(error: unknown): boolean {
  return ['EIO', 'EBADMSG', 'EUCLEAN'].includes(getErrnoCode(error) ?? '');
}

/** Lists a folder in pages. One that does not exist is empty. Streaming bounds memory, but is slower. */
export async function* listNames(
  folder: string,
  { pageSize, isStreamed }: { pageSize: number; isStreamed: boolean },
): AsyncGenerator<string[], void, undefined> {
  let names: string[] = [];
  try {
    if (isStreamed) {
      for await (const { name } of await opendir(folder, { bufferSize: pageSize }))
        if (names.push(name) === pageSize) yield names.splice(0);
    } else names = await readdir(folder);
  } catch (error) {
    if (getErrnoCode(error) !== 'ENOENT') throw error;
  }
  for (let at = 0; at < names.length; at += pageSize) yield names.slice(at, at + pageSize);
}
