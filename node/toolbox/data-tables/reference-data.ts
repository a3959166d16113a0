/**
 * Identifies this node's reference data by content. File hashes are cached by size and timestamps, so each file is read
 * once.
 * Requests do not wait for a large index to be hashed. Until then it has a local digest, computed from this node's id
 * and the files' paths, sizes and times. Only this node matches that digest, so such a job never runs with another
 * node's data.
 */

import {
  getShortNodeHash,
  hasProvisionalDigest,
  OVERSIZED_FOLDER_DIGEST_PREFIX,
  type RequiredDataTableRow,
  UNHASHED_FILES_DIGEST_PREFIX,
} from '../../../protocol/account/needs.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { KeyValueStore } from '../../../protocol/runtime/store/store.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { NODE_DATABASE_NAMESPACES } from '../../namespaces.js';
import { toolErrors } from '../errors.js';
import type { DataTable } from './data-tables.js';
import {
  computeReferenceDataDigest,
  DATA_TABLE_ROW_FILES_MAX,
  type DataTableLookup,
  type DataTableRow,
  type DataTableRowFile,
  digestOfJson,
  findDataTable,
  getDigestedRowFields,
  groupRowsByKey,
  listTableRowFiles,
  type ReferenceDataFileSystem,
  realReferenceDataFileSystem,
} from './line-files.js';
import { getDataTableRowId } from './used-lines.js';

export interface ReferenceDataDigestsDeps {
  tables: DataTableLookup;
  store: Pick<KeyValueStore, 'getSync' | 'commit'>;
  disk?: ReferenceDataFileSystem | undefined;
  clock: Clock;
  log: Logger;
}

export type ReferenceDataAvailability = 'present' | 'missing' | 'different' | 'checking' | 'unreadable';

/** The result of the last scan of the files of one data table entry. */
interface Listing {
  reference: RequiredDataTableRow;
  /** Digest of the rows' text, used to detect edits to the table. */
  text: string;
  local: string;
  content: string | undefined;
  unhashed: DataTableRowFile[];
  /** Monotonic time after which this listing of reference data files is stale. */
  staleAt: number;
}

/** Maximum size of reference data whose hashing a request waits for (for up to `HASH_WAIT_MS`). */
const SMALL_BYTES = 256 * 1024 ** 2;
const HASH_WAIT_MS = 2000;
const LIST_WAIT_MS = 20_000;
/** Delay before files that do not match a required digest are listed again, in case they were replaced. */
const RELIST_MS = 3000;
const RELIST_MS_PER_FILE = 20;
const RETRY_MS = 60_000;

const stampOf = ({ size, mtimeMs, ctimeMs }: DataTableRowFile) => `${size} ${mtimeMs} ${ctimeMs} `;
const bytesOf = (files: readonly DataTableRowFile[]) => files.reduce((sum, { size }) => sum + size, 0);

export class ReferenceDataDigests {
  /** The short tag (`getShortNodeHash`) that identifies this node in digests. */
  readonly node: string;
  readonly changes = new Listeners();
  /**
   * Number of provisional, node-specific reference data digests still being replaced by content hashes. Jobs that use
   * them cannot yet run on other nodes.
   */
  digestsLeft = 0;
  private readonly listings = new Map<string, Listing>();
  private readonly listing = new Map<string, Promise<void>>();
  private readonly hashing = new Map<string, Promise<void>>();
  private readonly failedAt = new Map<string, number>();
  /** Separate hashing queues, so that small files do not wait behind a large index. */
  private readonly hashQueues = { small: new Semaphore(1), large: new Semaphore(1) };
  private readonly background: BackgroundTasks;
  private readonly disk: ReferenceDataFileSystem;

  constructor(
    private readonly deps: ReferenceDataDigestsDeps,
    private readonly options: { peerId: string },
  ) {
    this.background = new BackgroundTasks(deps);
    this.node = getShortNodeHash(options.peerId);
    this.disk = deps.disk ?? realReferenceDataFileSystem;
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /**
   * Returns the availability of reference data from the cached listing, and starts any listing or hashing still needed.
   */
  stateOf(reference: RequiredDataTableRow): ReferenceDataAvailability {
    const { digest } = reference;
    if (this.linesOf(reference) === undefined) return 'missing';
    if (digest === undefined) return 'present';
    const known = this.current(reference);
    if (digest === known?.content || digest === known?.local) return 'present';
    if (this.hasFailed(reference)) return 'unreadable';
    if (known === undefined || this.deps.clock.monotonic() > known.staleAt) void this.list(reference);
    if (known === undefined) return 'checking';
    if (known.unhashed.length === 0 || digest.startsWith(UNHASHED_FILES_DIGEST_PREFIX)) return 'different';
    void this.hash(reference);
    return 'checking';
  }

  /**
   * Lists the reference data's files again, so that `stateOf` is up to date. Discards the cached listing if the disk
   * does not respond.
   */
  async verify(reference: RequiredDataTableRow): Promise<void> {
    if (!(await this.finishesWithin(this.list(reference), LIST_WAIT_MS)))
      this.listings.delete(getDataTableRowId(reference));
  }

  /**
   * Returns the references that exist, with the digest to record for new jobs: the content digest if it is available
   * quickly, otherwise the local one.
   * @throws `toolbox/reference-unreadable`
   */
  pin(lines: readonly RequiredDataTableRow[]): Promise<RequiredDataTableRow[]> {
    return Promise.all(lines.filter((line) => this.linesOf(line)).map((line) => this.identify(line)));
  }

  private async identify(reference: RequiredDataTableRow): Promise<RequiredDataTableRow> {
    await this.verify(reference);
    const unhashed = this.current(reference)?.unhashed ?? [];
    if (unhashed.length > 0) {
      const hashed = this.hash(reference);
      if (bytesOf(unhashed) <= SMALL_BYTES) await this.finishesWithin(hashed, HASH_WAIT_MS);
    }
    const known = this.current(reference);
    const { table, key } = reference;
    if (known === undefined) throw toolErrors('reference-unreadable', { table, key });
    return { table, key, digest: known.content ?? known.local };
  }

  /**
   * Waits for hashing and returns the reference data's content digest. Undefined if that data is missing, unreadable or
   * has too many files.
   */
  async digestOf(reference: RequiredDataTableRow): Promise<string | undefined> {
    await this.verify(reference);
    await this.hash(reference);
    return this.current(reference)?.content;
  }

  /**
   * Replaces this node's provisional local digest with the content digest of the same files. Other references are
   * unchanged.
   */
  async complete<T extends RequiredDataTableRow>(reference: T, signal: AbortSignal): Promise<T> {
    if (!hasProvisionalDigest(reference)) return reference;
    const matching = () => (this.current(reference)?.local === reference.digest ? this.current(reference) : undefined);
    this.digestsLeft += 1;
    try {
      await this.finishesWithin(this.list(reference), LIST_WAIT_MS, signal);
      if (matching()) await this.finishesWithin(this.hash(reference), undefined, signal);
    } finally {
      this.digestsLeft -= 1;
    }
    const digest = matching()?.content;
    return digest === undefined ? reference : { ...reference, digest };
  }

  /** Returns the content digest for a provisional local digest. If it is not yet known, starts computing it. */
  contentFor(reference: RequiredDataTableRow): string | undefined {
    if (this.stateOf(reference) !== 'present') return undefined;
    void this.hash(reference);
    return this.current(reference)?.content;
  }

  /**
   * Hashes reference data in advance, unless that would read more than `bytesMax`. Returns the number of bytes read.
   */
  async survey(reference: RequiredDataTableRow, bytesMax: number): Promise<number> {
    if (this.current(reference) !== undefined || this.hasFailed(reference)) return 0;
    await this.verify(reference);
    const bytes = bytesOf(this.current(reference)?.unhashed ?? []);
    if (bytes > bytesMax) return 0;
    await this.hash(reference);
    return bytes;
  }

  /**
   * Lists this node's known reference data. Each data table entry appears with its provisional local digest, and again
   * with its content digest once that is computed.
   */
  identified(): RequiredDataTableRow[] {
    const found: RequiredDataTableRow[] = [];
    const tables = new Map<string, DataTable | undefined>();
    for (const [id, { reference, text, local, content }] of this.listings) {
      const table = tables.get(reference.table) ?? findDataTable(this.deps.tables, reference.table);
      tables.set(reference.table, table);
      if (text !== digestOfJson((table && groupRowsByKey(table).get(reference.key)) ?? [])) this.listings.delete(id);
      else for (const digest of content ? [content, local] : [local]) found.push({ ...reference, digest });
    }
    return found;
  }

  private linesOf({
    table: name,
    key,
  }: RequiredDataTableRow): { table: DataTable; lines: readonly DataTableRow[] } | undefined {
    const table = findDataTable(this.deps.tables, name);
    const lines = table && groupRowsByKey(table).get(key);
    return lines && { table, lines };
  }

  private current(reference: RequiredDataTableRow): Listing | undefined {
    const known = this.listings.get(getDataTableRowId(reference));
    return known && known.text === digestOfJson(this.linesOf(reference)?.lines ?? []) ? known : undefined;
  }

  private hasFailed(reference: RequiredDataTableRow): boolean {
    const failedAt = this.failedAt.get(getDataTableRowId(reference));
    return failedAt !== undefined && this.deps.clock.monotonic() - failedAt < RETRY_MS;
  }

  private list(reference: RequiredDataTableRow): Promise<void> {
    const id = getDataTableRowId(reference);
    return this.runDeduplicated(this.listing, reference, async () => {
      const before = this.listings.get(id);
      let after: Listing | undefined;
      try {
        after = await this.read(reference);
      } finally {
        if (after) this.listings.set(id, after);
        else this.listings.delete(id);
      }
      if (before?.local !== after?.local || before?.content !== after?.content) this.changes.tell();
    });
  }

  private async read(reference: RequiredDataTableRow): Promise<Listing | undefined> {
    const found = this.linesOf(reference);
    if (found === undefined) return undefined;
    const { table, lines } = found;
    const listed: { line: DataTableRow; files: DataTableRowFile[] }[] = [];
    for (const line of lines) {
      const files = await listTableRowFiles(table, line, this.disk);
      if (files) listed.push({ line, files });
    }
    const isComplete = listed.length === lines.length;
    const files = isComplete ? listed.flatMap((one) => one.files) : [];
    const hashes = new Map(files.map((file) => [file, this.storedHash(file)]));
    const unhashed = files.filter((file) => hashes.get(file) === undefined);
    const fields = lines.map((line) => getDigestedRowFields(table, line));
    const stamps = files.map(({ path, size, mtimeMs }) => [path, size, mtimeMs]);
    const local = digestOfJson([this.options.peerId, fields, stamps]);
    return {
      reference: { table: reference.table, key: reference.key },
      text: digestOfJson(lines),
      local: isComplete
        ? `${UNHASHED_FILES_DIGEST_PREFIX}${local}@${this.node}`
        : OVERSIZED_FOLDER_DIGEST_PREFIX + local,
      content:
        isComplete && unhashed.length === 0
          ? computeReferenceDataDigest(table, listed, (file) => hashes.get(file))
          : undefined,
      unhashed,
      staleAt:
        this.deps.clock.monotonic() +
        RELIST_MS +
        RELIST_MS_PER_FILE * (isComplete ? files.length : DATA_TABLE_ROW_FILES_MAX),
    };
  }

  private storedHash(file: DataTableRowFile): string | undefined {
    const stored = Buffer.from(
      this.deps.store.getSync(NODE_DATABASE_NAMESPACES.referenceHashes, file.path) ?? [],
    ).toString();
    return stored.startsWith(stampOf(file)) ? stored.slice(stampOf(file).length) : undefined;
  }

  private async hash(reference: RequiredDataTableRow): Promise<void> {
    const files = this.current(reference)?.unhashed ?? [];
    if (files.length === 0 || this.hasFailed(reference)) return;
    await this.runDeduplicated(this.hashing, reference, async (signal) => {
      const queue = bytesOf(files) <= SMALL_BYTES ? this.hashQueues.small : this.hashQueues.large;
      for (const file of files) {
        await queue.run(async () => {
          signal.throwIfAborted();
          if (this.storedHash(file) !== undefined) return;
          // If the file changes while it is read, its timestamps change too, so this hash is never used.
          const value = stampOf(file) + (await this.disk.hash(file.path, signal));
          await this.deps.store.commit([{ ns: NODE_DATABASE_NAMESPACES.referenceHashes, key: file.path, value }]);
        });
      }
      await this.list(reference);
    });
  }

  /**
   * Runs `work` once per data table entry for all concurrent callers. The promise never rejects: after a failure, the
   * entry's reference data is reported as unreadable until a retry is due.
   */
  private runDeduplicated(
    running: Map<string, Promise<void>>,
    reference: RequiredDataTableRow,
    work: (signal: AbortSignal) => Promise<void>,
  ): Promise<void> {
    const id = getDataTableRowId(reference);
    if (!running.has(id)) {
      this.background.run('identifying reference data', (signal) => {
        const done = work(signal)
          .catch((err: unknown) => {
            this.failedAt.set(id, this.deps.clock.monotonic());
            if (!signal.aborted) this.deps.log.warn({ ...reference, err }, 'failed to read reference data');
          })
          .finally(() => running.delete(id));
        running.set(id, done);
        return done;
      });
    }
    return running.get(id) ?? Promise.resolve();
  }

  private async finishesWithin(
    work: Promise<void>,
    ms: number | undefined,
    signal = this.background.signal,
  ): Promise<boolean> {
    const wakeup = new WakeupSignal(this.deps.clock);
    let hasEnded = false;
    void work.then(() => {
      hasEnded = true;
      wakeup.wake();
    });
    await wakeup.wait(signal, ms);
    return hasEnded;
  }
}
