/**
 * `/galaxy/volunteer-files/1`: reads one whole blob from a volunteer. Unlike the blob protocol, it transfers every byte
 * even if the reader has the blob, which proves that the volunteer has the content and not just its id.
 */
import { type Clock, sleep } from '../runtime/clock.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import { abortStreamOnSignal, FrameReader, writeFrame } from '../wire/bulk.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../wire/limits.js';
import type { BlobId, BlobStore } from './blob.js';
import { IdleTimeoutStream } from './guarded-stream.js';

const LIMITS = LIBP2P_PROTOCOL_LIMITS.volunteerFiles;
/** A transfer fails after this many attempts in a row that brought no byte. */
const FRUITLESS_ATTEMPTS_MAX = 8;
const RETRY_MS = 500;
/** The longest wait for the peer to reconnect. */
const RECONNECT_MS = 3_600_000;

/** Serves every stored blob to the host's peers. A volunteer's only peer is its sponsor. */
export function serveWholeFiles(deps: {
  host: Pick<P2pHost, 'handle'>;
  blobs: Pick<BlobStore, 'read' | 'size'>;
  clock: Clock;
}): Promise<void> {
  return deps.host.handle(LIBP2P_PROTOCOLS.volunteerFiles, LIMITS, async (inner) => {
    const stream = new IdleTimeoutStream(inner, deps.clock, LIMITS.deadlineMs);
    const request = await new FrameReader(stream).readFrame(LIMITS.messageBytesMax);
    if (request === undefined) return;
    const [blob = '', offset] = Buffer.from(request).toString().split(' ');
    const range = offset === undefined ? undefined : { start: Number(offset), end: deps.blobs.size(blob) ?? 0 };
    for await (const bytes of deps.blobs.read(blob, range)) await stream.write(bytes);
  });
}

/** Yields what the peer sends as the blob's content from `offset` on. The caller must hash it. */
export async function* readWholeFile(
  deps: { host: Pick<P2pHost, 'openStream'>; clock: Clock },
  peer: string,
  blob: BlobId,
  signal: AbortSignal,
  offset = 0,
): AsyncGenerator<Uint8Array> {
  const inner = await runWithTimeout(deps.clock, LIMITS.deadlineMs, signal, (limit) =>
    deps.host.openStream(peer, LIBP2P_PROTOCOLS.volunteerFiles, limit),
  );
  const stream = new IdleTimeoutStream(inner, deps.clock, LIMITS.deadlineMs);
  const unwatch = abortStreamOnSignal(inner, signal);
  try {
    await writeFrame(stream, Buffer.from(offset === 0 ? blob : `${blob} ${offset}`));
    await stream.closeWrite();
    yield* stream.source();
  } finally {
    unwatch();
    if (!inner.closed) inner.abort(new Error('the file is no longer wanted'));
  }
}

/** Like `readWholeFile`, but continues after each break, for as long as the transfer makes progress. */
export async function* readWholeFileResuming(
  {
    untilConnected,
    clock,
  }: { untilConnected(signal: AbortSignal): Promise<Pick<P2pHost, 'openStream'>>; clock: Clock },
  peer: string,
  blob: BlobId,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  for (let offset = 0, fruitlessAttempts = 0; ;) {
    const host = await runWithTimeout(clock, RECONNECT_MS, signal, untilConnected);
    const start = offset;
    try {
      for await (const bytes of readWholeFile({ host, clock }, peer, blob, signal, start)) {
        offset += bytes.length;
        yield bytes;
      }
      return;
    } catch (error) {
      signal.throwIfAborted();
      fruitlessAttempts = offset > start ? 0 : fruitlessAttempts + 1;
      if (fruitlessAttempts >= FRUITLESS_ATTEMPTS_MAX) throw error;
      if (fruitlessAttempts > 0) await sleep(clock, RETRY_MS, signal);
    }
  }
}
