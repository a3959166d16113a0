/** Stores the data files of an archive as blobs, while it is read from start to end. */
import { Readable } from 'node:stream';
import type { BlobRef, BlobStore } from '../../../protocol/blobs/blob.js';

const SMALL_FILE_BYTES_MAX = 64 * 1024;
/** Small files are stored concurrently, so that they share their syncs. */
const CONCURRENT_FILES_MAX = 32;

export class ArchiveFileStorer {
  /** The stored files, by their path and in the archive's order. It is complete after `finish`. */
  readonly files = new Map<string, BlobRef>();
  private readonly pending: [path: string, stored: Promise<BlobRef>][] = [];

  constructor(
    private readonly blobs: Pick<BlobStore, 'put'>,
    private bytesLeft: number,
  ) {}

  /**
   * Resolves once the content has been read.
   * @throws `blobs/too-large` and other errors of the blob store, also those about an earlier file
   */
  async add(path: string, content: AsyncGenerator<Buffer>): Promise<void> {
    const start: Buffer[] = [];
    let size = 0;
    while (size <= SMALL_FILE_BYTES_MAX) {
      const { done, value } = await content.next();
      if (done) break;
      size += value.length;
      start.push(value);
    }
    const isSmall = size <= SMALL_FILE_BYTES_MAX;
    const stored = this.blobs.put(isSmall ? Readable.from(start) : continued(start, content), {
      sizeMax: this.bytesLeft,
    });
    // The failure is thrown when the file's turn comes.
    stored.catch(() => {});
    this.pending.push([path, stored]);
    this.bytesLeft = Math.max(0, this.bytesLeft - (isSmall ? size : (await stored).size));
    await this.finish(CONCURRENT_FILES_MAX - 1);
  }

  async finish(pendingMax = 0): Promise<void> {
    for (const [path, stored] of this.pending.slice(0, Math.max(0, this.pending.length - pendingMax))) {
      this.files.set(path, await stored);
      this.pending.shift();
    }
  }

  /** After a failure, resolves when nothing is being stored any more. */
  async abandon(): Promise<void> {
    await Promise.allSettled(this.pending.map(([, stored]) => stored));
  }
}

async function* continued(start: readonly Buffer[], rest: AsyncIterable<Buffer>): AsyncGenerator<Buffer> {
  yield* start;
  yield* rest;
}
