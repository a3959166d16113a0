/** Brings one file into the blob store, unless the cache shows that it is there. A dry run only measures it. */
import { createHash } from 'node:crypto';
import { Readable } from 'node:stream';
import { getPrimaryFile } from '../../../protocol/account/content.js';
import type { BlobStore, ForeignFile, ForeignFileMethod } from '../../../protocol/blobs/blob.js';
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import { blobErrors } from '../../../protocol/blobs/errors.js';
import { computeBlobId, hashSmallBlob, isBlobId } from '../../../protocol/blobs/manifest.js';
import { ManifestHasher } from '../../../protocol/blobs/manifest-hasher.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { formatBytes } from '../../../protocol/runtime/text/amounts.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { BLOB_CHUNK_BYTES } from '../../../protocol/wire/limits.js';
import type { DiskFileFinder } from './disk-reader.js';
import { importFileErrors, UnreadableFileError } from './errors.js';
import type { CachedFile, ImportedFileCache } from './file-cache.js';
import type { FoundFile } from './found-file.js';
import type { DatasetFileTotals } from './totals.js';

const ATTEMPTS_MAX = 3;
/** Many small files share each sync. Few large ones leave I/O threads for the node's own work. */
const CONCURRENCY = { small: 256, medium: 16, large: 3, bucket: 16 };
/** The cache is committed after this much work, which is the most that a crash makes the next run repeat. */
const UNCOMMITTED_MAX = { files: 1000, bytes: 256 * 2 ** 20 };
const DISK_BLOCK_BYTES = 4096;
const METHOD_TOTALS = { copy: 'copiedBytes', clone: 'clonedBytes', link: 'adoptedBytes' } as const;

export type ImportBlobStore = Pick<BlobStore, 'checkFiles' | 'has' | 'keep' | 'put'> &
  Required<Pick<BlobStore, 'storeForeignFile' | 'tryForeignFileMethod'>>;

export interface FileTransferRequest {
  /** The key in the cache. */
  key: string;
  uuid: string;
  /** @throws `UnreadableFileError` */
  find: () => Promise<FoundFile>;
  /** Whether Galaxy will not write the file again, so that it may be adopted in place. */
  isFinished: boolean;
  /** The checksums to compute, by the names of node:crypto. */
  algorithms: readonly string[];
  /** Whether the file has yet to be added to the totals. */
  isCounted: boolean;
  extra?: { path: string; primaryBlob: string };
}

interface StoredFile {
  blob: string;
  method: ForeignFileMethod;
  digests?: Record<string, string>;
}

export class FileTransfers {
  readonly totals: DatasetFileTotals = {
    files: 0,
    bytes: 0,
    newFiles: 0,
    copiedBytes: 0,
    clonedBytes: 0,
    adoptedBytes: 0,
    neededBytes: 0,
    missing: 0,
  };
  private readonly slots = {
    small: new Semaphore(CONCURRENCY.small),
    medium: new Semaphore(CONCURRENCY.medium),
    large: new Semaphore(CONCURRENCY.large),
    bucket: new Semaphore(CONCURRENCY.bucket),
  };
  private readonly locks = new KeyedMutex();
  /** For a dry run: the method that works for files of one device, owner and mode. */
  private readonly methods = new Map<string, Promise<ForeignFileMethod>>();
  private uncommittedBytes = 0;

  constructor(
    private readonly deps: {
      blobs: ImportBlobStore;
      cache: ImportedFileCache;
      disk: Pick<DiskFileFinder, 'assertReadable'>;
      signal: AbortSignal;
      onProgress?: ((bytes: number) => void) | undefined;
    },
    private readonly options: { isDryRun: boolean; isInPlace: boolean },
  ) {}

  /** Returns the stored file, or why it cannot be read. */
  bring(request: FileTransferRequest): Promise<CachedFile | string> {
    return this.locks.take(request.key, async () => {
      let reported = 0;
      // A repeated attempt starts at zero again, but progress never goes back.
      const reach = (bytes: number) => {
        if (!request.isCounted || bytes <= reported) return;
        this.deps.onProgress?.(bytes - reported);
        reported = bytes;
      };
      const result = await this.bringCurrent(request, reach);
      if (typeof result !== 'string') reach(result.size);
      if (!request.isCounted) return result;
      if (typeof result === 'string') this.totals.missing += 1;
      else {
        this.totals.files += 1;
        this.totals.bytes += result.size;
      }
      return result;
    });
  }

  /** Stores content from the database. A dry run returns the id that it would have. */
  async storeBytes(bytes: Uint8Array): Promise<string> {
    const { blobs, signal } = this.deps;
    if (this.options.isDryRun) {
      const hasher = new ManifestHasher();
      hasher.add(bytes);
      return computeBlobId(hasher.end());
    }
    const stored = await blobs.put(Readable.from([bytes]), { signal }).catch((error: unknown) => {
      throw explainFullDisk(error, bytes.length);
    });
    return stored.blob;
  }

  private async bringCurrent(
    request: FileTransferRequest,
    reach: (bytes: number) => void,
  ): Promise<CachedFile | string> {
    const { cache, blobs, signal } = this.deps;
    const row = await cache.get(request.key);
    const isSameRow =
      row?.uuid === request.uuid && row.blobs[1] === request.extra?.primaryBlob && isBlobId(row.blobs[0]);
    if (isSameRow) await blobs.checkFiles?.([row.blobs[0]]);
    let cached = isSameRow && blobs.has(row.blobs[0]) ? row : undefined;
    for (let attempt = 1; ; attempt++) {
      signal.throwIfAborted();
      try {
        const found = await request.find();
        // Its id stands in for a blob, so that the cache can tell which file the extra files belong to.
        const kept = getPrimaryFile({ files: [], linked: found.linked });
        if (kept) {
          const file: CachedFile = { blobs: [kept.id], size: kept.size, version: found.version, uuid: request.uuid };
          if (row === undefined || row.blobs[0] === kept.id) return row ?? file;
          // An earlier run's copy may become outdated, and must not return when the file is out of reach.
          if (!this.options.isDryRun) cache.set(request.key, file);
          return file;
        }
        if (cached?.size !== found.size || cached.version !== found.version) cached = undefined;
        const hasDigests = this.options.isDryRun || request.algorithms.every((name) => cached?.digests?.[name]);
        if (cached !== undefined && hasDigests) return cached;
        return await this.storeAndRecord(request, found, reach, row?.hasExtraFiles);
      } catch (error) {
        const hasChanged = isDomainError(error, 'blobs/changed');
        if (hasChanged && attempt < ATTEMPTS_MAX) continue;
        if (!(hasChanged || isDomainError(error, 'blobs/unreadable') || error instanceof UnreadableFileError))
          throw error;
        // A file that has vanished since an earlier run is no deletion.
        return cached ?? (error as Error).message;
      }
    }
  }

  private async storeAndRecord(
    request: FileTransferRequest,
    found: FoundFile,
    reach: (bytes: number) => void,
    hasExtraFiles: true | undefined,
  ): Promise<CachedFile> {
    const { cache } = this.deps;
    const { isDryRun, isInPlace } = this.options;
    const { key, uuid, extra } = request;
    const { size, version } = found;
    const mayLink = isInPlace && request.isFinished && !found.isEditable;
    const { blob, method, digests } = await (isDryRun
      ? this.measure(key, found, mayLink)
      : this.selectSlots(found).run(() => this.store(request, found, mayLink, reach)));
    if (request.isCounted) {
      this.totals.newFiles += 1;
      this.totals[METHOD_TOTALS[method]] += size;
      if (method === 'copy') this.totals.neededBytes += Math.ceil(size / DISK_BLOCK_BYTES) * DISK_BLOCK_BYTES;
    }
    const blobs: CachedFile['blobs'] = extra ? [blob, extra.primaryBlob] : [blob];
    const file: CachedFile = { blobs, size, version, uuid, path: extra?.path, hasExtraFiles, digests };
    if (isDryRun) return file;
    cache.set(key, file);
    this.uncommittedBytes += size;
    if (cache.pendingCount % UNCOMMITTED_MAX.files === 0 || this.uncommittedBytes >= UNCOMMITTED_MAX.bytes) {
      this.uncommittedBytes = 0;
      await cache.commit();
    }
    return file;
  }

  private selectSlots(found: FoundFile): Semaphore {
    if (!('disk' in found)) return this.slots.bucket;
    if (found.size <= SMALL_BLOB_BYTES_MAX) return this.slots.small;
    return found.size <= BLOB_CHUNK_BYTES ? this.slots.medium : this.slots.large;
  }

  private async store(
    { algorithms }: FileTransferRequest,
    found: FoundFile,
    mayLink: boolean,
    reach: (bytes: number) => void,
  ): Promise<StoredFile> {
    const { blobs, signal } = this.deps;
    const hashes = algorithms.map((name) => [name, createHash(name)] as const);
    let length = 0;
    const onBytes = (bytes: Uint8Array) => {
      for (const [, hash] of hashes) hash.update(bytes);
      length += bytes.length;
      reach(Math.min(length, found.size));
    };
    async function* readObject(read: () => AsyncIterable<Uint8Array>) {
      for await (const bytes of read()) {
        onBytes(bytes);
        yield bytes;
      }
      if (length !== found.size) throw blobErrors('changed', { file: found.shown });
    }
    try {
      const { blob, method = 'copy' }: { blob: string; method?: ForeignFileMethod } = await ('disk' in found
        ? blobs.storeForeignFile(found.disk, { mayLink, signal, onBytes })
        : blobs.put(readObject(found.read), { signal }));
      if (hashes.length === 0) return { blob, method };
      return { blob, method, digests: Object.fromEntries(hashes.map(([name, hash]) => [name, hash.digest('hex')])) };
    } catch (error) {
      throw explainFullDisk(error, found.size);
    }
  }

  private async measure(key: string, found: FoundFile, mayLink: boolean): Promise<StoredFile> {
    const { blob } = hashSmallBlob(Buffer.from(`${key} ${found.version}`));
    if (!('disk' in found)) return { blob, method: 'copy' };
    await this.deps.disk.assertReadable(found.disk.path);
    return { blob, method: await this.predictMethod(found.disk, mayLink) };
  }

  private predictMethod(file: ForeignFile, mayLink: boolean): Promise<ForeignFileMethod> | ForeignFileMethod {
    const { size, dev, uid, gid, mode } = file.stats;
    if (size <= SMALL_BLOB_BYTES_MAX) return 'copy';
    const kind = [dev, uid, gid, mode, mayLink].join();
    const known = this.methods.get(kind);
    if (known !== undefined) return known.catch(() => this.predictMethod(file, mayLink));
    const trial = this.deps.blobs.tryForeignFileMethod(file, mayLink).catch((error: unknown) => {
      this.methods.delete(kind);
      throw error;
    });
    this.methods.set(kind, trial);
    return trial;
  }
}

function explainFullDisk(cause: unknown, size: number): unknown {
  if (!isDomainError(cause, 'blobs/no-space')) return cause;
  return importFileErrors('no-space', { size: formatBytes(size) }, { cause });
}
