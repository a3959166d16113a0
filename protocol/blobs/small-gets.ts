/**
 * Pipelines requests for small blobs over a few shared streams per source, so that hundreds of files cost one round
 * trip. They are ordinary get requests, which every release answers in order.
 */
import { type Clock, sleep } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import type { P2pByteStream } from '../runtime/p2p/host.js';
import { raceWithAbortSignal } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { encodeFrame, type FrameReader } from '../wire/bulk.js';
import {
  LIBP2P_PROTOCOL_LIMITS,
  PIPELINE_ELIGIBLE_BLOB_BYTES_MAX,
  SMALL_BLOB_FETCH_CONCURRENCY,
  SMALL_BLOB_STREAMS_PER_SOURCE_MAX,
} from '../wire/limits.js';
import type { BlobRefusal } from '../wire/messages/blob.pb.js';
import { PeerRateLimiter } from '../wire/quota.js';
import type { BlobId } from './blob.js';
import { getWireLength, readPlainChunk } from './chunk-codec.js';
import { blobErrors } from './errors.js';
import { createBlobProtocolError, encodeBlobRequest, readBlobGetReply, readChunkHeader } from './frames.js';
import { chunkCount, chunkLength, getBlobManifestByteLength } from './manifest.js';
import {
  type BlobSourceConnection,
  type BlobSourceDialDeps,
  type BlobSourcePeer,
  dialBlobSource,
  withBlobSourceConnection,
} from './source-connection.js';

/** The response to a small blob request. The manifest and content have not been verified yet. */
export type SmallBlobResponse =
  | { is: 'given'; size: number; manifest: Uint8Array; bytes: Uint8Array }
  | { is: 'refused'; refusal: BlobRefusal }
  | { is: 'large' };

/** Number of pending requests at which another stream is opened, since a source serves each stream sequentially. */
const BUSY_REQUESTS = 16;
/** An idle stream stays open this long, which saves the next batch a round trip. */
const IDLE_MS = 1000;
const QUOTA_PAUSE_MS = 250;

export class SmallBlobClient {
  private readonly pipelines = new Set<Pipeline>();
  /**
   * Limits requests to 75 % of the source's quota, leaving the rest for pushes and large fetches. Exceeding it aborts
   * the streams.
   */
  private readonly quota = new PeerRateLimiter({ perMinute: LIBP2P_PROTOCOL_LIMITS.blob.callsPerMinuteMax * 0.75 });

  constructor(private readonly deps: BlobSourceDialDeps) {}

  /**
   * Requests a small blob. `onProgress` is called for each earlier response on the same stream. With a higher
   * `sizeMax`, the response has the first chunk of a larger blob.
   * @throws Host and stream errors, or the signal's reason
   */
  async get(
    source: BlobSourcePeer,
    id: BlobId,
    signal: AbortSignal,
    onProgress: () => void,
    sizeMax = PIPELINE_ELIGIBLE_BLOB_BYTES_MAX,
  ): Promise<SmallBlobResponse> {
    const { clock } = this.deps;
    while (!this.quota.take(source.peer, clock.monotonic())) await sleep(clock, QUOTA_PAUSE_MS, signal);
    signal.throwIfAborted();
    return raceWithAbortSignal(this.pipelineTo(source).get(id, onProgress, sizeMax), signal);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.pipelines].map((pipeline) => pipeline.stop()));
  }

  private pipelineTo(source: BlobSourcePeer): Pipeline {
    const open = [...this.pipelines].filter(({ peer, isOpen }) => peer === source.peer && isOpen);
    const [shortest] = open.sort((a, b) => a.length - b.length);
    if (shortest && (shortest.length < BUSY_REQUESTS || open.length >= SMALL_BLOB_STREAMS_PER_SOURCE_MAX))
      return shortest;
    const pipeline = new Pipeline(this.deps, source);
    this.pipelines.add(pipeline);
    void pipeline.ended.then(() => this.pipelines.delete(pipeline));
    return pipeline;
  }
}

interface Request {
  resolve(response: SmallBlobResponse): void;
  reject(error: unknown): void;
  onProgress(): void;
  sizeMax: number;
}

class Pipeline {
  readonly peer: string;
  /** Resolves when the stream has closed or failed. Never rejects. */
  readonly ended: Promise<void>;
  private readonly clock: Clock;
  private readonly stopping = new AbortController();
  private readonly wakeups = new Listeners();
  private readonly requests: Request[] = [];
  private readonly unsent: Uint8Array[] = [];
  private stream: P2pByteStream | undefined;
  private isEnding = false;

  constructor(deps: BlobSourceDialDeps, source: BlobSourcePeer) {
    const { signal } = this.stopping;
    this.peer = source.peer;
    this.clock = deps.clock;
    this.ended = dialBlobSource(deps, source, signal)
      .then((stream) =>
        withBlobSourceConnection(stream, { clock: deps.clock, signal }, (connection) => this.readResponses(connection)),
      )
      .catch((error: unknown) => {
        this.isEnding = true;
        for (const { reject } of this.requests.splice(0)) reject(error);
      });
  }

  get isOpen(): boolean {
    return !this.isEnding && !this.stream?.closed;
  }

  get length(): number {
    return this.requests.length;
  }

  get(id: BlobId, onProgress: () => void, sizeMax: number): Promise<SmallBlobResponse> {
    // Limit the queue: cancelled requests remain until answered, so they accumulate if the source hangs.
    if (this.length >= SMALL_BLOB_FETCH_CONCURRENCY) throw blobErrors('too-many');
    return new Promise((resolve, reject) => {
      this.requests.push({ resolve, reject, onProgress, sizeMax });
      this.unsent.push(
        encodeFrame(encodeBlobRequest({ kind: 'get', id, manifest: true, start: 0, count: 1, acceptsBrotli: true })),
      );
      queueMicrotask(() => this.flush());
      this.wakeups.tell();
    });
  }

  stop(): Promise<void> {
    this.stopping.abort(blobErrors('stopped'));
    this.stream?.abort(this.stopping.signal.reason);
    return this.ended;
  }

  private flush(): void {
    const { stream, unsent } = this;
    if (stream === undefined || unsent.length === 0) return;
    stream.write(Buffer.concat(unsent.splice(0))).catch((error: unknown) => stream.abort(asError(error)));
  }

  private async readResponses({ stream, reader }: BlobSourceConnection): Promise<void> {
    this.stream = stream;
    this.flush();
    while (this.length > 0) {
      const response = await readResponse(reader, this.requests[0]?.sizeMax ?? 0);
      this.requests.shift()?.resolve(response);
      for (const { onProgress } of this.requests) onProgress();
      if (this.length > 0) continue;
      const cancel = this.clock.after(IDLE_MS, () => this.wakeups.tell());
      await this.wakeups.next(this.stopping.signal).finally(cancel);
    }
    this.isEnding = true;
  }
}

async function readResponse(reader: FrameReader, sizeMax: number): Promise<SmallBlobResponse> {
  const { refusal, size, count } = await readBlobGetReply(reader, 1);
  if (refusal !== undefined) return { is: 'refused', refusal };
  if (count !== Math.min(1, chunkCount(size))) throw createBlobProtocolError('received fewer chunks than requested');
  const isLarge = size > sizeMax;
  const read = async (length: number) => {
    if (!isLarge) return reader.readExactly(length);
    for await (const _ of reader.stream(length));
    return new Uint8Array();
  };
  const manifest = await read(getBlobManifestByteLength(size));
  if (count === 0) return { is: 'given', size, manifest, bytes: new Uint8Array() };
  const piece = await readChunkHeader(reader);
  if (piece.givenUp !== undefined) return { is: 'refused', refusal: piece.givenUp };
  if (piece.chunk !== 0) throw createBlobProtocolError('received a chunk that was not requested');
  const length = chunkLength(size, 0);
  if (!isLarge)
    return { is: 'given', size, manifest, bytes: Buffer.concat(await readPlainChunk(reader, piece, length)) };
  await read(getWireLength(piece, length));
  return { is: 'large' };
}
