/**
 * `/galaxy/volunteer-files/1`: reads one whole blob from a volunteer. Unlike the blob protocol, it transfers every byte
 * even if the reader has the blob, which proves that the volunteer has the content and not just its id.
 */
import type { Clock } from '../runtime/clock.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { abortStreamOnSignal, FrameReader, writeFrame } from '../wire/bulk.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../wire/limits.js';
import type { BlobId, BlobStore } from './blob.js';
import { IdleTimeoutStream } from './guarded-stream.js';

const LIMITS = LIBP2P_PROTOCOL_LIMITS.volunteerFiles;

/** Serves every stored blob to the host's peers. A volunteer's only peer is its sponsor. */
export function serveWholeFiles(deps: {
  host: Pick<P2pHost, 'handle'>;
  blobs: Pick<BlobStore, 'read'>;
  clock: Clock;
}): Promise<void> {
  return deps.host.handle(LIBP2P_PROTOCOLS.volunteerFiles, LIMITS, async (inner) => {
    const stream = new IdleTimeoutStream(inner, deps.clock, LIMITS.deadlineMs);
    const request = await new FrameReader(stream).readFrame(LIMITS.messageBytesMax);
    if (request === undefined) return;
    for await (const bytes of deps.blobs.read(Buffer.from(request).toString())) await stream.write(bytes);
  });
}

/** Yields what the peer sends as the blob's content. The caller must hash it. */
export async function* readWholeFile(
  deps: { host: Pick<P2pHost, 'openStream'>; clock: Clock },
  peer: string,
  blob: BlobId,
  signal: AbortSignal,
): AsyncGenerator<Uint8Array> {
  const inner = await deps.host.openStream(peer, LIBP2P_PROTOCOLS.volunteerFiles, signal);
  const stream = new IdleTimeoutStream(inner, deps.clock, LIMITS.deadlineMs);
  const unwatch = abortStreamOnSignal(inner, signal);
  try {
    await writeFrame(stream, Buffer.from(blob));
    await stream.closeWrite();
    yield* stream.source();
  } finally {
    unwatch();
    if (!inner.closed) inner.abort(new Error('the file is no longer wanted'));
  }
}
