/**
 * Whole blobs in a bucket elsewhere, under their ids; the folder here is a cache of them with a bound. A blob is in the bucket before it
 * is recorded, so whoever was told that it is here may count on it when this disk is gone.
 *
 * Bucket and records are compared after each start: what only this folder has is brought there, what only the bucket has is read,
 * checked and recorded, and what neither has is damage. Before that is done no file is dropped here. An object that a read finds
 * missing or cut short is damage too, and no outage; more may have gone with it, so they are compared again.
 *
 * A bucket that does not answer is left alone for a while: nothing new is taken meanwhile, and who brings it comes again.
 */
import { open, rm } from 'node:fs/promises';
import { type Clock, sleep } from '../runtime/clock.js';
import { describeError } from '../runtime/errors.js';
import { Background } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { Limit } from '../runtime/waiting/limit.js';
import type { BlobFile, BlobId, BlobRef } from './blob.js';
import type { BlobIndex } from './blob-index.js';
import { blobErrors } from './errors.js';
import { manifestId } from './manifest.js';
import { hashAll } from './recover.js';

/** Objects by name. Each call rejects when it was not answered, or not as asked. */
export interface Bucket {
  /** Resolves when the bucket has all of it. */
  put(name: string, file: string, size: number, signal: AbortSignal): Promise<void>;
  read(name: string, range: { start: number; end: number }, signal: AbortSignal): Promise<Uint8Array>;
  remove(name: string, signal: AbortSignal): Promise<void>;
  has(name: string, signal: AbortSignal): Promise<boolean>;
  /** How long an object is that it has. */
  size?(name: string, signal: AbortSignal): Promise<number>;
  /** In order of names. */
  list(signal: AbortSignal): AsyncIterable<{ name: string; size: number }>;
}

export interface OffsiteOptions {
  /** What the folder here may take, bytes. */
  cacheBytes: number;
}

export interface OffsiteDeps {
  bucket: Bucket;
  index: BlobIndex;
  path: (id: BlobId) => string;
  clock: Clock;
  log: Logger;
}

const UPLOADS_AT_ONCE = 16;
const MISSING = 'it is missing in the bucket';
const REST_MS = 10_000;
const COMPARE_AGAIN_MS = 30_000;
/** Read in one request; chunks are asked for in order. */
const BLOCK_BYTES = 4 * 2 ** 20;

export class Offsite {
  private readonly background: Background;
  private readonly uploads = new Limit(UPLOADS_AT_ONCE);
  /** Files here, the one that was used last at the end. */
  private readonly cached = new Set<BlobId>();
  private cachedBytes = 0;
  private isCompared = false;
  private missing = 0;
  private failed: { reason: string; atMs: number } | undefined;

  constructor(
    private readonly deps: OffsiteDeps,
    private readonly options: OffsiteOptions,
  ) {
    this.background = new Background({ log: deps.log });
  }

  /** `here`: recorded blobs whose files are in the folder. */
  start(here: Iterable<BlobId>): void {
    for (const id of here) this.note(id);
    this.background.run('compare with the bucket', (signal) => this.compareUntilDone(signal));
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Why the bucket is not used just now. */
  get problem(): string | null {
    return this.failed?.reason ?? null;
  }

  get comparison(): { isUnderWay: boolean; missing: number } {
    return { isUnderWay: !this.isCompared, missing: this.missing };
  }

  /** Before somebody sends bytes for nothing. Error: `blobs/bucket-away`. */
  assertThere(): void {
    const { failed } = this;
    if (failed === undefined || this.deps.clock.monotonic() - failed.atMs >= REST_MS) return;
    throw blobErrors('bucket-away', { reason: failed.reason });
  }

  /** Error: `blobs/bucket-away`. */
  put({ blob, size }: BlobRef, file: string): Promise<void> {
    return this.uploads.run(async () => {
      this.assertThere();
      await this.ask((signal) => this.deps.bucket.put(blob, file, size, signal));
    });
  }

  /** Its file stands in the folder, and it is recorded. */
  added(id: BlobId): void {
    this.note(id);
    this.background.run('drop files that the bucket has', () => this.makeRoom());
  }

  used(id: BlobId): void {
    if (this.cached.delete(id)) this.cached.add(id);
  }

  /** False: there was no file of it here. */
  async drop(id: BlobId): Promise<boolean> {
    if (!this.cached.delete(id)) return false;
    this.cachedBytes -= this.deps.index.size(id) ?? 0;
    await rm(this.deps.path(id), { force: true });
    return true;
  }

  /** Forgotten here by now. */
  async remove(id: BlobId, size: number): Promise<void> {
    if (this.cached.delete(id)) this.cachedBytes -= size;
    await this.ask((signal) => this.deps.bucket.remove(id, signal));
  }

  open(id: BlobId, size: number): BlobFile {
    let block: { start: number; bytes: Promise<Uint8Array> } | undefined;
    const blockAt = (position: number): Promise<Uint8Array> => {
      const start = position - (position % BLOCK_BYTES);
      if (block?.start !== start) {
        const range = { start, end: Math.min(size, start + BLOCK_BYTES) };
        const bytes = this.read({ blob: id, size }, range);
        block = { start, bytes };
        bytes.catch(() => {
          block = undefined;
        });
      }
      return block?.bytes as Promise<Uint8Array>;
    };
    return {
      read: async (buffer, offset, length, position) => {
        if (position >= size || length === 0) return { bytesRead: 0 };
        const bytes = await blockAt(position);
        const from = position % BLOCK_BYTES;
        const part = bytes.subarray(from, from + length);
        buffer.set(part, offset);
        return { bytesRead: part.length };
      },
      close: async () => {
        block = undefined;
      },
    };
  }

  /** Errors: `blobs/damaged`, `blobs/not-found`, `blobs/bucket-away`. */
  private async read(ref: BlobRef, range: { start: number; end: number }): Promise<Uint8Array> {
    const { bucket, index } = this.deps;
    const { blob } = ref;
    const bytes = await this.ask((signal) =>
      bucket.read(blob, range, signal).catch(async (error: unknown) => {
        if (await this.isWhole(ref, signal)) throw error;
        return undefined;
      }),
    );
    if (bytes !== undefined) return bytes;
    if (!index.has(blob) && index.damage(blob) === undefined) throw blobErrors('not-found', { blob });
    if (!this.cached.has(blob)) this.noteMissing(ref);
    if (this.isCompared) {
      this.isCompared = false;
      this.background.run('compare with the bucket', (signal) => this.compareUntilDone(signal));
    }
    throw blobErrors('damaged', { blob, reason: MISSING });
  }

  private async isWhole({ blob, size }: BlobRef, signal: AbortSignal): Promise<boolean> {
    const { bucket } = this.deps;
    return (await bucket.has(blob, signal)) && ((await bucket.size?.(blob, signal)) ?? size) === size;
  }

  /** In memory only: with the right bucket or prefix it is back at the next start. */
  private noteMissing({ blob, size }: BlobRef): void {
    this.deps.log.error({ blob }, 'a recorded blob is neither here nor in the bucket; it is not served');
    this.deps.index.noteDamage({ id: blob, size, reason: MISSING });
  }

  private note(id: BlobId): void {
    if (this.cached.has(id)) return;
    this.cached.add(id);
    this.cachedBytes += this.deps.index.size(id) ?? 0;
  }

  private async makeRoom(): Promise<void> {
    for (const id of this.cached) {
      if (!this.isCompared || this.cachedBytes <= this.options.cacheBytes) return;
      await this.drop(id);
    }
  }

  private async ask<T>(question: (signal: AbortSignal) => Promise<T>): Promise<T> {
    const { signal } = this.background;
    try {
      const answer = await question(signal);
      if (this.failed !== undefined) this.deps.log.info({}, 'the bucket answers again');
      this.failed = undefined;
      return answer;
    } catch (error) {
      if (signal.aborted) throw blobErrors('stopped');
      const reason = describeError(error);
      if (this.failed === undefined) this.deps.log.warn({ reason }, 'the bucket does not answer; nothing new is taken');
      this.failed = { reason, atMs: this.deps.clock.monotonic() };
      throw blobErrors('bucket-away', { reason }, { cause: error });
    }
  }

  private async compareUntilDone(signal: AbortSignal): Promise<void> {
    while (!this.isCompared) {
      try {
        await this.compare(signal);
        this.isCompared = true;
      } catch (error) {
        if (signal.aborted) return;
        this.deps.log.warn({ reason: describeError(error) }, 'the bucket could not be compared with what is recorded');
        await sleep(this.deps.clock, COMPARE_AGAIN_MS, signal).catch(() => {});
      }
    }
    await this.makeRoom();
  }

  /** Both lists are in the same order, so neither is held in memory. */
  private async compare(signal: AbortSignal): Promise<void> {
    const { bucket, index } = this.deps;
    const records = index.list()[Symbol.asyncIterator]();
    const next = async () => (await records.next()).value as BlobRef | undefined;
    let record = await next();
    for await (const { name, size } of bucket.list(signal)) {
      for (; record !== undefined && record.blob < name; record = await next()) await this.bring(record, signal);
      if (record?.blob === name) {
        if (record.size !== size) await this.bring(record, signal);
        record = await next();
      } else if (!index.has(name)) await this.takeIn(name, size);
    }
    for (; record !== undefined; record = await next()) await this.bring(record, signal);
  }

  /** Recorded, and not in the list as it should be; it may have come since that was made. */
  private async bring({ blob, size }: BlobRef, signal: AbortSignal): Promise<void> {
    const { index, path } = this.deps;
    if (!index.has(blob) || (await this.ask(() => this.isWhole({ blob, size }, signal)))) return;
    if (this.cached.has(blob)) return this.put({ blob, size }, path(blob));
    // Deleted while the bucket was asked.
    if (!index.has(blob)) return;
    this.noteMissing({ blob, size });
    this.missing += 1;
  }

  /** Left there by a crash, or by a coordinator that lost its disk. */
  private async takeIn(name: string, size: number): Promise<void> {
    const { index, clock, log } = this.deps;
    const { manifest } = await hashAll(this.open(name, size), size);
    if (manifestId(manifest) !== name) return log.warn({ name }, 'an object that is no blob is in the bucket');
    if (!index.has(name)) await index.record([{ blob: name, size, manifest }], clock.now());
  }
}

/** Reads a file in pieces, for a bucket that takes large ones so. */
export async function* piecesOf(file: string, pieceBytes: number): AsyncGenerator<Uint8Array, void, undefined> {
  const handle = await open(file, 'r');
  try {
    for (let position = 0; ; ) {
      const { bytesRead, buffer } = await handle.read(new Uint8Array(pieceBytes), 0, pieceBytes, position);
      if (bytesRead === 0) return;
      position += bytesRead;
      yield buffer.subarray(0, bytesRead);
    }
  } finally {
    await handle.close();
  }
}
