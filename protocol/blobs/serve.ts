/**
 * The server side of `/galaxy/blob/1`: handles offer, get and have requests. Each stream carries a sequence of requests
 * until the peer closes it.
 */
import { pipe } from 'it-pipe';
import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pByteStream, P2pHost } from '../runtime/p2p/host.js';
import { FrameReader, toStreamSink, writeFrame } from '../wire/bulk.js';
import {
  BLOB_READ_AHEAD_BYTES_MAX,
  BLOB_READ_AHEAD_CHUNKS_MAX,
  LIBP2P_PROTOCOL_LIMITS,
  LIBP2P_PROTOCOLS,
} from '../wire/limits.js';
import type { BlobRefusal } from '../wire/messages/blob.pb.js';
import { PeerRateLimiter } from '../wire/quota.js';
import type { CorruptBlobFromPeerReport, PeerBlobTransferPolicy } from './access.js';
import { BlobChunkBitmap } from './bitmap.js';
import type { BlobId, BlobManifest, BlobStore } from './blob.js';
import { ChunkPacker, type TransferPacker } from './chunk-packer.js';
import { VerifyingBlobChunkReader } from './chunk-reader.js';
import { blobErrors } from './errors.js';
import type { FastTransferChannel } from './fast-channel.js';
import type { BlobChunkRange } from './fetch-plan.js';
import {
  type BlobChunkMessage,
  type BlobProtocolRequest,
  batchIntoPackets,
  encodeBlobGetReply,
  encodeBlobHaveReply,
  errorToBlobRefusal,
  readBlobRequest,
  skipAbortedBlobs,
} from './frames.js';
import { IdleTimeoutStream } from './guarded-stream.js';
import { chunkLength, manifestToBytes } from './manifest.js';
import { type BandwidthThrottle, throttlePackets } from './pace.js';
import { BlobPushReceiver } from './push-receiver.js';
import { type ReadAheadTask, readAhead } from './read-ahead.js';

/**
 * Files outside the store that peers may fetch as blobs. They can be withdrawn at any time, so they never count as
 * copies.
 */
export type ServableExternalBlobs = Pick<BlobStore, 'has' | 'path' | 'manifest' | 'quarantine'>;

export interface BlobServerDeps {
  host: Pick<P2pHost, 'handle' | 'roundTripMs'>;
  fastLane?: Pick<FastTransferChannel, 'serve'> | undefined;
  blobs: Pick<BlobStore, 'has' | 'keep' | 'path' | 'manifest' | 'quarantine' | 'partial' | 'checkFiles'>;
  published?:
    | {
        blobs: ServableExternalBlobs;
        mayServe(peer: string, id: BlobId): boolean;
        pace?: BandwidthThrottle | undefined;
      }
    | undefined;
  access: PeerBlobTransferPolicy;
  clock: Clock;
  log: Logger;
  /** Called when a peer pushes a chunk that does not match its manifest. */
  onWrongBytes?: (report: CorruptBlobFromPeerReport) => void;
}

export interface BlobServerOptions {
  /**
   * Identifies this holder's store. It changes at every init or restore, so that peers stop counting the copies that
   * the old store confirmed.
   */
  storeId: string;
}

/** Returns the bandwidth limit for what a peer fetches from the store, if it has one. */
export type PeerThrottleLookup = (peer: string) => BandwidthThrottle | undefined;

export async function serveBlobs(
  deps: BlobServerDeps,
  options: BlobServerOptions,
  paceTo: PeerThrottleLookup = () => undefined,
): Promise<void> {
  const quota = new PeerRateLimiter({ perMinute: LIBP2P_PROTOCOL_LIMITS.blob.callsPerMinuteMax });
  const packer = new ChunkPacker(deps);
  const handleStream = async (inner: P2pByteStream) => {
    const stream = new IdleTimeoutStream(inner, deps.clock, LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs);
    const session = new BlobSession(deps, options, stream, paceTo(stream.remotePeer), packer.begin(stream.remotePeer));
    await session.run(() => quota.take(stream.remotePeer, deps.clock.monotonic()));
  };
  await deps.host.handle(LIBP2P_PROTOCOLS.blob, LIBP2P_PROTOCOL_LIMITS.blob, handleStream);
  await deps.fastLane?.serve(handleStream);
}

type GetRequest = Extract<BlobProtocolRequest, { kind: 'get' }>;

class BlobSession {
  private readonly reader: FrameReader;
  private readonly chunks: VerifyingBlobChunkReader;
  private readonly publishedChunks: VerifyingBlobChunkReader | undefined;
  private last: { id: BlobId; manifest: BlobManifest } | undefined;

  constructor(
    private readonly deps: BlobServerDeps,
    private readonly options: BlobServerOptions,
    private readonly stream: P2pByteStream,
    private readonly pace: BandwidthThrottle | undefined,
    private readonly pack: TransferPacker,
  ) {
    this.reader = new FrameReader(stream);
    this.chunks = new VerifyingBlobChunkReader(deps.blobs);
    this.publishedChunks = deps.published && new VerifyingBlobChunkReader(deps.published.blobs);
  }

  async run(takeQuota: () => boolean): Promise<void> {
    try {
      for (let request = await readBlobRequest(this.reader); request; request = await readBlobRequest(this.reader)) {
        if (!takeQuota()) throw blobErrors('too-many');
        await this.handleRequest(request);
      }
    } finally {
      await this.chunks.close();
      await this.publishedChunks?.close();
    }
  }

  private async handleRequest(request: BlobProtocolRequest): Promise<void> {
    const { stream, reader } = this;
    if (request.kind === 'offer')
      return new BlobPushReceiver(this.deps, { stream, reader }, this.options).run(request.items, request.isRefill);
    if (request.kind === 'get') return this.handleGet(request);
    await this.findUnrecorded(request.ids);
    const served: BlobId[] = [];
    for (const id of request.ids) if (await this.isServed(id)) served.push(id);
    // Renew the blobs' retention, because the peer will count them as copies.
    const kept = await this.deps.blobs.keep(served);
    const held = BlobChunkBitmap.empty(request.ids.length);
    for (const [index, id] of request.ids.entries()) if (kept.has(id)) held.add(index);
    await writeFrame(stream, encodeBlobHaveReply(this.options.storeId, held));
  }

  /** A file may be present although the comparison with the records has not reached it. */
  private async findUnrecorded(ids: readonly BlobId[]): Promise<void> {
    const { blobs } = this.deps;
    await blobs.checkFiles?.(ids.filter((id) => !blobs.has(id)));
  }

  private async isServed(id: BlobId): Promise<boolean> {
    return this.deps.blobs.has(id) && (await this.deps.access.mayServe(this.stream.remotePeer, id)).allowed;
  }

  private async handleGet({ id, manifest: isManifestWanted, start, count, acceptsBrotli }: GetRequest): Promise<void> {
    const { published } = this.deps;
    const files =
      published?.blobs.has(id) && published.mayServe(this.stream.remotePeer, id) ? published.blobs : undefined;
    const chunks = (files && this.publishedChunks) ?? this.chunks;
    let manifest: BlobManifest;
    try {
      const decision = files ? undefined : await this.deps.access.mayServe(this.stream.remotePeer, id);
      if (decision?.allowed === false) throw blobErrors('not-allowed', { blob: id, reason: decision.reason });
      if (!files) await this.findUnrecorded([id]);
      manifest = await this.getManifest(id, files);
      const reason = files ? undefined : await this.deps.access.whyNotGiven(this.stream.remotePeer, id);
      if (reason !== undefined) throw blobErrors('not-allowed', { blob: id, reason });
    } catch (error) {
      return writeFrame(this.stream, encodeBlobGetReply({ refusal: this.toRefusal(id, error), size: 0, count: 0 }));
    }
    const given = Math.max(0, Math.min(count, manifest.chunks.length - start));
    await writeFrame(this.stream, encodeBlobGetReply({ size: manifest.size, count: given }));
    if (isManifestWanted) await this.stream.write(manifestToBytes(manifest));
    await pipe(
      this.reads(chunks, id, manifest, { start, count: given }, acceptsBrotli ? this.pack : undefined),
      readAhead<BlobChunkMessage>({ bytesMax: BLOB_READ_AHEAD_BYTES_MAX, worksMax: BLOB_READ_AHEAD_CHUNKS_MAX }),
      skipAbortedBlobs,
      chunks.reusing(this.stream),
      batchIntoPackets,
      throttlePackets(files ? published?.pace : this.pace),
      toStreamSink(this.stream, { end: false }),
    );
  }

  /**
   * Returns a manifest, caching the last one. Requests for a blob are consecutive, and large manifests are slow to
   * read.
   */
  private async getManifest(id: BlobId, blobs: ServableExternalBlobs = this.deps.blobs): Promise<BlobManifest> {
    if (this.last?.id === id && blobs.has(id)) return this.last.manifest;
    this.last = { id, manifest: await blobs.manifest(id) };
    return this.last.manifest;
  }

  /** Yields a read task per chunk. A damaged chunk produces an error message instead of data. */
  private *reads(
    chunks: VerifyingBlobChunkReader,
    id: BlobId,
    manifest: BlobManifest,
    { start, count }: BlobChunkRange,
    pack: TransferPacker | undefined,
  ): Generator<ReadAheadTask<BlobChunkMessage>, void, undefined> {
    for (let chunk = start; chunk < start + count; chunk++) {
      yield {
        bytes: chunkLength(manifest.size, chunk),
        run: async () => {
          try {
            const content = await chunks.read(id, manifest, chunk);
            return { item: 0, chunk, content, packed: await pack?.(content) };
          } catch (error) {
            return { item: 0, chunk, content: this.toRefusal(id, error) };
          }
        },
      };
    }
  }

  private toRefusal(blob: BlobId, error: unknown): BlobRefusal {
    if (!isDomainError(error)) this.deps.log.error({ blob, err: error }, 'failed to serve a blob');
    return errorToBlobRefusal(error);
  }
}
