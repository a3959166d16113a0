/**
 * Stores files that belong to another program, and leaves their bytes, modes, owners and modification times as they are.
 * A file is cloned where the file system can, hard-linked if the caller allows it, and otherwise copied in one pass.
 * A hard link shares its mode and owner with the other program's file, so nothing may ever change those of a stored
 * blob. Symbolic links were rejected: the other program could delete the only copy, and sandboxes do not show their
 * targets.
 */
import { closeSync, constants, fstatSync, openSync, readlinkSync, readSync, type Stats } from 'node:fs';
import { copyFile, type FileHandle, link, open, rm } from 'node:fs/promises';
import { dirname } from 'node:path';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import type { ForeignFile, ForeignFileMethod, ForeignFileOptions, StoredForeignFile } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import { SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import { type DiskOperations, getErrnoCode, mapDiskFullError, READ_ONLY_FILE_MODE } from './disk.js';
import { blobErrors } from './errors.js';
import type { StorageFolderSet } from './folder-set.js';
import type { FileAndStreamBlobWriter } from './intake.js';
import { computeBlobId, hashSmallBlob } from './manifest.js';
import { getFileStamp, ManifestHasher } from './manifest-hasher.js';
import { type HashedFile, readFully } from './recover.js';
import { SAFE_READ_OPEN_FLAGS, type SmallFileIo } from './small-files.js';
import type { DiskSpaceTracker } from './space.js';

/** The errors which show that no file of a device can be cloned into the store. */
const UNCLONABLE_DEVICE_CODES = ['ENOTSUP', 'EXDEV', 'ENOTTY', 'ENOSYS'];

export interface ForeignFileWriterDeps {
  shelf: Pick<BlobCommitter, 'place' | 'tempFile'>;
  intake: Pick<FileAndStreamBlobWriter, 'writeAside'>;
  space: Pick<DiskSpaceTracker, 'room'>;
  /** Without it, `shelf` and `space` describe the only folder. */
  folders?: StorageFolderSet;
  disk: Pick<DiskOperations, 'link' | 'clone'>;
  files: Pick<SmallFileIo, 'either'>;
}

export class ForeignFileWriter {
  /** Each file system's device, with the temporary folder into which its files cannot be cloned. */
  private readonly unclonableDevices = new Map<number, string>();

  constructor(private readonly deps: ForeignFileWriterDeps) {}

  async store(file: ForeignFile, options: ForeignFileOptions): Promise<StoredForeignFile> {
    options.signal.throwIfAborted();
    try {
      if (file.stats.size <= SMALL_BLOB_BYTES_MAX) return await this.storeSmall(file, options);
      return await this.withTempFile(file, async (source, near) => {
        const method = await this.share(file, source, near, options.mayLink);
        const several = this.deps.folders?.hasSeveral ? this.deps.folders : undefined;
        const into = method === 'copy' ? await several?.choose({ size: file.stats.size }) : undefined;
        const aside = into?.tempFile() ?? near;
        try {
          const hashed = await (method === 'copy'
            ? this.copy(file, source, aside, options)
            : hashSharedFile(file, aside, method, options));
          assertUnchanged(file, await source.stat().catch(rethrowAsUnreadable(file)));
          const blob = computeBlobId(hashed.manifest);
          await this.deps.shelf.place({ blob, file: aside, ...hashed });
          return { blob, size: hashed.size, method };
        } finally {
          if (aside !== near) await rm(aside, { force: true });
        }
      });
    } catch (error) {
      throw mapDiskFullError(error, file.stats.size);
    }
  }

  async tryMethod(file: ForeignFile, mayLink: boolean): Promise<ForeignFileMethod> {
    if (file.stats.size <= SMALL_BLOB_BYTES_MAX) return 'copy';
    return this.withTempFile(file, (source, aside) => this.share(file, source, aside, mayLink));
  }

  /** Small files are always copied, because the store may have to recreate them (backlog.ts). */
  private async storeSmall(file: ForeignFile, { onBytes }: ForeignFileOptions): Promise<StoredForeignFile> {
    const bytes = Buffer.allocUnsafe(file.stats.size);
    const { length, after, openedPath } = await this.deps.files
      .either(
        () => readSmallSync(file.path, bytes),
        () => readSmall(file.path, bytes),
      )
      .catch(rethrowAsUnreadable(file));
    assertUnchanged(file, after, openedPath);
    if (length !== bytes.length) throw blobErrors('changed', { file: file.path });
    onBytes?.(bytes);
    const { blob, size, manifest } = hashSmallBlob(bytes);
    await this.deps.shelf.place({ blob, size, manifest, bytes });
    return { blob, size, method: 'copy' };
  }

  private async withTempFile<T>(file: ForeignFile, work: (source: FileHandle, aside: string) => Promise<T>) {
    const source = await open(file.path, SAFE_READ_OPEN_FLAGS).catch(rethrowAsUnreadable(file));
    // Only a folder on the file's own file system can share its blocks.
    const folder = this.deps.folders?.onDevice(file.stats.dev);
    const aside = (folder ?? this.deps.shelf).tempFile();
    const reservation = folder?.space.reserve(0, 'own');
    try {
      assertUnchanged(file, await source.stat().catch(rethrowAsUnreadable(file)), readOpenedPath(source.fd));
      return await work(source, aside);
    } finally {
      reservation?.release();
      await Promise.all([source.close(), rm(aside, { force: true })]);
    }
  }

  /** Gives `aside` the file's content without using space, if possible. A clone is preferred: nobody can change it. */
  private async share(
    { path, stats }: ForeignFile,
    source: FileHandle,
    aside: string,
    mayLink: boolean,
  ): Promise<ForeignFileMethod> {
    const { disk } = this.deps;
    if (this.unclonableDevices.get(stats.dev) !== dirname(aside)) {
      try {
        // The descriptor names the file that was checked, even if its path has been replaced since.
        await (disk.clone ?? clone)(process.platform === 'linux' ? getDescriptorPath(source.fd) : path, aside);
        return 'clone';
      } catch (error) {
        if (UNCLONABLE_DEVICE_CODES.includes(getErrnoCode(error) ?? ''))
          this.unclonableDevices.set(stats.dev, dirname(aside));
      }
    }
    if (!mayLink) return 'copy';
    return (disk.link ?? link)(path, aside).then(
      () => 'link',
      () => 'copy',
    );
  }

  private copy(file: ForeignFile, source: FileHandle, aside: string, options: ForeignFileOptions): Promise<HashedFile> {
    const { space } = this.deps.folders?.containing(aside) ?? this.deps;
    if (file.stats.size > space.room()) throw blobErrors('no-space', { needed: file.stats.size });
    return this.deps.intake.writeAside(aside, readChunks(file, source, options));
  }
}

/** Hashes and syncs the store's own name for the file, so that the id describes what is stored. */
async function hashSharedFile(
  file: ForeignFile,
  aside: string,
  method: 'clone' | 'link',
  options: ForeignFileOptions,
): Promise<HashedFile> {
  const stored = await open(aside, SAFE_READ_OPEN_FLAGS).catch(rethrowAsUnreadable(file));
  try {
    if (method === 'clone') await stored.chmod(READ_ONLY_FILE_MODE);
    else assertUnchanged(file, await stored.stat());
    const hasher = new ManifestHasher();
    for await (const chunk of readChunks(file, stored, options)) hasher.add(chunk);
    if ((await stored.stat()).size !== hasher.size) throw blobErrors('changed', { file: file.path });
    await stored.sync();
    return { size: hasher.size, manifest: hasher.end() };
  } finally {
    await stored.close();
  }
}

/** Yields the file's chunks, and reads the next while the caller uses one. Each is valid until the next is requested. */
async function* readChunks(
  file: ForeignFile,
  handle: FileHandle,
  { signal, onBytes }: ForeignFileOptions,
): AsyncGenerator<Uint8Array> {
  const { size } = file.stats;
  const buffers: Uint8Array[] = [];
  const read = (index: number) => {
    const position = index * BLOB_CHUNK_BYTES;
    const length = Math.min(BLOB_CHUNK_BYTES, size - position);
    const buffer = (buffers[index % 2] ?? Buffer.allocUnsafeSlow(length)).subarray(0, length);
    buffers[index % 2] = buffer;
    const reading = readFully(handle, buffer, position).then((filled) => {
      if (filled < length) throw blobErrors('changed', { file: file.path });
      return buffer;
    }, rethrowAsUnreadable(file));
    reading.catch(() => {});
    return reading;
  };
  let next: Promise<Uint8Array> | undefined = read(0);
  for (let index = 1; next !== undefined; index++) {
    const chunk: Uint8Array = await next;
    signal.throwIfAborted();
    next = index * BLOB_CHUNK_BYTES < size ? read(index) : undefined;
    onBytes?.(chunk);
    yield chunk;
  }
}

interface SmallFileRead {
  length: number;
  after: Stats;
  openedPath: string | undefined;
}

function readSmallSync(path: string, bytes: Uint8Array): SmallFileRead {
  const fd = openSync(path, SAFE_READ_OPEN_FLAGS);
  try {
    return {
      length: readSync(fd, bytes, 0, bytes.length, 0),
      after: fstatSync(fd),
      openedPath: readOpenedPath(fd),
    };
  } finally {
    closeSync(fd);
  }
}

async function readSmall(path: string, bytes: Uint8Array): Promise<SmallFileRead> {
  const handle = await open(path, SAFE_READ_OPEN_FLAGS);
  try {
    const length = await readFully(handle, bytes, 0);
    return { length, after: await handle.stat(), openedPath: readOpenedPath(handle.fd) };
  } finally {
    await handle.close();
  }
}

/** Returns where an open file really is, or undefined on a system that does not say. It needs no disk access. */
function readOpenedPath(fd: number): string | undefined {
  try {
    return readlinkSync(getDescriptorPath(fd));
  } catch {
    return undefined;
  }
}

function getDescriptorPath(fd: number): string {
  return `/proc/self/fd/${fd}`;
}

/** A different `openedPath` means that a folder on the way was replaced by a symbolic link after the caller's check. */
function assertUnchanged({ path, stats }: ForeignFile, now: Stats, openedPath = path): void {
  if (!now.isFile() || now.dev !== stats.dev || getFileStamp(now) !== getFileStamp(stats) || openedPath !== path)
    throw blobErrors('changed', { file: path });
}

function rethrowAsUnreadable({ path }: ForeignFile): (cause: unknown) => never {
  return (cause) => {
    throw blobErrors('unreadable', { file: path, reason: getErrnoCode(cause) ?? 'unknown error' }, { cause });
  };
}

function clone(file: string, name: string): Promise<void> {
  return copyFile(file, name, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE_FORCE);
}
