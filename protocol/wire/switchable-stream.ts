/**
 * A byte stream that can continue on a second connection without its user noticing. Each direction switches by
 * half-closing the first connection, so the bytes stay in order and need no framing.
 */
import { asError } from '../runtime/errors.js';
import type { P2pByteStream } from '../runtime/p2p/host.js';

export interface SwitchableStreamListener {
  /** Called for the bytes that are read or written before the switch. */
  onTraffic?(bytes: number, direction: 'read' | 'written'): void;
  onAbort?(): void;
}

export class SwitchableStream implements P2pByteStream {
  readonly remotePeer: string;
  readonly protocol: string;
  private second: P2pByteStream | undefined;
  private switching: Promise<unknown> | undefined;
  private lastWrite: Promise<void> = Promise.resolve();
  private isWriteClosed = false;
  private failure: Error | undefined;

  constructor(
    private readonly first: P2pByteStream,
    private readonly listener: SwitchableStreamListener = {},
  ) {
    this.remotePeer = first.remotePeer;
    this.protocol = first.protocol;
  }

  get closed(): boolean {
    return this.failure !== undefined || (this.second ?? this.first).closed;
  }

  /**
   * Continues on the stream that `agreed` resolves to, if any. Until then, the end of the first connection is not taken
   * for the end of the data. Call at most once.
   */
  switchTo(agreed: Promise<P2pByteStream | undefined>): void {
    const fail = (error: unknown) => this.abort(asError(error));
    this.switching = agreed.then((second) => {
      if (second === undefined || this.failure !== undefined) return;
      this.second = second;
      this.lastWrite.then(() => this.first.closeWrite()).catch(fail);
      if (this.isWriteClosed) second.closeWrite().catch(fail);
    }, fail);
  }

  async *source(): AsyncGenerator<Uint8Array> {
    for await (const bytes of this.first.source()) {
      this.listener.onTraffic?.(bytes.length, 'read');
      yield bytes;
    }
    await this.switching;
    if (this.failure !== undefined) throw this.failure;
    if (this.second !== undefined) yield* this.second.source();
  }

  giveBack(bytes: Uint8Array): void {
    this.second?.giveBack?.(bytes);
  }

  write(bytes: Uint8Array): Promise<void> {
    if (this.second !== undefined) return this.second.write(bytes);
    this.listener.onTraffic?.(bytes.length, 'written');
    this.lastWrite = this.first.write(bytes);
    return this.lastWrite;
  }

  closeWrite(): Promise<void> {
    this.isWriteClosed = true;
    return (this.second ?? this.first).closeWrite();
  }

  /** Aborts the first connection. The listener closes the second, on which the peer may still be reading. */
  abort(error: Error): void {
    if (this.failure !== undefined) return;
    this.failure = error;
    this.first.abort(error);
    this.listener.onAbort?.();
  }
}
