/**
 * Fetches blobs from several sources in parallel. Concurrent requests for a blob share one fetch and may add sources.
 * Each chunk is verified before it is written, and is retained for the next attempt.
 */

import type { LifecycleService } from '../runtime/lifecycle.js';
import { LruCache } from '../runtime/lru-cache.js';
import { waitAtMost } from '../runtime/waiting/deadline.js';
import { createDeferred } from '../runtime/waiting/deferred.js';
import { Semaphore } from '../runtime/waiting/semaphore.js';
import {
  ACTIVE_AND_QUEUED_BLOB_FETCHES_MAX,
  BLOB_FETCH_CONCURRENCY,
  SMALL_BLOB_FETCH_CONCURRENCY,
} from '../wire/limits.js';
import { ActiveBlobFetch, type BlobFetchDeps, type BlobSourcePeer } from './active-fetch.js';
import type { BlobId, BlobRef, InFlightBlobReaderCallback } from './blob.js';
import { blobErrors } from './errors.js';
import { canBatchBlobFetch } from './fetch-many.js';
import { isBlobId, isValidChunk, verifyManifest } from './manifest.js';
import { SmallBlobClient } from './small-gets.js';

export type { BlobFetchDeps, BlobSourcePeer };

export interface BlobToFetchWithSources {
  id: BlobId;
  /** The expected size, if known. It prevents a source from sending an oversized manifest. */
  size?: number;
  /** An estimated size, which lets a small blob be fetched over a shared stream. A wrong estimate only costs time. */
  sizeHint?: number | undefined;
  /** The peers to fetch from, in order of preference. */
  sources: readonly BlobSourcePeer[];
  /** Lets the caller read the blob while it is being fetched. */
  onComing?: InFlightBlobReaderCallback | undefined;
}

/** The first chunk comes with the whole manifest, which has 32 MiB for a blob of this size. */
const FIRST_CHUNK_BLOB_BYTES_MAX = 2 ** 40;
/** How long a source of a first chunk may be silent before the next one is asked too. */
const FIRST_CHUNK_PATIENCE_MS = 1500;

export class BlobFetcher implements LifecycleService {
  private readonly activeFetches = new Map<BlobId, ActiveBlobFetch>();
  /** The blobs whose fetch has failed after its first chunk. */
  private readonly interrupted = new LruCache<BlobId, true>(ACTIVE_AND_QUEUED_BLOB_FETCHES_MAX);
  private readonly cleaning = new Set<Promise<void>>();
  private readonly slots = new Semaphore(BLOB_FETCH_CONCURRENCY);
  private readonly smallSlots = new Semaphore(SMALL_BLOB_FETCH_CONCURRENCY);
  private readonly smallGets: SmallBlobClient;
  private stopped = false;

  constructor(private readonly deps: BlobFetchDeps) {
    this.smallGets = new SmallBlobClient(deps);
  }

  /**
   * Fetches a blob into the local store.
   * @throws `blobs/unavailable` with each source's reason, `blobs/no-space`, `blobs/busy` (a peer is pushing the blob),
   * or the signal's reason
   */
  async fetch(request: BlobToFetchWithSources, signal?: AbortSignal): Promise<BlobRef> {
    const { id } = request;
    if (!isBlobId(id)) throw blobErrors('malformed-id', { blob: id });
    if (this.stopped) throw blobErrors('stopped');
    signal?.throwIfAborted();
    const size = this.deps.blobs.size(id);
    if (size !== undefined) return { blob: id, size };
    const running = this.activeFetches.get(id);
    if (running === undefined && this.activeFetches.size >= ACTIVE_AND_QUEUED_BLOB_FETCHES_MAX)
      throw blobErrors('too-many');
    running?.addSources(request.sources);
    const flight = running ?? this.launch(request);
    if (request.onComing !== undefined) flight.addReader(request.onComing);
    return flight.join(signal);
  }

  /** Returns a blob's verified first chunk without storing it, or undefined if none of the sources sends it. */
  async readFirstChunk(
    { blob, size }: BlobRef,
    sources: readonly BlobSourcePeer[],
    signal: AbortSignal,
  ): Promise<Uint8Array | undefined> {
    if (!isBlobId(blob) || size > FIRST_CHUNK_BLOB_BYTES_MAX) return undefined;
    const arrival = createDeferred();
    let chunk: Uint8Array | undefined;
    const read = async (source: BlobSourcePeer) => {
      const response = await this.smallGets.get(source, blob, signal, () => {}, size);
      if (response.is !== 'given' || !isValidChunk(verifyManifest(blob, response.manifest), 0, response.bytes)) return;
      chunk = response.bytes;
      arrival.end();
    };
    const attempts: Promise<void>[] = [];
    for (const source of sources) {
      if (chunk !== undefined || this.stopped || signal.aborted) break;
      const attempt = read(source).catch((err: unknown) =>
        this.deps.log.debug({ blob, peer: source.peer, err }, 'failed to read the first chunk of a blob'),
      );
      attempts.push(attempt);
      await waitAtMost(this.deps.clock, FIRST_CHUNK_PATIENCE_MS, Promise.race([attempt, arrival.ended]));
    }
    await Promise.race([Promise.all(attempts), arrival.ended]);
    return chunk;
  }

  /** Adds sources to the blob's fetch, if one is in progress. */
  addSources(id: BlobId, sources: readonly BlobSourcePeer[]): void {
    this.activeFetches.get(id)?.addSources(sources);
  }

  async stop(): Promise<void> {
    this.stopped = true;
    for (const flight of this.activeFetches.values()) flight.fail(blobErrors('stopped'));
    while (this.cleaning.size > 0) await Promise.all(this.cleaning);
    await this.smallGets.stop();
  }

  private launch({ id, size, sizeHint, sources }: BlobToFetchWithSources): ActiveBlobFetch {
    const isSmall = canBatchBlobFetch(size ?? sizeHint);
    const places = isSmall ? this.smallSlots : this.slots;
    const flight = new ActiveBlobFetch(
      this.deps,
      id,
      size,
      isSmall ? this.smallGets : undefined,
      this.interrupted.get(id),
    );
    flight.addSources(sources);
    this.activeFetches.set(id, flight);
    const run = places.run(() => flight.run()).finally(() => this.cleaning.delete(run));
    this.cleaning.add(run);
    flight.ended.then(
      () => this.activeFetches.delete(id),
      () => {
        this.activeFetches.delete(id);
        if (flight.hasFirstChunk) this.interrupted.set(id, true);
      },
    );
    return flight;
  }
}
