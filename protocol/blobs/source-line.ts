/** A fetch's connection to one source, over a libp2p stream or a fast transfer channel. */
import type { Clock } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import type { ByteStream, Host } from '../runtime/p2p/host.js';
import { within } from '../runtime/waiting/deadline.js';
import { abortOn, FrameReader } from '../wire/bulk.js';
import { BLOB_CLOSE_MS, LIMITS, PROTOCOLS } from '../wire/limits.js';
import type { FastLane } from './fast-lane.js';
import { broken } from './frames.js';
import { GuardedStream } from './guarded-stream.js';

export interface BlobSource {
  peer: string;
  /** Addresses to dial if the peer is not connected. */
  addresses?: readonly string[];
}

export interface LineDeps {
  host: Pick<Host, 'openStream' | 'connect' | 'isConnected'>;
  clock: Clock;
}

export interface SourceLine {
  peer: string;
  stream: ByteStream;
  reader: FrameReader;
}

/** A fast transfer channel that is negotiated in the background while the fetch continues over libp2p. */
export class ComingLane {
  stream: ByteStream | undefined;
  isAwaited = false;
  private readonly cancellation = new AbortController();
  private opening: Promise<void> | undefined;

  constructor(
    private readonly fastLane: Pick<FastLane, 'mayOpen' | 'open'> | undefined,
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

export function dialSource(
  { host, clock }: LineDeps,
  { peer, addresses }: BlobSource,
  signal: AbortSignal,
): Promise<ByteStream> {
  return within(clock, LIMITS.blob.deadlineMs, signal, async (limit) => {
    if (!host.isConnected(peer)) await host.connect(peer, addresses ?? [], limit);
    return host.openStream(peer, PROTOCOLS.blob, limit);
  });
}

/**
 * Runs a callback on the stream, then closes the stream gracefully. Aborts it if the callback throws or the signal
 * aborts.
 */
export async function onLine(
  inner: ByteStream,
  { clock, signal }: { clock: Clock; signal: AbortSignal },
  use: (connection: SourceLine) => Promise<void>,
): Promise<void> {
  const stream = new GuardedStream(inner, clock, LIMITS.blob.deadlineMs);
  const unwatch = abortOn(stream, signal);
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

async function close({ stream, reader }: SourceLine, clock: Clock): Promise<void> {
  const cancel = clock.after(BLOB_CLOSE_MS, () => stream.abort(new Error('the peer did not close the stream in time')));
  try {
    await stream.closeWrite();
    for await (const _ of reader.rest()) throw broken('received more data than requested');
  } finally {
    cancel();
  }
}
