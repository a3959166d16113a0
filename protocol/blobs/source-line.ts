/** A fetch's conversation with one source, on a stream of libp2p or on a fast lane. */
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
  /** Where to dial it when it is not connected. */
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

/** A fast lane that is agreed on while the fetch goes on without it. */
export class ComingLane {
  stream: ByteStream | undefined;
  isAwaited = false;
  private readonly over = new AbortController();
  private opening: Promise<void> | undefined;

  constructor(
    private readonly fastLane: Pick<FastLane, 'mayOpen' | 'open'> | undefined,
    private readonly peer: string,
  ) {}

  ask(onAnswer: () => void): void {
    if (!this.fastLane?.mayOpen(this.peer)) return;
    this.isAwaited = true;
    this.opening = this.fastLane.open(this.peer, 'receiver', this.over.signal).then((stream) => {
      this.stream = stream;
      this.isAwaited = false;
      onAnswer();
    });
  }

  /** Nothing of it is left afterwards, whether it was used or not. */
  async end(): Promise<void> {
    this.over.abort(new Error('the source is not used any more'));
    await this.opening;
    this.stream?.abort(this.over.signal.reason);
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

/** Ends the stream when `talk` has ended: properly, or at once when it throws or the signal aborts. */
export async function onLine(
  inner: ByteStream,
  { clock, signal }: { clock: Clock; signal: AbortSignal },
  talk: (line: SourceLine) => Promise<void>,
): Promise<void> {
  const stream = new GuardedStream(inner, clock, LIMITS.blob.deadlineMs);
  const unwatch = abortOn(stream, signal);
  try {
    const line = { peer: inner.remotePeer, stream, reader: new FrameReader(stream) };
    await talk(line);
    unwatch(); // what follows is only politeness, and may outlast the fetch
    await close(line, clock);
  } catch (error) {
    stream.abort(asError(error));
    throw error;
  } finally {
    unwatch();
  }
}

async function close({ stream, reader }: SourceLine, clock: Clock): Promise<void> {
  const cancel = clock.after(BLOB_CLOSE_MS, () => stream.abort(new Error('the other side did not end')));
  try {
    await stream.closeWrite();
    for await (const _ of reader.rest()) throw broken('more came than was asked for');
  } finally {
    cancel();
  }
}
