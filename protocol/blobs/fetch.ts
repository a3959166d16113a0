/**
 * Brings blobs here, from several sources at once. One fetch per blob at a time: whoever asks for the same one joins it
 * and may add sources. Each chunk is verified before it is written; what is verified stays for the next try.
 */
import type { Part } from '../runtime/lifecycle.js';
import { Limit } from '../runtime/waiting/limit.js';
import { BLOB_BATCHED_AT_ONCE, BLOB_FETCHES_AT_ONCE, BLOB_FETCHES_MAX } from '../wire/limits.js';
import type { BlobId, BlobRef, OnComing } from './blob.js';
import { blobErrors } from './errors.js';
import { isBatched } from './fetch-many.js';
import { type BlobSource, type FetchDeps, Flight } from './flight.js';
import { isBlobId } from './manifest.js';
import { SmallGets } from './small-gets.js';

export type { BlobSource, FetchDeps };

export interface FetchRequest {
  id: BlobId;
  /** When it is known (a BlobRef has it), a source cannot make us read an endless manifest. */
  size?: number;
  /** Lets a small blob share a stream with others, as `size` does. A wrong hint costs only time. */
  sizeHint?: number | undefined;
  /** In order of preference. */
  sources: readonly BlobSource[];
  /** Given by a caller who reads the blob while it comes. */
  onComing?: OnComing | undefined;
}

export class BlobFetcher implements Part {
  private readonly flights = new Map<BlobId, Flight>();
  private readonly cleaning = new Set<Promise<void>>();
  private readonly places = new Limit(BLOB_FETCHES_AT_ONCE);
  private readonly smallPlaces = new Limit(BLOB_BATCHED_AT_ONCE);
  private readonly smallGets: SmallGets;
  private stopped = false;

  constructor(private readonly deps: FetchDeps) {
    this.smallGets = new SmallGets(deps);
  }

  /**
   * Resolves when the blob is on this disk. Errors: `blobs/unavailable` with each source's reason, `blobs/no-space`,
   * `blobs/busy` (it is being pushed here), the signal's reason.
   */
  async fetch(request: FetchRequest, signal?: AbortSignal): Promise<BlobRef> {
    const { id } = request;
    if (!isBlobId(id)) throw blobErrors('malformed-id', { blob: id });
    if (this.stopped) throw blobErrors('stopped');
    signal?.throwIfAborted();
    const size = this.deps.blobs.size(id);
    if (size !== undefined) return { blob: id, size };
    const running = this.flights.get(id);
    if (running === undefined && this.flights.size >= BLOB_FETCHES_MAX) throw blobErrors('too-many');
    running?.addSources(request.sources);
    const flight = running ?? this.launch(request);
    if (request.onComing !== undefined) flight.addReader(request.onComing);
    return flight.join(signal);
  }

  /** Gives more sources to the fetch of that blob, if one runs. */
  addSources(id: BlobId, sources: readonly BlobSource[]): void {
    this.flights.get(id)?.addSources(sources);
  }

  async stop(): Promise<void> {
    this.stopped = true;
    for (const flight of this.flights.values()) flight.fail(blobErrors('stopped'));
    while (this.cleaning.size > 0) await Promise.all(this.cleaning);
    await this.smallGets.stop();
  }

  private launch({ id, size, sizeHint, sources }: FetchRequest): Flight {
    const isSmall = isBatched(size ?? sizeHint);
    const places = isSmall ? this.smallPlaces : this.places;
    const flight = new Flight(this.deps, id, size, isSmall ? this.smallGets : undefined);
    flight.addSources(sources);
    this.flights.set(id, flight);
    const run = places.run(() => flight.run()).finally(() => this.cleaning.delete(run));
    this.cleaning.add(run);
    flight.ended.then(
      () => this.flights.delete(id),
      () => this.flights.delete(id),
    );
    return flight;
  }
}
