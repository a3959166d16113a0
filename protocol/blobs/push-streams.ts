/**
 * Keeps one stream per holder open between pushes of small blobs. Opening and closing a stream takes more messages than
 * the push of a job's output, and holders of every version accept any number of offers on one stream.
 */
import type { Cancel, Clock } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import type { P2pByteStream } from '../runtime/p2p/host.js';
import type { FrameReader } from '../wire/bulk.js';
import { createBlobProtocolError } from './frames.js';

/**
 * How long a stream is reused after it was opened. Far below the holder's idle limit, and short enough that pushes soon
 * move to a better connection.
 */
export const PUSH_STREAM_REUSE_MS = 5000;

export interface PushStream {
  stream: P2pByteStream;
  reader: FrameReader;
  openedAt: number;
}

/** Closes a stream for writing, and waits for the holder to close its side. */
export async function endPushStream({ stream, reader }: PushStream): Promise<void> {
  await stream.closeWrite();
  for await (const _ of reader.rest()) throw createBlobProtocolError('received data after the last confirmation');
}

export class IdlePushStreams {
  private readonly idle = new Map<string, { kept: PushStream; cancel: Cancel }>();
  private isStopped = false;

  constructor(private readonly clock: Clock) {}

  take(peer: string): PushStream | undefined {
    const found = this.idle.get(peer);
    this.idle.delete(peer);
    found?.cancel();
    return found?.kept.stream.closed ? undefined : found?.kept;
  }

  /** Keeps a stream whose offers are all answered. Returns false if the caller has to close it. */
  keep(peer: string, kept: PushStream): boolean {
    const leftMs = Math.floor(kept.openedAt + PUSH_STREAM_REUSE_MS - this.clock.monotonic());
    if (this.isStopped || leftMs <= 0 || this.idle.has(peer) || kept.reader.buffered > 0) return false;
    this.idle.set(peer, { kept, cancel: this.clock.after(leftMs, () => this.close(peer)) });
    return true;
  }

  stop(): void {
    this.isStopped = true;
    for (const peer of [...this.idle.keys()]) this.take(peer)?.stream.abort(new Error('stopping'));
  }

  private close(peer: string): void {
    const kept = this.take(peer);
    if (kept !== undefined) endPushStream(kept).catch((error: unknown) => kept.stream.abort(asError(error)));
  }
}
