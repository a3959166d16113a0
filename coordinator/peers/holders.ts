/** Queries holders to verify a drain: the repository directly, and nodes over `/galaxy/blob/1` and `/galaxy/log/1`. */
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { VerifyingBlobChunkReader } from '../../protocol/blobs/chunk-reader.js';
import { encodeBlobRequest, readBlobGetReply, readChunkHeader } from '../../protocol/blobs/frames.js';
import { IdleTimeoutStream } from '../../protocol/blobs/guarded-stream.js';
import { queryHeldBlobs } from '../../protocol/blobs/held.js';
import { chunkLength, getBlobManifestByteLength, isValidChunk, verifyManifest } from '../../protocol/blobs/manifest.js';
import type { DrainInventoryItem } from '../../protocol/calls/handover.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { accountLogRpcCalls } from '../../protocol/log/exchange-calls.js';
import { getVectorUpTo } from '../../protocol/log/forks.js';
import type { VersionVector } from '../../protocol/log/segment.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { defineErrors } from '../../protocol/runtime/errors.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { abortStreamOnSignal, FrameReader, writeFrame } from '../../protocol/wire/bulk.js';
import { LIBP2P_PROTOCOL_LIMITS, LIBP2P_PROTOCOLS } from '../../protocol/wire/limits.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import type { HolderContentQueries } from '../drains/holder-verifier.js';

export const drainHolderQueryErrors = defineErrors('holder', {
  refused: {
    kind: 'unavailable',
    say: 'The holder {peer} did not send the file {blob}: {reason}.',
    mend: 'Check the log of that node.',
  },
  'wrong-bytes': {
    kind: 'corrupt',
    say: 'Chunk {chunk} of the file {blob} is corrupt on the holder {peer}.',
    mend: 'That node does not count as a holder. Check its disk.',
  },
});

export interface DrainHolderQueryClientDeps {
  host: Pick<P2pHost, 'openStream' | 'peerId'>;
  repository: { readonly blobs: BlobStore; readonly accounts: AccountLog };
  clock: Clock;
}

export class DrainHolderQueryClient implements HolderContentQueries {
  constructor(private readonly deps: DrainHolderQueryClientDeps) {}

  async held(peer: string, ids: readonly string[], signal: AbortSignal): Promise<ReadonlySet<string>> {
    if (this.isLocal(peer)) return this.deps.repository.blobs.keep(ids);
    if (ids.length === 0) return new Set();
    return (await queryHeldBlobs(this.deps, { peer, ids }, signal)).held;
  }

  checkChunk(peer: string, id: string, chunk: number, signal: AbortSignal): Promise<void> {
    if (this.isLocal(peer)) return this.checkLocal(id, chunk);
    return runWithTimeout(this.deps.clock, LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs, signal, (limit) =>
      this.checkRemote(peer, id, chunk, limit),
    );
  }

  private async checkRemote(peer: string, id: string, chunk: number, limit: AbortSignal): Promise<void> {
    const inner = await this.deps.host.openStream(peer, LIBP2P_PROTOCOLS.blob, limit);
    const stream = new IdleTimeoutStream(inner, this.deps.clock, LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs);
    const unwatch = abortStreamOnSignal(stream, limit);
    try {
      const reader = new FrameReader(stream);
      await writeFrame(stream, encodeBlobRequest({ kind: 'get', id, manifest: true, start: chunk, count: 1 }));
      const reply = await readBlobGetReply(reader, 1);
      if (reply.refusal) throw drainHolderQueryErrors('refused', { peer, blob: id, reason: reply.refusal.reason });
      const manifest = verifyManifest(id, await reader.readExactly(getBlobManifestByteLength(reply.size)));
      // An empty blob has no chunk: its manifest is all there is to check.
      if (manifest.chunks.length === 0) return;
      const piece = await readChunkHeader(reader);
      if (piece.givenUp) throw drainHolderQueryErrors('refused', { peer, blob: id, reason: piece.givenUp.reason });
      const bytes = await reader.readExactly(chunkLength(manifest.size, chunk));
      if (!isValidChunk(manifest, chunk, bytes)) throw drainHolderQueryErrors('wrong-bytes', { peer, blob: id, chunk });
    } finally {
      unwatch();
      stream.abort(new Error('the spot check is finished'));
    }
  }

  async vector(
    peer: string,
    account: string,
    signal: AbortSignal,
    known: Pick<DrainInventoryItem, 'vector' | 'hashes'> = {},
  ): Promise<Readonly<Record<string, number>>> {
    const upTo =
      known.hashes && Object.fromEntries(Object.keys(known.hashes).map((one) => [one, known.vector?.[one] ?? 0]));
    const request = { account, ...(upTo && { upTo }) };
    const held = this.isLocal(peer)
      ? await getVectorUpTo(this.deps.repository.accounts, account, upTo)
      : (await callPeer(this.deps.host, peer, accountLogRpcCalls.vector, request, signal)).vector;
    // The holder reports its copy only up to the draining node's end, so a copy that reaches it must have the same hash.
    const isForked = (segment: string, tip: VersionVector[string]) => {
      const [seq, shortHash] = [known.vector?.[segment], known.hashes?.[segment]];
      return seq !== undefined && shortHash !== undefined && tip.seq >= seq && !tip.hash.startsWith(shortHash);
    };
    return Object.fromEntries(
      Object.entries(held).flatMap(([segment, tip]) => (isForked(segment, tip) ? [] : [[segment, tip.seq]])),
    );
  }

  private async checkLocal(id: string, chunk: number): Promise<void> {
    const chunks = new VerifyingBlobChunkReader(this.deps.repository.blobs);
    try {
      const manifest = await this.deps.repository.blobs.manifest(id);
      if (manifest.chunks.length > 0) await chunks.read(id, manifest, chunk);
    } finally {
      await chunks.close();
    }
  }

  private isLocal(peer: string): boolean {
    return peer === this.deps.host.peerId;
  }
}
