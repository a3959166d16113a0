/**
 * Blobs from the subfolders of the other nodes that share a folder with this one, whether those nodes run or not.
 *
 * A sibling's file gets a second name in the own subfolder (a hard link; a copy where that is refused), is hashed under that
 * name, and goes onto the shelf like any other. From then on each node deletes, scrubs and quarantines its own name alone, and
 * the file system frees the bytes with the last name. Rejected: reading the sibling's file in place, which needs an agreement
 * with a dead node on who still refers to it.
 *
 * Hashing a large file takes minutes. So each node lays the manifests of its large blobs beside them, and with one of those a
 * reader gets verified chunks at once, as from a peer.
 */
import { constants, type Stats } from 'node:fs';
import { type FileHandle, link, lstat, mkdir, open, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { basename, dirname, join } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import { describeError, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import { orAborted } from '../runtime/waiting/deadline.js';
import { Limit } from '../runtime/waiting/limit.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { CHUNK_BYTES } from '../wire/limits.js';
import type { BlobId, BlobRef, ComingBlob, Manifest, OnComing } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { type Disk, errnoOf } from './disk.js';
import { blobErrors } from './errors.js';
import { chunkLength, chunkMatches, isBlobId, manifestId, manifestLength, verifyManifest } from './manifest.js';
import { type HashedFile, hashHandle, readFully } from './recover.js';
import { MANIFESTS, SUBFOLDER_PREFIX } from './shared-folder.js';
import type { Shelf } from './shelf.js';

/** What is smaller is hashed sooner than a reader would notice. */
export const LARGE_BYTES = 8 * CHUNK_BYTES;
const SIBLINGS_MAX = 256;
const TAKINGS_MAX = 4096;
const LARGE_AT_ONCE = 4;
const SMALL_AT_ONCE = 16;
/** A file with wrong bytes is not read at every try, and not given up for ever: the fault may have been the reading's. */
const WRONG_MS = 10 * 60_000;
const WRONG_MAX = 1000;

export interface SiblingsDeps {
  index: Pick<BlobIndex, 'has' | 'size' | 'ids' | 'manifestBytes'>;
  shelf: Pick<Shelf, 'place'>;
  disk: Pick<Disk, 'link'>;
  tempFile: () => string;
  /** Writes and hashes a copy, within the room that there is; fsynced when it resolves. */
  copy: (from: FileHandle, to: string, signal: AbortSignal) => Promise<HashedFile>;
  clock: Pick<Clock, 'monotonic'>;
  log: Logger;
}

/** One for all who want the same blob. */
interface Taking {
  ended: Promise<boolean>;
  readers: Listeners<ComingBlob>;
  coming?: ComingBlob;
}

export class Siblings {
  private readonly takings = new Map<BlobId, Taking>();
  /** Files with wrong bytes, and until when they are passed over. */
  private readonly wrong = new Map<string, number>();
  private readonly large = new Limit(LARGE_AT_ONCE);
  private readonly small = new Limit(SMALL_AT_ONCE);
  private readonly attempts = new Set<AbortController>();
  private isStopped = false;

  /** `folder` is this node's own subfolder. */
  constructor(
    private readonly deps: SiblingsDeps,
    private readonly folder: string,
  ) {}

  /** Brings the manifests that siblings read in line with the blobs that are here. */
  async start(): Promise<void> {
    const { index } = this.deps;
    await mkdir(join(this.folder, MANIFESTS), { recursive: true });
    const stale = new Set(await readdir(join(this.folder, MANIFESTS)));
    for (const blob of [...index.ids()]) {
      if (!stale.delete(blob)) await this.added({ blob, size: index.size(blob) ?? 0 });
    }
    for (const name of stale) await this.removed(name);
  }

  async stop(): Promise<void> {
    this.isStopped = true;
    for (const attempt of this.attempts) attempt.abort(blobErrors('stopped'));
    await Promise.all([...this.takings.values()].map(({ ended }) => ended));
  }

  /** Never rejects, and syncs nothing: a sibling checks a manifest, and does without one that is missing or cut. */
  async added({ blob, size }: BlobRef): Promise<void> {
    if (size < LARGE_BYTES) return;
    const aside = this.deps.tempFile();
    try {
      await writeFile(aside, await this.deps.index.manifestBytes(blob));
      await rename(aside, join(this.folder, MANIFESTS, blob));
    } catch (error) {
      this.deps.log.warn({ blob, reason: describeError(error) }, 'a manifest could not be laid out for siblings');
      await rm(aside, { force: true }).catch(() => {});
    }
  }

  /** One that stays is removed at the next start. */
  async removed(blob: BlobId): Promise<void> {
    await rm(join(this.folder, MANIFESTS, blob), { force: true }).catch(() => {});
  }

  /** The work goes on when the caller gives up, so that a file too large for one caller's patience is there for the next. */
  async take(id: BlobId, signal: AbortSignal, onComing?: OnComing): Promise<boolean> {
    if (this.deps.index.has(id)) return true;
    const taking = this.takings.get(id) ?? this.begin(id);
    if (taking === undefined) return false;
    if (taking.coming !== undefined) onComing?.(taking.coming);
    const release = onComing && taking.readers.add(onComing);
    try {
      return await orAborted(taking.ended, signal);
    } finally {
      release?.();
    }
  }

  private begin(id: BlobId): Taking | undefined {
    if (!isBlobId(id) || this.isStopped || this.takings.size >= TAKINGS_MAX) return undefined;
    const offer = (coming: ComingBlob) => {
      taking.coming = coming;
      taking.readers.tell(coming);
    };
    const ended = this.search(id, offer).finally(() => this.takings.delete(id));
    const taking: Taking = { ended, readers: new Listeners<ComingBlob>() };
    this.takings.set(id, taking);
    return taking;
  }

  /** Never rejects: what cannot be had here is asked of the holders. */
  private async search(id: BlobId, offer: OnComing): Promise<boolean> {
    const { log, clock } = this.deps;
    for (const sibling of await this.subfolders()) {
      let identity = '';
      try {
        const found = await lstat(fileIn(sibling, id));
        identity = `${id} ${found.ino} ${found.mtimeMs}`;
        if (!found.isFile() || (this.wrong.get(identity) ?? 0) > clock.monotonic()) continue;
        const by = await this.takeFrom(sibling, id, found, offer);
        log.info({ blob: id, sibling: basename(sibling), by }, 'a blob was taken from the shared folder');
        return true;
      } catch (error) {
        if (this.isStopped) return false;
        if (errnoOf(error) === 'ENOENT' || errnoOf(error) === 'ENOTDIR') continue;
        if (isDomainError(error, 'blobs/damaged')) {
          if (this.wrong.size >= WRONG_MAX) this.wrong.clear();
          this.wrong.set(identity, clock.monotonic() + WRONG_MS);
        }
        const reason = isDomainError(error, 'blobs/damaged') ? 'its bytes do not match its name' : describeError(error);
        log.warn({ file: fileIn(sibling, id), reason }, "a sibling's file was passed over");
      }
    }
    return false;
  }

  private async subfolders(): Promise<string[]> {
    const share = dirname(this.folder);
    const names = await readdir(share).catch((error: unknown) => {
      this.deps.log.warn({ folder: share, reason: describeError(error) }, 'the shared folder cannot be listed');
      return [];
    });
    return names
      .filter((name) => name.startsWith(SUBFOLDER_PREFIX) && name !== basename(this.folder))
      .slice(0, SIBLINGS_MAX)
      .map((name) => join(share, name));
  }

  private async takeFrom(sibling: string, id: BlobId, found: Stats, offer: OnComing): Promise<'link' | 'copy'> {
    const isLarge = found.size >= LARGE_BYTES;
    const attempt = new AbortController();
    if (this.isStopped) throw blobErrors('stopped');
    this.attempts.add(attempt);
    try {
      const manifest = isLarge ? await manifestIn(sibling, id, found.size) : undefined;
      if (manifest !== undefined) {
        offer({ chunk: (index, signal) => orAborted(this.chunk(sibling, id, manifest, index, attempt), signal) });
      }
      const places = isLarge ? this.large : this.small;
      await places.enter(attempt.signal);
      return await this.shelve(fileIn(sibling, id), id, found, attempt.signal).finally(() => places.leave());
    } finally {
      this.attempts.delete(attempt);
    }
  }

  private async shelve(source: string, id: BlobId, found: Stats, signal: AbortSignal): Promise<'link' | 'copy'> {
    const { disk, shelf, copy } = this.deps;
    const file = this.deps.tempFile();
    try {
      // What somebody may write to could change after it was hashed.
      const isReadOnly = (found.mode & 0o222) === 0;
      const isLinked =
        isReadOnly &&
        (await (disk.link ?? link)(source, file).then(
          () => true,
          () => false,
        ));
      const hashed = await withFile(isLinked ? file : source, (handle) =>
        isLinked ? hashHandle(handle, signal) : copy(handle, file, signal),
      );
      if (manifestId(hashed.manifest) !== id) throw wrongBytes(id);
      await shelf.place({ blob: id, file, ...hashed });
      return isLinked ? 'link' : 'copy';
    } finally {
      await rm(file, { force: true });
    }
  }

  /** After `blobs/unavailable` a reader asks again, and gets the chunk from the next source. */
  private async chunk(sibling: string, id: BlobId, manifest: Manifest, index: number, attempt: AbortController) {
    if (this.deps.index.has(id)) return undefined;
    if (manifest.chunks[index] === undefined) {
      throw blobErrors('bad-range', { blob: id, start: index * CHUNK_BYTES, end: manifest.size, size: manifest.size });
    }
    const bytes = new Uint8Array(chunkLength(manifest.size, index));
    try {
      await withFile(fileIn(sibling, id), (handle) => readFully(handle, bytes, index * CHUNK_BYTES));
      if (chunkMatches(manifest, index, bytes)) return bytes;
      attempt.abort(wrongBytes(id));
      throw blobErrors('wrong-bytes', { blob: id, chunk: index });
    } catch (cause) {
      throw blobErrors('unavailable', { blob: id, sources: 1, reasons: describeError(cause) }, { cause });
    }
  }
}

function wrongBytes(blob: BlobId): Error {
  return blobErrors('damaged', { blob, reason: 'its bytes do not match its name' });
}

function fileIn(subfolder: string, id: BlobId): string {
  return join(subfolder, id.slice(-2), id);
}

async function manifestIn(subfolder: string, id: BlobId, size: number): Promise<Manifest | undefined> {
  return withFile(join(subfolder, MANIFESTS, id), async (handle) => {
    if ((await handle.stat()).size !== manifestLength(size)) return undefined;
    return verifyManifest(id, await handle.readFile());
  }).catch(() => undefined);
}

/** Another machine writes there: a symbolic link is not followed, and a pipe is not waited for. */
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
