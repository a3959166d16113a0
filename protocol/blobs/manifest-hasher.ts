/** Computes the manifest of a file while it is being written, so that storing the file as a blob need not read it. */
import type { Stats } from 'node:fs';
import { createBlake3 } from '../runtime/blake3.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import { encodeBlobManifest } from './manifest.js';
import { PackedHashBuffer } from './recover.js';

/** Returns a value that changes when a file is modified or replaced, but not when it is renamed or linked. */
export function getFileStamp({ ino, size, mtimeMs }: Stats): string {
  return `${ino} ${size} ${mtimeMs}`;
}

export class ManifestHasher {
  size = 0;
  private readonly hashes = new PackedHashBuffer();
  private chunk = createBlake3();

  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + BLOB_CHUNK_BYTES - (this.size % BLOB_CHUNK_BYTES));
      this.chunk.update(part);
      at += part.length;
      this.size += part.length;
      if (this.size % BLOB_CHUNK_BYTES === 0) this.endChunk();
    }
  }

  /** Returns the manifest. Call it once, after the last bytes. */
  end(): Uint8Array {
    if (this.size % BLOB_CHUNK_BYTES > 0) this.endChunk();
    return encodeBlobManifest(this.size, this.hashes.bytes());
  }

  private endChunk(): void {
    this.hashes.add(this.chunk.digest());
    this.chunk = createBlake3();
  }
}
