/**
 * Stream I/O with backpressure: `it-pipe` sources and sinks, and varint length-prefixed frames that can be mixed with
 * raw bytes.
 */
import { asError } from '../runtime/errors.js';
import type { P2pByteStream } from '../runtime/p2p/host.js';
import { wireErrors } from './errors.js';

/** Number of buffered chunks above which further input is coalesced. */
const PARTS_MAX = 256;
/** Size of the buffers into which small chunks are coalesced. */
const GATHERED_BYTES = 64 * 1024;
const EMPTY = new Uint8Array();

/**
 * Returns an it-pipe sink that writes to the stream and then half-closes it, unless `end` is false. An error aborts the
 * stream.
 */
export function toStreamSink(
  stream: P2pByteStream,
  options: { end?: boolean } = {},
): (source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>) => Promise<void> {
  return async (source) => {
    try {
      for await (const bytes of source) await stream.write(bytes);
      if (options.end !== false) await stream.closeWrite();
    } catch (error) {
      stream.abort(asError(error));
      throw error;
    }
  };
}

/** Aborts the stream when the signal aborts. Returns a function that removes the listener. */
export function abortStreamOnSignal(stream: P2pByteStream, signal: AbortSignal | undefined): () => void {
  if (signal === undefined) return () => {};
  const onAbort = () => stream.abort(asError(signal.reason));
  if (signal.aborted) onAbort();
  signal.addEventListener('abort', onAbort, { once: true });
  return () => signal.removeEventListener('abort', onAbort);
}

/** Prefixes a body with its varint length, in one buffer so that a small message needs one packet. */
export function encodeFrame(body: Uint8Array): Uint8Array {
  const head: number[] = [];
  let length = body.byteLength;
  while (length >= 0x80) {
    head.push((length % 0x80) + 0x80);
    length = Math.floor(length / 0x80);
  }
  head.push(length);
  const frame = new Uint8Array(head.length + body.byteLength);
  frame.set(head);
  frame.set(body, head.length);
  return frame;
}

export function writeFrame(stream: P2pByteStream, body: Uint8Array): Promise<void> {
  return stream.write(encodeFrame(body));
}

/** Reads any mix of length-prefixed frames and raw bytes from a stream. Calls must not overlap. */
export class FrameReader {
  private readonly source: AsyncGenerator<Uint8Array>;
  private readonly protocol: string;
  private readonly from: Pick<P2pByteStream, 'giveBack'>;
  /** Received chunks that have not been read yet, oldest first. */
  private chunks: Uint8Array[] = [];
  /** The unused end of the current coalescing buffer, if the last chunk is in one. */
  private spare: Uint8Array = EMPTY;
  private held = 0;
  private ended = false;

  /** Bytes received and not yet read. */
  get buffered(): number {
    return this.held;
  }

  constructor(stream: P2pByteStream) {
    this.source = stream.source();
    this.protocol = stream.protocol;
    this.from = stream;
  }

  /** Returns buffers to the stream for reuse. Call at most once per buffer, when it is no longer referenced. */
  giveBack(parts: readonly Uint8Array[]): void {
    for (const part of parts) this.from.giveBack?.(part);
  }

  /**
   * Reads the next frame. Returns undefined if the stream ends cleanly between frames. A function as the limit is asked
   * when the frame begins.
   * @throws `wire/too-large` (before reading the body), `wire/truncated`, `wire/malformed`
   */
  async readFrame(limit: number | (() => number)): Promise<Uint8Array | undefined> {
    let length = 0;
    let scale = 1;
    for (let read = 0; ; read++) {
      if (this.held === 0 && !(await this.pull())) {
        if (read === 0) return undefined;
        throw wireErrors('truncated', { protocol: this.protocol, bytes: read, expected: read + 1 });
      }
      const head = this.take(1);
      const byte = head[0] as number;
      this.from.giveBack?.(head);
      length += (byte % 0x80) * scale;
      const bytesMax = typeof limit === 'number' ? limit : limit();
      if (length > bytesMax) {
        throw wireErrors('too-large', { protocol: this.protocol, bytes: length, limit: bytesMax });
      }
      if (byte < 0x80) break;
      scale *= 0x80;
      if (read === 7)
        throw wireErrors('malformed', { protocol: this.protocol, reason: 'its length prefix is too long' });
    }
    return this.readExactly(length);
  }

  /** Returns the next frame synchronously if it has 1 to 127 bytes and is fully buffered. Otherwise use `readFrame`. */
  heldFrame(): Uint8Array | undefined {
    const length = this.chunks[0]?.[0];
    if (length === undefined || length === 0 || length >= 0x80 || length >= this.held) return undefined;
    this.giveBack([this.take(1)]);
    return this.take(length);
  }

  /**
   * Reads exactly the given number of bytes.
   * @throws `wire/truncated` if the stream ends first
   */
  async readExactly(bytes: number): Promise<Uint8Array> {
    while (this.held < bytes) {
      if (!(await this.pull())) {
        throw wireErrors('truncated', { protocol: this.protocol, bytes: this.held, expected: bytes });
      }
    }
    return this.take(bytes);
  }

  /** Like `readExactly`, but returns the received chunks without copying them. */
  async readParts(bytes: number): Promise<Uint8Array[]> {
    while (this.held < bytes) {
      if (!(await this.pull())) {
        throw wireErrors('truncated', { protocol: this.protocol, bytes: this.held, expected: bytes });
      }
    }
    if (this.chunks.length > PARTS_MAX) return [this.take(bytes)];
    const parts: Uint8Array[] = [];
    for (let left = bytes; left > 0;) {
      const part = this.take(Math.min(left, (this.chunks[0] as Uint8Array).byteLength));
      parts.push(part);
      left -= part.byteLength;
    }
    return parts;
  }

  /**
   * Yields the next `bytes` bytes as they arrive, without buffering them all.
   * @throws `wire/truncated`
   */
  async *stream(bytes: number): AsyncGenerator<Uint8Array> {
    let left = bytes;
    while (left > 0) {
      if (this.held === 0 && !(await this.pull())) {
        throw wireErrors('truncated', { protocol: this.protocol, bytes: bytes - left, expected: bytes });
      }
      const first = this.chunks[0] as Uint8Array;
      const chunk = this.take(Math.min(left, first.byteLength));
      left -= chunk.byteLength;
      yield chunk;
    }
  }

  /** Yields all remaining data until the stream ends. */
  async *rest(): AsyncGenerator<Uint8Array> {
    while (this.held > 0 || (await this.pull())) yield this.take((this.chunks[0] as Uint8Array).byteLength);
  }

  private async pull(): Promise<boolean> {
    while (!this.ended) {
      const next = await this.source.next();
      if (next.done) {
        this.ended = true;
      } else if (next.value.byteLength > 0) {
        this.held += next.value.byteLength;
        if (this.chunks.length < PARTS_MAX) {
          this.chunks.push(next.value);
          this.spare = EMPTY;
        } else this.gather(next.value);
        return true;
      }
    }
    return false;
  }

  /** Coalesces a chunk into a larger buffer, so that tiny packets cannot cause excessive overhead. */
  private gather(bytes: Uint8Array): void {
    for (let left = bytes; left.byteLength > 0;) {
      if (this.spare.byteLength === 0) {
        this.spare = new Uint8Array(GATHERED_BYTES);
        this.chunks.push(this.spare.subarray(0, 0));
      }
      const part = left.subarray(0, this.spare.byteLength);
      const { buffer, byteOffset, byteLength } = this.chunks.pop() as Uint8Array;
      this.spare.set(part);
      this.chunks.push(new Uint8Array(buffer, byteOffset, byteLength + part.byteLength));
      this.spare = this.spare.subarray(part.byteLength);
      left = left.subarray(part.byteLength);
    }
  }

  private take(bytes: number): Uint8Array {
    this.held -= bytes;
    const first = this.chunks[0];
    if (first !== undefined && first.byteLength > bytes) {
      this.chunks[0] = first.subarray(bytes);
      return first.subarray(0, bytes);
    }
    if (first !== undefined && first.byteLength === bytes) {
      this.chunks.shift();
      return first;
    }
    const all = new Uint8Array(bytes);
    let filled = 0;
    while (filled < bytes) {
      const chunk = this.chunks[0] as Uint8Array;
      const part = chunk.subarray(0, bytes - filled);
      all.set(part, filled);
      this.from.giveBack?.(part);
      filled += part.byteLength;
      if (part.byteLength === chunk.byteLength) this.chunks.shift();
      else this.chunks[0] = chunk.subarray(part.byteLength);
    }
    return all;
  }
}
