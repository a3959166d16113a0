/**
 * Adapts a libp2p stream to `P2pByteStream`, with backpressure in both directions and reliable end detection. libp2p's
 * helpers are unsuitable: iteration never pauses the sender, and a broken connection looks like a clean end.
 */
import { defineErrors } from '../errors.js';
import { Listeners } from '../waiting/listeners.js';
import { P2P_STREAM_WRITE_BUFFER_BYTES_MAX, type P2pByteStream } from './host.js';

export const peerStreamErrors = defineErrors('stream', {
  closed: {
    kind: 'unavailable',
    say: 'The {protocol} stream with {peer} closed unexpectedly: {reason}.',
    mend: 'The operation is retried automatically if that is safe.',
  },
});

type StreamEvent = 'message' | 'drain' | 'idle' | 'close' | 'end' | 'remoteCloseWrite';

/** The subset of libp2p's stream that this adapter uses. */
export interface RawLibp2pStream {
  readonly protocol: string;
  readonly status: string;
  readonly readStatus: string;
  readonly writeStatus: string;
  readonly remoteWriteStatus: string;
  readonly readBufferLength: number;
  readonly writeBufferLength: number;
  send(data: Uint8Array): boolean;
  close(): Promise<void>;
  abort(error: Error): void;
  pause(): void;
  resume(): void;
  addEventListener(type: StreamEvent, listener: (event: Event) => void): void;
  removeEventListener(type: StreamEvent, listener: (event: Event) => void): void;
}

/** The sender is paused while more than this many bytes are waiting for the reader. */
const QUEUE_BYTES_HIGH = 256 * 1024;

export class MuxedStream implements P2pByteStream {
  readonly remotePeer: string;
  readonly protocol: string;
  private queue: Uint8Array[] = [];
  private queued = 0;
  private resuming = false;
  private remoteEnded: boolean;
  private failure: Error | undefined;
  private isClosed = false;
  private reading = false;
  private closing: Promise<void> | undefined;
  private discarding = false;
  /** Wakes the reader and writers when the stream's state changes. */
  private readonly changes = new Listeners();

  constructor(
    private readonly stream: RawLibp2pStream,
    options: { peer: string; onClosed: (stream: MuxedStream) => void },
  ) {
    this.remotePeer = options.peer;
    this.protocol = stream.protocol;
    this.remoteEnded = stream.status === 'open' && stream.remoteWriteStatus === 'closed';
    const onMessage = (event: Event) =>
      this.onData((event as Event & { data: Uint8Array | Iterable<Uint8Array> }).data);
    const onRemoteCloseWrite = () => {
      this.remoteEnded = true;
      this.changes.tell();
    };
    const onEnd = () => this.changes.tell();
    const onDrain = () => this.changes.tell();
    const onClose = (event: Event) => {
      this.failure ??= (event as Event & { error?: Error }).error;
      this.isClosed = true;
      // Keep the message listener, so that data received before a clean close is still delivered.
      for (const type of ['drain', 'idle'] as const) stream.removeEventListener(type, onDrain);
      stream.removeEventListener('close', onClose);
      this.changes.tell();
      options.onClosed(this);
    };
    stream.addEventListener('remoteCloseWrite', onRemoteCloseWrite);
    stream.addEventListener('end', onEnd);
    stream.addEventListener('drain', onDrain);
    stream.addEventListener('idle', onDrain);
    stream.addEventListener('close', onClose);
    stream.addEventListener('message', onMessage);
    if (stream.status !== 'open') {
      this.isClosed = true;
      this.failure ??= this.error('it was closed before it could be used');
    }
  }

  get closed(): boolean {
    return this.isClosed;
  }

  async *source(): AsyncGenerator<Uint8Array> {
    if (this.reading) throw new Error('a stream can have only one reader at a time');
    this.reading = true;
    let finished = false;
    try {
      while (true) {
        if (this.queue.length > 0) {
          const chunks = this.queue;
          this.queue = [];
          this.queued = 0;
          yield* chunks;
          continue;
        }
        if (this.failure !== undefined) {
          finished = true;
          throw this.error(this.failure.message, this.failure);
        }
        if (this.stream.readStatus === 'paused') {
          this.resume();
          continue;
        }
        if (this.remoteEnded && this.stream.readBufferLength === 0) {
          finished = true;
          return;
        }
        if (this.isClosed) {
          finished = true;
          throw this.error('the connection was lost');
        }
        await this.changes.next();
      }
    } finally {
      this.reading = false;
      if (!finished) this.abort(new Error('the reader stopped before the end'));
    }
  }

  async write(bytes: Uint8Array): Promise<void> {
    this.assertWritable();
    try {
      this.stream.send(bytes);
    } catch (cause) {
      throw this.error((cause as Error).message, cause);
    }
    // Recheck the buffer after every event, since an event does not mean that it has drained.
    while (this.stream.writeBufferLength > P2P_STREAM_WRITE_BUFFER_BYTES_MAX) {
      this.assertWritable();
      await this.changes.next();
    }
    if (this.failure !== undefined) throw this.error(this.failure.message, this.failure);
  }

  closeWrite(): Promise<void> {
    this.closing ??= this.stream.close().catch((cause: unknown) => {
      // libp2p rejects with the close event itself, not with an error.
      const reason = cause instanceof Error ? cause.message : (this.failure?.message ?? 'the connection was lost');
      throw this.error(reason, cause);
    });
    return this.closing;
  }

  abort(error: Error): void {
    if (this.isClosed) return;
    this.failure ??= error;
    this.stream.abort(error);
    this.isClosed = true;
    this.changes.tell();
  }

  /** Discards the remaining input, so that the peer can finish and both sides release the stream. */
  async discardRest(): Promise<void> {
    this.discarding = true;
    this.queue = [];
    this.queued = 0;
    if (this.stream.readStatus === 'paused') this.resume();
    while (!this.isClosed && !(this.remoteEnded && this.stream.readBufferLength === 0)) {
      await this.changes.next();
    }
  }

  private onData(data: Uint8Array | Iterable<Uint8Array>): void {
    if (this.discarding) return;
    for (const chunk of data instanceof Uint8Array ? [data] : data) {
      this.queue.push(chunk);
      this.queued += chunk.byteLength;
    }
    // While libp2p's `resume()` delivers its buffered data, leave pausing to this class's `resume`.
    if (this.queued > QUEUE_BYTES_HIGH && !this.resuming) this.pause();
    this.changes.tell();
  }

  private pause(): void {
    if (this.stream.readStatus === 'readable') this.stream.pause();
  }

  private resume(): void {
    this.resuming = true;
    try {
      this.stream.resume();
    } finally {
      this.resuming = false;
    }
    if (this.queued > QUEUE_BYTES_HIGH) this.pause();
  }

  private assertWritable(): void {
    if (this.failure !== undefined) throw this.error(this.failure.message, this.failure);
    if (this.isClosed) throw this.error('the connection was lost');
    if (this.closing !== undefined) throw new Error('write after closeWrite');
  }

  private error(reason: string, cause?: unknown) {
    return peerStreamErrors('closed', { protocol: this.protocol, peer: this.remotePeer, reason }, { cause });
  }
}
