/**
 * Looking here and there into a file, with a bound on how often and how much: what a damaged or hostile file points to can
 * make nobody read for ever.
 */
import type { FileHandle } from 'node:fs/promises';

export interface Window {
  /** Throws past the end of the file and past the bounds. */
  read(offset: number, length: number): Promise<Buffer>;
}

const READS_MAX = 2000;
const BYTES_MAX = 4 * 1024 * 1024;

export function windowOf(handle: Pick<FileHandle, 'read'>): Window {
  let reads = 0;
  let bytes = 0;
  return {
    async read(offset, length) {
      reads += 1;
      bytes += length;
      if (reads > READS_MAX || bytes > BYTES_MAX || !Number.isSafeInteger(offset) || offset < 0 || length < 0) {
        throw new Error('nothing more is read of this file');
      }
      const buffer = Buffer.alloc(length);
      const { bytesRead } = await handle.read(buffer, 0, length, offset);
      if (bytesRead < length) throw new Error('the file ends before');
      return buffer;
    },
  };
}

/** The same over bytes that are here already. */
export function windowOver(bytes: Buffer): Window {
  return windowOf({
    async read(buffer: Buffer, offset: number, length: number, position: number) {
      return { buffer, bytesRead: bytes.copy(buffer, offset, position, position + length) };
    },
  } as Pick<FileHandle, 'read'>);
}
