/**
 * The bytes of datasets as this node reads them: blobs, which come from another holder when they are not here yet, and
 * files that were linked, which stay at their node.
 */
import type { MainFile } from '../../../protocol/account/entries.js';
import type { BlobStore, OnComing } from '../../../protocol/blobs/blob.js';
import { type Reading, ReadThrough } from '../../../protocol/blobs/read-through.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { within } from '../../../protocol/runtime/waiting/deadline.js';
import { sourceErrors } from '../../remote/errors.js';
import type { LinkedFiles } from '../file-sources/linked-files.js';
import { datasetErrors } from './errors.js';
import type { SeenFile } from './looks.js';

export interface DatasetFilesDeps {
  clock: Clock;
  blobs: Pick<BlobStore, 'has' | 'path' | 'read' | 'verify'>;
  /** Brings a blob of the account from another holder; absent on a stand-alone node. Resolves when it is here. */
  bringBlob?:
    | ((account: string, blob: string, signal: AbortSignal, onComing?: OnComing, size?: number) => Promise<void>)
    | undefined;
  /** Absent where nothing is linked. */
  links?: LinkedFiles | undefined;
}

export interface Awaited {
  account: string;
  /** The dataset's, for what is said when its bytes cannot be had. */
  name: string;
  ms: number;
  signal?: AbortSignal | undefined;
}

type Range = { start: number; end: number };

export class DatasetFiles {
  private readonly through: ReadThrough;

  constructor(private readonly deps: DatasetFilesDeps) {
    this.through = new ReadThrough(deps);
  }

  /** What can be read at once; undefined: it is not here, or not as it was linked. */
  async here(file: MainFile | undefined, name: string): Promise<SeenFile | undefined> {
    if (file === undefined) return undefined;
    const { id, linked } = file;
    if (linked === undefined) return (await this.isIntact(id)) ? { id, path: this.deps.blobs.path(id) } : undefined;
    const path = await this.deps.links?.path(linked, name).catch(() => undefined);
    return path === undefined ? undefined : { id, path };
  }

  /** Waits for bytes that are only elsewhere. Errors: `datasets/elsewhere`, `file-sources/linked-elsewhere`, `file-sources/linked-changed`. */
  async bring({ id, linked }: MainFile, { account, name, ms, signal }: Awaited): Promise<SeenFile> {
    const { blobs, bringBlob, clock } = this.deps;
    if (linked !== undefined) return { id, path: await this.linksFor(linked, name).path(linked, name) };
    if (!blobs.has(id) || !(await this.isIntact(id))) {
      if (bringBlob === undefined) throw datasetErrors('elsewhere', { name });
      try {
        await within(clock, ms, signal, (limit) => bringBlob(account, id, limit));
      } catch (cause) {
        throw datasetErrors('elsewhere', { name }, { cause });
      }
      if (!blobs.has(id)) throw datasetErrors('elsewhere', { name });
    }
    return { id, path: blobs.path(id) };
  }

  /**
   * Gives what reads the file, as soon as a holder has begun to send it. `ms` is the wait for each piece, not for the whole.
   * Errors: those of `bring`.
   */
  async open(file: MainFile, awaited: Awaited): Promise<(range?: Range) => AsyncIterable<Uint8Array>> {
    const { bringBlob } = this.deps;
    const { id, size, linked } = file;
    const { account, name, ms: waitMs, signal } = awaited;
    const isHere = linked === undefined && this.deps.blobs.has(id) && (await this.isIntact(id));
    if (isHere || linked !== undefined || bringBlob === undefined) {
      if (!isHere) await this.bring(file, awaited);
      return (range) => this.read(file, name, range);
    }
    const { through } = this;
    const reading: Reading = {
      id,
      waitMs,
      signal,
      fetch: (limit, onComing) => bringBlob(account, id, limit, onComing, size),
    };
    const elsewhere = (cause: unknown) => datasetErrors('elsewhere', { name }, { cause });
    await through.open(reading).catch((cause: unknown) => Promise.reject(elsewhere(cause)));
    return async function* (range = { start: 0, end: size }) {
      try {
        yield* through.read(reading, range);
      } catch (cause) {
        throw elsewhere(cause);
      }
    };
  }

  /** The bytes from `start` up to and without `end` of a file that `bring` has found here. */
  read({ id, size, linked }: MainFile, name: string, range?: Range): AsyncIterable<Uint8Array> {
    if (size === 0) return nothing();
    return linked ? this.linksFor(linked, name).read(linked, name, range) : this.deps.blobs.read(id, range);
  }

  private async isIntact(blob: string): Promise<boolean> {
    return (await this.deps.blobs.verify?.(blob, 'reader')) ?? this.deps.blobs.has(blob);
  }

  private linksFor({ nodeName }: { nodeName: string }, name: string): LinkedFiles {
    const { links } = this.deps;
    if (links === undefined) throw sourceErrors('linked-elsewhere', { name, node: nodeName });
    return links;
  }
}

async function* nothing(): AsyncIterable<Uint8Array> {}
