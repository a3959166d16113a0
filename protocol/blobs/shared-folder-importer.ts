/**
 * Imports blobs from the subfolders of other nodes that use the same shared folder, even if those nodes are down.
 * The file is hard-linked (or else copied) into this node's subfolder, verified and committed. Each node then deletes,
 * scrubs and quarantines only its own link. Reading the other node's file in place was rejected, because it would need
 * reference counting with a node that may be dead.
 * Hashing a large file takes minutes, so each node also publishes the manifests of its large blobs. Readers can then
 * get verified chunks immediately.
 */
import { constants, type Stats } from 'node:fs';
import { type FileHandle, link, lstat, mkdir, open, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import { describeError, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import { LruCache } from '../runtime/lru-cache.js';
import { raceWithAbortSignal } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import type { BlobId, BlobManifest, BlobRef, InFlightBlobReader, InFlightBlobReaderCallback } from './blob.js';
import type { BlobCommitter } from './blob-committer.js';
import type { BlobIndex } from './blob-index.js';
import { type DiskOperations, getErrnoCode, listNames } from './disk.js';
import { blobErrors } from './errors.js';
import {
  chunkLength,
  computeBlobId,
  getBlobManifestByteLength,
  isBlobId,
  isValidChunk,
  verifyManifest,
} from './manifest.js';
import { type HashedFile, hashFileHandle, readFully } from './recover.js';
import { BLOB_MANIFESTS_FOLDER_NAME, NODE_BLOB_SUBFOLDER_PREFIX } from './shared-folder.js';

/**
 * Minimum blob size for publishing a manifest in the shared folder. Smaller blobs are hashed without noticeable delay.
 */
export const PUBLISH_MANIFEST_BLOB_BYTES_MIN = 8 * BLOB_CHUNK_BYTES;
const SIBLINGS_MAX = 256;
const IMPORTS_MAX = 4096;
const LARGE_CONCURRENCY = 4;
const SMALL_CONCURRENCY = 16;
/** How long a corrupt file is skipped. It is retried later, because the read error may have been transient. */
const CORRUPT_SKIP_MS = 10 * 60_000;
const CORRUPT_FILES_MAX = 1000;
const LISTING = { pageSize: 256, isStreamed: true };

export interface SharedFolderBlobImporterDeps {
  index: Pick<BlobIndex, 'has' | 'list' | 'keptAt' | 'manifestBytes'>;
  shelf: Pick<BlobCommitter, 'place'>;
  disk: Pick<DiskOperations, 'link'>;
  tempFile: () => string;
  /** Copies, hashes and syncs a file, subject to the free space limit. */
  copy: (from: FileHandle, to: string, signal: AbortSignal) => Promise<HashedFile>;
  clock: Pick<Clock, 'monotonic'>;
  log: Logger;
}

/** An import in progress, shared by all callers that request the blob. */
interface PendingImport {
  ended: Promise<boolean>;
  readers: Listeners<InFlightBlobReader>;
  coming?: InFlightBlobReader;
}

export class SharedFolderBlobImporter {
  private readonly imports = new Map<BlobId, PendingImport>();
  /** Corrupt files, each with the time until which it is skipped. */
  private readonly corrupt = new LruCache<string, number>(CORRUPT_FILES_MAX);
  private readonly large = new Semaphore(LARGE_CONCURRENCY);
  private readonly small = new Semaphore(SMALL_CONCURRENCY);
  private readonly attempts = new Set<AbortController>();
  private isStopped = false;

  /** `folder` is this node's own subfolder of the shared folder. */
  constructor(
    private readonly deps: SharedFolderBlobImporterDeps,
    private readonly folder: string,
  ) {}

  /** Updates the manifests published in the shared folder to match this node's blobs. */
  async start(): Promise<void> {
    const { index } = this.deps;
    const published = join(this.folder, BLOB_MANIFESTS_FOLDER_NAME);
    await mkdir(published, { recursive: true });
    for await (const names of listNames(published, LISTING)) {
      if (this.isStopped) return;
      for (const name of names) if ((await index.keptAt(name)) === undefined) await this.removed(name);
    }
    for await (const ref of index.list()) {
      if (this.isStopped) return;
      if (ref.size >= PUBLISH_MANIFEST_BLOB_BYTES_MIN)
        await lstat(join(published, ref.blob)).catch(() => this.added(ref));
    }
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    for (const attempt of this.attempts) attempt.abort(blobErrors('stopped'));
    await Promise.all([...this.imports.values()].map(({ ended }) => ended));
  }

  /**
   * Publishes a large blob's manifest. Never rejects or syncs, since other nodes verify manifests and can do without
   * them.
   */
  async added({ blob, size }: BlobRef): Promise<void> {
    if (size < PUBLISH_MANIFEST_BLOB_BYTES_MIN) return;
    const tempPath = this.deps.tempFile();
    try {
      await writeFile(tempPath, await this.deps.index.manifestBytes(blob));
      await rename(tempPath, join(this.folder, BLOB_MANIFESTS_FOLDER_NAME, blob));
    } catch (error) {
      this.deps.log.warn({ blob, reason: describeError(error) }, 'failed to publish a manifest in the shared folder');
      await rm(tempPath, { force: true }).catch(() => {});
    }
  }

  /** Deletes a published manifest. If that fails, the next start removes it. */
  async removed(blob: BlobId): Promise<void> {
    await rm(join(this.folder, BLOB_MANIFESTS_FOLDER_NAME, blob), { force: true }).catch(() => {});
  }

  /**
   * Imports a blob from another node's subfolder, and returns whether that succeeded. The import continues if the
   * caller aborts, so that a large file is ready for the next caller.
   */
  async take(id: BlobId, signal: AbortSignal, onIncoming?: InFlightBlobReaderCallback): Promise<boolean> {
    if (this.deps.index.has(id)) return true;
    const pending = this.imports.get(id) ?? this.begin(id);
    if (pending === undefined) return false;
    if (pending.coming !== undefined) onIncoming?.(pending.coming);
    const release = onIncoming && pending.readers.add(onIncoming);
    try {
      return await raceWithAbortSignal(pending.ended, signal);
    } finally {
      release?.();
    }
  }

  private begin(id: BlobId): PendingImport | undefined {
    if (!isBlobId(id) || this.isStopped || this.imports.size >= IMPORTS_MAX) return undefined;
    const offer = (coming: InFlightBlobReader) => {
      pending.coming = coming;
      pending.readers.tell(coming);
    };
    const ended = this.search(id, offer).finally(() => this.imports.delete(id));
    const pending: PendingImport = { ended, readers: new Listeners<InFlightBlobReader>() };
    this.imports.set(id, pending);
    return pending;
  }

  /**
   * Tries to import the blob from each other node's subfolder of the shared folder. Returns false instead of rejecting,
   * so that the caller can fetch it from holders.
   */
  private async search(id: BlobId, offer: InFlightBlobReaderCallback): Promise<boolean> {
    const { log, clock } = this.deps;
    for (const sibling of await this.subfolders()) {
      let identity = '';
      try {
        const found = await lstat(fileIn(sibling, id));
        identity = `${id} ${found.ino} ${found.mtimeMs}`;
        if (!found.isFile() || (this.corrupt.get(identity) ?? 0) > clock.monotonic()) continue;
        const by = await this.importFrom(sibling, id, found, offer);
        log.info({ blob: id, sibling: basename(sibling), by }, 'imported a blob from the shared folder');
        return true;
      } catch (error) {
        if (this.isStopped) return false;
        if (getErrnoCode(error) === 'ENOENT' || getErrnoCode(error) === 'ENOTDIR') continue;
        if (isDomainError(error, 'blobs/damaged')) {
          this.corrupt.set(identity, clock.monotonic() + CORRUPT_SKIP_MS);
        }
        const reason = isDomainError(error, 'blobs/damaged')
          ? 'its content does not match its hash'
          : describeError(error);
        log.warn({ file: fileIn(sibling, id), reason }, "skipped another node's file in the shared folder");
      }
    }
    return false;
  }

  private async subfolders(): Promise<string[]> {
    const share = dirname(this.folder);
    const names = await readdir(share).catch((error: unknown) => {
      this.deps.log.warn({ folder: share, reason: describeError(error) }, 'failed to list the shared folder');
      return [];
    });
    return names
      .filter((name) => name.startsWith(NODE_BLOB_SUBFOLDER_PREFIX) && name !== basename(this.folder))
      .slice(0, SIBLINGS_MAX)
      .map((name) => join(share, name));
  }

  private async importFrom(
    sibling: string,
    id: BlobId,
    found: Stats,
    offer: InFlightBlobReaderCallback,
  ): Promise<'link' | 'copy'> {
    const isLarge = found.size >= PUBLISH_MANIFEST_BLOB_BYTES_MIN;
    const attempt = new AbortController();
    if (this.isStopped) throw blobErrors('stopped');
    this.attempts.add(attempt);
    try {
      const manifest = isLarge ? await readManifest(sibling, id, found.size) : undefined;
      if (manifest !== undefined) {
        offer({
          chunk: (index, signal) => raceWithAbortSignal(this.chunk(sibling, id, manifest, index, attempt), signal),
        });
      }
      const slots = isLarge ? this.large : this.small;
      await slots.enter(attempt.signal);
      return await this.linkAndCommit(fileIn(sibling, id), id, found, attempt.signal).finally(() => slots.leave());
    } finally {
      this.attempts.delete(attempt);
    }
  }

  private async linkAndCommit(source: string, id: BlobId, found: Stats, signal: AbortSignal): Promise<'link' | 'copy'> {
    const { disk, shelf, copy } = this.deps;
    const file = this.deps.tempFile();
    try {
      // Hard-link only read-only files, since a writable one could change after it is hashed.
      const isReadOnly = (found.mode & 0o222) === 0;
      const isLinked =
        isReadOnly &&
        (await (disk.link ?? link)(source, file).then(
          () => true,
          () => false,
        ));
      const hashed = await withFile(isLinked ? file : source, (handle) =>
        isLinked ? hashFileHandle(handle, signal) : copy(handle, file, signal),
      );
      if (computeBlobId(hashed.manifest) !== id) throw createDamageError(id);
      await shelf.place({ blob: id, file, ...hashed });
      return isLinked ? 'link' : 'copy';
    } finally {
      await rm(file, { force: true });
    }
  }

  /**
   * Reads and verifies a chunk from another node's file. On `blobs/unavailable` the reader retries with the next
   * source.
   */
  private async chunk(sibling: string, id: BlobId, manifest: BlobManifest, index: number, attempt: AbortController) {
    if (this.deps.index.has(id)) return undefined;
    if (manifest.chunks[index] === undefined) {
      throw blobErrors('bad-range', {
        blob: id,
        start: index * BLOB_CHUNK_BYTES,
        end: manifest.size,
        size: manifest.size,
      });
    }
    const bytes = new Uint8Array(chunkLength(manifest.size, index));
    try {
      await withFile(fileIn(sibling, id), (handle) => readFully(handle, bytes, index * BLOB_CHUNK_BYTES));
      if (isValidChunk(manifest, index, bytes)) return bytes;
      attempt.abort(createDamageError(id));
      throw blobErrors('wrong-bytes', { blob: id, chunk: index });
    } catch (cause) {
      throw blobErrors('unavailable', { blob: id, sources: 1, reasons: describeError(cause) }, { cause });
    }
  }
}

function createDamageError(blob: BlobId): Error {
  return blobErrors('damaged', { blob, reason: 'its content does not match its hash' });
}

function fileIn(subfolder: string, id: BlobId): string {
  return join(subfolder, id.slice(-2), id);
}

async function readManifest(subfolder: string, id: BlobId, size: number): Promise<BlobManifest | undefined> {
  return withFile(join(subfolder, BLOB_MANIFESTS_FOLDER_NAME, id), async (handle) => {
    if ((await handle.stat()).size !== getBlobManifestByteLength(size)) return undefined;
    return verifyManifest(id, await handle.readFile());
  }).catch(() => undefined);
}

/**
 * Opens a regular file for `work`. Other machines write to the folder, so it neither follows a symbolic link nor blocks
 * on a pipe.
 */
async function withFile<T>(path: string, work: (handle: FileHandle) => Promise<T>): Promise<T> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  try {
    if (!(await handle.stat()).isFile())
      throw blobErrors('not-a-file', { file: path, reason: 'it is a folder or a device' });
    return await work(handle);
  } finally {
    await handle.close();
  }
}
