/**
 * Reads blobs that are not here yet. One fetch brings the blob into the store; readers get each chunk as soon as it is
 * verified, and the chunks that they wait for are fetched first. See docs/decisions/033.
 */
import { type Cancel, type Clock, sleep } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { within } from '../runtime/waiting/deadline.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import { CHUNK_BYTES } from '../wire/limits.js';
import type { BlobId, BlobStore, ComingBlob, OnComing } from './blob.js';
import { blobErrors } from './errors.js';

/** A fetch goes on so long after its last reader: the next range, or the next lines of a table, are asked for soon. */
export const LINGER_MS = 10_000;
/** When all sources were lost in the middle of a read, holders are looked for again after this pause. */
export const REFETCH_MS = 1000;

export interface Reading {
  id: BlobId;
  /** Resolves when the blob is in the store. Not called while the fetch of another reader runs. */
  fetch: (signal: AbortSignal, onComing: OnComing) => Promise<unknown>;
  /** The longest wait for one chunk. The whole may take any time. */
  waitMs: number;
  signal?: AbortSignal | undefined;
}

export class ReadThrough {
  private readonly fetches = new Map<BlobId, SharedFetch>();

  constructor(private readonly deps: { blobs: Pick<BlobStore, 'has' | 'read'>; clock: Clock }) {}

  /** Resolves when the blob is here or a holder has begun to send it. Errors: those of the fetch, the signal's reason. */
  async open(reading: Reading): Promise<void> {
    if (this.deps.blobs.has(reading.id)) return;
    await within(this.deps.clock, reading.waitMs, reading.signal, (limit) =>
      this.fetchOf(reading).use(limit, async (coming) => coming),
    );
  }

  /** The bytes from `start` up to, not including, `end`. */
  async *read(reading: Reading, { start, end }: { start: number; end: number }): AsyncGenerator<Uint8Array> {
    const { blobs, clock } = this.deps;
    let position = start;
    while (position < end) {
      const index = Math.floor(position / CHUNK_BYTES);
      const chunk = await within(clock, reading.waitMs, reading.signal, (limit) => this.chunk(reading, index, limit));
      if (chunk === undefined) return yield* blobs.read(reading.id, { start: position, end });
      const offset = index * CHUNK_BYTES;
      const part = chunk.subarray(position - offset, end - offset);
      if (part.length === 0)
        throw blobErrors('bad-range', { blob: reading.id, start, end, size: offset + chunk.length });
      position += part.length;
      yield part;
    }
  }

  /** Undefined when the whole blob is in the store. */
  private async chunk(reading: Reading, index: number, limit: AbortSignal): Promise<Uint8Array | undefined> {
    while (!this.deps.blobs.has(reading.id)) {
      try {
        return await this.fetchOf(reading).use(limit, (coming) => coming.chunk(index, limit));
      } catch (error) {
        if (!isDomainError(error) || error.kind !== 'unavailable' || error.code === 'blobs/stopped') throw error;
        await sleep(this.deps.clock, REFETCH_MS, limit);
      }
    }
    return undefined;
  }

  private fetchOf({ id, fetch }: Reading): SharedFetch {
    const { blobs, clock } = this.deps;
    const run: Reading['fetch'] = async (signal, onComing) => {
      await fetch(signal, onComing);
      if (!blobs.has(id)) throw blobErrors('not-found', { blob: id });
    };
    const shared = this.fetches.get(id) ?? new SharedFetch(clock, run, () => this.fetches.delete(id));
    this.fetches.set(id, shared);
    return shared;
  }
}

/** One fetch for all readers of a blob. It is given up when none has used it for a while; what it brought stays. */
class SharedFetch {
  private readonly stop = new AbortController();
  private readonly changes = new Listeners();
  private coming: ComingBlob | undefined;
  private outcome: 'stored' | { error: unknown } | undefined;
  private readers = 0;
  private cancelLinger: Cancel | undefined;

  constructor(
    private readonly clock: Clock,
    fetch: Reading['fetch'],
    private readonly onEnd: () => void,
  ) {
    fetch(this.stop.signal, (coming) => {
      this.coming = coming;
      this.changes.tell();
    }).then(
      () => this.end('stored'),
      (error: unknown) => this.end({ error }),
    );
  }

  /** Runs `read` once the blob is coming. Undefined when it is stored before that. */
  async use<T>(signal: AbortSignal, read: (coming: ComingBlob) => Promise<T>): Promise<T | undefined> {
    this.cancelLinger?.();
    this.readers += 1;
    try {
      while (this.outcome === undefined) {
        if (this.coming !== undefined) return await read(this.coming);
        await this.changes.next(signal);
      }
      if (this.outcome !== 'stored') throw this.outcome.error;
      return undefined;
    } finally {
      this.readers -= 1;
      if (this.readers === 0 && this.outcome === undefined) {
        this.cancelLinger = this.clock.after(LINGER_MS, () => this.end({ error: new Error('nobody reads it') }));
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
