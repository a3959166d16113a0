/**
 * Reads remote blobs while they are being fetched. Readers share one fetch and receive each chunk as soon as it is
 * verified. The chunks that they wait for are fetched first. See docs/design/decisions/033.
 */
import { type Cancel, type Clock, sleep } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { runWithTimeout } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';
import type { BlobId, BlobStore, InFlightBlobReader, InFlightBlobReaderCallback } from './blob.js';
import { blobErrors } from './errors.js';

/** How long a fetch continues after its last reader leaves, since the next range is often requested soon. */
export const IDLE_BLOB_FETCH_LINGER_MS = 10_000;
/** Delay before searching for holders again, after all sources failed during a read. */
export const BLOB_REFETCH_DELAY_MS = 1000;

export interface BlobReadRequest {
  id: BlobId;
  /** Fetches the blob into the store. Not called if another reader's fetch is in progress. */
  fetch: (signal: AbortSignal, onIncoming: InFlightBlobReaderCallback) => Promise<unknown>;
  /** Timeout for each chunk. The read as a whole has no time limit. */
  waitMs: number;
  signal?: AbortSignal | undefined;
}

export class ReadThroughBlobReader {
  private readonly fetches = new Map<BlobId, SharedFetch>();

  constructor(private readonly deps: { blobs: Pick<BlobStore, 'has' | 'read'>; clock: Clock }) {}

  /**
   * Resolves when the blob is stored locally or a holder has started sending it.
   * @throws The fetch's error, or the signal's reason
   */
  async open(request: BlobReadRequest): Promise<void> {
    if (this.deps.blobs.has(request.id)) return;
    await runWithTimeout(this.deps.clock, request.waitMs, request.signal, (limit) =>
      this.getSharedFetch(request).use(limit, async (coming) => coming),
    );
  }

  /** Reads the range from `start` to `end` (exclusive), fetching chunks as needed. */
  async *read(request: BlobReadRequest, { start, end }: { start: number; end: number }): AsyncGenerator<Uint8Array> {
    const { blobs, clock } = this.deps;
    let position = start;
    while (position < end) {
      const index = Math.floor(position / BLOB_CHUNK_BYTES);
      const chunk = await runWithTimeout(clock, request.waitMs, request.signal, (limit) =>
        this.chunk(request, index, limit),
      );
      if (chunk === undefined) return yield* blobs.read(request.id, { start: position, end });
      const offset = index * BLOB_CHUNK_BYTES;
      const part = chunk.subarray(position - offset, end - offset);
      if (part.length === 0)
        throw blobErrors('bad-range', { blob: request.id, start, end, size: offset + chunk.length });
      position += part.length;
      yield part;
    }
  }

  /** Waits for one chunk, retrying the fetch if necessary. Returns undefined once the whole blob is in the store. */
  private async chunk(request: BlobReadRequest, index: number, limit: AbortSignal): Promise<Uint8Array | undefined> {
    while (!this.deps.blobs.has(request.id)) {
      try {
        return await this.getSharedFetch(request).use(limit, (coming) => coming.chunk(index, limit));
      } catch (error) {
        if (!isDomainError(error) || error.kind !== 'unavailable' || error.code === 'blobs/stopped') throw error;
        await sleep(this.deps.clock, BLOB_REFETCH_DELAY_MS, limit);
      }
    }
    return undefined;
  }

  private getSharedFetch({ id, fetch }: BlobReadRequest): SharedFetch {
    const { blobs, clock } = this.deps;
    const run: BlobReadRequest['fetch'] = async (signal, onIncoming) => {
      await fetch(signal, onIncoming);
      if (!blobs.has(id)) throw blobErrors('not-found', { blob: id });
    };
    const shared = this.fetches.get(id) ?? new SharedFetch(clock, run, () => this.fetches.delete(id));
    this.fetches.set(id, shared);
    return shared;
  }
}

/** A fetch shared by all readers of a blob. It is cancelled after an idle period; fetched chunks are retained. */
class SharedFetch {
  private readonly stop = new AbortController();
  private readonly changes = new Listeners();
  private incoming: InFlightBlobReader | undefined;
  private outcome: 'stored' | { error: unknown } | undefined;
  private readers = 0;
  private cancelLinger: Cancel | undefined;

  constructor(
    private readonly clock: Clock,
    fetch: BlobReadRequest['fetch'],
    private readonly onEnd: () => void,
  ) {
    fetch(this.stop.signal, (coming) => {
      this.incoming = coming;
      this.changes.tell();
    }).then(
      () => this.end('stored'),
      (error: unknown) => this.end({ error }),
    );
  }

  /** Runs `read` once the transfer has started. Returns undefined if the blob is completely stored first. */
  async use<T>(signal: AbortSignal, read: (coming: InFlightBlobReader) => Promise<T>): Promise<T | undefined> {
    this.cancelLinger?.();
    this.readers += 1;
    try {
      while (this.outcome === undefined) {
        if (this.incoming !== undefined) return await read(this.incoming);
        await this.changes.next(signal);
      }
      if (this.outcome !== 'stored') throw this.outcome.error;
      return undefined;
    } finally {
      this.readers -= 1;
      if (this.readers === 0 && this.outcome === undefined) {
        this.cancelLinger = this.clock.after(IDLE_BLOB_FETCH_LINGER_MS, () =>
          this.end({ error: new Error('the fetch has no readers left') }),
        );
      }
    }
  }

  private end(outcome: 'stored' | { error: unknown }): void {
    if (this.outcome !== undefined) return;
    this.outcome = outcome;
    this.cancelLinger?.();
    if (outcome !== 'stored') this.stop.abort(outcome.error);
    this.onEnd();
    this.changes.tell();
  }
}
