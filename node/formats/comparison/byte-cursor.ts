/** Reads a stream of bytes through a window that can look ahead of the current position and behind it. */

/** Number of consumed bytes that stay available, enough for a header line with a long command. */
const BEHIND_BYTES = 16 * 1024;

export class ByteCursor {
  private readonly chunks: AsyncIterator<Uint8Array>;
  private buffer: Buffer = Buffer.alloc(0);
  private at = 0;

  constructor(source: AsyncIterable<Uint8Array>) {
    this.chunks = source[Symbol.asyncIterator]();
  }

  /** The most recently consumed bytes. */
  get behind(): Buffer {
    return this.buffer.subarray(Math.max(0, this.at - BEHIND_BYTES), this.at);
  }

  /** Returns at least the next `length` bytes without consuming them, or fewer at the end of the stream. */
  async peek(length = 1): Promise<Buffer> {
    while (this.buffer.length - this.at < length) {
      const next = await this.chunks.next();
      if (next.done) break;
      const kept = this.behind.length;
      this.buffer = Buffer.concat([this.buffer.subarray(this.at - kept), next.value]);
      this.at = kept;
    }
    return this.buffer.subarray(this.at);
  }

  /** Consumes bytes that `peek` has returned. */
  skip(length: number): void {
    this.at += length;
  }

  /** Consumes and returns the next `length` bytes, or fewer at the end of the stream. */
  async take(length: number): Promise<Buffer> {
    const bytes = (await this.peek(length)).subarray(0, length);
    this.skip(bytes.length);
    return bytes;
  }

  /** Consumes up to `length` bytes piece by piece. */
  async *stream(length = Number.POSITIVE_INFINITY): AsyncGenerator<Buffer> {
    for (let left = length; left > 0;) {
      const bytes = await this.take(Math.min(left, (await this.peek()).length));
      if (bytes.length === 0) return;
      left -= bytes.length;
      yield bytes;
    }
  }

  async close(): Promise<void> {
    await this.chunks.return?.();
  }
}
