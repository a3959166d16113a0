/**
 * Adapts a fast channel's TLS socket to `ByteStream`. TLS delivers 16 KiB records, which are collected in 1 MiB
 * buffers, and the reader is woken once per event loop turn. A buffer and wake-up per record would cost more than
 * decryption.
 * A buffer is reused only after all of it has been returned through `giveBack`, so readers may safely retain data.
 */
import type { Socket } from 'node:net';
import { yieldToEventLoop } from '../clock.js';
import { isDomainError } from '../errors.js';
import { Listeners } from '../waiting/listeners.js';
import type { FastChannelCounters, FastChannelStream } from './host.js';
import { peerStreamErrors } from './muxed-stream.js';

const SLAB_BYTES = 1024 * 1024;
const SPARE_SLABS_MAX = 8;
/** The socket is paused while this many bytes are waiting for the reader. */
const QUEUE_BYTES_HIGH = 2 * SLAB_BYTES;

export class TlsChannelStream implements FastChannelStream {
  readonly remotePeer: string;
  readonly protocol: string;
  readonly copiesWrites = true;
  readonly ended: Promise<Error | undefined>;
  /** The socket's `onread` option, which makes it decrypt directly into this stream's buffers. */
  readonly onread = {
    buffer: (): Uint8Array => this.slab.subarray(this.filled),
    callback: (length: number): boolean => {
      this.arrived(length);
      return true;
    },
  };
  private readonly socket: Socket;
  private readonly counts: FastChannelCounters['bytes'];
  private slab: Uint8Array = Buffer.allocUnsafeSlow(SLAB_BYTES);
  /**
   * Offset in `slab` up to which data has been queued. The bytes from there to `filled` are received but not yet
   * queued.
   */
  private handed = 0;
  private filled = 0;
  private readonly givenBack = new WeakMap<ArrayBufferLike, number>([[this.slab.buffer, 0]]);
  private readonly spare: Uint8Array[] = [];
  private readonly queue: Uint8Array[] = [];
  private waiting = 0;
  private isWaking = false;
  private isReading = false;
  private hasRemoteEnded = false;
  private isClosed = false;
  private failure: Error | undefined;
  private closing: Promise<void> | undefined;
  private readonly changes = new Listeners();

  constructor(
    createSocket: (stream: TlsChannelStream) => Socket,
    options: { peer: string; protocol: string; counts: FastChannelCounters['bytes'] },
  ) {
    this.remotePeer = options.peer;
    this.protocol = options.protocol;
    this.counts = options.counts;
    const socket = createSocket(this);
    this.socket = socket;
    socket.on('error', (cause) => this.abort(this.error(cause.message.trim(), cause)));
    socket.once('end', () => {
      this.hasRemoteEnded = true;
      this.changes.tell();
    });
    this.ended = new Promise((resolve) => {
      socket.once('close', () => {
        if (!this.hasRemoteEnded) this.failure ??= this.error('the connection was lost');
        this.isClosed = true;
        this.changes.tell();
        resolve(this.failure);
      });
    });
  }

  get closed(): boolean {
    return this.isClosed;
  }

  /** Copies in data from a socket that does not support `onread`. */
  take(bytes: Uint8Array): void {
    for (let start = 0; start < bytes.length;) {
      const part = bytes.subarray(start, start + SLAB_BYTES - this.filled);
      this.slab.set(part, this.filled);
      start += part.length;
      this.arrived(part.length);
    }
  }

  async *source(): AsyncGenerator<Uint8Array> {
    if (this.isReading) throw new Error('a stream can have only one reader at a time');
    this.isReading = true;
    let isFinished = false;
    try {
      while (this.failure === undefined) {
        if (this.queue.length === 0) this.enqueueReceived();
        const bytes = this.queue.shift();
        if (bytes !== undefined) {
          this.waiting -= bytes.length;
          if (this.waiting < QUEUE_BYTES_HIGH && this.socket.isPaused()) this.socket.resume();
          yield bytes;
        } else if (this.hasRemoteEnded) {
          isFinished = true;
          return;
        } else await this.changes.next();
      }
      throw this.toStreamError(this.failure);
    } finally {
      this.isReading = false;
      if (!isFinished) this.abort(new Error('the reader stopped before the end'));
    }
  }

  giveBack({ buffer, length }: Uint8Array): void {
    const before = this.givenBack.get(buffer);
    if (before === undefined) return;
    const isFree = before + length === SLAB_BYTES;
    this.givenBack.set(buffer, isFree ? 0 : before + length);
    if (isFree && this.spare.length < SPARE_SLABS_MAX) this.spare.push(Buffer.from(buffer));
  }

  write(bytes: Uint8Array): Promise<void> {
    if (this.closing !== undefined) return Promise.reject(new Error('write after closeWrite'));
    this.counts.sent += bytes.length;
    return this.flushed((done) => this.socket.write(bytes, done));
  }

  closeWrite(): Promise<void> {
    this.closing ??= this.flushed((done) => this.socket.end(done));
    return this.closing;
  }

  abort(error: Error): void {
    if (this.isClosed) return;
    this.failure ??= error;
    this.isClosed = true;
    this.socket.destroy();
    this.changes.tell();
  }

  /** Awaits a write callback or the stream's close, since a socket destroyed during a write may never call back. */
  private flushed(start: (done: (error?: Error | null) => void) => void): Promise<void> {
    return new Promise((resolve, reject) => {
      const fail = (cause?: Error) =>
        reject(this.toStreamError(this.failure ?? cause ?? new Error('the connection was lost')));
      if (this.isClosed) return fail();
      const release = this.changes.add(() => {
        if (!this.isClosed) return;
        release();
        fail();
      });
      start((error) => {
        release();
        if (error) fail(error);
        else resolve();
      });
    });
  }

  private arrived(length: number): void {
    this.filled += length;
    this.waiting += length;
    this.counts.received += length;
    if (this.filled === SLAB_BYTES) {
      this.enqueueReceived();
      this.slab = this.spare.pop() ?? Buffer.allocUnsafeSlow(SLAB_BYTES);
      this.givenBack.set(this.slab.buffer, 0);
      this.handed = 0;
      this.filled = 0;
    }
    if (this.waiting >= QUEUE_BYTES_HIGH) this.socket.pause();
    if (this.isWaking) return;
    this.isWaking = true;
    void yieldToEventLoop().then(() => {
      this.isWaking = false;
      this.changes.tell();
    });
  }

  private enqueueReceived(): void {
    if (this.filled > this.handed) this.queue.push(this.slab.subarray(this.handed, this.filled));
    this.handed = this.filled;
  }

  private toStreamError(failure: Error): Error {
    return isDomainError(failure, 'stream/closed') ? failure : this.error(failure.message, failure);
  }

  private error(reason: string, cause?: unknown): Error {
    return peerStreamErrors('closed', { protocol: this.protocol, peer: this.remotePeer, reason }, { cause });
  }
}
