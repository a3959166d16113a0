/** Queries a peer for complete blobs that it can serve. */

import type { Clock } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import { abortStreamOnSignal, FrameReader, writeFrame } from '../wire/bulk.js';
import { BLOB_HAVE_IDS_MAX, LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../wire/limits.js';
import type { BlobId } from './blob.js';
import { encodeBlobRequest, readBlobHaveReply } from './frames.js';
import { IdleTimeoutStream } from './guarded-stream.js';

export interface HeldBlobsReport {
  storeId: string;
  held: Set<BlobId>;
}

/**
 * Asks a connected peer which of the given blobs it holds.
 * @throws `blobs/stalled`, `blobs/protocol`, host errors, or the signal's reason
 */
export async function queryHeldBlobs(
  deps: { host: Pick<P2pHost, 'openStream'>; clock: Clock },
  request: { peer: string; ids: readonly BlobId[] },
  signal?: AbortSignal,
): Promise<HeldBlobsReport> {
  const inner = await runWithTimeout(deps.clock, LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs, signal, (limit) =>
    deps.host.openStream(request.peer, LIBP2P_PROTOCOLS.blob, limit),
  );
  const stream = new IdleTimeoutStream(inner, deps.clock, LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs);
  const unwatch = abortStreamOnSignal(stream, signal);
  const reader = new FrameReader(stream);
  const held = new Set<BlobId>();
  let storeId = '';
  try {
    for (let start = 0; start === 0 || start < request.ids.length; start += BLOB_HAVE_IDS_MAX) {
      const ids = request.ids.slice(start, start + BLOB_HAVE_IDS_MAX);
      await writeFrame(stream, encodeBlobRequest({ kind: 'have', ids }));
      const reply = await readBlobHaveReply(reader, ids.length);
      storeId = reply.storeId;
      for (const index of reply.held.present()) held.add(ids[index] as BlobId);
    }
    await stream.closeWrite();
    for await (const _ of reader.rest());
    return { storeId, held };
  } catch (error) {
    stream.abort(asError(error));
    throw signal?.aborted ? signal.reason : error;
  } finally {
    unwatch();
  }
}
