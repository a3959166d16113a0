/**
 * One folder of a target's objects, stored either as they are or encrypted. An encrypted object is an age file called
 * `NAME.CHECKSUM.age`. The checksum covers the name and the encrypted bytes, so damage is found without any key.
 */
import { statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { BlobRef } from '../../blobs/blob.js';
import { type Blake3, createBlake3 } from '../../runtime/blake3.js';
import { yieldToEventLoop } from '../../runtime/clock.js';
import { BLOB_CHUNK_BYTES } from '../../wire/limits.js';
import { type AgeFiles, encryptBytes, getEncryptedSize } from './age.js';
import {
  type BackupDeps,
  BackupSourceFileReadError,
  createReadBackMismatchError,
  readFileInPieces,
  StreamingBlobHasher,
  writeSynced,
  writeVerifiedBlobFile,
} from './copying.js';
import { type BackupFileWriter, BackupObjectListing } from './target-files.js';

type Content = AsyncIterable<Uint8Array>;
type OnBytes = (bytes: number) => void;

export interface BackupObjects {
  fileOf(name: string): string;
  /** Whether the object's file existed when this command first listed its subfolder. */
  isListed(name: string): boolean;
  /** Whether the object's file has a plausible length: for content of `size` bytes, or else for any but none. */
  has(name: string, size?: number): Promise<boolean>;
  putBytes(name: string, bytes: Buffer): Promise<void>;
  /** Returns false and stores nothing if `content` does not match the blob's id. */
  putBlob(name: string, ref: BlobRef, content: Content, onBytes: OnBytes): Promise<boolean>;
  /**
   * Yields the object's unverified content, of about `size` bytes.
   * @throws `BackupSourceFileReadError`
   */
  read(name: string, size: number): Content;
}

export class PlainObjects implements BackupObjects {
  private readonly listing: BackupObjectListing;

  constructor(
    private readonly deps: BackupDeps & { writer: BackupFileWriter },
    private readonly folder: string,
  ) {
    this.listing = new BackupObjectListing(folder);
  }

  fileOf(name: string): string {
    return join(this.folder, name.slice(-2), name);
  }

  isListed(name: string): boolean {
    return this.listing.find(name, name.length) !== undefined;
  }

  async has(name: string, size?: number): Promise<boolean> {
    const found = await sizeOf(this.fileOf(name));
    return size === undefined ? found > 0 : found === size;
  }

  putBytes(name: string, bytes: Buffer): Promise<void> {
    return this.deps.writer.put(this.fileOf(name), bytes);
  }

  putBlob(name: string, ref: BlobRef, content: Content, onBytes: OnBytes): Promise<boolean> {
    return this.deps.writer.place(async (file) =>
      (await writeVerifiedBlobFile(this.deps, ref, content, { file, mode: 0o600, onBytes }))
        ? this.fileOf(name)
        : undefined,
    );
  }

  read(name: string): Content {
    return readFileInPieces(this.fileOf(name), BLOB_CHUNK_BYTES);
  }
}

const CHECKSUM_BYTES = 16;
const SUFFIX_CHARS = 2 * CHECKSUM_BYTES + '..age'.length;

interface EncryptedObjectsDeps extends BackupDeps {
  writer: BackupFileWriter;
  age: AgeFiles;
  recipient: string;
  /** @throws `backup/needs-identity` */
  getIdentity: () => string;
}

export class EncryptedObjects implements BackupObjects {
  private readonly listing: BackupObjectListing;

  constructor(
    private readonly deps: EncryptedObjectsDeps,
    private readonly folder: string,
  ) {
    this.listing = new BackupObjectListing(folder);
  }

  fileOf(name: string): string {
    return join(this.folder, name.slice(-2), this.find(name) ?? `${name}.*.age`);
  }

  isListed(name: string): boolean {
    return this.find(name) !== undefined;
  }

  async has(name: string, size = 0): Promise<boolean> {
    return this.isListed(name) && (await sizeOf(this.fileOf(name))) >= getEncryptedSize(size);
  }

  async putBytes(name: string, bytes: Buffer): Promise<void> {
    const encrypted = await encryptBytes(this.deps.recipient, bytes);
    await this.removeOutdated(name);
    await this.deps.writer.put(this.pathWith(name, startChecksum(name).update(encrypted)), encrypted);
  }

  putBlob(name: string, ref: BlobRef, content: Content, onBytes: OnBytes): Promise<boolean> {
    const { writer, age, recipient } = this.deps;
    const [hash, checksum] = [new StreamingBlobHasher(), startChecksum(name)];
    // The checksum is taken on the way to the disk, because one of the written file would approve a faulty write.
    async function* encrypted() {
      for await (const part of age.encrypt(recipient, hash.through(content, onBytes), ref.size)) {
        checksum.update(part);
        yield part;
      }
    }
    return writer.place(async (file) => {
      await writeSynced(this.deps, file, encrypted());
      if (!hash.is(ref)) return undefined;
      const path = this.pathWith(name, checksum);
      const readBack = await this.computePath(name, file).catch((error: unknown) => {
        // The caller would take this error for damage to the original, and go on without the file.
        throw error instanceof BackupSourceFileReadError ? error.cause : error;
      });
      if (readBack !== path) throw createReadBackMismatchError(file);
      await this.removeOutdated(name);
      return path;
    });
  }

  read(name: string, size: number): Content {
    return this.deps.age.decrypt(this.deps.getIdentity(), this.fileOf(name), size);
  }

  /** @throws `BackupSourceFileReadError` */
  async matchesChecksum(name: string): Promise<boolean> {
    const file = this.fileOf(name);
    return (await this.computePath(name, file)) === file;
  }

  /** Returns the path that an object with the content of `file` must have. */
  private async computePath(name: string, file: string): Promise<string> {
    const checksum = startChecksum(name);
    for await (const part of readFileInPieces(file, BLOB_CHUNK_BYTES, { reusesBuffer: true })) {
      this.deps.signal.throwIfAborted();
      checksum.update(part);
    }
    return this.pathWith(name, checksum);
  }

  /** A truncated file's replacement has another checksum, so it would not overwrite that file. */
  private async removeOutdated(name: string): Promise<void> {
    if (this.isListed(name)) await rm(this.fileOf(name), { force: true });
  }

  private find(name: string): string | undefined {
    return this.listing.find(name, name.length + SUFFIX_CHARS);
  }

  private pathWith(name: string, checksum: Blake3): string {
    const digest = Buffer.from(checksum.digest()).toString('hex', 0, CHECKSUM_BYTES);
    return join(this.folder, name.slice(-2), `${name}.${digest}.age`);
  }
}

const startChecksum = (name: string) => createBlake3().update(Buffer.from(name));

/** Returns -1 for a missing file. */
async function sizeOf(file: string): Promise<number> {
  // A blocking call costs a fraction of one in the thread pool. On a slow disk, timers must still renew the locks.
  await yieldToEventLoop();
  return statSync(file, { throwIfNoEntry: false })?.size ?? -1;
}
