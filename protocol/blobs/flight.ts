/**
 * The fetch of one blob, from all its sources.
 *
 * asking (no manifest yet) → running → done | failed
 * The first source is asked for the manifest and the first chunks in one request. Another joins when nothing came for
 * `BLOB_HEDGE_MS`, when one fails, or when there is enough left for several.
 */
import { type Cancel, type Clock, sleep } from '../runtime/clock.js';
import { isDomainError, printable, reasonText } from '../runtime/errors.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { Host } from '../runtime/p2p/host.js';
import { orAborted } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { type FrameReader, writeFrame } from '../wire/bulk.js';
import {
  BLOB_GET_CHUNKS_MAX,
  BLOB_GETS_AT_ONCE,
  BLOB_HEDGE_MS,
  BLOB_SOURCES_AT_ONCE,
  BLOB_SOURCES_MAX,
  CHUNK_BYTES,
  LANE_BYTES_MIN,
  LIMITS,
} from '../wire/limits.js';
import type { WrongBytes } from './access.js';
import { Bitmap } from './bitmap.js';
import type { BlobId, BlobRef, BlobStore, Bytes, ComingBlob, OnComing, PartialBlob } from './blob.js';
import { blobErrors } from './errors.js';
import { type FastLane, isLineFault } from './fast-lane.js';
import { FetchPlan, type Run } from './fetch-plan.js';
import { broken, encodeRequest, readGetReply, readPiece } from './frames.js';
import { chunkCount, chunkLength, manifestLength, verifyManifest } from './manifest.js';
import type { SmallGets } from './small-gets.js';
import { type BlobSource, ComingLane, dialSource, onLine, type SourceLine } from './source-line.js';

export type { BlobSource };

export interface FetchDeps {
  host: Pick<Host, 'openStream' | 'connect' | 'isConnected'>;
  fastLane?: Pick<FastLane, 'mayOpen' | 'open'> | undefined;
  blobs: Pick<BlobStore, 'size' | 'partial'>;
  clock: Clock;
  log: Logger;
  onWrongBytes?: (report: WrongBytes) => void;
}

const BUSY_RETRY_MS = 250;
/** With less left than this for each, another source costs more than it brings. */
const CHUNKS_PER_SOURCE_MIN = 4;
/** Asked for together with the manifest, before it is known what an earlier try has left. */
const FIRST_CHUNKS = 4;
/** Runs are short while somebody reads: a chunk that she jumps to waits behind those that are asked for already. */
const READ_RUN_CHUNKS = 2;
/** Short runs leave a long line idle. Each wait this long for an answer adds a request under way, up to the second number. */
const IDLE_LINE_MS = 30;
const READ_GETS_MAX = 8;
/** While a reader waits for the manifest, one more source is asked this often. */
const READ_HEDGE_MS = 250;

export class Flight implements ComingBlob {
  /** Settles when the blob is here or cannot be had; cleaning up goes on a little longer. */
  readonly ended: Promise<BlobRef>;
  private settle: { resolve: (ref: BlobRef) => void; reject: (error: unknown) => void } | undefined;
  private readonly stop = new AbortController();
  private readonly known = new Set<string>();
  private readonly reserve: BlobSource[] = [];
  private readonly running = new Map<string, Promise<void>>();
  private readonly reasons = new Map<string, string>();
  private callers = 0;
  private opening: Promise<void> | undefined;
  private partial: PartialBlob | undefined;
  private plan: FetchPlan | undefined;
  private size = 0;
  private isFinishing = false;
  private isStarted = false;
  private cancelHedge: Cancel | undefined;
  private hasMoved = false;
  /** Idle sources that wait for work to come back from a dropped one. */
  private readonly workBack = new Listeners();
  /** Readers hear of the manifest, of each chunk, and of the end. */
  private readonly progress = new Listeners();
  private isRead = false;

  constructor(
    private readonly deps: FetchDeps,
    private readonly id: BlobId,
    private readonly expectedSize: number | undefined,
    /** Given for a blob that is expected to be small. */
    private readonly smallGets?: SmallGets,
  ) {
    this.ended = new Promise((resolve, reject) => {
      this.settle = { resolve, reject };
    });
    this.ended.catch(() => {});
  }

  addSources(sources: readonly BlobSource[]): void {
    for (const source of sources) {
      if (this.known.has(source.peer) || this.known.size >= BLOB_SOURCES_MAX) continue;
      this.known.add(source.peer);
      this.reserve.push(source);
    }
    if (this.isStarted) this.advance();
  }

  addReader(onComing: OnComing): void {
    this.isRead = true;
    if (this.plan !== undefined) onComing(this);
    else if (this.settle !== undefined) {
      const cancel = this.deps.clock.every(READ_HEDGE_MS, () => this.startAnother());
      void this.progress.next().then(() => {
        cancel();
        if (this.plan !== undefined) onComing(this);
      });
    }
  }

  async chunk(index: number, signal: AbortSignal): Promise<Uint8Array | undefined> {
    const { plan, partial, id, size } = this;
    if (plan === undefined || partial === undefined) throw new Error('a blob was read before its manifest came');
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
    // Once all chunks are here the reader waits for the store, so a download that has ended has left a copy.
    if (this.settle !== undefined && !this.isFinishing) {
      const bytes = await partial.read(index).catch((error: unknown) => {
        this.fail(error);
        throw error;
      });
      if (bytes !== undefined) return bytes;
    }
    await orAborted(this.ended, signal);
    return undefined;
  }

  /** A caller that gives up takes the fetch with it only when it was the last. */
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

  /** Resolves when nothing of it runs any more. */
  async run(): Promise<void> {
    this.isStarted = true;
    this.hedge();
    this.advance();
    await this.ended.catch(() => {});
    this.cancelHedge?.();
    this.stop.abort(new Error('the fetch has ended'));
    this.workBack.tell();
    await Promise.all(this.running.values());
    await this.opening?.catch(() => {});
    await this.partial?.release().catch((error: unknown) => {
      this.deps.log.warn({ blob: this.id, err: error }, 'the progress of a fetch could not be saved');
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

  /** Looks at where things stand and does what is due. Called after every change. */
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
    const wanted = Math.max(1, Math.min(BLOB_SOURCES_AT_ONCE, Math.floor(left / CHUNKS_PER_SOURCE_MIN)));
    while (this.running.size < wanted && this.reserve.length > 0) this.startNext();
    if (this.running.size === 0) this.fail(this.unavailable());
  }

  private hedge(): void {
    this.cancelHedge = this.deps.clock.every(BLOB_HEDGE_MS, () => {
      if (!this.hasMoved) this.startAnother();
      this.hasMoved = false;
    });
  }

  private startAnother(): void {
    const isFetching = this.isStarted && !this.isFinishing && this.settle !== undefined;
    if (isFetching && this.running.size < BLOB_SOURCES_AT_ONCE) this.startNext();
  }

  private startNext(): void {
    const source = this.reserve.shift();
    if (source === undefined) return;
    const { peer } = source;
    const work = (this.smallGets ? this.useShared(source, this.smallGets) : this.use(source))
      .catch((error: unknown) => {
        if (this.settle !== undefined) this.reasons.set(peer, printable(reasonText(error)));
      })
      .finally(() => {
        this.running.delete(peer);
        this.plan?.drop(peer);
        this.workBack.tell();
        this.advance();
      });
    this.running.set(peer, work);
  }

  private async useShared(source: BlobSource, smallGets: SmallGets): Promise<void> {
    const answer = await smallGets.get(source, this.id, this.stop.signal, () => {
      this.hasMoved = true;
    });
    if (answer.is === 'large') return this.use(source);
    if (answer.is === 'refused') throw blobErrors('refused', { ...answer.refusal });
    this.checkSize(answer.bytes.length);
    await this.takeManifest(source.peer, answer.manifest);
    if (this.size > 0) await this.keep(source.peer, 0, answer.bytes);
  }

  /** One source, from dialling to its last chunk. Throws when it can bring nothing more. */
  private async use(source: BlobSource, isLaneWanted = true): Promise<void> {
    const { clock, fastLane } = this.deps;
    const { peer } = source;
    const { signal } = this.stop;
    const stream = await dialSource(this.deps, source, signal);
    const lane = new ComingLane(isLaneWanted ? fastLane : undefined, peer);
    try {
      await onLine(stream, { clock, signal }, async (line) => {
        if (this.plan === undefined) await this.begin(line);
        if ((this.plan?.left ?? 0) * CHUNK_BYTES >= LANE_BYTES_MIN) lane.ask(() => this.workBack.tell());
        await this.bring(line, lane);
      });
      const fast = lane.stream;
      if (fast === undefined) return;
      await onLine(fast, { clock, signal }, (line) => this.bring(line)).catch((error: unknown) => {
        if (this.settle === undefined || this.plan?.isComplete || !isLineFault(error)) throw error;
        // The peer may be well, and only something on the way dislikes TLS.
        this.plan?.drop(peer);
        this.workBack.tell();
        return this.use(source, false);
      });
    } finally {
      await lane.end();
    }
  }

  /** Manifest and first chunks in one exchange: a small blob costs one round trip. */
  private async begin({ peer, stream, reader }: SourceLine): Promise<void> {
    await writeFrame(
      stream,
      encodeRequest({ kind: 'get', id: this.id, manifest: true, start: 0, count: FIRST_CHUNKS }),
    );
    const reply = await this.reply(reader, FIRST_CHUNKS);
    const given = Math.min(FIRST_CHUNKS, chunkCount(reply.size));
    if (reply.count !== given) throw broken('fewer chunks than were asked for');
    await this.takeManifest(peer, await reader.readExactly(manifestLength(reply.size)));
    const run = { start: 0, count: reply.count };
    this.plan?.claim(peer, run);
    await this.receive(peer, reader, run);
  }

  private async takeManifest(peer: string, manifest: Uint8Array): Promise<void> {
    try {
      verifyManifest(this.id, manifest);
    } catch (error) {
      this.report({ peer, id: this.id, chunk: undefined });
      throw error;
    }
    this.opening ??= this.open(manifest);
    await this.opening.catch((error: unknown) => {
      this.fail(error); // a failure of this node, not of the source
      throw error;
    });
  }

  /** Errors: those of `BlobStore.partial`, but waits while the blob is being pushed here. */
  private async open(manifest: Uint8Array): Promise<void> {
    const until = this.deps.clock.monotonic() + LIMITS.blob.deadlineMs;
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
    this.plan = new FetchPlan(Bitmap.of(chunks.length, this.partial.missing()).inverted());
    this.hasMoved = true;
    this.advance();
    this.progress.tell();
  }

  /** Until the blob is whole, or `lane` can take over. Nobody waits for a lane: chunks come here meanwhile. */
  private async bring({ peer, stream, reader }: SourceLine, lane?: ComingLane): Promise<void> {
    const asked: Run[] = [];
    let depth = BLOB_GETS_AT_ONCE;
    while (!this.stop.signal.aborted) {
      while (asked.length < depth && lane?.stream === undefined) {
        const run = this.plan?.take(peer, lane?.isAwaited ? 1 : this.runLength());
        if (run === undefined) break;
        await writeFrame(stream, encodeRequest({ kind: 'get', id: this.id, manifest: false, ...run }));
        asked.push(run);
      }
      const run = asked.shift();
      if (run === undefined) {
        if (this.plan?.isComplete !== false || lane?.stream !== undefined) return;
        await this.workBack.next();
        continue;
      }
      const since = this.deps.clock.monotonic();
      const reply = await this.reply(reader, run.count);
      if (this.isRead && this.deps.clock.monotonic() - since > IDLE_LINE_MS) depth = Math.min(READ_GETS_MAX, depth + 1);
      if (reply.count !== run.count) throw broken('fewer chunks than were asked for');
      await this.receive(peer, reader, run);
    }
  }

  /** Shorter towards the end, so that all sources end together. */
  private runLength(): number {
    const share = Math.ceil((this.plan?.unasked ?? 0) / (2 * Math.max(1, this.running.size)));
    return Math.max(1, Math.min(this.isRead ? READ_RUN_CHUNKS : BLOB_GET_CHUNKS_MAX, share));
  }

  private async reply(reader: FrameReader, countMax: number) {
    const reply = await readGetReply(reader, countMax);
    if (reply.refusal !== undefined) throw blobErrors('refused', { ...reply.refusal });
    this.checkSize(reply.size);
    return reply;
  }

  private checkSize(size: number): void {
    const expected = this.partial?.manifest.size ?? this.expectedSize;
    if (expected !== undefined && size !== expected) throw broken(`a size of ${size} and not ${expected}`);
  }

  private async receive(peer: string, reader: FrameReader, { start, count }: Run): Promise<void> {
    for (let chunk = start; chunk < start + count; chunk++) {
      const piece = await readPiece(reader);
      if (piece.givenUp !== undefined) throw blobErrors('refused', { ...piece.givenUp });
      if (piece.chunk !== chunk) throw broken('a chunk that was not asked for');
      const parts = await reader.readParts(chunkLength(this.size, chunk));
      await this.keep(peer, chunk, parts);
      // A blob of one chunk may still be in memory until it is finished.
      if (this.size > CHUNK_BYTES) reader.giveBack(parts);
    }
  }

  private async keep(peer: string, chunk: number, bytes: Bytes): Promise<void> {
    if (this.partial === undefined || this.isFinishing || this.plan?.has(chunk)) return;
    try {
      await this.partial.write(chunk, bytes);
    } catch (error) {
      if (isDomainError(error, 'blobs/wrong-bytes')) this.report({ peer, id: this.id, chunk });
      else this.fail(error);
      throw error;
    }
    this.hasMoved = true;
    this.plan?.got(chunk);
    if (this.plan?.isComplete) this.workBack.tell();
    this.advance();
    this.progress.tell();
  }

  private report(report: WrongBytes): void {
    this.deps.log.warn({ peer: report.peer, blob: report.id, chunk: report.chunk }, 'a source sent wrong bytes');
    try {
      this.deps.onWrongBytes?.(report);
    } catch (error) {
      this.deps.log.error({ err: error }, 'a report of wrong bytes failed');
    }
  }

  private unavailable(): Error {
    const reasons = [...this.reasons].map(([peer, reason]) => `${peer}: ${reason}`).join(' · ');
    const data = { blob: this.id, sources: this.known.size, reasons: reasons || 'no holder is known' };
    return blobErrors('unavailable', data);
  }
}
