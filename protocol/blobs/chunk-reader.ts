/**
 * Reads chunks of local blobs and verifies them before sending, so that the owner detects disk corruption first. Reads
 * may run concurrently. The last blob's file stays open, because chunks are requested in order.
 */
import { open } from 'node:fs/promises';
import type { P2pByteStream } from '../runtime/p2p/host.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import type { BlobId, BlobManifest, BlobReadHandle, BlobStore } from './blob.js';
import { getErrnoCode } from './disk.js';
import { blobErrors } from './errors.js';
import type { BlobChunkMessage } from './frames.js';
import { chunkLength, isValidChunk } from './manifest.js';
import { readFully } from './recover.js';

export type ReadableBlobs = Pick<BlobStore, 'path' | 'open' | 'readSmall' | 'manifest' | 'quarantine'>;

interface OpenBlob {
  id: BlobId;
  file: Promise<BlobReadHandle | undefined>;
  reads: number;
  isCurrent: boolean;
}

export class VerifyingBlobChunkReader {
  private current: OpenBlob | undefined;
  /** Reusable chunk buffers. The pool never exceeds the read-ahead depth. */
  private readonly spare: Uint8Array[] = [];

  constructor(private readonly blobs: ReadableBlobs) {}

  /**
   * Reads and verifies one chunk.
   * @throws `blobs/not-found`, or `blobs/damaged` after quarantining the blob
   */
  async read(id: BlobId, manifest: BlobManifest, chunk: number): Promise<Uint8Array> {
    const small = manifest.chunks.length === 1 ? await this.blobs.readSmall?.(id) : undefined;
    if (small !== undefined && isValidChunk(manifest, chunk, small)) return small;
    const blob = this.use(id);
    blob.reads += 1;
    try {
      const length = chunkLength(manifest.size, chunk);
      // Read twice, so that a transient fault (memory, cable) does not quarantine what may be the last copy.
      for (let attempt = 0; attempt < 2; attempt++) {
        const bytes = await readOnce(blob, chunk, this.memoryFor(length));
        if (bytes !== undefined && isValidChunk(manifest, chunk, bytes)) return bytes;
      }
    } finally {
      blob.reads -= 1;
      if (!blob.isCurrent) await closeUnused(blob);
    }
    const reason = `chunk ${chunk} does not match its hash in the manifest`;
    await this.blobs.quarantine(id, reason);
    throw blobErrors('damaged', { blob: id, reason });
  }

  /**
   * Returns an it-pipe transform, placed before `batchIntoPackets`, that recycles chunk buffers if the stream copies
   * its writes. Fresh memory costs a page fault per 4 KiB.
   */
  reusing({ copiesWrites }: Pick<P2pByteStream, 'copiesWrites'>) {
    const { spare } = this;
    return async function* (
      pieces: AsyncIterable<BlobChunkMessage>,
    ): AsyncGenerator<BlobChunkMessage, void, undefined> {
      for await (const piece of pieces) {
        yield piece;
        const { content } = piece;
        if (copiesWrites && content instanceof Uint8Array && content.length === BLOB_CHUNK_BYTES) spare.push(content);
      }
    };
  }

  /** Closes the open file. Call after all reads have finished. */
  async close(): Promise<void> {
    const last = this.current;
    this.current = undefined;
    if (last !== undefined) await retire(last);
  }

  private memoryFor(length: number): Uint8Array {
    return (length === BLOB_CHUNK_BYTES ? this.spare.pop() : undefined) ?? Buffer.allocUnsafeSlow(length);
  }

  private use(id: BlobId): OpenBlob {
    if (this.current?.id === id) return this.current;
    const path = this.blobs.path(id);
    // Ignore close errors: the reads have already reported any problem with the file.
    if (this.current !== undefined) retire(this.current).catch(() => {});
    const opened: Promise<BlobReadHandle> = this.blobs.open?.(id) ?? open(path, 'r');
    const file = opened.catch((error: unknown) => {
      if (getErrnoCode(error) === 'ENOENT') return undefined;
      throw error;
    });
    file.catch(() => {});
    this.current = { id, file, reads: 0, isCurrent: true };
    return this.current;
  }
}

async function readOnce({ file }: OpenBlob, chunk: number, bytes: Uint8Array): Promise<Uint8Array | undefined> {
  const handle = await file;
  if (handle === undefined) return undefined;
  const read = await readFully(handle, bytes, chunk * BLOB_CHUNK_BYTES);
  return read === bytes.length ? bytes : undefined;
}

function retire(blob: OpenBlob): Promise<void> {
  blob.isCurrent = false;
  return closeUnused(blob);
}

async function closeUnused(blob: OpenBlob): Promise<void> {
  if (blob.reads > 0) return;
  const handle = await blob.file.catch(() => undefined);
  blob.file = Promise.resolve(undefined);
  await handle?.close();
}
