/**
 * The sending side of a push. It offers blobs to a holder, streams the missing chunks and reports each blob once the
 * holder has stored it. An offer contains many blobs, and a stream carries several offers.
 */
import { pipe } from 'it-pipe';
import type { Clock } from '../runtime/clock.js';
import { asError, isDomainError } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pByteStream, P2pHost } from '../runtime/p2p/host.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import { abortStreamOnSignal, FrameReader, toStreamSink, writeFrame } from '../wire/bulk.js';
import {
  BLOB_OFFER_BYTES_MAX,
  BLOB_OFFER_CHUNKS_MAX,
  BLOB_OFFER_ITEMS_MAX,
  BLOB_OFFER_MANIFEST_BYTES_MAX,
  BLOB_READ_AHEAD_BYTES_MAX,
  BLOB_READ_AHEAD_CHUNKS_MAX,
  FAST_CHANNEL_TRANSFER_BYTES_MIN,
  LIBP2P_PROTOCOL_LIMITS,
  LIBP2P_PROTOCOLS,
} from '../wire/limits.js';
import type { BlobChunkBitmap } from './bitmap.js';
import type { BlobId, BlobManifest, BlobRef, BlobStore } from './blob.js';
import { SMALL_BLOB_BYTES_MAX } from './blob-index.js';
import type { ChunkPacker, TransferPacker } from './chunk-packer.js';
import { VerifyingBlobChunkReader } from './chunk-reader.js';
import { blobErrors } from './errors.js';
import type { FastTransferChannel } from './fast-channel.js';
import {
  type BlobChunkMessage,
  batchIntoPackets,
  createBlobProtocolError,
  encodeBlobRequest,
  encodeChunkHeader,
  errorToBlobRefusal,
  type OfferedBlob,
  readBlobPushConfirmations,
  readOfferReply,
  skipAbortedBlobs,
} from './frames.js';
import { IdleTimeoutStream } from './guarded-stream.js';
import type { LinkSpeeds } from './link-speeds.js';
import { chunkCount, chunkLength, getBlobManifestByteLength, isValidChunk, manifestToBytes } from './manifest.js';
import { type BandwidthThrottle, PacedTransfer } from './pace.js';
import { endPushStream, type IdlePushStreams, type PushStream } from './push-streams.js';
import { type ReadAheadTask, readAhead } from './read-ahead.js';

export interface BlobPushDeps {
  /** Opens streams to the peer, which must already be connected. */
  host: Pick<P2pHost, 'openStream'>;
  fastLane?: Pick<FastTransferChannel, 'open'> | undefined;
  blobs: Pick<BlobStore, 'size' | 'path' | 'manifest' | 'readSmall' | 'quarantine'>;
  clock: Clock;
  log: Logger;
  pace?: BandwidthThrottle | undefined;
  speeds?: Pick<LinkSpeeds, 'record'> | undefined;
}

export type BlobPushOutcome =
  /** The holder has fsynced and recorded the blob. `sent` is false if it already had the blob. */
  | { id: BlobId; held: true; storeId: string; sent: boolean }
  | { id: BlobId; held: false; code: string; reason: string };

export interface PushBlobsArguments {
  peer: string;
  ids: Iterable<BlobId> | AsyncIterable<BlobId>;
  /** Whether the blobs have enough copies elsewhere, and are sent only to complete the repository. */
  isRefill?: boolean | undefined;
  /** Lets a series of small pushes share a stream. */
  idleStreams?: IdlePushStreams | undefined;
  /** Compresses chunks, if the holder can unpack them. It remembers the links' rates, so pushes should share one. */
  packer?: ChunkPacker | undefined;
  /** Called once per blob, as soon as its outcome is known. */
  onOutcome: (outcome: BlobPushOutcome) => void;
}

/**
 * Pushes blobs to a peer, and resolves when each has an outcome. After an error, reported outcomes remain valid, and
 * the holder retains partial data for the next attempt.
 * @throws `blobs/stalled`, `blobs/protocol`, host errors, or the signal's reason
 */
export async function pushBlobs(deps: BlobPushDeps, request: PushBlobsArguments, signal?: AbortSignal): Promise<void> {
  let push: Push | undefined;
  let isSmall = true;
  try {
    for await (const batch of batches(deps.blobs, request)) {
      signal?.throwIfAborted();
      isSmall &&= batch.every(({ size }) => size <= SMALL_BLOB_BYTES_MAX) && !isWorthFastChannel(batch);
      if (push === undefined) {
        const kept = isSmall ? request.idleStreams?.take(request.peer) : undefined;
        push = new Push(deps, request, kept ?? (await openPushStream(deps, request.peer, batch, signal)), signal);
      }
      await push.offer(batch);
    }
    if (push === undefined) return;
    const isKept = isSmall && request.idleStreams?.keep(request.peer, push.opened);
    if (!isKept) await endPushStream(push.opened);
  } catch (error) {
    const cause = signal?.aborted ? signal.reason : error;
    push?.abort(asError(cause));
    throw cause;
  } finally {
    await push?.close();
  }
}

function isWorthFastChannel(batch: readonly BlobRef[]): boolean {
  return batch.reduce((sum, { size }) => sum + size, 0) >= FAST_CHANNEL_TRANSFER_BYTES_MIN;
}

async function openPushStream(
  { host, fastLane, clock }: BlobPushDeps,
  peer: string,
  first: readonly BlobRef[],
  signal: AbortSignal | undefined,
): Promise<PushStream> {
  const { deadlineMs } = LIBP2P_PROTOCOL_LIMITS.blob;
  const inner = await runWithTimeout(clock, deadlineMs, signal, async (limit) => {
    const lane = isWorthFastChannel(first) ? await fastLane?.open(peer, 'sender', limit) : undefined;
    return lane ?? host.openStream(peer, LIBP2P_PROTOCOLS.blob, limit);
  });
  const stream = new IdleTimeoutStream(inner, clock, deadlineMs);
  return { stream, reader: new FrameReader(stream), openedAt: clock.monotonic() };
}

/** Groups blobs into batches that fit one offer. The holder reserves space for a whole batch. */
async function* batches(
  blobs: Pick<BlobStore, 'size'>,
  { ids, onOutcome }: PushBlobsArguments,
): AsyncGenerator<BlobRef[], void, undefined> {
  let batch: BlobRef[] = [];
  let bytes = 0;
  let chunks = 0;
  for await (const blob of ids) {
    const size = blobs.size(blob);
    if (size === undefined) {
      const { code, message } = blobErrors('not-found', { blob });
      onOutcome({ id: blob, held: false, code, reason: message });
      continue;
    }
    const isFull =
      batch.length === BLOB_OFFER_ITEMS_MAX ||
      bytes + size > BLOB_OFFER_BYTES_MAX ||
      chunks + chunkCount(size) > BLOB_OFFER_CHUNKS_MAX;
    if (isFull && batch.length > 0) {
      yield batch;
      batch = [];
      bytes = 0;
      chunks = 0;
    }
    batch.push({ blob, size });
    bytes += size;
    chunks += chunkCount(size);
  }
  if (batch.length > 0) yield batch;
}

interface OfferedItem {
  id: BlobId;
  size: number;
  /** The blob's manifest, or undefined if it is too large to keep in memory. */
  manifest: BlobManifest | undefined;
}

class Push {
  private readonly stream: P2pByteStream;
  private readonly reader: FrameReader;
  private readonly chunks: VerifyingBlobChunkReader;
  private readonly unwatch: () => void;

  constructor(
    private readonly deps: BlobPushDeps,
    private readonly request: PushBlobsArguments,
    readonly opened: PushStream,
    private readonly signal: AbortSignal | undefined,
  ) {
    this.stream = opened.stream;
    this.reader = opened.reader;
    this.chunks = new VerifyingBlobChunkReader(deps.blobs);
    this.unwatch = abortStreamOnSignal(this.stream, signal);
  }

  async offer(batch: readonly BlobRef[]): Promise<void> {
    const offered = await this.sendOffer(batch);
    const { storeId, verdicts, acceptsBrotli } = await readOfferReply(
      this.reader,
      offered.map(({ size }) => size),
    );
    const unsent = new Map<number, BlobChunkBitmap>();
    for (const [index, verdict] of verdicts.entries()) {
      const { id } = offered[index] as OfferedItem;
      if (verdict.kind === 'missing') unsent.set(index, verdict.missing);
      else if (verdict.kind === 'held') this.request.onOutcome({ id, held: true, storeId, sent: false });
      else this.request.onOutcome({ id, held: false, ...verdict.refusal });
    }
    const failed = new Set<number>();
    const pack = acceptsBrotli ? this.request.packer?.begin(this.request.peer) : undefined;
    const transfer = new PacedTransfer(this.deps, this.signal);
    const sending = pipe(
      this.packets(offered, unsent, failed, pack),
      (packets) => transfer.send(packets),
      toStreamSink(this.stream, { end: false }),
    );
    const confirming = this.confirmations(offered, storeId, new Set(unsent.keys()), failed);
    await this.awaitAll(sending, confirming);
    const measured = transfer.measure();
    if (measured) this.deps.speeds?.record(this.request.peer, measured.bytes, measured.ms);
  }

  /**
   * Yields the packets that carry the blobs offered to a holder. Small blobs go first, many per packet, and are removed
   * from `unsent`. They bypass the streaming pipeline, whose overhead would dominate.
   */
  private async *packets(
    offered: readonly OfferedItem[],
    unsent: Map<number, BlobChunkBitmap>,
    failed: ReadonlySet<number>,
    pack: TransferPacker | undefined,
  ): AsyncGenerator<Uint8Array, void, undefined> {
    const small = [...unsent.keys()].filter(
      (item) => unsent.get(item)?.has(0) && (offered[item] as OfferedItem).size <= SMALL_BLOB_BYTES_MAX,
    );
    while (small.length > 0) {
      const items = small.splice(0, BLOB_READ_AHEAD_CHUNKS_MAX);
      const read = await Promise.all(
        items.map((item) => this.deps.blobs.readSmall?.((offered[item] as OfferedItem).id)),
      );
      const pieces: { item: number; content: Uint8Array }[] = [];
      for (const [index, item] of items.entries()) {
        const { manifest } = offered[item] as OfferedItem;
        const content = read[index];
        // Leave an unreadable blob to the regular pipeline, which reports the error.
        if (manifest === undefined || content === undefined || !isValidChunk(manifest, 0, content)) continue;
        unsent.delete(item);
        pieces.push({ item, content });
      }
      const packedChunks = pack && (await Promise.all(pieces.map(({ content }) => pack(content))));
      yield Buffer.concat(
        pieces.flatMap(({ item, content }, index) => {
          const packed = packedChunks?.[index];
          return [encodeChunkHeader({ item, chunk: 0, content, packed }), packed ?? content];
        }),
      );
    }
    yield* pipe(
      this.missing(offered, unsent, failed, pack),
      readAhead<BlobChunkMessage>({ bytesMax: BLOB_READ_AHEAD_BYTES_MAX, worksMax: BLOB_READ_AHEAD_CHUNKS_MAX }),
      skipAbortedBlobs,
      this.chunks.reusing(this.stream),
      batchIntoPackets,
    );
  }

  abort(error: Error): void {
    this.stream.abort(error);
  }

  async close(): Promise<void> {
    this.unwatch();
    await this.chunks.close();
  }

  /** Offers the blobs whose manifests are readable. Small manifests are sent inline, and the others after the frame. */
  private async sendOffer(batch: readonly BlobRef[]): Promise<OfferedItem[]> {
    let inlineBytes = 0;
    const read = batch.map(async ({ blob: id, size }): Promise<OfferedItem | undefined> => {
      inlineBytes += getBlobManifestByteLength(size);
      const isInline = inlineBytes <= BLOB_OFFER_MANIFEST_BYTES_MAX;
      try {
        return { id, size, manifest: isInline ? await this.deps.blobs.manifest(id) : undefined };
      } catch (error) {
        this.request.onOutcome({ id, held: false, ...this.toRefusal(id, error) });
        return undefined;
      }
    });
    const offered = (await Promise.all(read)).filter((item) => item !== undefined);
    const items = offered.map(({ id, size, manifest }): OfferedBlob => {
      return { id, size, manifest: manifest && manifestToBytes(manifest) };
    });
    await writeFrame(this.stream, encodeBlobRequest({ kind: 'offer', items, isRefill: this.request.isRefill }));
    for (const { id, manifest } of offered) {
      if (manifest === undefined) await this.stream.write(manifestToBytes(await this.deps.blobs.manifest(id)));
    }
    return offered;
  }

  /**
   * Yields a read task for each missing chunk. A blob that fails on either side is aborted, and the others continue.
   */
  private *missing(
    offered: readonly OfferedItem[],
    unsent: ReadonlyMap<number, BlobChunkBitmap>,
    failed: ReadonlySet<number>,
    pack: TransferPacker | undefined,
  ): Generator<ReadAheadTask<BlobChunkMessage>, void, undefined> {
    for (const [item, chunks] of unsent) {
      const { id, size, manifest: known } = offered[item] as OfferedItem;
      let manifest: Promise<BlobManifest> | undefined = known && Promise.resolve(known);
      let hasFailed = false;
      for (const chunk of chunks.present()) {
        if (hasFailed) break;
        if (failed.has(item)) {
          const content = { code: 'blobs/given-up', reason: 'the holder could not store it' };
          yield { bytes: 0, run: async () => ({ item, chunk, content }) };
          break;
        }
        const run = async (): Promise<BlobChunkMessage> => {
          try {
            manifest ??= this.deps.blobs.manifest(id);
            const content = await this.chunks.read(id, await manifest, chunk);
            return { item, chunk, content, packed: await pack?.(content) };
          } catch (error) {
            hasFailed = true;
            return { item, chunk, content: this.toRefusal(id, error) };
          }
        };
        yield { bytes: chunkLength(size, chunk), run };
      }
    }
  }

  private async confirmations(
    offered: readonly OfferedItem[],
    storeId: string,
    waiting: Set<number>,
    failed: Set<number>,
  ): Promise<void> {
    while (waiting.size > 0) {
      for (const { item, failure } of await readBlobPushConfirmations(this.reader)) {
        if (!waiting.delete(item)) throw createBlobProtocolError('received an unexpected confirmation');
        const { id } = offered[item] as OfferedItem;
        if (failure === undefined) {
          this.request.onOutcome({ id, held: true, storeId, sent: true });
        } else {
          failed.add(item);
          this.request.onOutcome({ id, held: false, ...failure });
        }
      }
    }
  }

  /** Awaits all tasks. The first failure aborts the stream, which also stops the other tasks. */
  private async awaitAll(...tasks: Promise<void>[]): Promise<void> {
    let first: { error: unknown } | undefined;
    const watched = tasks.map((work) =>
      work.catch((error: unknown) => {
        first ??= { error };
        this.stream.abort(asError(error));
      }),
    );
    await Promise.all(watched);
    if (first !== undefined) throw first.error;
  }

  private toRefusal(blob: BlobId, error: unknown): { code: string; reason: string } {
    if (!isDomainError(error)) this.deps.log.error({ blob, err: error }, 'failed to read a blob for sending');
    return errorToBlobRefusal(error);
  }
}
