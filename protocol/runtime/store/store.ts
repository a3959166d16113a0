/**
 * The one key-value store of a process, on level (level-db.ts).
 *
 * Group commit: one synchronous batch is in flight; what arrives meanwhile goes into the next. So each caller gets
 * "fsynced" as an answer at a cost shared by all who wait (0.56 ms at the median, 30,000 a second on two cores, against
 * 1,100 a second when each write syncs alone).
 *
 * After a failed write (full disk, I/O error) the database is reopened before anybody is answered: LevelDB refuses all
 * further writes, and brings a batch back whose record reached its log, though the sync failed. A mark in the batch
 * (batch-mark.ts) then says whether it is there. If not, every caller in it fails, and memory that ran ahead must be
 * dropped by its owner, who is told through `onFailure`. Opening needs room, and a database that could not be opened again
 * cannot even be read: so the disk is tried first, and until it takes bytes the old one stays open for reading, and the
 * log is looked at instead: a batch that is not in it was not saved, of another nobody knows. Reads that meet the moment
 * of reopening wait for it and go on.
 */
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { nextTurn } from '../clock.js';
import { describeError } from '../errors.js';
import { systemRandom } from '../random.js';
import { Listeners } from '../waiting/listeners.js';
import { BatchMarks, isInLog, MARK } from './batch-mark.js';
import { compactTables, OUTER_NAMESPACES, quotesKeysOf, removeOldInfoLog, unlinkReplacedTables } from './compaction.js';
import { type Db, type LevelOp, openLevel, refuseDamaged, SEPARATOR } from './level-db.js';
import { damagedTables, type FindOptions, sealStore, unsealStore } from './store-check.js';
import { codeOf, innermost, storeErrors, writeError } from './store-errors.js';
import { type StoreSnapshot, snapshotOf } from './store-snapshots.js';

export { type Db, openLevel, refuseDamaged, storeErrors };

export type StoreOp =
  | { ns: string; key: string; value: Uint8Array | string }
  | { ns: string; key: string; delete: true };

export interface Range {
  gt?: string;
  gte?: string;
  lt?: string;
  lte?: string;
  reverse?: boolean;
  limit?: number;
}

/** One write to the disk, with all the commits that waited for it. One is under way at a time. */
export type BatchEvent = { is: 'begun' } | { is: 'ended'; commits: number; failure: Error | undefined };

export interface Store {
  get(ns: string, key: string): Promise<Uint8Array | undefined>;
  /**
   * The same at once, some microseconds: for who reads a few small rows out of very many in one step. Errors: `store/failed` also
   * while the database is being opened again after a failed write.
   */
  getSync(ns: string, key: string): Uint8Array | undefined;
  /** Keys come back without the namespace. */
  iterate(ns: string, range?: Range): AsyncIterable<[string, Uint8Array]>;
  /**
   * Atomic and fsynced when it resolves. An empty list resolves at once. Not saved when it rejects, but with
   * `store/unknown`: then it may be there when the store was opened again.
   */
  commit(ops: readonly StoreOp[]): Promise<void>;
  /** Called after a failed batch: whoever keeps memory ahead of the disk must forget it. */
  onFailure(listener: () => void): () => void;
  /** For whoever watches the disk. A store that is on no disk has none. */
  onBatch?(listener: (event: BatchEvent) => void): () => void;
  /** All that was committed when this is called, whatever is written later. A store that is not on a disk has none. */
  snapshot?(): StoreSnapshot;
  /**
   * Rewrites the store's files without the rows that were deleted before. `personalKeys` names the namespaces whose
   * deleted keys must vanish too. One call at a time. Errors: `store/failed` while a snapshot is open.
   */
  compact?(personalKeys: readonly string[]): Promise<void>;
  close(): Promise<void>;
}

/** Sorts above every key of a namespace, whatever characters it has. */
const AFTER_SEPARATOR = '\u0001';

interface Waiting {
  ops: readonly StoreOp[];
  resolve: () => void;
  reject: (error: unknown) => void;
}

/** Each piece of a range takes a turn of the event loop, which is long on a busy node. */
const READ_AHEAD = { highWaterMarkBytes: 64 * 1024 };

/** What an opening of the database writes at most before it is done: its buffer, once. */
const ROOM_TO_OPEN_BYTES = 4 * 1024 * 1024;

export interface StoreDeps {
  /** Given by tests that want a disk which fails. */
  openDb: (folder: string) => Promise<Db>;
  /** Throws while the disk takes no bytes. */
  tryDisk: (folder: string) => Promise<void>;
}

export async function openStore(folder: string, deps: Partial<StoreDeps> = {}): Promise<Store> {
  const openDb = deps.openDb ?? openLevel;
  // Looked at with its seal, before that is taken away.
  refuseDamaged(folder);
  unsealStore(folder);
  const db = await openDb(folder);
  // Another process may have closed it in between, and sealed what is now written to.
  unsealStore(folder);
  return new LevelStore(folder, { openDb, tryDisk: deps.tryDisk ?? tryDisk }, db);
}

/** How a process comes by its store. */
export interface Stores {
  refuseDamaged(folder: string, options?: FindOptions): void;
  open(folder: string): Promise<Store>;
}

export const levelStores: Stores = { refuseDamaged, open: (folder) => openStore(folder) };

class LevelStore implements Store {
  private waiting: Waiting[] = [];
  private flushing: Promise<void> | undefined;
  private readonly listeners = new Listeners();
  private readonly batches = new Listeners<BatchEvent>();
  private readonly marks = new BatchMarks(systemRandom);
  private readonly iterators = new Set<{ close(): Promise<void> }>();
  private readonly snapshots = new Set<StoreSnapshot>();
  private isReopenDue = false;
  private broken = false;
  private closed = false;
  /** What is damaged, looked for once. */
  private damage: Promise<string | undefined> | undefined;
  /** While the database is closed and opened again. */
  private reopening: Promise<void> | undefined;

  constructor(
    private readonly folder: string,
    private readonly deps: StoreDeps,
    private db: Db,
  ) {}

  async get(ns: string, key: string): Promise<Uint8Array | undefined> {
    for (;;) {
      const db = await this.readable();
      try {
        return await db.get(ns + SEPARATOR + key);
      } catch (error) {
        if (!this.isReplaced(db)) throw await this.readError(db, error);
      }
    }
  }

  getSync(ns: string, key: string): Uint8Array | undefined {
    const { folder, db } = this;
    try {
      return db.getSync(ns + SEPARATOR + key);
    } catch (cause) {
      const reason = describeError(innermost(cause));
      throw storeErrors(codeOf(cause) === 'LEVEL_CORRUPTION' ? 'damaged' : 'failed', { folder, reason }, { cause });
    }
  }

  async *iterate(ns: string, range: Range = {}): AsyncIterable<[string, Uint8Array]> {
    const prefix = ns + SEPARATOR;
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
        for await (const [key, value] of iterator) {
          if (limit > 0) limit -= 1;
          if (reverse) upper = { lt: key };
          else lower = { gt: key };
          yield [key.slice(prefix.length), value];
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

  commit(ops: readonly StoreOp[]): Promise<void> {
    if (ops.length === 0) return Promise.resolve();
    if (this.closed) return Promise.reject(storeErrors('failed', { folder: this.folder, reason: 'it is closed' }));
    return new Promise((resolve, reject) => {
      this.waiting.push({ ops, resolve, reject });
      this.flushing ??= this.flush();
    });
  }

  onFailure(listener: () => void): () => void {
    return this.listeners.add(listener);
  }

  onBatch(listener: (event: BatchEvent) => void): () => void {
    return this.batches.add(listener);
  }

  snapshot(): StoreSnapshot {
    if (this.reopening !== undefined || this.db.status !== 'open') {
      throw storeErrors('failed', { folder: this.folder, reason: 'it is not open just now' });
    }
    const snapshot = snapshotOf(this.db, this.folder);
    this.snapshots.add(snapshot);
    return { next: snapshot.next, close: () => snapshot.close().finally(() => this.snapshots.delete(snapshot)) };
  }

  async compact(personalKeys: readonly string[]): Promise<void> {
    const db = await this.readable();
    const outerRows = OUTER_NAMESPACES.map((ns) => ({ ns, key: '' }));
    // The first pass moves all rows to the deepest level, and the second rewrites that level.
    for (const pass of [compactTables, compactTables, unlinkReplacedTables]) {
      // This write also detects a failure of the previous pass, which LevelDB reports in no other way.
      await this.commit(outerRows.map((row) => ({ ...row, value: '' })));
      await this.interruptReaders();
      await pass(db);
    }
    // `getSync` fails during a reopening, so the database is reopened only if that removes something.
    this.isReopenDue = await quotesKeysOf(this.folder, personalKeys);
    await this.commit(outerRows.map((row) => ({ ...row, delete: true })));
    await removeOldInfoLog(this.folder);
  }

  /** An open iterator keeps deleted rows and replaced tables on the disk. */
  private async interruptReaders(): Promise<void> {
    if (this.snapshots.size > 0) throw storeErrors('failed', { folder: this.folder, reason: 'a backup is reading it' });
    await Promise.all([...this.iterators].map((iterator) => iterator.close()));
  }

  async close(): Promise<void> {
    this.closed = true;
    await this.flushing;
    await this.db.close();
    if (!this.broken) sealStore(this.folder);
  }

  private async flush(): Promise<void> {
    while (this.waiting.length > 0) {
      const group = this.waiting;
      this.waiting = [];
      this.batches.tell({ is: 'begun' });
      const failure = await this.write(group);
      this.batches.tell({ is: 'ended', commits: group.length, failure });
      if (failure === undefined) {
        for (const waiting of group) waiting.resolve();
        continue;
      }
      // Callers queued behind the failed batch computed on memory that is now forgotten: they fail with it.
      const behind = this.waiting;
      this.waiting = [];
      const error = this.tellFailure(failure);
      for (const waiting of [...group, ...behind]) waiting.reject(error);
    }
    // In the same turn as the loop's last look: a later one would leave a caller waiting for nobody.
    this.flushing = undefined;
  }

  /** Undefined: it is saved. */
  private async write(group: readonly Waiting[]): Promise<Error | undefined> {
    const mark = this.marks.next();
    try {
      if (this.broken || this.isReopenDue) await this.reopen();
    } catch (cause) {
      return writeError(this.folder, cause);
    }
    try {
      const batch: LevelOp[] = [];
      for (const { ops } of group) for (const op of ops) batch.push(toLevelOp(op));
      batch.push(toLevelOp({ ns: MARK.ns, key: MARK.key, value: mark }));
      await this.db.batch<string, Uint8Array | string>(batch, { sync: true });
      return undefined;
    } catch (cause) {
      this.broken = true;
      return this.settle(mark, cause);
    }
  }

  /** What came of a batch whose write failed because of `cause`. Undefined: it is saved all the same. */
  private async settle(mark: string, cause: unknown): Promise<Error | undefined> {
    const { folder } = this;
    const unknown = () => storeErrors('unknown', { folder, reason: describeError(innermost(cause)) }, { cause });
    try {
      await this.reopen();
    } catch {
      try {
        return isInLog(folder, mark) ? unknown() : writeError(folder, cause);
      } catch {
        return unknown();
      }
    }
    try {
      const last = await this.db.get(MARK.ns + SEPARATOR + MARK.key);
      return last !== undefined && Buffer.from(last).toString() === mark ? undefined : writeError(folder, cause);
    } catch {
      return unknown();
    }
  }

  /** A listener that fails is a fault of ours, and may have kept what it should forget: the callers hear of both. */
  private tellFailure(error: Error): Error {
    const faults: unknown[] = [];
    this.listeners.tell(undefined, (fault) => faults.push(fault));
    return faults.length === 0 ? error : new AggregateError([error, ...faults], 'a listener of the store failed');
  }

  private async reopen(): Promise<void> {
    if (this.db.status === 'open') await this.deps.tryDisk(this.folder);
    const swap = async () => {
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

  /** The database, when it is not just being opened again. One whose opening failed gives its own error. */
  private async readable(): Promise<Db> {
    while (this.reopening !== undefined) await this.reopening;
    return this.db;
  }

  private async readError(db: Db, error: unknown): Promise<unknown> {
    const { folder } = this;
    if (this.closed || db.status === 'open') {
      if (codeOf(error) !== 'LEVEL_CORRUPTION') return error;
      this.damage ??= nameDamage(folder);
      const reason = (await this.damage) ?? describeError(innermost(error as Error));
      return storeErrors('damaged', { folder, reason }, { cause: error });
    }
    return storeErrors('failed', { folder, reason: 'it could not be opened again' }, { cause: error });
  }

  private isReplaced(db: Db): boolean {
    return this.reopening !== undefined || this.db !== db;
  }
}

/** Reads every table, one at a turn: everything else goes on meanwhile. */
async function nameDamage(folder: string): Promise<string | undefined> {
  for (const damage of damagedTables(folder, Number.POSITIVE_INFINITY)) {
    if (damage !== undefined) return damage;
    await nextTurn();
  }
  return undefined;
}

/** A full disk is better found out with a file of our own than with the database closed. */
async function tryDisk(folder: string): Promise<void> {
  const path = join(folder, 'room.tmp');
  try {
    const file = await open(path, 'w');
    try {
      await file.writeFile(Buffer.alloc(ROOM_TO_OPEN_BYTES));
      await file.sync();
    } finally {
      await file.close();
    }
  } finally {
    await rm(path, { force: true });
  }
}

function toLevelOp(op: StoreOp): LevelOp {
  const key = op.ns + SEPARATOR + op.key;
  return 'delete' in op ? { type: 'del', key } : { type: 'put', key, value: op.value };
}

/** JSON values under one namespace. The caller's schema has seen each value before it was written. */
export function readJson<T>(bytes: Uint8Array | undefined): T | undefined {
  return bytes === undefined ? undefined : (JSON.parse(Buffer.from(bytes).toString('utf8')) as T);
}
