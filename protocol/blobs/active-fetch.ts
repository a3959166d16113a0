/**
 * The fetch of one blob from all its sources. States: awaiting manifest → running → done | failed.
 * One request gets the manifest and first chunks from the first source. Another source is added after `BLOB_FETCH_HEDGE_DELAY_MS`
 * without progress, when a source fails, or when enough chunks remain.
 */
import { type Cancel, type Clock, sleep } from '../runtime/clock.js';
import { getErrorMessage, isDomainError, sanitiseForDisplay } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { raceWithAbortSignal } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { type FrameReader, writeFrame } from '../wire/bulk.js';
import {
  BLOB_CHUNK_BYTES,
  BLOB_CHUNK_REQUESTS_PER_SOURCE,
  BLOB_FETCH_HEDGE_DELAY_MS,
  BLOB_FETCH_SOURCES_MAX,
  BLOB_GET_CHUNKS_MAX,
  CONCURRENT_SOURCES_PER_BLOB_FETCH,
  FAST_CHANNEL_TRANSFER_BYTES_MIN,
  LIBP2P_PROTOCOL_LIMITS,
} from '../wire/limits.js';
import type { CorruptBlobFromPeerReport } from './access.js';
import { BlobChunkBitmap } from './bitmap.js';
import type {
  BlobId,
  BlobRef,
  BlobStore,
  BufferOrBuffers,
  InFlightBlobReader,
  InFlightBlobReaderCallback,
  PartialBlob,
} from './blob.js';
import { getWireLength, readPlainChunk } from './chunk-codec.js';
import { blobErrors } from './errors.js';
import { type FastTransferChannel, isTransferConnectionError } from './fast-channel.js';
import { type BlobChunkRange, ChunkFetchScheduler } from './fetch-plan.js';
import { createBlobProtocolError, encodeBlobRequest, readBlobGetReply, readChunkHeader } from './frames.js';
import type { LinkSpeeds } from './link-speeds.js';
import { chunkCount, chunkLength, getBlobManifestByteLength, verifyManifest } from './manifest.js';
import type { SmallBlobClient } from './small-gets.js';
import {
  type BlobSourceConnection,
  type BlobSourcePeer,
  dialBlobSource,
  PendingFastChannel,
  withBlobSourceConnection,
} from './source-connection.js';

export type { BlobSourcePeer };

export interface BlobFetchDeps {
  host: Pick<P2pHost, 'openStream' | 'connect' | 'isConnected'>;
  fastLane?: Pick<FastTransferChannel, 'mayOpen' | 'open'> | undefined;
  blobs: Pick<BlobStore, 'size' | 'partial'>;
  clock: Clock;
  log: Logger;
  onWrongBytes?: (report: CorruptBlobFromPeerReport) => void;
  speeds?: Pick<LinkSpeeds, 'record'> | undefined;
}

const BUSY_RETRY_MS = 250;
/** Minimum number of remaining chunks per source for which an additional source is worthwhile. */
const CHUNKS_PER_SOURCE_MIN = 4;
/** Number of chunks requested with the manifest, before the progress of earlier attempts is known. */
const FIRST_CHUNKS = 4;
/** Chunks per request while a reader is active. Small, because a seek has to wait behind earlier requests. */
const READ_RUN_CHUNKS = 2;
/**
 * Each response slower than this adds one pipelined request, up to `READ_GETS_MAX`, to keep a high-latency link busy.
 */
const SLOW_RESPONSE_MS = 30;
const READ_GETS_MAX = 8;
/** Interval at which another source is added while a reader waits for the manifest. */
const READ_HEDGE_MS = 250;

export class ActiveBlobFetch implements InFlightBlobReader {
  /** Settles when the fetch succeeds or fails. Cleanup may still be running. */
  readonly ended: Promise<BlobRef>;
  private settle: { resolve: (ref: BlobRef) => void; reject: (error: unknown) => void } | undefined;
  private readonly stop = new AbortController();
  private readonly known = new Set<string>();
  private readonly reserve: BlobSourcePeer[] = [];
  private readonly running = new Map<string, Promise<void>>();
  private readonly reasons = new Map<string, string>();
  /** The bytes that each source has sent, and the time from its first request to its latest chunk. */
  private readonly received = new Map<string, { bytes: number; fromMs: number; ms: number }>();
  private callers = 0;
  private opening: Promise<void> | undefined;
  private partial: PartialBlob | undefined;
  private plan: ChunkFetchScheduler | undefined;
  private size = 0;
  private isFinishing = false;
  private isStarted = false;
  private cancelHedge: Cancel | undefined;
  private hasProgressed = false;
  /** Wakes idle sources when chunks become available for reassignment. */
  private readonly workAvailable = new Listeners();
  /** Notifies readers when the manifest or a chunk arrives, and when the fetch finishes. */
  private readonly progress = new Listeners();
  private isRead = false;

  constructor(
    private readonly deps: BlobFetchDeps,
    private readonly id: BlobId,
    private readonly expectedSize: number | undefined,
    /** The shared stream to use if the blob is expected to be small. */
    private readonly smallGets?: SmallBlobClient,
    /** Whether an earlier attempt has stored the first chunks, so that the manifest is requested alone. */
    private readonly isResumed = false,
  ) {
    this.ended = new Promise((resolve, reject) => {
      this.settle = { resolve, reject };
    });
    this.ended.catch(() => {});
  }

  get hasFirstChunk(): boolean {
    return this.size > 0 && this.plan?.has(0) === true;
  }

  addSources(sources: readonly BlobSourcePeer[]): void {
    for (const source of sources) {
      if (this.known.has(source.peer) || this.known.size >= BLOB_FETCH_SOURCES_MAX) continue;
      this.known.add(source.peer);
      this.reserve.push(source);
    }
    if (this.isStarted) this.advance();
  }

  addReader(onIncoming: InFlightBlobReaderCallback): void {
    this.isRead = true;
    if (this.plan !== undefined) onIncoming(this);
    else if (this.settle !== undefined) {
      const cancel = this.deps.clock.every(READ_HEDGE_MS, () => this.startAnother());
      void this.progress.next().then(() => {
        cancel();
        if (this.plan !== undefined) onIncoming(this);
      });
    }
  }

  async chunk(index: number, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { plan, partial, id, size } = this;
    if (plan === undefined || partial === undefined)
      throw new Error('cannot read a blob before its manifest has arrived');
    if (partial.manifest.chunks[index] === undefined) {
      const start = index * partial.manifest.chunkSize;
      throw blobErrors('bad-range', { blob: id, start, end: start + 1, size });
    }
    const unwant = plan.want(index);
    try {
      while (this.settle !== undefined && !plan.has(index)) await this.progress.next(signal);
    } finally {
      unwant();
    }
    // Once all chunks have arrived, wait until the blob is stored, so that a completed download implies a local copy.
    if (this.settle !== undefined && !this.isFinishing) {
      const bytes = await partial.read(index).catch((error: unknown) => {
        this.fail(error);
        throw error;
      });
      if (bytes !== undefined) return bytes;
    }
    await raceWithAbortSignal(this.ended, signal);
    return undefined;
  }

  /** Waits for the fetch. It is cancelled only when all waiting callers have aborted. */
  join(signal: AbortSignal | undefined): Promise<BlobRef> {
    this.callers += 1;
    return new Promise((resolve, reject) => {
      const leave = () => signal?.removeEventListener('abort', onAbort);
      const onAbort = () => {
        leave();
        this.callers -= 1;
        if (this.callers === 0) this.fail(signal?.reason);
        reject(signal?.reason);
      };
      signal?.addEventListener('abort', onAbort, { once: true });
      this.ended.then(resolve, reject).finally(leave);
    });
  }

  /** Runs the fetch. Resolves after all transfers and cleanup have finished. */
  async run(): Promise<void> {
    this.isStarted = true;
    this.hedge();
    this.advance();
    await this.ended.catch(() => {});
    this.cancelHedge?.();
    this.stop.abort(new Error('the fetch has finished'));
    this.workAvailable.tell();
    await Promise.all(this.running.values());
    await this.opening?.catch(() => {});
    await this.partial?.release().catch((error: unknown) => {
      this.deps.log.warn({ blob: this.id, err: error }, 'failed to save the progress of a fetch');
    });
  }

  fail(error: unknown): void {
    this.settle?.reject(error);
    this.settle = undefined;
    this.progress.tell();
  }

  private succeed(): void {
    this.settle?.resolve({ blob: this.id, size: this.size });
    this.settle = undefined;
    this.progress.tell();
  }

  /** Advances the state machine: finishes the blob, starts more sources or fails. Called after every change. */
  private advance(): void {
    if (this.settle === undefined || this.isFinishing) return;
    if (this.plan?.isComplete) {
      this.isFinishing = true;
      this.partial?.finish().then(
        () => this.succeed(),
        (error: unknown) => this.fail(error),
      );
      return;
    }
    const left = this.plan?.left ?? 0;
    const wanted = Math.max(1, Math.min(CONCURRENT_SOURCES_PER_BLOB_FETCH, Math.floor(left / CHUNKS_PER_SOURCE_MIN)));
    while (this.running.size < wanted && this.reserve.length > 0) this.startNext();
    if (this.running.size === 0) this.fail(this.unavailable());
  }

  private hedge(): void {
    this.cancelHedge = this.deps.clock.every(BLOB_FETCH_HEDGE_DELAY_MS, () => {
      if (!this.hasProgressed) this.startAnother();
      this.hasProgressed = false;
    });
  }

  private startAnother(): void {
    const isFetching = this.isStarted && !this.isFinishing && this.settle !== undefined;
    if (isFetching && this.running.size < CONCURRENT_SOURCES_PER_BLOB_FETCH) this.startNext();
  }

  private startNext(): void {
    const source = this.reserve.shift();
    if (source === undefined) return;
    const { peer } = source;
    const work = (this.smallGets ? this.fetchBatched(source, this.smallGets) : this.fetchFromSource(source))
      .catch((error: unknown) => {
        if (this.settle !== undefined) this.reasons.set(peer, sanitiseForDisplay(getErrorMessage(error)));
      })
      .finally(() => {
        const received = this.received.get(peer);
        if (received) this.deps.speeds?.record(peer, received.bytes, received.ms);
        this.running.delete(peer);
        this.plan?.drop(peer);
        this.workAvailable.tell();
        this.advance();
      });
    this.running.set(peer, work);
  }

  private async fetchBatched(source: BlobSourcePeer, smallGets: SmallBlobClient): Promise<void> {
    const response = await smallGets.get(source, this.id, this.stop.signal, () => {
      this.hasProgressed = true;
    });
    if (response.is === 'large') return this.fetchFromSource(source);
    if (response.is === 'refused') throw blobErrors('refused', { ...response.refusal });
    this.checkSize(response.size);
    await this.acceptManifest(source.peer, response.manifest);
    if (this.size > 0) await this.storeChunk(source.peer, 0, response.bytes);
  }

  /** Dials a source and fetches chunks from it. Throws if the source fails. */
  private async fetchFromSource(source: BlobSourcePeer, isLaneWanted = true): Promise<void> {
    const { clock, fastLane } = this.deps;
    const { peer } = source;
    const { signal } = this.stop;
    const stream = await dialBlobSource(this.deps, source, signal);
    if (!this.received.has(peer)) this.received.set(peer, { bytes: 0, fromMs: clock.monotonic(), ms: 0 });
    const lane = new PendingFastChannel(isLaneWanted ? fastLane : undefined, peer);
    try {
      await withBlobSourceConnection(stream, { clock, signal }, async (connection) => {
        if (this.plan === undefined) await this.begin(connection);
        if ((this.plan?.left ?? 0) * BLOB_CHUNK_BYTES >= FAST_CHANNEL_TRANSFER_BYTES_MIN)
          lane.ask(() => this.workAvailable.tell());
        await this.fetchChunks(connection, lane);
      });
      const fast = lane.stream;
      if (fast === undefined) return;
      await withBlobSourceConnection(fast, { clock, signal }, (connection) => this.fetchChunks(connection)).catch(
        (error: unknown) => {
          if (this.settle === undefined || this.plan?.isComplete || !isTransferConnectionError(error)) throw error;
          // Retry over libp2p: the peer may be healthy, with only a middlebox blocking TLS.
          this.plan?.drop(peer);
          this.workAvailable.tell();
          return this.fetchFromSource(source, false);
        },
      );
    } finally {
      await lane.end();
    }
  }

  /** Requests the manifest and first chunks together, so that a small blob needs one round trip. */
  private async begin({ peer, stream, reader }: BlobSourceConnection): Promise<void> {
    const count = this.isResumed ? 0 : FIRST_CHUNKS;
    await writeFrame(stream, this.encodeGet({ start: 0, count }, true));
    const reply = await this.reply(reader, count);
    const given = Math.min(count, chunkCount(reply.size));
    if (reply.count !== given) throw createBlobProtocolError('received fewer chunks than requested');
    await this.acceptManifest(peer, await reader.readExactly(getBlobManifestByteLength(reply.size)));
    const run = { start: 0, count: reply.count };
    this.plan?.claim(peer, run);
    await this.receive(peer, reader, run);
  }

  private async acceptManifest(peer: string, manifest: Uint8Array): Promise<void> {
    try {
      verifyManifest(this.id, manifest);
    } catch (error) {
      this.report({ peer, id: this.id, chunk: undefined });
      throw error;
    }
    this.opening ??= this.open(manifest);
    await this.opening.catch((error: unknown) => {
      this.fail(error); // This is a local failure, so trying another source would not help.
      throw error;
    });
  }

  /**
   * Opens the partial blob, waiting while a peer is pushing the same blob.
   * @throws The errors of `BlobStore.partial`
   */
  private async open(manifest: Uint8Array): Promise<void> {
    const until = this.deps.clock.monotonic() + LIBP2P_PROTOCOL_LIMITS.blob.deadlineMs;
    while (true) {
      try {
        this.partial = await this.deps.blobs.partial(this.id, manifest);
        break;
      } catch (error) {
        if (isDomainError(error, 'blobs/exists')) {
          this.size = this.deps.blobs.size(this.id) ?? 0;
          this.succeed();
        }
        const mayWait = isDomainError(error, 'blobs/busy') && this.deps.clock.monotonic() < until;
        if (!mayWait) throw error;
        await sleep(this.deps.clock, BUSY_RETRY_MS, this.stop.signal);
      }
    }
    const { size, chunks } = this.partial.manifest;
    this.size = size;
    this.plan = new ChunkFetchScheduler(BlobChunkBitmap.of(chunks.length, this.partial.missing()).inverted());
    this.hasProgressed = true;
    this.advance();
    this.progress.tell();
  }

  /** Fetches chunks on this stream until the blob is complete or the fast channel `lane` is ready to take over. */
  private async fetchChunks({ peer, stream, reader }: BlobSourceConnection, lane?: PendingFastChannel): Promise<void> {
    const requested: BlobChunkRange[] = [];
    let depth = BLOB_CHUNK_REQUESTS_PER_SOURCE;
    while (!this.stop.signal.aborted) {
      while (requested.length < depth && lane?.stream === undefined) {
        const run = this.plan?.take(peer, lane?.isAwaited ? 1 : this.runLength());
        if (run === undefined) break;
        await writeFrame(stream, this.encodeGet(run, false));
        requested.push(run);
      }
      const run = requested.shift();
      if (run === undefined) {
        if (this.plan?.isComplete !== false || lane?.stream !== undefined) return;
        await this.workAvailable.next();
        continue;
      }
      const since = this.deps.clock.monotonic();
      const reply = await this.reply(reader, run.count);
      if (this.isRead && this.deps.clock.monotonic() - since > SLOW_RESPONSE_MS)
        depth = Math.min(READ_GETS_MAX, depth + 1);
      if (reply.count !== run.count) throw createBlobProtocolError('received fewer chunks than requested');
      await this.receive(peer, reader, run);
    }
  }

  private encodeGet(run: BlobChunkRange, manifest: boolean): Uint8Array {
    return encodeBlobRequest({ kind: 'get', id: this.id, manifest, ...run, acceptsBrotli: true });
  }

  /** Returns the number of chunks per request. It shrinks towards the end, so that all sources finish together. */
  private runLength(): number {
    const share = Math.ceil((this.plan?.unasked ?? 0) / (2 * Math.max(1, this.running.size)));
    return Math.max(1, Math.min(this.isRead ? READ_RUN_CHUNKS : BLOB_GET_CHUNKS_MAX, share));
  }

  private async reply(reader: FrameReader, countMax: number) {
    const reply = await readBlobGetReply(reader, countMax);
    if (reply.refusal !== undefined) throw blobErrors('refused', { ...reply.refusal });
    this.checkSize(reply.size);
    return reply;
  }

  private checkSize(size: number): void {
    const expected = this.partial?.manifest.size ?? this.expectedSize;
    if (expected !== undefined && size !== expected)
      throw createBlobProtocolError(`the blob size is ${size}, expected ${expected}`);
  }

  private async receive(peer: string, reader: FrameReader, { start, count }: BlobChunkRange): Promise<void> {
    for (let chunk = start; chunk < start + count; chunk++) {
      const piece = await readChunkHeader(reader);
      if (piece.givenUp !== undefined) throw blobErrors('refused', { ...piece.givenUp });
      if (piece.chunk !== chunk) throw createBlobProtocolError('received a chunk that was not requested');
      const length = chunkLength(this.size, chunk);
      const parts = await readPlainChunk(reader, piece, length);
      const received = this.received.get(peer);
      if (received) {
        received.bytes += getWireLength(piece, length);
        received.ms = this.deps.clock.monotonic() - received.fromMs;
      }
      await this.storeChunk(peer, chunk, parts);
      // Do not recycle the buffers of a single-chunk blob, which may use them until it is finished.
      if (this.size > BLOB_CHUNK_BYTES) reader.giveBack(parts);
    }
  }

  private async storeChunk(peer: string, chunk: number, bytes: BufferOrBuffers): Promise<void> {
    if (this.partial === undefined || this.isFinishing || this.plan?.has(chunk)) return;
    try {
      await this.partial.write(chunk, bytes);
    } catch (error) {
      if (isDomainError(error, 'blobs/wrong-bytes')) this.report({ peer, id: this.id, chunk });
      else this.fail(error);
      throw error;
    }
    this.hasProgressed = true;
    this.plan?.got(chunk);
    if (this.plan?.isComplete) this.workAvailable.tell();
    this.advance();
    this.progress.tell();
  }

  private report(report: CorruptBlobFromPeerReport): void {
    this.deps.log.warn(
      { peer: report.peer, blob: report.id, chunk: report.chunk },
      'received corrupt data from a source',
    );
    try {
      this.deps.onWrongBytes?.(report);
    } catch (error) {
      this.deps.log.error({ err: error }, 'failed to report corrupt data');
    }
  }

  private unavailable(): Error {
    const reasons = [...this.reasons].map(([peer, reason]) => `${peer}: ${reason}`).join(' · ');
    const data = { blob: this.id, sources: this.known.size, reasons: reasons || 'no holder is known' };
    return blobErrors('unavailable', data);
  }
}
