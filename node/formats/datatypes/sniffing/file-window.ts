/**
 * Random access to a file with limits on the number and total size of reads, so that corrupt or malicious offsets
 * cannot cause endless reading.
 */
import type { FileHandle } from 'node:fs/promises';

export interface LimitedFileReader {
  /** Reads exactly `length` bytes. Throws at the end of the file or when a limit is exceeded. */
  read(offset: number, length: number): Promise<Buffer>;
}

const READS_MAX = 2000;
const BYTES_MAX = 4 * 1024 * 1024;

export function createLimitedFileReader(handle: Pick<FileHandle, 'read'>): LimitedFileReader {
  let reads = 0;
  let bytes = 0;
  return {
    async read(offset, length) {
      reads += 1;
      bytes += length;
      if (reads > READS_MAX || bytes > BYTES_MAX || !Number.isSafeInteger(offset) || offset < 0 || length < 0) {
        throw new Error('read limit exceeded or invalid offset while sniffing the file');
      }
      const buffer = Buffer.alloc(length);
      const { bytesRead } = await handle.read(buffer, 0, length, offset);
      if (bytesRead < length) throw new Error('unexpected end of file');
      return buffer;
    },
  };
}

/** Creates a limited reader over an in-memory buffer. */
export function createLimitedBufferReader(bytes: Buffer): LimitedFileReader {
  return createLimitedFileReader({
    async read(buffer: Buffer, offset: number, length: number, position: number) {
      return { buffer, bytesRead: bytes.copy(buffer, offset, position, position + length) };
    },
  } as Pick<FileHandle, 'read'>);
}
