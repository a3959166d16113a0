/**
 * Computes the peeks that the log omits, from local files or through other nodes. They are cached in memory only, so
 * that no further copy of the content reaches a disk. See docs/design/decisions/129-peeks-outside-the-log.md.
 */
import { type DatasetPrimaryFile, getPrimaryFile } from '../../../protocol/account/entries.js';
import type { AccountLogEntry } from '../../../protocol/account/entry.js';
import { getBinaryPeek } from '../../../protocol/account/peeks.js';
import type { BlobStore } from '../../../protocol/blobs/blob.js';
import { hashSmallBlob } from '../../../protocol/blobs/manifest.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../../protocol/runtime/event-loop-yielder.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { type Datatypes, getBaseExtension } from '../../formats/datatypes/datatypes.js';
import { createThreadedPeekComputer } from '../../formats/datatypes/inspection-thread.js';
import { getPeekSourceBytes } from '../../formats/datatypes/peek.js';
import type { LinkedDatasetFileReader } from '../file-sources/linked-files.js';
import type { ComputedDatasetState } from './item-info.js';

export interface PeekRequest {
  account: string;
  dataset: string;
  /** The start of the dataset's chain of copies, if it is a copy. */
  original: string | undefined;
  file: DatasetPrimaryFile;
  extension: string;
}

export interface RemotePeekSource {
  /** Asks the nodes that probably have the files, and reports each peek that one of them computes. */
  ask<T extends PeekRequest>(
    requests: readonly T[],
    onPeek: (request: T, peek: string) => void,
    signal: AbortSignal,
  ): Promise<void>;
  /** Returns the verified first chunk of a blob from any holder, without storing it. */
  readFirstChunk(file: DatasetPrimaryFile, signal: AbortSignal): Promise<Uint8Array | undefined>;
}

export interface DatasetPeeksDeps {
  blobs: Pick<BlobStore, 'has' | 'read' | 'readSmall'>;
  links: Pick<LinkedDatasetFileReader, 'read'> | undefined;
  datatypes: Pick<Datatypes, 'get'>;
  /** Returns undefined on a standalone node. */
  findRemote: () => RemotePeekSource | undefined;
  clock: Clock;
}

interface CachedPeek extends PeekRequest {
  peek: string | undefined;
  /** The monotonic time before which a response does not try again. */
  retryAt: number;
  /** The fetch of the first chunk, which concurrent responses share. */
  fetching?: Promise<string | undefined> | undefined;
}

/** The number of peeks that are worth loading together, because they share round trips to other nodes. */
export const PEEK_BATCH_SIZE = 400;
const CACHED_PEEKS_MAX = 20_000;
const RESPONSE_WAIT_MS = 5000;
const ARCHIVE_WAIT_MS = 120_000;
/** A failure is remembered this many times as long as it took, so that a silent holder rarely delays a polling page. */
const RETRY_PAUSE_FACTOR = 4;
const CONCURRENT_READS_MAX = 8;
const CONCURRENT_FETCHES_MAX = 32;

/** Returns undefined if the dataset has a stored peek or none to show. Withheld and closed datasets have no file. */
export function toPeekRequest(account: string, dataset: ComputedDatasetState): PeekRequest | undefined {
  const { id, record, content, extension, purged } = dataset;
  const file = content?.peek === '' && !purged ? getPrimaryFile(content) : undefined;
  if (!file?.size) return undefined;
  return { account, dataset: id, original: record.firstOriginal ?? record.copiedFrom, file, extension };
}

export class DatasetPeeks {
  private cache = new LruCache<string, CachedPeek>(CACHED_PEEKS_MAX);
  private readonly fetches = new Semaphore(CONCURRENT_FETCHES_MAX);
  private readonly compute: ReturnType<typeof createThreadedPeekComputer>;

  constructor(private readonly deps: DatasetPeeksDeps) {
    this.compute = createThreadedPeekComputer(deps.clock);
  }

  /**
   * Returns a function that loads the peeks of one response, batch by batch. An unavailable peek is empty. Later batches
   * skip a source that has timed out. An archive waits longer, because repeating it must give equal bytes.
   */
  createLoader(purpose: 'response' | 'archive'): (requests: readonly PeekRequest[]) => Promise<string[]> {
    const { clock } = this.deps;
    const isArchive = purpose === 'archive';
    const sources = new Set([this.loadLocal, this.loadRemote]);
    return async (requests) => {
      const startedAt = clock.monotonic();
      const entries = requests.map((request) => this.getEntry(request));
      const due = listMissing([...new Set(entries)]).filter(({ retryAt }) => isArchive || retryAt <= startedAt);
      for (const load of sources) {
        const missing = listMissing(due);
        if (missing.length === 0) break;
        await runWithTimeout(clock, isArchive ? ARCHIVE_WAIT_MS : RESPONSE_WAIT_MS, undefined, (signal) =>
          raceWithAbortSignal(load.call(this, missing, signal), signal).catch((error: unknown) => {
            if (!signal.aborted) throw error;
            sources.delete(load);
          }),
        );
      }
      const now = clock.monotonic();
      const retryAt = now + RETRY_PAUSE_FACTOR * Math.min(now - startedAt, RESPONSE_WAIT_MS);
      for (const entry of listMissing(due)) entry.retryAt = retryAt;
      return entries.map(({ peek }) => peek ?? '');
    };
  }

  /** Returns the datasets with their peeks in `content`. */
  async fill(
    account: string,
    datasets: readonly ComputedDatasetState[],
    purpose: 'response' | 'archive',
  ): Promise<ComputedDatasetState[]> {
    const load = this.createLoader(purpose);
    const filled: ComputedDatasetState[] = [];
    for (let first = 0; first < datasets.length; first += PEEK_BATCH_SIZE) {
      const batch = datasets.slice(first, first + PEEK_BATCH_SIZE);
      const requests = batch.flatMap((one) => toPeekRequest(account, one) ?? []);
      const peeks = new Map((await load(requests)).map((peek, index) => [requests[index]?.dataset, peek]));
      for (const one of batch) {
        const peek = peeks.get(one.id);
        filled.push(peek && one.content ? { ...one, content: { ...one.content, peek } } : one);
      }
      if (filled.length < datasets.length) await yieldToEventLoop();
    }
    return filled;
  }

  /** Computes a peek past the cache. Undefined if this node cannot read the file. */
  async readLocal(file: DatasetPrimaryFile, extension: string): Promise<string | undefined> {
    const end = Math.min(file.size, getPeekSourceBytes(extension));
    if (end === 0) return getBinaryPeek(extension);
    // A download reports why a file is unreadable. The dataset must still be listed.
    const start = await this.readStart(file, end).catch(() => undefined);
    if (start === undefined) return undefined;
    const isDamaged = !file.linked && end === file.size && hashSmallBlob(start).blob !== file.id;
    return isDamaged ? undefined : this.compute(start, extension);
  }

  forgetPurged(entries: readonly Pick<AccountLogEntry, 'type' | 'payload'>[]): void {
    for (const { type, payload } of entries) {
      const isPurge = type === 'dataset.purged' || (type === 'library.edited' && payload?.purged);
      if (isPurge) this.cache.delete(String(payload?.id));
    }
  }

  clear(): void {
    this.cache = new LruCache(CACHED_PEEKS_MAX);
  }

  /** An entry is cached before it is loaded, so a purge in between removes it too. */
  private getEntry(request: PeekRequest): CachedPeek {
    const extension = getBaseExtension(this.deps.datatypes, request.extension);
    const known = this.cache.get(request.dataset);
    if (known?.file.id === request.file.id && known.extension === extension) return known;
    const entry = { ...request, extension, peek: undefined, retryAt: Number.NEGATIVE_INFINITY };
    this.cache.set(request.dataset, entry);
    return entry;
  }

  private loadLocal(entries: readonly CachedPeek[], signal: AbortSignal): Promise<void> {
    return loadEach(entries, CONCURRENT_READS_MAX, signal, ({ file, extension }) => this.readLocal(file, extension));
  }

  private async loadRemote(entries: readonly CachedPeek[], signal: AbortSignal): Promise<void> {
    const remote = this.deps.findRemote();
    if (remote === undefined) return;
    await remote.ask(entries, (entry, peek) => Object.assign(entry, { peek }), signal);
    const stored = listMissing(entries).filter(({ file }) => !file.linked);
    await loadEach(stored, CONCURRENT_FETCHES_MAX, signal, (entry) => {
      entry.fetching ??= this.fetches
        .run(() => this.fetch(remote, entry, signal))
        .finally(() => {
          entry.fetching = undefined;
        });
      return entry.fetching;
    });
  }

  private async fetch(remote: RemotePeekSource, { file, extension }: PeekRequest, signal: AbortSignal) {
    const chunk = signal.aborted ? undefined : await remote.readFirstChunk(file, signal);
    return chunk && this.compute(chunk.subarray(0, getPeekSourceBytes(extension)), extension);
  }

  private async readStart({ id, linked }: DatasetPrimaryFile, end: number): Promise<Uint8Array | undefined> {
    const { blobs, links } = this.deps;
    const range = { start: 0, end };
    if (linked) return links && concatenate(links.read(linked, '', range));
    return blobs.has(id) ? ((await blobs.readSmall?.(id)) ?? concatenate(blobs.read(id, range))) : undefined;
  }
}

function listMissing(entries: readonly CachedPeek[]): CachedPeek[] {
  return entries.filter(({ peek }) => peek === undefined);
}

async function loadEach(
  entries: readonly CachedPeek[],
  concurrency: number,
  signal: AbortSignal,
  read: (entry: CachedPeek) => Promise<string | undefined>,
): Promise<void> {
  const queue = entries.values();
  const yielder = new EventLoopYielder('computing peeks');
  const work = async () => {
    for (const entry of queue) {
      signal.throwIfAborted();
      // Another response may load the same entry meanwhile.
      entry.peek ??= (await read(entry)) ?? entry.peek;
      if (yielder.isDue(concurrency)) await yielder.pause();
    }
  };
  await Promise.all(entries.slice(0, concurrency).map(work));
}

async function concatenate(source: AsyncIterable<Uint8Array>): Promise<Buffer> {
  const parts: Uint8Array[] = [];
  for await (const part of source) parts.push(part);
  return Buffer.concat(parts);
}
