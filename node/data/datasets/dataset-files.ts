/**
 * Reads dataset content: blobs, which are fetched from another holder if this node lacks them, and linked files, which
 * only exist on their own node.
 */
import type { DatasetPrimaryFile } from '../../../protocol/account/entries.js';
import type { BlobStore, InFlightBlobReaderCallback } from '../../../protocol/blobs/blob.js';
import { explainFetchFailure } from '../../../protocol/blobs/fetch-failure.js';
import { hashSmallBlob } from '../../../protocol/blobs/manifest.js';
import { type BlobReadRequest, ReadThroughBlobReader } from '../../../protocol/blobs/read-through.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { fileSourceErrors } from '../../remote/errors.js';
import type { LinkedDatasetFileReader } from '../file-sources/linked-files.js';
import { datasetErrors } from './errors.js';
import type { DatasetFileOnDisk } from './inspection.js';

export interface DatasetContentReaderDeps {
  clock: Clock;
  blobs: Pick<BlobStore, 'has' | 'path' | 'read' | 'readSmall' | 'verify'>;
  /**
   * Fetches an account's blob from another holder, and resolves once it is stored locally. Absent on a standalone node.
   */
  bringBlob?:
    | ((
        account: string,
        blob: string,
        signal: AbortSignal,
        onComing?: InFlightBlobReaderCallback,
        size?: number,
      ) => Promise<void>)
    | undefined;
  /** Reader for linked files. Absent if linked files are not in use. */
  links?: LinkedDatasetFileReader | undefined;
}

export interface DatasetContentFetchOptions {
  account: string;
  /** Name of the dataset, for error messages. */
  name: string;
  ms: number;
  signal?: AbortSignal | undefined;
}

type Range = { start: number; end: number };

export class DatasetContentReader {
  private readonly through: ReadThroughBlobReader;

  constructor(private readonly deps: DatasetContentReaderDeps) {
    this.through = new ReadThroughBlobReader(deps);
  }

  /**
   * Returns the file's local path without fetching. Undefined if it is not on this node, or a linked file has changed.
   */
  async here(file: DatasetPrimaryFile | undefined, name: string): Promise<DatasetFileOnDisk | undefined> {
    if (file === undefined) return undefined;
    const { id, linked } = file;
    if (linked === undefined) return (await this.isIntact(id)) ? { id, path: this.deps.blobs.path(id) } : undefined;
    const path = await this.deps.links?.path(linked, name).catch(() => undefined);
    return path === undefined ? undefined : { id, path };
  }

  /**
   * Returns the file's local path, first fetching it from another holder if necessary.
   * @throws `datasets/lost`, `datasets/no-space`, `datasets/withheld`, `datasets/not-sent`, `datasets/elsewhere`,
   * `file-sources/linked-elsewhere`, `file-sources/linked-changed`
   */
  async bring(
    { id, linked }: DatasetPrimaryFile,
    { account, name, ms, signal }: DatasetContentFetchOptions,
  ): Promise<DatasetFileOnDisk> {
    const { blobs, bringBlob, clock } = this.deps;
    if (linked !== undefined) return { id, path: await this.linksFor(linked, name).path(linked, name) };
    if (!(await this.isIntact(id))) {
      if (bringBlob === undefined) throw datasetErrors('elsewhere', { name });
      try {
        await runWithTimeout(clock, ms, signal, (limit) => bringBlob(account, id, limit));
      } catch (cause) {
        throw toDatasetError(name, cause);
      }
      if (!blobs.has(id)) throw datasetErrors('elsewhere', { name });
    }
    return { id, path: blobs.path(id) };
  }

  /**
   * Returns a function that streams the file, as soon as a holder starts sending it. `ms` is the timeout per chunk.
   * @throws The same errors as `bring`
   */
  async open(
    file: DatasetPrimaryFile,
    options: DatasetContentFetchOptions,
  ): Promise<(range?: Range) => AsyncIterable<Uint8Array>> {
    const { bringBlob } = this.deps;
    const { id, size, linked } = file;
    const { account, name, ms: waitMs, signal } = options;
    const isLocal = linked === undefined && (await this.isIntact(id));
    if (isLocal || linked !== undefined || bringBlob === undefined) {
      if (!isLocal) await this.bring(file, options);
      return (range) => this.read(file, name, range);
    }
    const { through } = this;
    const reading: BlobReadRequest = {
      id,
      waitMs,
      signal,
      fetch: (limit, onComing) => bringBlob(account, id, limit, onComing, size),
    };
    const unavailable = (cause: unknown) => toDatasetError(name, cause);
    await through.open(reading).catch((cause: unknown) => Promise.reject(unavailable(cause)));
    return async function* (range = { start: 0, end: size }) {
      try {
        yield* through.read(reading, range);
      } catch (cause) {
        throw unavailable(cause);
      }
    };
  }

  /** Streams bytes `start` to `end` (exclusive) of a file that is already on this node; see `bring`. */
  read({ id, size, linked }: DatasetPrimaryFile, name: string, range?: Range): AsyncIterable<Uint8Array> {
    if (size === 0) return emptyStream();
    return linked ? this.linksFor(linked, name).read(linked, name, range) : this.readBlob(id, size, range);
  }

  /** A study's archive has mostly small files, for which opening and closing a stream is most of the work. */
  private async *readBlob(id: string, size: number, range: Range | undefined): AsyncIterable<Uint8Array> {
    const { blobs } = this.deps;
    const whole = range === undefined ? await blobs.readSmall?.(id) : undefined;
    if (whole?.length === size && hashSmallBlob(whole).blob === id) yield whole;
    else yield* blobs.read(id, range);
  }

  private async isIntact(blob: string): Promise<boolean> {
    return (await this.deps.blobs.verify?.(blob, 'reader')) ?? this.deps.blobs.has(blob);
  }

  private linksFor({ nodeName }: { nodeName: string }, name: string): LinkedDatasetFileReader {
    const { links } = this.deps;
    if (links === undefined) throw fileSourceErrors('linked-elsewhere', { name, node: nodeName });
    return links;
  }
}

function toDatasetError(name: string, cause: unknown): Error {
  const { is = 'elsewhere', reason = '' } = explainFetchFailure(cause) ?? {};
  return datasetErrors(is, { name, reason }, { cause });
}

async function* emptyStream(): AsyncIterable<Uint8Array> {}
