/**
 * The one key-value store of a process, on level. Only importer of level.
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
import { open, readdir, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { Level } from 'level';
import { BatchMarks, isInLog, MARK } from './batch-mark.js';
import { nextTurn } from './clock.js';
import { DomainError, defineErrors, describeError, reasonText } from './errors.js';
import { syncPath } from './folders.js';
import { systemRandom } from './random.js';
import { damagedTables, type FindOptions, findDamage, sealStore, unsealStore } from './store-check.js';
import { Listeners } from './waiting/listeners.js';

export const storeErrors = defineErrors('store', {
  corrupt: {
    kind: 'corrupt',
    say: 'The store in {folder} is damaged and was not opened: {reason}.',
    mend: 'Nothing was changed. Restore the folder from a backup, or start with an empty data folder and rejoin.',
  },
  damaged: {
    kind: 'corrupt',
    say: 'A part of the store in {folder} cannot be read: {reason}.',
    mend: 'Stop the program and restore the folder from a backup; in a network, start with an empty data folder and rejoin.',
  },
  locked: {
    kind: 'conflict',
    say: 'The store in {folder} is open in another process.',
    mend: 'Stop the other process, or choose another data folder.',
  },
  full: {
    kind: 'no-space',
    say: 'The disk that holds {folder} is full; the change was not saved.',
    mend: 'Free some space; the node goes on by itself.',
  },
  failed: {
    kind: 'unavailable',
    say: 'The store in {folder} could not be written: {reason}.',
    mend: 'Check the disk; the change was not saved and can be repeated.',
  },
  unknown: {
    kind: 'doubtful',
    say: 'The disk that holds {folder} failed while a change was being saved ({reason}); whether it was saved is not known.',
    mend: 'Check the disk. Look whether the change is there before you repeat it.',
  },
});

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
  close(): Promise<void>;
}

/** A row as the database has it, with its namespace in the key. */
export type StoreRow = readonly [key: Uint8Array, value: Uint8Array];

export interface StoreSnapshot {
  /** The next rows, in order of their keys; none when all were given. One call at a time. */
  next(): Promise<StoreRow[]>;
  close(): Promise<void>;
}

const SEPARATOR = '\u0000';
/** Sorts above every key of a namespace, whatever characters it has. */
const AFTER_SEPARATOR = '\u0001';

interface Waiting {
  ops: readonly StoreOp[];
  resolve: () => void;
  reject: (error: unknown) => void;
}

export type Db = Level<string, Uint8Array>;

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

/**
 * Refuses a store that LevelDB would open by leaving something out. Changes nothing. Errors: `store/corrupt`.
 * `mustExist`: a folder without a store would look like an empty Galaxy.
 */
export function refuseDamaged(folder: string, options: FindOptions = {}): void {
  const reason = findDamage(folder, options);
  if (reason !== undefined) throw storeErrors('corrupt', { folder, reason });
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
      try {
        for await (const [key, value] of db.iterator({ reverse, limit, ...lower, ...upper, ...READ_AHEAD })) {
          if (limit > 0) limit -= 1;
          if (reverse) upper = { lt: key };
          else lower = { gt: key };
          yield [key.slice(prefix.length), value];
        }
        return;
      } catch (error) {
        // Reopened under the reader: on from the last key that it was given.
        if (!this.isReplaced(db)) throw await this.readError(db, error);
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
    return snapshotOf(this.db, this.folder);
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
      const failure = await this.write(group.flatMap(({ ops }) => ops));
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
  private async write(ops: readonly StoreOp[]): Promise<Error | undefined> {
    const mark = this.marks.next();
    try {
      if (this.broken) await this.reopen();
    } catch (cause) {
      return writeError(this.folder, cause);
    }
    try {
      await this.db.batch([...ops, { ...MARK, value: mark }].map(toLevelOp), { sync: true });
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

/** The code of the database's own error, which may be wrapped. */
function codeOf(error: unknown): unknown {
  const { code, cause } = error as { code?: unknown; cause?: { code?: unknown } };
  return cause?.code ?? code;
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

/** Exported for tests that wrap it. */
export async function openLevel(folder: string): Promise<Db> {
  // Also when it is opened again: LevelDB makes a new, empty database when its CURRENT file is lost.
  refuseDamaged(folder, { tables: false });
  // Loaded here, because commands and job handlers use this file's types and errors and open no store.
  const level = await import('level');
  const db: Db = new level.Level(folder, { keyEncoding: 'utf8', valueEncoding: 'view' });
  try {
    await db.open();
    return db;
  } catch (error) {
    const cause = (error as { cause?: { code?: string; message?: string } }).cause;
    const reason = cause?.message ?? (error as Error).message;
    if (cause?.code === 'LEVEL_LOCKED') throw storeErrors('locked', { folder }, { cause: error });
    throw storeErrors('corrupt', { folder, reason }, { cause: error });
  }
}

/** One page of a snapshot is made in one turn of the event loop, which users' requests wait for. */
const SNAPSHOT_PAGE = { rows: 2000, highWaterMarkBytes: 512 * 1024 };

/** An iterator of LevelDB sees the database as it was when the iterator was made. */
function snapshotOf(db: Db, folder: string): StoreSnapshot {
  const { rows, ...readAhead } = SNAPSHOT_PAGE;
  const iterator = db.iterator<Uint8Array, Uint8Array>({ keyEncoding: 'view', ...readAhead });
  return {
    next: () =>
      iterator.nextv(rows).catch((cause: unknown) => {
        // Otherwise the database was closed under it: the process stops, or a write has failed.
        const code = codeOf(cause) === 'LEVEL_CORRUPTION' ? 'damaged' : 'failed';
        throw storeErrors(code, { folder, reason: describeError(innermost(cause)) }, { cause });
      }),
    close: () => iterator.close(),
  };
}

/** The rows of a store that no process has open, whatever they mean. */
export async function snapshotOfFolder(folder: string): Promise<StoreSnapshot> {
  const db = await openLevel(folder);
  return { next: snapshotOf(db, folder).next, close: () => db.close() };
}

/** A new store with exactly these rows, on the disk and sealed when it resolves. */
export async function createStoreFrom(folder: string, pages: AsyncIterable<readonly StoreRow[]>): Promise<void> {
  const db = await openLevel(folder);
  try {
    for await (const rows of pages) {
      const ops = rows.map(([key, value]) => ({ type: 'put' as const, key, value }));
      await db.batch<Uint8Array, Uint8Array>(ops, { keyEncoding: 'view' }).catch((cause: unknown) => {
        throw writeError(folder, cause);
      });
    }
  } finally {
    await db.close();
  }
  for (const name of await readdir(folder)) await syncPath(join(folder, name));
  sealStore(folder);
}

export function placeOfRow([key]: StoreRow): { ns: string; key: string } {
  const text = Buffer.from(key.buffer, key.byteOffset, key.length).toString('utf8');
  const at = text.indexOf(SEPARATOR);
  return { ns: text.slice(0, Math.max(0, at)), key: text.slice(at + 1) };
}

function toLevelOp(op: StoreOp) {
  const key = op.ns + SEPARATOR + op.key;
  if ('delete' in op) return { type: 'del' as const, key };
  return { type: 'put' as const, key, value: typeof op.value === 'string' ? Buffer.from(op.value) : op.value };
}

function writeError(folder: string, cause: unknown) {
  // The opening failed, and says why in the words of `openLevel`: its cause is the disk's own word.
  if (cause instanceof DomainError && cause.cause !== undefined) return writeError(folder, innermost(cause));
  const reason = reasonText(cause);
  if (/no space left|ENOSPC|disk quota/i.test(reason)) return storeErrors('full', { folder }, { cause });
  return storeErrors('failed', { folder, reason }, { cause });
}

function innermost(error: unknown): unknown {
  let inner: unknown = error;
  while (inner instanceof Error && inner.cause instanceof Error) inner = inner.cause;
  return inner;
}

/** JSON values under one namespace. The caller's schema has seen each value before it was written. */
export function readJson<T>(bytes: Uint8Array | undefined): T | undefined {
  return bytes === undefined ? undefined : (JSON.parse(Buffer.from(bytes).toString('utf8')) as T);
}
