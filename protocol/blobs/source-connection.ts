/** A fetch's connection to one source, over a libp2p stream or a fast transfer channel. */
import type { Clock } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import type { P2pByteStream, P2pHost } from '../runtime/p2p/host.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import { abortStreamOnSignal, FrameReader } from '../wire/bulk.js';
import { BLOB_STREAM_CLOSE_TIMEOUT_MS, LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../wire/limits.js';
import type { FastTransferChannel } from './fast-channel.js';
import { createBlobProtocolError } from './frames.js';
import { IdleTimeoutStream } from './guarded-stream.js';

export interface BlobSourcePeer {
  peer: string;
  /** Addresses to dial if the peer is not connected. */
  addresses?: readonly string[];
}

export interface BlobSourceDialDeps {
  host: Pick<P2pHost, 'openStream' | 'connect' | 'isConnected'>;
  clock: Clock;
}

export interface BlobSourceConnection {
  peer: string;
  stream: P2pByteStream;
  reader: FrameReader;
}

/** A fast transfer channel that is negotiated in the background while the fetch continues over libp2p. */
export class PendingFastChannel {
  stream: P2pByteStream | undefined;
  isAwaited = false;
  private readonly cancellation = new AbortController();
  private opening: Promise<void> | undefined;

  constructor(
    private readonly fastLane: Pick<FastTransferChannel, 'mayOpen' | 'open'> | undefined,
    private readonly peer: string,
  ) {}

  ask(onAnswer: () => void): void {
    if (!this.fastLane?.mayOpen(this.peer)) return;
    this.isAwaited = true;
    this.opening = this.fastLane.open(this.peer, 'receiver', this.cancellation.signal).then((stream) => {
      this.stream = stream;
      this.isAwaited = false;
      onAnswer();
    });
  }

  /** Cancels the negotiation and closes the channel, whether or not it was used. */
  async end(): Promise<void> {
    this.cancellation.abort(new Error('the source is no longer needed'));
    await this.opening;
    this.stream?.abort(this.cancellation.signal.reason);
  }
}

export function dialBlobSource(
  { host, clock }: BlobSourceDialDeps,
  { peer, addresses }: BlobSourcePeer,
  signal: AbortSignal,
): Promise<P2pByteStream> {
  return runWithTimeout(clock, LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs, signal, async (limit) => {
    if (!host.isConnected(peer)) await host.connect(peer, addresses ?? [], limit);
    return host.openStream(peer, LIBP2P_PROTOCOLS.blob, limit);
  });
}

/**
 * Runs a callback on the stream, then closes the stream gracefully. Aborts it if the callback throws or the signal
 * aborts.
 */
export async function withBlobSourceConnection(
  inner: P2pByteStream,
  { clock, signal }: { clock: Clock; signal: AbortSignal },
  use: (connection: BlobSourceConnection) => Promise<void>,
): Promise<void> {
  const stream = new IdleTimeoutStream(inner, clock, LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs);
  const unwatch = abortStreamOnSignal(stream, signal);
  try {
    const connection = { peer: inner.remotePeer, stream, reader: new FrameReader(stream) };
    await use(connection);
    unwatch(); // The graceful close may outlast the fetch.
    await close(connection, clock);
  } catch (error) {
    stream.abort(asError(error));
    throw error;
  } finally {
    unwatch();
  }
}

async function close({ stream, reader }: BlobSourceConnection, clock: Clock): Promise<void> {
  const cancel = clock.after(BLOB_STREAM_CLOSE_TIMEOUT_MS, () =>
    stream.abort(new Error('the peer did not close the stream in time')),
  );
  try {
    await stream.closeWrite();
    for await (const _ of reader.rest()) throw createBlobProtocolError('received more data than requested');
  } finally {
    cancel();
  }
}
