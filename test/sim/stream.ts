/** One end of a simulated stream, with ordered delivery, backpressure, half-close and reset. */
import { P2P_STREAM_WRITE_BUFFER_BYTES_MAX, type P2pByteStream } from '../../protocol/runtime/p2p/host.js';
import { peerStreamErrors } from '../../protocol/runtime/p2p/muxed-stream.js';

/** A frame between the two ends of a stream: data, window update, end of stream or reset. */
export type SimStreamFrame = { bytes: Uint8Array } | { taken: number } | 'end' | { reset: string };

export class SimStream implements P2pByteStream {
  private queue: Uint8Array[] = [];
  /** Number of bytes consumed by the reader but not yet acknowledged to the sender. */
  private consumedBytes = 0;
  /** Number of bytes sent but not yet acknowledged by the remote reader. */
  private unacknowledgedBytes = 0;
  private remoteEnded = false;
  private ended = false;
  private failure: Error | undefined;
  private isOver = false;
  private reading = false;
  private discarding = false;
  private waiting: (() => void)[] = [];

  constructor(
    readonly remotePeer: string,
    readonly protocol: string,
    private readonly send: (frame: SimStreamFrame) => void,
    private readonly onClosed: () => void,
  ) {}

  get closed(): boolean {
    return this.isOver;
  }

  hear(frame: SimStreamFrame): void {
    if (this.isOver) return;
    if (frame === 'end') this.remoteEnded = true;
    else if ('reset' in frame) this.fail(new Error(frame.reset));
    else if ('taken' in frame) this.unacknowledgedBytes -= frame.taken;
    else if (this.discarding) this.consume(frame.bytes);
    else this.queue.push(frame.bytes);
    this.closeWhenDone();
    this.wake();
  }

  async *source(): AsyncGenerator<Uint8Array> {
    if (this.reading) throw new Error('a stream can have only one reader at a time');
    this.reading = true;
    let finished = false;
    try {
      for (;;) {
        const next = this.queue.shift();
        if (next !== undefined) {
          this.consume(next);
          yield next;
          continue;
        }
        if (this.failure !== undefined) {
          finished = true;
          throw this.error(this.failure.message, this.failure);
        }
        if (this.remoteEnded) {
          finished = true;
          return;
        }
        await this.change();
      }
    } finally {
      this.reading = false;
      if (!finished) this.abort(new Error('the reader stopped before the end'));
    }
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.assertWritable();
    this.unacknowledgedBytes += bytes.length;
    this.send({ bytes });
    while (this.unacknowledgedBytes > P2P_STREAM_WRITE_BUFFER_BYTES_MAX) {
      await this.change();
      this.assertWritable();
    }
  }

  async closeWrite(): Promise<void> {
    if (this.failure !== undefined) throw this.error(this.failure.message, this.failure);
    if (this.ended || this.isOver) return;
    this.ended = true;
    this.send('end');
    this.closeWhenDone();
  }

  abort(error: Error): void {
    if (this.isOver) return;
    this.send({ reset: 'the stream was reset' });
    this.fail(error);
  }

  /** Fails the stream locally, after a lost connection or a reset. */
  fail(error: Error): void {
    if (this.isOver) return;
    this.failure = error;
    this.queue = [];
    this.close();
  }

  /** Discards incoming data after the handler has returned, so that the remote end can finish writing. */
  async discardRest(): Promise<void> {
    this.discarding = true;
    for (const bytes of this.queue.splice(0)) this.consume(bytes);
    while (!this.isOver && !this.remoteEnded) await this.change();
  }

  /** Counts consumed bytes and, like yamux, sends a window update when half of the window is used. */
  private consume(bytes: Uint8Array): void {
    this.consumedBytes += bytes.length;
    if (this.isOver || this.consumedBytes < P2P_STREAM_WRITE_BUFFER_BYTES_MAX / 2) return;
    this.send({ taken: this.consumedBytes });
    this.consumedBytes = 0;
  }

  /** Closes the stream once both ends have finished writing. As in libp2p, buffered data remains readable. */
  private closeWhenDone(): void {
    if (this.ended && this.remoteEnded && !this.isOver) this.close();
  }

  private close(): void {
    this.isOver = true;
    this.wake();
    this.onClosed();
  }

  private assertWritable(): void {
    if (this.failure !== undefined) throw this.error(this.failure.message, this.failure);
    if (this.ended) throw new Error('write after closeWrite');
  }

  private change(): Promise<void> {
    return new Promise((resolve) => this.waiting.push(resolve));
  }

  private wake(): void {
    for (const resolve of this.waiting.splice(0)) resolve();
  }

  private error(reason: string, cause?: unknown) {
    return peerStreamErrors('closed', { protocol: this.protocol, peer: this.remotePeer, reason }, { cause });
  }
}
