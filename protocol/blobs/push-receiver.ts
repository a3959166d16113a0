/**
 * The receiving side of a push. It decides on each offered blob, verifies and writes chunks, and confirms each blob
 * only after it is fsynced and recorded.
 * States of an offered blob: held | refused | receiving → held | failed. After a failure, the blob's remaining chunks
 * are discarded until the sender aborts it. The other blobs of the offer continue.
 */
import { isDomainError } from '../runtime/errors.js';
import { EventLoopYielder } from '../runtime/event-loop-yielder.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pByteStream } from '../runtime/p2p/host.js';
import { type FrameReader, writeFrame } from '../wire/bulk.js';
import {
  BLOB_OFFER_ITEMS_MAX,
  BLOB_RECEIVE_BUFFER_BYTES_MAX,
  BLOB_RECEIVE_BUFFER_CHUNKS_MAX,
  BLOBS_AWAITING_FSYNC_MAX,
  UNSYNCED_BYTES_PER_BLOB_STREAM_MAX,
} from '../wire/limits.js';
import type { BlobAccessDecision, CorruptBlobFromPeerReport, PeerBlobTransferPolicy } from './access.js';
import { BlobChunkBitmap } from './bitmap.js';
import type { BlobStore, PartialBlob } from './blob.js';
import { getWireLength, readPlainChunk } from './chunk-codec.js';
import { blobErrors } from './errors.js';
import {
  type BlobOfferDecision,
  type BlobPushConfirmation,
  createBlobProtocolError,
  encodeBlobPushConfirmations,
  encodeOfferReply,
  errorToBlobRefusal,
  type OfferedBlob,
  readBufferedChunkHeader,
  readChunkHeader,
} from './frames.js';
import { chunkLength, getBlobManifestByteLength } from './manifest.js';
import { InFlightTaskAndByteLimiter } from './window.js';

export interface BlobPushReceiverDeps {
  blobs: Pick<BlobStore, 'keep' | 'partial'>;
  access: Pick<PeerBlobTransferPolicy, 'mayHold'>;
  log: Logger;
  onWrongBytes?: (report: CorruptBlobFromPeerReport) => void;
}

type Permission = BlobAccessDecision | 'held';

interface IncomingItem {
  index: number;
  partial: PartialBlob;
  /** Chunks that the sender has yet to send. */
  expected: BlobChunkBitmap;
  unsent: number;
  unwritten: number;
  failed: boolean;
}

/** Receives the blobs of one push offer, from the initial decisions to the last confirmation. */
export class BlobPushReceiver {
  private readonly incoming = new Map<number, IncomingItem>();
  private readonly writing = new InFlightTaskAndByteLimiter({
    bytesMax: BLOB_RECEIVE_BUFFER_BYTES_MAX,
    worksMax: BLOB_RECEIVE_BUFFER_CHUNKS_MAX,
  });
  /** Limits concurrent syncs separately from writes, so that receiving continues while the disk syncs. */
  private readonly finishing = new InFlightTaskAndByteLimiter({
    bytesMax: UNSYNCED_BYTES_PER_BLOB_STREAM_MAX,
    worksMax: BLOBS_AWAITING_FSYNC_MAX,
  });
  private unconfirmed: BlobPushConfirmation[] = [];
  private confirming: Promise<void> = Promise.resolve();
  private unreportedBytes = 0;

  constructor(
    private readonly deps: BlobPushReceiverDeps,
    private readonly wire: { stream: P2pByteStream; reader: FrameReader },
    private readonly options: { storeId: string },
  ) {}

  async run(items: readonly OfferedBlob[], isRefill = false): Promise<void> {
    try {
      const decisions: BlobOfferDecision[] = [];
      // Renew the retention of all present blobs in one batch, before confirming them to the sender. Their files are
      // checked, because the sender can replace a bad one now.
      const ids = items.map(({ id }) => id);
      const held = await this.deps.blobs.keep(ids, { checksFiles: true });
      const slices = new EventLoopYielder('evaluating a blob offer');
      const permissions = await this.checkPermissions(items, held, slices);
      for (const [index, item] of items.entries()) {
        decisions.push(await this.decide(index, item, permissions[index] as Permission, isRefill));
        if (slices.isDue()) await slices.pause();
      }
      await writeFrame(this.wire.stream, encodeOfferReply(this.options.storeId, decisions, true));
      for (const coming of this.incoming.values()) if (coming.unsent === 0) await this.startFinishing(coming);
      await this.receive();
      await this.drained();
      await this.confirming;
    } finally {
      await this.drained();
      for (const { partial } of this.incoming.values()) await this.release(partial);
    }
  }

  /** Checks access for all offered blobs concurrently, so that checks that query the repository share one call. */
  private async checkPermissions(
    items: readonly OfferedBlob[],
    held: ReadonlySet<string>,
    slices: EventLoopYielder,
  ): Promise<Permission[]> {
    const peer = this.wire.stream.remotePeer;
    const checks: Promise<Permission>[] = [];
    for (const { id, size } of items) {
      const check = Promise.resolve<Permission>(
        held.has(id) ? 'held' : this.deps.access.mayHold(peer, { blob: id, size }),
      );
      check.catch(() => {}); // A failed permission check is reported later, when `Promise.all` awaits all checks.
      checks.push(check);
      if (slices.isDue()) await slices.pause();
    }
    return Promise.all(checks);
  }

  private async decide(
    index: number,
    item: OfferedBlob,
    permission: Permission,
    isRefill: boolean,
  ): Promise<BlobOfferDecision> {
    const { blobs } = this.deps;
    const refuse = (error: unknown): BlobOfferDecision => ({ kind: 'refused', refusal: errorToBlobRefusal(error) });
    let early: BlobOfferDecision | undefined;
    if (permission === 'held') early = { kind: 'held' };
    else if (!permission.allowed)
      early = refuse(blobErrors('not-allowed', { blob: item.id, reason: permission.reason }));
    if (early !== undefined) {
      if (item.manifest === undefined) await this.skip(getBlobManifestByteLength(item.size));
      return early;
    }
    const manifest = item.manifest ?? (await this.wire.reader.readExactly(getBlobManifestByteLength(item.size)));
    try {
      const partial = await blobs.partial(item.id, manifest, { isCold: true, isRefill });
      if (partial.manifest.size !== item.size) {
        await partial.release();
        return refuse(blobErrors('bad-manifest', { blob: item.id, reason: 'its size differs from the offered size' }));
      }
      const missing = BlobChunkBitmap.of(partial.manifest.chunks.length, partial.missing());
      const unsent = missing.count;
      this.incoming.set(index, { index, partial, expected: missing.copy(), unsent, unwritten: unsent, failed: false });
      return { kind: 'missing', missing };
    } catch (error) {
      // The blob has just arrived from another source, so its retention period is fresh.
      if (isDomainError(error, 'blobs/exists')) return { kind: 'held' };
      if (!isDomainError(error)) this.deps.log.error({ blob: item.id, err: error }, 'failed to accept an offered blob');
      return refuse(error);
    }
  }

  /** Receives chunks in arrival order, and writes several concurrently to hide disk latency. */
  private async receive(): Promise<void> {
    const { reader } = this.wire;
    let open = [...this.incoming.values()].filter(({ unsent }) => unsent > 0).length;
    while (open > 0) {
      const piece = readBufferedChunkHeader(reader) ?? (await readChunkHeader(reader));
      const coming = this.incoming.get(piece.item);
      if (coming === undefined || coming.unsent === 0)
        throw createBlobProtocolError('received a chunk of a blob that was not requested');
      if (piece.givenUp !== undefined) {
        coming.unsent = 0;
        open -= 1;
        await this.fail(coming, blobErrors('given-up', { blob: coming.partial.id, reason: piece.givenUp.reason }));
        continue;
      }
      if (!coming.expected.has(piece.chunk)) throw createBlobProtocolError('received a chunk that was not requested');
      coming.expected.delete(piece.chunk);
      coming.unsent -= 1;
      if (coming.unsent === 0) open -= 1;
      const length = chunkLength(coming.partial.manifest.size, piece.chunk);
      if (coming.failed) {
        await this.skip(getWireLength(piece, length));
        continue;
      }
      if (piece.brotliBytes !== undefined) this.reportProgress(length);
      const parts = await readPlainChunk(reader, piece, length);
      await this.writing.add(length, () => this.write(coming, piece.chunk, parts));
    }
  }

  private async write(coming: IncomingItem, chunk: number, parts: readonly Uint8Array[]): Promise<void> {
    if (coming.failed) return;
    try {
      await coming.partial.write(chunk, parts);
    } catch (error) {
      if (isDomainError(error, 'blobs/wrong-bytes')) this.report(coming.partial.id, chunk);
      return this.fail(coming, error);
    }
    // Do not recycle the buffers of a single-chunk blob, which may use them until it is finished.
    if (coming.partial.manifest.chunks.length > 1) this.wire.reader.giveBack(parts);
    coming.unwritten -= 1;
    if (coming.unwritten > 0) return;
    // Hold the write slot while waiting for a sync slot, so that slow syncs apply backpressure to the sender.
    await this.startFinishing(coming);
  }

  private startFinishing(coming: IncomingItem): Promise<void> {
    return this.finishing.add(coming.partial.manifest.size, () => this.finish(coming));
  }

  private async drained(): Promise<void> {
    await this.writing.drained();
    await this.finishing.drained();
  }

  private async finish(coming: IncomingItem): Promise<void> {
    try {
      await coming.partial.finish();
    } catch (error) {
      return this.fail(coming, error);
    }
    this.confirm({ item: coming.index });
  }

  private async fail(coming: IncomingItem, error: unknown): Promise<void> {
    if (coming.failed) return;
    coming.failed = true;
    const blob = coming.partial.id;
    if (isDomainError(error)) this.deps.log.debug({ blob, code: error.code }, 'rejected a pushed blob');
    else this.deps.log.error({ blob, err: error }, 'failed to write a pushed blob');
    this.confirm({ item: coming.index, failure: errorToBlobRefusal(error) });
    await this.release(coming.partial);
  }

  /** Queues a confirmation. Confirmations that accumulate during a write are sent in one frame. */
  private confirm(confirmation: BlobPushConfirmation): void {
    this.unconfirmed.push(confirmation);
    if (this.unconfirmed.length === 1) this.queueFrame(() => this.unconfirmed.splice(0, BLOB_OFFER_ITEMS_MAX));
  }

  /**
   * Sends an empty confirmation now and then. The link's buffers can hold gigabytes in packed form, and the sender would
   * take the time to write them for a stall. Call it only for an unconfirmed blob, or the frame could outlast the offer.
   */
  private reportProgress(plainBytes: number): void {
    this.unreportedBytes += plainBytes;
    if (this.unreportedBytes < BLOB_RECEIVE_BUFFER_BYTES_MAX || this.unconfirmed.length > 0) return;
    this.unreportedBytes = 0;
    this.queueFrame(() => []);
  }

  private queueFrame(takeItems: () => BlobPushConfirmation[]): void {
    this.confirming = this.confirming.then(() =>
      writeFrame(this.wire.stream, encodeBlobPushConfirmations(takeItems())),
    );
    // The error is thrown when `run` awaits this promise. Reading from the broken stream fails too.
    this.confirming.catch(() => {});
  }

  private report(id: string, chunk: number): void {
    const peer = this.wire.stream.remotePeer;
    this.deps.log.warn({ peer, blob: id, chunk }, 'received corrupt data from a peer');
    try {
      this.deps.onWrongBytes?.({ peer, id, chunk });
    } catch (error) {
      this.deps.log.error({ err: error }, 'failed to report corrupt data');
    }
  }

  private async skip(bytes: number): Promise<void> {
    for await (const _ of this.wire.reader.stream(bytes));
  }

  private async release(partial: PartialBlob): Promise<void> {
    try {
      await partial.release();
    } catch (error) {
      this.deps.log.warn({ blob: partial.id, err: error }, 'failed to save the progress of a partial blob');
    }
  }
}
