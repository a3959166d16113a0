/**
 * This folder provides a process's key-value store on LevelDB. This file implements reads and group commit: one synced
 * batch is in flight, and commits that arrive meanwhile share the next (0.56 ms median, 30,000 commits a second on two
 * cores, against 1,100 with an fsync each).
 * After a failed write, LevelDB rejects further writes, but may recover the batch when reopened. The database is
 * therefore reopened before callers get a result, and a marker row (batch-mark.ts) shows whether the batch survived. If
 * not, its callers fail, and `onFailure` listeners must discard uncommitted state.
 * Reopening needs disk space, so the disk is probed first. Until the probe succeeds, the old database stays open for
 * reading and its log is inspected instead: a batch that is not in the log was not saved, and otherwise the result is
 * unknown. Reads wait during a reopening.
 */
import type { Clock } from '../clock.js';
import { describeError } from '../errors.js';
import { systemRandom } from '../random.js';
import { Listeners } from '../waiting/listeners.js';
import { Semaphore } from '../waiting/semaphore.js';
import { DatabaseBatchMarkerGenerator, isBatchInWriteAheadLog, LAST_WRITE_BATCH_MARKER_KEY } from './batch-mark.js';
import { ChangeJournal } from './change-journal.js';
import { collectCommitGroup } from './commit-group.js';
import {
  assertCompactable,
  type CompactionOptions,
  compactTables,
  hasKeysInLevelDbMetadataFiles,
  LEVELDB_COMPACTION_BOUND_NAMESPACES,
  removeOldLevelDbInfoLog,
  unlinkReplacedTables,
} from './compaction.js';
import { describeDamage, tryDisk } from './disk-probes.js';
import {
  assertStoreIntact,
  DATABASE_KEY_NAMESPACE_SEPARATOR,
  type LevelDatabase,
  type LevelDbBatchOperation,
  openLevel,
} from './level-db.js';
import { readRowBatches } from './row-batches.js';
import {
  type LevelDbIntegrityCheckOptions,
  removeLevelDbChecksumFile,
  writeLevelDbChecksumFile,
} from './store-check.js';
import { getLevelDbErrorCode, getRootCause, keyValueStoreErrors, toStoreWriteError } from './store-errors.js';
import { createStoreSnapshot, type KeyValueStoreSnapshot } from './store-snapshots.js';

export { assertStoreIntact, keyValueStoreErrors, type LevelDatabase, openLevel };

export type KeyValueWriteOp =
  | {
      ns: string;
      key: string;
      value: Uint8Array | string;
      /** Set if the row can be computed again, so that writing it does not make copies of the folder outdated. */
      isDerived?: true;
    }
  | { ns: string; key: string; delete: true };

export interface StoreKeyRange {
  gt?: string;
  gte?: string;
  lt?: string;
  lte?: string;
  reverse?: boolean;
  limit?: number;
}

/** Reports the start or end of one group commit. Only one runs at a time. */
export type StoreGroupCommitEvent = { is: 'begun' } | { is: 'ended'; commits: number; failure: Error | undefined };

export interface KeyValueStore {
  get(ns: string, key: string): Promise<Uint8Array | undefined>;
  /**
   * A synchronous `get`, which takes microseconds, for reading a few small rows.
   * @throws `store/failed`, also while the database is being reopened
   */
  getSync(ns: string, key: string): Uint8Array | undefined;
  /** Iterates over a key range of a namespace. The yielded keys exclude the namespace. */
  iterate(ns: string, range?: StoreKeyRange): AsyncIterable<[string, Uint8Array]>;
  /**
   * Commits the operations atomically, and resolves after the fsync. A rejection means that they were not saved, except
   * for `store/unknown`, after which they may reappear.
   */
  commit(ops: readonly KeyValueWriteOp[]): Promise<void>;
  /** Registers a listener for failed batches. It must discard any in-memory state that is ahead of the disk. */
  onFailure(listener: () => void): () => void;
  /** Registers a listener for batch starts and ends, for disk monitoring. Absent from in-memory stores. */
  onBatch?(listener: (event: StoreGroupCommitEvent) => void): () => void;
  /** Returns a point-in-time snapshot of all committed rows. Absent from in-memory stores. */
  snapshot?(): KeyValueStoreSnapshot;
  /** Starts or trims the change journal, before a backup takes its snapshot. Absent from in-memory stores. */
  prepareForBackup?(): void;
  /**
   * Rewrites the store's files without deleted rows. For the namespaces in `personalKeys`, deleted keys are removed
   * from metadata files too. Concurrent calls run in turn.
   * @throws `store/failed` while a snapshot is open, `store/damaged`
   */
  compact?(personalKeys: readonly string[], options?: CompactionOptions): Promise<void>;
  /**
   * Lets one other thread read the database (store-thread.ts). `attach` starts that thread and returns a function that
   * ends it, which the store awaits before it compacts, reopens or closes the database. Only `openSharedStore` has it.
   * @throws `store/failed`
   */
  share?(attach: (folder: string) => () => Promise<void>): Promise<void>;
  close(): Promise<void>;
}

/** Sorts above every key of a namespace, whatever characters it has. */
const AFTER_SEPARATOR = '\u0001';

interface PendingCommit {
  ops: readonly KeyValueWriteOp[];
  resolve: () => void;
  reject: (error: unknown) => void;
}

/** Iterator read-ahead. Each refill costs an event loop turn, which is slow on a busy node. */
const READ_AHEAD = { highWaterMarkBytes: 64 * 1024 };

export interface KeyValueStoreDeps {
  /** Opens the database. Tests replace it to inject disk failures. */
  openDb: (folder: string) => Promise<LevelDatabase>;
  /** Probes the disk, and throws if it is not writable. */
  tryDisk: (folder: string) => Promise<void>;
  /** Given by servers, whose commits from consecutive turns then share a batch (commit-group.ts). */
  clock: Pick<Clock, 'monotonic'> | undefined;
}

export async function openStore(folder: string, deps: Partial<KeyValueStoreDeps> = {}): Promise<KeyValueStore> {
  const openDb = deps.openDb ?? openLevel;
  // Verify the store against its checksum file before removing that file.
  assertStoreIntact(folder);
  removeLevelDbChecksumFile(folder);
  const db = await openDb(folder);
  // Another process may have closed the store and written a new checksum file in the meantime.
  removeLevelDbChecksumFile(folder);
  return new LevelStore(folder, { openDb, tryDisk: deps.tryDisk ?? tryDisk, clock: deps.clock }, db);
}

/** Checks and opens stores. A program can be given another implementation. */
export interface KeyValueStoreFactory {
  refuseDamaged(folder: string, options?: LevelDbIntegrityCheckOptions): void;
  open(folder: string, clock?: Clock): Promise<KeyValueStore>;
}

export const levelStoreFactory: KeyValueStoreFactory = {
  refuseDamaged: assertStoreIntact,
  open: (folder, clock) => openStore(folder, { clock }),
};

export class LevelStore implements KeyValueStore {
  private waiting: PendingCommit[] = [];
  private flushing: Promise<void> | undefined;
  private readonly listeners = new Listeners();
  private readonly batches = new Listeners<StoreGroupCommitEvent>();
  private readonly marks = new DatabaseBatchMarkerGenerator(systemRandom);
  private readonly iterators = new Set<{ close(): Promise<void> }>();
  private readonly snapshots = new Set<KeyValueStoreSnapshot>();
  private readonly compactions = new Semaphore(1);
  private readonly journal: ChangeJournal;
  private isReopenDue = false;
  private broken = false;
  private closed = false;
  /** The cached result of the scan for damaged LevelDB table files. */
  private damage: Promise<string | undefined> | undefined;
  /** Pending while the database is being closed and reopened. */
  private reopening: Promise<void> | undefined;
  private endReaderThread: (() => Promise<void>) | undefined;

  constructor(
    private readonly folder: string,
    private readonly deps: KeyValueStoreDeps,
    private db: LevelDatabase,
  ) {
    this.journal = new ChangeJournal(folder);
  }

  async get(ns: string, key: string): Promise<Uint8Array | undefined> {
    for (;;) {
      const db = await this.readable();
      try {
        return await db.get(ns + DATABASE_KEY_NAMESPACE_SEPARATOR + key);
      } catch (error) {
        if (!this.isReplaced(db)) throw await this.readError(db, error);
      }
    }
  }

  getSync(ns: string, key: string): Uint8Array | undefined {
    const { folder, db } = this;
    try {
      return db.getSync(ns + DATABASE_KEY_NAMESPACE_SEPARATOR + key);
    } catch (cause) {
      const reason = describeError(getRootCause(cause));
      throw keyValueStoreErrors(
        getLevelDbErrorCode(cause) === 'LEVEL_CORRUPTION' ? 'damaged' : 'failed',
        { folder, reason },
        { cause },
      );
    }
  }

  async *iterate(ns: string, range: StoreKeyRange = {}): AsyncIterable<[string, Uint8Array]> {
    const prefix = ns + DATABASE_KEY_NAMESPACE_SEPARATOR;
    let { limit = -1 } = range;
    const reverse = range.reverse ?? false;
    let lower = range.gt !== undefined ? { gt: prefix + range.gt } : { gte: prefix + (range.gte ?? '') };
    let upper: { lt: string } | { lte: string } =
      range.lt !== undefined
        ? { lt: prefix + range.lt }
        : range.lte !== undefined
          ? { lte: prefix + range.lte }
          : { lt: ns + AFTER_SEPARATOR };
    while (limit !== 0) {
      const db = await this.readable();
      let isInterrupted = false;
      let reader: { close(): Promise<void> } | undefined;
      try {
        const iterator = db.iterator({ reverse, limit, ...lower, ...upper, ...READ_AHEAD });
        reader = {
          close: () => {
            isInterrupted = true;
            return iterator.close();
          },
        };
        this.iterators.add(reader);
        for await (const rows of readRowBatches(iterator)) {
          for (const [key, value] of rows) {
            if (isInterrupted) break;
            if (limit > 0) limit -= 1;
            if (reverse) upper = { lt: key };
            else lower = { gt: key };
            yield [key.slice(prefix.length), value];
          }
        }
        if (!isInterrupted) return;
      } catch (error) {
        // After a reopening or a compaction, the reader continues from the last key that it was given.
        if (!isInterrupted && !this.isReplaced(db)) throw await this.readError(db, error);
      } finally {
        if (reader) this.iterators.delete(reader);
      }
    }
  }

  commit(ops: readonly KeyValueWriteOp[]): Promise<void> {
    if (ops.length === 0) return Promise.resolve();
    if (this.closed)
      return Promise.reject(keyValueStoreErrors('failed', { folder: this.folder, reason: 'it is closed' }));
    return new Promise((resolve, reject) => {
      this.waiting.push({ ops, resolve, reject });
      this.flushing ??= this.flush();
    });
  }

  onFailure(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  onBatch(listener: (event: StoreGroupCommitEvent) => void): () => void {
    return this.batches.add(listener);
  }

  prepareForBackup(): void {
    this.journal.prepareForBackup();
  }

  snapshot(): KeyValueStoreSnapshot {
    if (this.reopening !== undefined || this.db.status !== 'open') {
      throw keyValueStoreErrors('failed', { folder: this.folder, reason: 'it is not currently open' });
    }
    const snapshot = createStoreSnapshot(this.db, this.folder);
    this.snapshots.add(snapshot);
    return { ...snapshot, close: () => snapshot.close().finally(() => this.snapshots.delete(snapshot)) };
  }

  compact(personalKeys: readonly string[], options: CompactionOptions = {}): Promise<void> {
    return this.compactions.run(() => this.rewriteFiles(personalKeys, options));
  }

  private async rewriteFiles(personalKeys: readonly string[], options: CompactionOptions): Promise<void> {
    this.assertNoSnapshot();
    await assertCompactable(this.folder, options);
    if (!options.isRoutine)
      await this.journal.clear(() => this.commit([{ ...LAST_WRITE_BATCH_MARKER_KEY, delete: true }]));
    const db = await this.readable();
    const outerRows = LEVELDB_COMPACTION_BOUND_NAMESPACES.map((ns) => ({ ns, key: '' }));
    // The first compaction moves all rows to LevelDB's deepest level, and the second rewrites that level.
    for (const pass of [compactTables, compactTables, unlinkReplacedTables]) {
      // This write also detects a failure of the preceding compaction, which LevelDB reports in no other way.
      await this.commit(outerRows.map((row) => ({ ...row, value: '' })));
      options.signal?.throwIfAborted();
      await this.interruptReaders();
      await pass(db);
    }
    // `getSync` fails during a reopening, so reopen the database only if that is needed to clear deleted keys from its
    // metadata files.
    this.isReopenDue = await hasKeysInLevelDbMetadataFiles(this.folder, personalKeys);
    await this.commit(outerRows.map((row) => ({ ...row, delete: true })));
    await removeOldLevelDbInfoLog(this.folder);
  }

  /** Implements `share` for a database that was opened for several threads. */
  async attachReaderThread(attach: (folder: string) => () => Promise<void>): Promise<void> {
    // After a failed reopening, only a write opens the database again.
    if (this.db.status !== 'open') await this.commit([{ ...LAST_WRITE_BATCH_MARKER_KEY, delete: true }]);
    while (this.reopening !== undefined) await this.reopening;
    if (this.closed || this.db.status !== 'open')
      throw keyValueStoreErrors('failed', { folder: this.folder, reason: 'it is not currently open' });
    this.endReaderThread = attach(this.folder);
  }

  private assertNoSnapshot(): void {
    if (this.snapshots.size > 0)
      throw keyValueStoreErrors('failed', { folder: this.folder, reason: 'a backup is reading it' });
  }

  /** Closes all open iterators, which would keep deleted rows and obsolete tables on disk. */
  private async interruptReaders(): Promise<void> {
    this.assertNoSnapshot();
    await this.endReaderThread?.();
    await Promise.all([...this.iterators].map((iterator) => iterator.close()));
  }

  async close(): Promise<void> {
    this.closed = true;
    await this.flushing;
    await this.endReaderThread?.();
    await this.db.close();
    if (!this.broken) writeLevelDbChecksumFile(this.folder);
  }

  private async flush(): Promise<void> {
    while (this.waiting.length > 0) {
      if (this.deps.clock) await collectCommitGroup(this.deps.clock, () => this.waiting.length);
      const group = this.waiting;
      this.waiting = [];
      this.batches.tell({ is: 'begun' });
      const failure = await this.write(group);
      this.batches.tell({ is: 'ended', commits: group.length, failure });
      if (failure === undefined) {
        for (const waiting of group) waiting.resolve();
        continue;
      }
      // Fail the queued commits too, because they were computed from state that is now discarded.
      const behind = this.waiting;
      this.waiting = [];
      const error = this.notifyFailure(failure);
      for (const waiting of [...group, ...behind]) waiting.reject(error);
    }
    // Reset in the same tick as the last queue check. Otherwise a new commit could be left without a flush.
    this.flushing = undefined;
  }

  /** Writes a group of commits as one batch. Returns the error, or undefined on success. */
  private async write(group: readonly PendingCommit[]): Promise<Error | undefined> {
    const mark = this.marks.next();
    try {
      if (this.broken || this.isReopenDue) await this.reopen();
    } catch (cause) {
      return toStoreWriteError(this.folder, cause);
    }
    try {
      const batch: LevelDbBatchOperation[] = [];
      for (const { ops } of group) for (const op of ops) batch.push(toLevelOp(op));
      batch.push(toLevelOp({ ns: LAST_WRITE_BATCH_MARKER_KEY.ns, key: LAST_WRITE_BATCH_MARKER_KEY.key, value: mark }));
      const onSaved = this.journal.isActive ? await this.journal.extend(this.db, batch, mark) : undefined;
      await this.db.batch<string, Uint8Array | string>(batch, { sync: true });
      onSaved?.();
      return undefined;
    } catch (cause) {
      this.broken = true;
      return this.resolveFailedWrite(mark, cause);
    }
  }

  /** Determines the fate of a batch whose write failed. Returns undefined if it was saved nevertheless. */
  private async resolveFailedWrite(mark: string, cause: unknown): Promise<Error | undefined> {
    const { folder } = this;
    const unknown = () =>
      keyValueStoreErrors('unknown', { folder, reason: describeError(getRootCause(cause)) }, { cause });
    try {
      await this.reopen();
    } catch {
      try {
        return isBatchInWriteAheadLog(folder, mark) ? unknown() : toStoreWriteError(folder, cause);
      } catch {
        return unknown();
      }
    }
    try {
      const last = await this.db.get(
        LAST_WRITE_BATCH_MARKER_KEY.ns + DATABASE_KEY_NAMESPACE_SEPARATOR + LAST_WRITE_BATCH_MARKER_KEY.key,
      );
      return last !== undefined && Buffer.from(last).toString() === mark ? undefined : toStoreWriteError(folder, cause);
    } catch {
      return unknown();
    }
  }

  /**
   * Notifies failure listeners. If one throws, it may retain stale state, so its error is returned along with the
   * original.
   */
  private notifyFailure(error: Error): Error {
    const faults: unknown[] = [];
    this.listeners.tell(undefined, (fault) => faults.push(fault));
    return faults.length === 0 ? error : new AggregateError([error, ...faults], 'a listener of the store failed');
  }

  private async reopen(): Promise<void> {
    if (this.db.status === 'open') await this.deps.tryDisk(this.folder);
    const swap = async () => {
      await this.endReaderThread?.();
      await this.db.close();
      this.db = await this.deps.openDb(this.folder);
    };
    const swapped = swap();
    this.reopening = swapped
      .catch(() => {})
      .finally(() => {
        this.reopening = undefined;
      });
    await swapped;
    this.broken = false;
    this.isReopenDue = false;
  }

  /** Returns the database, after waiting for any reopening. If that failed, reads from it will throw. */
  private async readable(): Promise<LevelDatabase> {
    while (this.reopening !== undefined) await this.reopening;
    return this.db;
  }

  private async readError(db: LevelDatabase, error: unknown): Promise<unknown> {
    const { folder } = this;
    if (this.closed || db.status === 'open') {
      if (getLevelDbErrorCode(error) !== 'LEVEL_CORRUPTION') return error;
      this.damage ??= describeDamage(folder);
      const reason = (await this.damage) ?? describeError(getRootCause(error as Error));
      return keyValueStoreErrors('damaged', { folder, reason }, { cause: error });
    }
    return keyValueStoreErrors('failed', { folder, reason: 'it could not be reopened' }, { cause: error });
  }

  private isReplaced(db: LevelDatabase): boolean {
    return this.reopening !== undefined || this.db !== db;
  }
}

function toLevelOp(op: KeyValueWriteOp): LevelDbBatchOperation {
  const key = op.ns + DATABASE_KEY_NAMESPACE_SEPARATOR + op.key;
  return 'delete' in op ? { type: 'del', key } : { type: 'put', key, value: op.value };
}

/** Parses a stored JSON value without validation. Values are validated before they are written. */
export function parseStoredJson<T>(bytes: Uint8Array | undefined): T | undefined {
  return bytes === undefined ? undefined : (JSON.parse(Buffer.from(bytes).toString('utf8')) as T);
}
