/** Raw access to all rows of a store, for backup and restore. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../errors.js';
import { fsyncPath } from '../folders.js';
import { type RawRowChange, readJournalChanges, readJournalEnd, type StoreCursor } from './change-journal.js';
import { DATABASE_KEY_NAMESPACE_SEPARATOR, type LevelDatabase, openLevel } from './level-db.js';
import { readRowBatches } from './row-batches.js';
import { writeLevelDbChecksumFile } from './store-check.js';
import { getLevelDbErrorCode, getRootCause, keyValueStoreErrors, toStoreWriteError } from './store-errors.js';

/** A raw database row, whose key includes the namespace. */
export type RawKeyValueRow = readonly [key: Uint8Array, value: Uint8Array];

export interface KeyValueStoreSnapshot {
  /** Returns the next page of rows in key order, or an empty page at the end. Calls must not overlap. */
  next(): Promise<RawKeyValueRow[]>;
  getCursor(): Promise<StoreCursor>;
  /**
   * Like `next`, for the rows that changed after `since`, followed by all rows of `namespaces`. Returns undefined,
   * possibly after some pages, if the changes are not known. The arguments must be the same in each call.
   */
  nextChanges(since: StoreCursor, namespaces: readonly string[]): Promise<RawRowChange[] | undefined>;
  close(): Promise<void>;
}

/** Page size of a snapshot. Small, because building a page blocks the event loop. */
const SNAPSHOT_PAGE = { rows: 2000, highWaterMarkBytes: 512 * 1024 };

/** Creates a point-in-time snapshot. */
export function createStoreSnapshot(db: LevelDatabase, folder: string): KeyValueStoreSnapshot {
  const { rows, ...readAhead } = SNAPSHOT_PAGE;
  const snapshot = db.snapshot();
  const iterator = db.iterator<Uint8Array, Uint8Array>({ keyEncoding: 'view', snapshot, ...readAhead });
  const fail = (cause: unknown): never => {
    // Any other error means that the database was closed, at shutdown or after a failed write.
    const code = getLevelDbErrorCode(cause) === 'LEVEL_CORRUPTION' ? 'damaged' : 'failed';
    throw keyValueStoreErrors(code, { folder, reason: describeError(getRootCause(cause)) }, { cause });
  };
  type Changes = AsyncGenerator<RawRowChange[], RawRowChange[] | undefined>;
  async function* readChanges(since: StoreCursor, namespaces: readonly string[]): Changes {
    if (!(yield* readJournalChanges(db, snapshot, since))) return undefined;
    for (const ns of namespaces) {
      const whole = db.iterator({
        gte: ns + DATABASE_KEY_NAMESPACE_SEPARATOR,
        lt: `${ns}\u0001`,
        snapshot,
        ...readAhead,
      });
      for await (const page of readRowBatches(whole)) yield page.map(([key, value]) => [Buffer.from(key), value]);
    }
    return [];
  }
  let changes: Changes | undefined;
  return {
    next: () => iterator.nextv(rows).catch(fail),
    getCursor: () => readJournalEnd(db, snapshot).then(({ position, mark }) => ({ position, mark }), fail),
    nextChanges: (since, namespaces) => {
      changes ??= readChanges(since, namespaces);
      return changes.next().then(({ value }) => value, fail);
    },
    close: async () => {
      await changes?.return(undefined);
      await iterator.close();
      await snapshot.close();
    },
  };
}

/** Opens a snapshot of a store that no process is using. */
export async function openOfflineStoreSnapshot(folder: string): Promise<KeyValueStoreSnapshot> {
  const db = await openLevel(folder);
  return { ...createStoreSnapshot(db, folder), close: () => db.close() };
}

/**
 * Creates a new store from raw rows, syncs it and writes its checksum file. Later rows replace or delete earlier ones,
 * and `onRow` is called with those that remain.
 */
export async function createStoreFromRows(
  folder: string,
  pages: AsyncIterable<readonly RawRowChange[]>,
  onRow?: (key: string, value: Uint8Array) => void,
): Promise<void> {
  const db = await openLevel(folder);
  try {
    for await (const rows of pages) {
      const ops = rows.map(([key, value]) =>
        value === undefined ? { type: 'del' as const, key } : { type: 'put' as const, key, value },
      );
      await db.batch<Uint8Array, Uint8Array>(ops, { keyEncoding: 'view' }).catch((cause: unknown) => {
        throw toStoreWriteError(folder, cause);
      });
    }
    if (onRow) for await (const rows of readRowBatches(db.iterator())) for (const row of rows) onRow(...row);
  } finally {
    await db.close();
  }
  for (const name of await readdir(folder)) await fsyncPath(join(folder, name));
  writeLevelDbChecksumFile(folder);
}

export function splitStoreRowKey([key]: RawRowChange): { ns: string; key: string } {
  const text = Buffer.from(key.buffer, key.byteOffset, key.length).toString('utf8');
  const at = text.indexOf(DATABASE_KEY_NAMESPACE_SEPARATOR);
  return { ns: text.slice(0, Math.max(0, at)), key: text.slice(at + 1) };
}
