/**
 * Decompresses a bzip2 file block by block (at most 900 KB each, before run-length expansion), yielding to the event
 * loop between blocks. Supports concatenated streams, which parallel compressors write.
 */
import { open } from 'node:fs/promises';
import type { Input } from 'seek-bzip';
import { UnreadableArchiveError } from './unreadable-archive-error.js';

/** Size of the input buffer. It exceeds the largest possible block: 900,050 symbols of 20 bits, plus tables. */
const WINDOW_BYTES = 2.5 * 1024 * 1024;
const CHUNK_BYTES = 256 * 1024;
/** Length of a stream's trailer: the end marker, the checksum, and up to 7 padding bits. */
const END_BYTES = 11;
/** Limits the streams and blocks in a preview, since each takes time even if it is empty. */
const START_STEPS_MAX = 32;
const END_MARK = 0x177245385090n;

/**
 * Streams the decompressed content of a bzip2 file.
 * @throws `UnreadableArchiveError`
 */
export async function* bunzip(file: string): AsyncGenerator<Buffer> {
  // Load the decoder lazily, because few uploads use bzip2.
  const { default: Bunzip } = await import('seek-bzip');
  const handle = await open(file, 'r');
  try {
    const input = new Window(handle);
    const output = new Chunks();
    await input.fill();
    while (input.startsStream()) {
      const stream = new Bunzip(input, output);
      while (stream._init_block()) {
        stream._read_bunzip();
        yield* output.take();
        await input.fill();
      }
      if (stream.reader.read(32) >>> 0 !== stream.streamCRC) throw UnreadableArchiveError.damaged('bzip2');
      await input.fill();
    }
  } catch (error) {
    // The decoder reports corrupt data as a `TypeError`.
    if (error instanceof TypeError) throw UnreadableArchiveError.damaged('bzip2', { cause: error });
    throw error;
  } finally {
    await handle.close();
  }
}

/**
 * Decompresses the start of bzip2 data into `output`, which stops the decoder by throwing.
 * @returns Whether the data ended within `START_STEPS_MAX` streams and blocks
 * @throws `UnreadableArchiveError`
 */
export async function bunzipStart(bytes: Buffer, output: { writeByte(byte: number): void }): Promise<boolean> {
  const { default: Bunzip } = await import('seek-bzip');
  let position = 0;
  const input = new Window({
    async read(target, offset) {
      const bytesRead = bytes.copy(target, offset, position);
      position += bytesRead;
      return { bytesRead };
    },
  });
  await input.fill();
  try {
    for (let steps = 0; input.startsStream(); steps++) {
      if (steps >= START_STEPS_MAX) return false;
      const stream = new Bunzip(input, output);
      while (stream._init_block()) {
        stream._read_bunzip();
        if (++steps >= START_STEPS_MAX) return false;
      }
      stream.reader.read(32);
    }
    return true;
  } catch (error) {
    if (error instanceof TypeError) throw UnreadableArchiveError.damaged('bzip2', { cause: error });
    throw error;
  }
}

/** Whether the file ends with a bzip2 end-of-stream marker. Nothing is decompressed. */
export async function hasBzip2EndMarker(file: string): Promise<boolean> {
  const handle = await open(file, 'r');
  try {
    const { size } = await handle.stat();
    const end = Buffer.alloc(END_BYTES);
    const { bytesRead } = await handle.read(end, 0, END_BYTES, Math.max(0, size - END_BYTES));
    if (bytesRead < END_BYTES) return false;
    const bits = BigInt(`0x${end.toString('hex')}`);
    return [0n, 1n, 2n, 3n, 4n, 5n, 6n, 7n].some((fill) => ((bits >> (fill + 32n)) & 0xffffffffffffn) === END_MARK);
  } finally {
    await handle.close();
  }
}

interface ByteSource {
  read(target: Buffer, offset: number, length: number, position: null): Promise<{ bytesRead: number }>;
}

/** A sliding input buffer from which the decoder reads the file. */
class Window implements Input {
  private readonly bytes = Buffer.allocUnsafe(WINDOW_BYTES);
  private at = 0;
  private end = 0;

  constructor(private readonly handle: ByteSource) {}

  async fill(): Promise<void> {
    this.bytes.copyWithin(0, this.at, this.end);
    this.end -= this.at;
    this.at = 0;
    for (;;) {
      const { bytesRead } = await this.handle.read(this.bytes, this.end, this.bytes.length - this.end, null);
      this.end += bytesRead;
      if (bytesRead === 0 || this.end === this.bytes.length) return;
    }
  }

  /** Whether another bzip2 stream starts at the current position. Other trailing data is ignored, as `bzip2` does. */
  startsStream(): boolean {
    return this.bytes.toString('latin1', this.at, Math.min(this.at + 3, this.end)) === 'BZh';
  }

  readByte(): number {
    if (this.at >= this.end) throw UnreadableArchiveError.cutOff('bzip2');
    return this.bytes[this.at++] as number;
  }

  read(target: Uint8Array, offset: number, length: number): number {
    for (let i = 0; i < length; i++) target[offset + i] = this.readByte();
    return length;
  }
}

class Chunks {
  private full: Buffer[] = [];
  private current = Buffer.allocUnsafe(CHUNK_BYTES);
  private length = 0;

  writeByte(byte: number): void {
    this.current[this.length++] = byte;
    if (this.length < CHUNK_BYTES) return;
    this.full.push(this.current);
    this.current = Buffer.allocUnsafe(CHUNK_BYTES);
    this.length = 0;
  }

  take(): Buffer[] {
    const taken = this.full;
    if (this.length > 0) taken.push(this.current.subarray(0, this.length));
    this.full = [];
    this.current = Buffer.allocUnsafe(CHUNK_BYTES);
    this.length = 0;
    return taken;
  }
}
