/**
 * Builds the index that a dataset did not get from its job, or another metadata file. It chooses between htslib's
 * programs and the node's own indexers, and shares the machine among the accounts.
 */
import type { DatasetPrimaryFile } from '../../../protocol/account/entries.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { SharedSlots } from '../../../protocol/runtime/waiting/shared-slots.js';
import type { MetadataFile } from '../../formats/datatypes/metadata/metadata-files.js';
import { UnindexableFileError } from '../../formats/datatypes/unindexable.js';

export interface IndexProgramRunner {
  /** Returns the index of a file in this format, or undefined if its program is absent, may not run or has failed. */
  run(format: string, path: string, signal: AbortSignal): Promise<Buffer | undefined>;
}

export interface MetadataFileRequest {
  account: string;
  wanted: MetadataFile;
  file: DatasetPrimaryFile;
  /** Returns the file's path, if it is on this node. That can change while the request waits for its turn. */
  locate(): Promise<string | undefined>;
  read(): AsyncIterable<Uint8Array>;
}

/** Below this size, the node's own indexers finish before a sandbox has started. */
const PROGRAM_BYTES_MIN = 2 ** 20;
/** Smaller files take under a second, and have their own turns, so that they do not wait for their owner's large ones. */
const LARGE_BYTES_MIN = 16 * 2 ** 20;
/** Accounts work side by side, even on few cores. The total only limits the memory. */
const TURNS = { totalMax: 16, perOwnerMax: 1 };
/** A small crafted BAM file can need a large index, so an index may exceed its file only by this much. */
const INDEX_SPARE_BYTES = 16 * 2 ** 20;
/** By how much all of an account's new indexes may exceed their files, since one request can bring thousands of such files. */
export const ACCOUNT_SURPLUS = { bytesMax: 512 * 2 ** 20, periodMs: 60 * 60_000 };
const ACCOUNTS_REMEMBERED_MAX = 10_000;

/** Returns the time allowed for fetching or indexing a file: an hour, and another for every 20 GB. */
export function getIndexingMsMax({ size }: DatasetPrimaryFile): number {
  return Math.round(60 * 60_000 * (1 + size / 20e9));
}

export class MetadataFileBuilder {
  private readonly small = new SharedSlots(TURNS);
  private readonly large = new SharedSlots(TURNS);
  private readonly ahead = new KeyedMutex();
  private readonly surpluses = new LruCache<string, { bytes: number; until: number }>(ACCOUNTS_REMEMBERED_MAX);

  constructor(private readonly deps: { clock: Clock; indexPrograms: IndexProgramRunner | undefined }) {}

  /**
   * Returns undefined if the dataset's file is not here, or if a file other than an index cannot be built.
   * @throws `UnindexableFileError`, and the errors of reading the file
   */
  async build(request: MetadataFileRequest, signal: AbortSignal): Promise<Buffer | undefined> {
    const { account, wanted, file } = request;
    const bytes = await (file.size < LARGE_BYTES_MIN ? this.small : this.large).run(account, signal, () =>
      runWithTimeout(this.deps.clock, getIndexingMsMax(file), signal, (limit) => this.buildNow(request, limit)),
    );
    if (bytes === undefined) return undefined;
    if (bytes.length > file.size + INDEX_SPARE_BYTES) {
      if (wanted.use === 'index') throw new UnindexableFileError('too-large');
      return undefined;
    }
    const surplus = this.getSurplus(account);
    this.surpluses.set(account, { ...surplus, bytes: surplus.bytes + Math.max(0, bytes.length - file.size) });
    return bytes;
  }

  /**
   * Runs work for a file that no job or download is waiting for, unless the account has used up its surplus. Such work
   * has a queue of its own, so that a needed index waits for one file at most.
   */
  runAhead(account: string, size: number, work: () => Promise<void>): Promise<void> {
    return this.ahead.take(`${account} ${size < LARGE_BYTES_MIN}`, async () => {
      if (this.getSurplus(account).bytes < ACCOUNT_SURPLUS.bytesMax) await work();
    });
  }

  private getSurplus(account: string): { bytes: number; until: number } {
    const now = this.deps.clock.monotonic();
    const known = this.surpluses.get(account);
    return known && now < known.until ? known : { bytes: 0, until: now + ACCOUNT_SURPLUS.periodMs };
  }

  /** The faster way comes first. If it fails, the other is tried, and the node's own indexer names the cause. */
  private async buildNow({ wanted, file, locate, read }: MetadataFileRequest, signal: AbortSignal) {
    const { clock, indexPrograms } = this.deps;
    const path = await locate();
    if (path === undefined) return undefined;
    const byProgram = async () => wanted.programFormat && indexPrograms?.run(wanted.programFormat, path, signal);
    const byNode = () => wanted.build({ path, clock, signal, read: () => untilAborted(read(), signal) });
    if (file.size >= PROGRAM_BYTES_MIN) return (await byProgram()) ?? byNode();
    try {
      return await byNode();
    } catch (error) {
      const mayHelp = error instanceof UnindexableFileError && !['unsorted', 'not-bgzf'].includes(error.reason);
      const bytes = mayHelp ? await byProgram() : undefined;
      if (bytes === undefined) throw error;
      return bytes;
    }
  }
}

async function* untilAborted(source: AsyncIterable<Uint8Array>, signal: AbortSignal): AsyncGenerator<Uint8Array> {
  for await (const chunk of source) {
    signal.throwIfAborted();
    yield chunk;
  }
}
