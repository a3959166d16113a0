/**
 * Writes full chunks with `O_DIRECT`, for replicas that this node is not about to read. Filling the page cache costs
 * more than decryption and verification, and evicts the data that jobs are reading (decision 056).
 */
import { constants, statfsSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import type { BufferOrBuffers } from './blob.js';
import { type DiskOperations, getErrnoCode } from './disk.js';

/** Maximum concurrent direct writes. Each blocks one of Node's four I/O threads, which syncs and commits also need. */
const CONCURRENCY = 2;
const WASM_PAGE_BYTES = 64 * 1024;
/**
 * Linux file system type ids of ext4, XFS, Btrfs and overlayfs. On a network file system, each direct write would cost
 * a round trip.
 */
const LOCAL_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x794c7630];

/** Declared locally because Node's type definitions lack `WebAssembly`. */
declare const WebAssembly: { Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer } };

export function supportsDirectWrites(folder: string): boolean {
  return process.platform === 'linux' && LOCAL_FILE_SYSTEMS.includes(statfsSync(folder).type);
}

export class DirectIoWriter {
  private readonly limit = new Semaphore(CONCURRENCY);
  /** Unused page-aligned buffers, allocated when the first file is opened. */
  private free: Uint8Array[] | undefined;
  /**
   * Whether direct I/O is disabled for the whole store, because the file system rejected it or buffer allocation
   * failed.
   */
  private isUnsupported = false;

  constructor(private readonly disk: Pick<DiskOperations, 'write'>) {}

  /** Opens an existing file for direct I/O. Returns undefined if the caller must use buffered writes. */
  async open(path: string): Promise<FileHandle | undefined> {
    if (this.isUnsupported) return undefined;
    try {
      this.free ??= alignedBuffers();
      return await open(path, constants.O_WRONLY | constants.O_DIRECT);
    } catch (error) {
      this.isUnsupported = this.free === undefined || getErrnoCode(error) === 'EINVAL';
      return undefined;
    }
  }

  /** Writes one full chunk without syncing. Returns false if the caller must use a buffered write instead. */
  write(file: FileHandle, bytes: BufferOrBuffers, position: number): Promise<boolean> {
    return this.limit.run(async () => {
      const buffer = this.isUnsupported ? undefined : this.free?.pop();
      if (buffer === undefined) return false;
      try {
        let filled = 0;
        for (const part of bytes instanceof Uint8Array ? [bytes] : bytes) {
          buffer.set(part, filled);
          filled += part.length;
        }
        await this.disk.write(file, buffer, position);
        return true;
      } catch (error) {
        if (getErrnoCode(error) !== 'EINVAL') throw error;
        this.isUnsupported = true;
        return false;
      } finally {
        this.free?.push(buffer);
      }
    });
  }
}

/** Allocates page-aligned buffers, as `O_DIRECT` requires. Only WebAssembly memory offers that in Node. */
function alignedBuffers(): Uint8Array[] {
  const pages = (CONCURRENCY * BLOB_CHUNK_BYTES) / WASM_PAGE_BYTES;
  const { buffer } = new WebAssembly.Memory({ initial: pages, maximum: pages });
  return Array.from(
    { length: CONCURRENCY },
    (_, index) => new Uint8Array(buffer, index * BLOB_CHUNK_BYTES, BLOB_CHUNK_BYTES),
  );
}
