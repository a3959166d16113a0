/**
 * Assigns the chunks of one blob to sources, without I/O. Ranges are assigned in order, and a dropped source's chunks
 * are reassigned. When none are left, idle sources duplicate outstanding requests, so that the slowest source does not
 * delay completion. Chunks that readers wait for have priority, and assignment continues from there.
 */
import type { BlobChunkBitmap } from './bitmap.js';

/** Maximum number of sources from which the same chunk is requested. */
const SOURCES_PER_CHUNK_MAX = 2;

/**
 * A chunk that a reader waits for is also requested from another source once this many other chunks have arrived first.
 * A timeout instead of a count would fetch everything twice on a slow link.
 */
export const CHUNKS_BEFORE_DUPLICATE_FETCH = 24;

export interface BlobChunkRange {
  start: number;
  count: number;
}

export class ChunkFetchScheduler {
  private cursor = 0;
  /** Chunks that were received or assigned at least once. */
  private readonly assigned: BlobChunkBitmap;
  private readonly received: BlobChunkBitmap;
  /** The sources of each assigned chunk that has not arrived, oldest first. */
  private readonly outstanding = new Map<number, string[]>();
  /** For each outstanding chunk, the number of received chunks at the time of its last assignment. */
  private readonly assignedAt = new Map<number, number>();
  private returned: number[] = [];
  private readonly wanted = new Set<{ chunk: number }>();

  constructor(present: BlobChunkBitmap) {
    this.assigned = present.copy();
    this.received = present.copy();
  }

  get isComplete(): boolean {
    return this.received.isFull;
  }

  /** The number of missing chunks. */
  get left(): number {
    return this.received.length - this.received.count;
  }

  /** The number of missing chunks that are not assigned to a source. */
  get unasked(): number {
    return this.assigned.length - this.assigned.count + this.returned.length;
  }

  has(chunk: number): boolean {
    return this.received.has(chunk);
  }

  /** Prioritises a chunk that a reader is waiting for. Returns a function that removes the priority. */
  want(chunk: number): () => void {
    const request = { chunk };
    this.wanted.add(request);
    return () => this.wanted.delete(request);
  }

  /** Assigns the next chunk range to a source. Returns undefined if there is currently no work for it. */
  take(source: string, countMax: number): BlobChunkRange | undefined {
    return (
      this.takeWanted(source, countMax) ??
      this.takeReturned(source, countMax) ??
      this.takeNew(source, countMax) ??
      this.steal(source, countMax)
    );
  }

  /** Assigns to a source the chunks that were requested from it outside of `take`. */
  claim(source: string, { start, count }: BlobChunkRange): void {
    for (let chunk = start; chunk < start + count; chunk++)
      if (!this.received.has(chunk)) this.assignChunk(source, chunk);
  }

  got(chunk: number): void {
    this.received.add(chunk);
    this.assigned.add(chunk);
    this.outstanding.delete(chunk);
    this.assignedAt.delete(chunk);
  }

  /** Removes a source and makes its outstanding chunks available for reassignment. */
  drop(source: string): void {
    for (const [chunk, sources] of this.outstanding) {
      if (!sources.includes(source)) continue;
      const others = sources.filter((other) => other !== source);
      if (others.length > 0) this.outstanding.set(chunk, others);
      else {
        this.outstanding.delete(chunk);
        this.returned.push(chunk);
      }
    }
    this.returned.sort((a, b) => a - b);
  }

  private takeWanted(source: string, countMax: number): BlobChunkRange | undefined {
    const isOvertaken = (chunk: number) =>
      this.outstanding.get(chunk)?.includes(source) === false &&
      this.received.count - (this.assignedAt.get(chunk) ?? 0) >= CHUNKS_BEFORE_DUPLICATE_FETCH;
    for (const { chunk } of this.wanted) {
      if (!this.assigned.has(chunk)) {
        this.cursor = chunk;
        return this.takeNew(source, countMax);
      }
      let count = 0;
      while (count < countMax && isOvertaken(chunk + count)) count += 1;
      if (count > 0) return this.assignRange(source, chunk, count);
    }
    return undefined;
  }

  private takeReturned(source: string, countMax: number): BlobChunkRange | undefined {
    this.returned = this.returned.filter((chunk) => !this.received.has(chunk));
    const start = this.returned[0];
    if (start === undefined) return undefined;
    let count = 1;
    while (count < countMax && this.returned[count] === start + count) count += 1;
    this.returned.splice(0, count);
    return this.assignRange(source, start, count);
  }

  private takeNew(source: string, countMax: number): BlobChunkRange | undefined {
    if (this.assigned.isFull) return undefined;
    while (this.assigned.has(this.cursor)) this.cursor = (this.cursor + 1) % this.assigned.length;
    const start = this.cursor;
    let count = 1;
    while (count < countMax && start + count < this.assigned.length && !this.assigned.has(start + count)) count += 1;
    return this.assignRange(source, start, count);
  }

  private steal(source: string, countMax: number): BlobChunkRange | undefined {
    const isFree = (chunk: number) => {
      const sources = this.outstanding.get(chunk);
      return sources !== undefined && sources.length < SOURCES_PER_CHUNK_MAX && !sources.includes(source);
    };
    for (const start of this.outstanding.keys()) {
      if (!isFree(start)) continue;
      let count = 1;
      while (count < countMax && isFree(start + count)) count += 1;
      return this.assignRange(source, start, count);
    }
    return undefined;
  }

  private assignRange(source: string, start: number, count: number): BlobChunkRange {
    for (let chunk = start; chunk < start + count; chunk++) this.assignChunk(source, chunk);
    return { start, count };
  }

  private assignChunk(source: string, chunk: number): void {
    this.assigned.add(chunk);
    this.assignedAt.set(chunk, this.received.count);
    const sources = this.outstanding.get(chunk);
    if (sources === undefined) this.outstanding.set(chunk, [source]);
    else if (!sources.includes(source)) sources.push(source);
  }
}
