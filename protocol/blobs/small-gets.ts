/**
 * Requests for small blobs share a few streams to each source, and none waits for the answer to the one before it. Hundreds
 * of files then cost one round trip. The requests are ordinary gets, which every release answers in order.
 */
import { type Clock, sleep } from '../runtime/clock.js';
import { asError } from '../runtime/errors.js';
import type { ByteStream } from '../runtime/p2p/host.js';
import { orAborted } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { encodeFrame, type FrameReader } from '../wire/bulk.js';
import { BLOB_BATCHED_AT_ONCE, BLOB_BATCHED_BYTES_MAX, BLOB_BATCHED_STREAMS_MAX, LIMITS } from '../wire/limits.js';
import type { BlobRefusal } from '../wire/messages/blob.pb.js';
import { Quota } from '../wire/quota.js';
import type { BlobId } from './blob.js';
import { blobErrors } from './errors.js';
import { broken, encodeRequest, readGetReply, readPiece } from './frames.js';
import { chunkCount, chunkLength, manifestLength } from './manifest.js';
import { type BlobSource, dialSource, type LineDeps, onLine, type SourceLine } from './source-line.js';

/** The manifest and the bytes are not verified yet. */
export type SmallAnswer =
  | { is: 'given'; manifest: Uint8Array; bytes: Uint8Array }
  | { is: 'refused'; refusal: BlobRefusal }
  | { is: 'large' };

/** A source reads one stream's files one after the other, so this many open requests justify another stream. */
const BUSY_REQUESTS = 16;
/** An idle stream stays open this long, which saves the next batch a round trip. */
const IDLE_MS = 1000;
const QUOTA_PAUSE_MS = 250;

export class SmallGets {
  private readonly pipelines = new Set<Pipeline>();
  /** A source aborts the streams of a peer that exceeds its quota, so a share is left for pushes and large fetches. */
  private readonly quota = new Quota({ perMinute: LIMITS.blob.callsPerMinuteMax * 0.75 });

  constructor(private readonly deps: LineDeps) {}

  /** `onProgress` is called for each answer ahead of this one. Errors: those of the host and the stream, the signal's reason. */
  async get(source: BlobSource, id: BlobId, signal: AbortSignal, onProgress: () => void): Promise<SmallAnswer> {
    const { clock } = this.deps;
    while (!this.quota.take(source.peer, clock.monotonic())) await sleep(clock, QUOTA_PAUSE_MS, signal);
    signal.throwIfAborted();
    return orAborted(this.pipelineTo(source).get(id, onProgress), signal);
  }

  async stop(): Promise<void> {
    await Promise.all([...this.pipelines].map((pipeline) => pipeline.stop()));
  }

  private pipelineTo(source: BlobSource): Pipeline {
    const open = [...this.pipelines].filter(({ peer, isOpen }) => peer === source.peer && isOpen);
    const [shortest] = open.sort((a, b) => a.length - b.length);
    if (shortest && (shortest.length < BUSY_REQUESTS || open.length >= BLOB_BATCHED_STREAMS_MAX)) return shortest;
    const pipeline = new Pipeline(this.deps, source);
    this.pipelines.add(pipeline);
    void pipeline.ended.then(() => this.pipelines.delete(pipeline));
    return pipeline;
  }
}

interface Request {
  resolve(answer: SmallAnswer): void;
  reject(error: unknown): void;
  onProgress(): void;
}

class Pipeline {
  readonly peer: string;
  /** Never rejects. */
  readonly ended: Promise<void>;
  private readonly clock: Clock;
  private readonly stopping = new AbortController();
  private readonly wakeups = new Listeners();
  private readonly requests: Request[] = [];
  private readonly unsent: Uint8Array[] = [];
  private stream: ByteStream | undefined;
  private isEnding = false;

  constructor(deps: LineDeps, source: BlobSource) {
    const { signal } = this.stopping;
    this.peer = source.peer;
    this.clock = deps.clock;
    this.ended = dialSource(deps, source, signal)
      .then((stream) => onLine(stream, { clock: deps.clock, signal }, (line) => this.readAnswers(line)))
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

  get(id: BlobId, onProgress: () => void): Promise<SmallAnswer> {
    // Abandoned requests stay until they are answered, so they add up at a source that hangs.
    if (this.length >= BLOB_BATCHED_AT_ONCE) throw blobErrors('too-many');
    return new Promise((resolve, reject) => {
      this.requests.push({ resolve, reject, onProgress });
      this.unsent.push(encodeFrame(encodeRequest({ kind: 'get', id, manifest: true, start: 0, count: 1 })));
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

  private async readAnswers({ stream, reader }: SourceLine): Promise<void> {
    this.stream = stream;
    this.flush();
    while (this.length > 0) {
      const answer = await readAnswer(reader);
      this.requests.shift()?.resolve(answer);
      for (const { onProgress } of this.requests) onProgress();
      if (this.length > 0) continue;
      const cancel = this.clock.after(IDLE_MS, () => this.wakeups.tell());
      await this.wakeups.next(this.stopping.signal).finally(cancel);
    }
    this.isEnding = true;
  }
}

async function readAnswer(reader: FrameReader): Promise<SmallAnswer> {
  const { refusal, size, count } = await readGetReply(reader, 1);
  if (refusal !== undefined) return { is: 'refused', refusal };
  if (count !== Math.min(1, chunkCount(size))) throw broken('fewer chunks than were asked for');
  const isLarge = size > BLOB_BATCHED_BYTES_MAX;
  const read = async (length: number) => {
    if (!isLarge) return reader.readExactly(length);
    for await (const _ of reader.stream(length));
    return new Uint8Array();
  };
  const manifest = await read(manifestLength(size));
  if (count === 0) return { is: 'given', manifest, bytes: new Uint8Array() };
  const piece = await readPiece(reader);
  if (piece.givenUp !== undefined) return { is: 'refused', refusal: piece.givenUp };
  if (piece.chunk !== 0) throw broken('a chunk that was not asked for');
  const bytes = await read(chunkLength(size, 0));
  return isLarge ? { is: 'large' } : { is: 'given', manifest, bytes };
}
