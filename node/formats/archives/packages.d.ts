/** Minimal type declarations for packages that ship none. */

declare module 'yauzl' {
  import type { Readable } from 'node:stream';

  export interface Entry {
    fileName: string;
    uncompressedSize: number;
    crc32: number;
    isEncrypted(): boolean;
    canDecodeFileData(): boolean;
  }

  export interface ZipFile {
    entryCount: number;
    eachEntry(): AsyncIterable<Entry>;
    openReadStreamPromise(entry: Entry): Promise<Readable>;
    close(): void;
  }

  export function openPromise(path: string, options?: { autoClose?: boolean }): Promise<ZipFile>;
  export function fromBufferPromise(bytes: Buffer, options?: { autoClose?: boolean }): Promise<ZipFile>;

  export class RandomAccessReader {
    /** Streams the range from `start` to `end` (exclusive). */
    _readStreamForRange: (start: number, end: number) => Readable;
  }
  export function fromRandomAccessReaderPromise(
    reader: RandomAccessReader,
    size: number,
    options?: { autoClose?: boolean },
  ): Promise<ZipFile>;
}

declare module 'tar-stream/headers.js' {
  const codec: {
    /**
     * Decodes a tar header. Returns null for an empty block, and throws on a wrong checksum. A malformed number is NaN
     * or null.
     */
    decode(
      block: Buffer,
      encoding: BufferEncoding,
      allowUnknownFormat: boolean,
    ): { name: string; linkname: string | null; mode: number | null; size: number | null } | null;
    decodeLongPath(body: Buffer): string;
    decodePax(body: Buffer): Record<string, string>;
    /** Encodes a tar header. `name` must be at most 100 ASCII characters. */
    encode(header: {
      name: string;
      size: number;
      type: 'file' | 'pax-header';
      mode: number;
      uid: number;
      gid: number;
      mtime: Date;
    }): Buffer;
    encodePax(records: { name: string; pax: Record<string, string> }): Buffer;
  };
  export default codec;
}

declare module 'seek-bzip' {
  /**
   * The decoder's block-level interface, used because its `decode` blocks the process until the whole input is done.
   */
  export default class Bunzip {
    constructor(input: Input, output: { writeByte(byte: number): void });
    reader: { read(bits: number): number };
    streamCRC: number;
    /** Decodes the next block; false at the end of a stream. */
    _init_block(): boolean;
    /** Writes the decoded block to the output. Throws if its checksum is wrong. */
    _read_bunzip(): void;
  }

  export interface Input {
    readByte(): number;
    read(target: Uint8Array, offset: number, length: number): number;
  }
}
