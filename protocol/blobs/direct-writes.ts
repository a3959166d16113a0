/**
 * Writes whole chunks past the system's page cache (`O_DIRECT`), for copies that nobody here is about to read. Filling the
 * cache costs more than decrypting and verifying do, and pushes out what jobs are reading (decision 056).
 */
import { constants, statfsSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { Limit } from '../runtime/waiting/limit.js';
import { CHUNK_BYTES } from '../wire/limits.js';
import type { Bytes } from './blob.js';
import { type Disk, errnoOf } from './disk.js';

/** Each holds one of Node's four threads until the disk has taken it, and syncs and commits need threads too. */
const AT_ONCE = 2;
const WASM_PAGE_BYTES = 64 * 1024;
/** Linux's numbers for ext4, XFS, Btrfs and overlays. On a network's file system each write would wait for a round trip. */
const LOCAL_FILE_SYSTEMS = [0xef53, 0x58465342, 0x9123683e, 0x794c7630];

/** Node's types have no WebAssembly. */
declare const WebAssembly: { Memory: new (pages: { initial: number; maximum: number }) => { buffer: ArrayBuffer } };

export function suitsDirectWrites(folder: string): boolean {
  return process.platform === 'linux' && LOCAL_FILE_SYSTEMS.includes(statfsSync(folder).type);
}

export class DirectWrites {
  private readonly limit = new Limit(AT_ONCE);
  /** Made for the first file. */
  private free: Uint8Array[] | undefined;
  /** The file system or the memory of this process does not allow them, which holds for every file of the store. */
  private isRefused = false;

  constructor(private readonly disk: Pick<Disk, 'write'>) {}

  /** A second handle on a file that exists. Undefined: it is to be written through the cache. */
  async open(path: string): Promise<FileHandle | undefined> {
    if (this.isRefused) return undefined;
    try {
      this.free ??= alignedBuffers();
      return await open(path, constants.O_WRONLY | constants.O_DIRECT);
    } catch (error) {
      this.isRefused = this.free === undefined || errnoOf(error) === 'EINVAL';
      return undefined;
    }
  }

  /** `bytes` are a whole chunk. False: it is to be written through the cache. Syncing the file is still the caller's. */
  write(file: FileHandle, bytes: Bytes, position: number): Promise<boolean> {
    return this.limit.run(async () => {
      const buffer = this.isRefused ? undefined : this.free?.pop();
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
        if (errnoOf(error) !== 'EINVAL') throw error;
        this.isRefused = true;
        return false;
      } finally {
        this.free?.push(buffer);
      }
    });
  }
}

/** The system wants memory that begins at a page, and WebAssembly's is the only such memory that Node offers. */
function alignedBuffers(): Uint8Array[] {
  const pages = (AT_ONCE * CHUNK_BYTES) / WASM_PAGE_BYTES;
  const { buffer } = new WebAssembly.Memory({ initial: pages, maximum: pages });
  return Array.from({ length: AT_ONCE }, (_, index) => new Uint8Array(buffer, index * CHUNK_BYTES, CHUNK_BYTES));
}
