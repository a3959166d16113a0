/** One end of a stream of the simulated network: ordered, with backpressure, and with an honest end. */
import { type ByteStream, STREAM_BUFFER_BYTES_MAX } from '../../protocol/runtime/p2p/host.js';
import { streamErrors } from '../../protocol/runtime/p2p/muxed-stream.js';

/** What one end says to the other, in order. */
export type Word = { bytes: Uint8Array } | { taken: number } | 'end' | { reset: string };

export class SimStream implements ByteStream {
  private queue: Uint8Array[] = [];
  /** Bytes that the reader took, and the other side has not been told of. */
  private taken = 0;
  /** Sent, and not taken by the other side's reader. */
  private ahead = 0;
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
    private readonly say: (word: Word) => void,
    private readonly onClosed: () => void,
  ) {}

  get closed(): boolean {
    return this.isOver;
  }

  hear(word: Word): void {
    if (this.isOver) return;
    if (word === 'end') this.remoteEnded = true;
    else if ('reset' in word) this.fail(new Error(word.reset));
    else if ('taken' in word) this.ahead -= word.taken;
    else if (this.discarding) this.take(word.bytes);
    else this.queue.push(word.bytes);
    this.closeWhenDone();
    this.wake();
  }

  async *source(): AsyncGenerator<Uint8Array> {
    if (this.reading) throw new Error('a stream has one reader at a time');
    this.reading = true;
    let finished = false;
    try {
      for (;;) {
        const next = this.queue.shift();
        if (next !== undefined) {
          this.take(next);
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
    this.ahead += bytes.length;
    this.say({ bytes });
    while (this.ahead > STREAM_BUFFER_BYTES_MAX) {
      await this.change();
      this.assertWritable();
    }
  }

  async closeWrite(): Promise<void> {
    if (this.failure !== undefined) throw this.error(this.failure.message, this.failure);
    if (this.ended || this.isOver) return;
    this.ended = true;
    this.say('end');
    this.closeWhenDone();
  }

  abort(error: Error): void {
    if (this.isOver) return;
    this.say({ reset: 'the stream was reset' });
    this.fail(error);
  }

  /** The connection is gone, or the other end. */
  fail(error: Error): void {
    if (this.isOver) return;
    this.failure = error;
    this.queue = [];
    this.close();
  }

  /** For a handler that is done: the remote may finish. */
  async discardRest(): Promise<void> {
    this.discarding = true;
    for (const bytes of this.queue.splice(0)) this.take(bytes);
    while (!this.isOver && !this.remoteEnded) await this.change();
  }

  /** As yamux does, the window is opened again when half of it is used. */
  private take(bytes: Uint8Array): void {
    this.taken += bytes.length;
    if (this.isOver || this.taken < STREAM_BUFFER_BYTES_MAX / 2) return;
    this.say({ taken: this.taken });
    this.taken = 0;
  }

  /** As with libp2p, what came before a proper end can still be read after it. */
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
    return streamErrors('closed', { protocol: this.protocol, peer: this.remotePeer, reason }, { cause });
  }
}
