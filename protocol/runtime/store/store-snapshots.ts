/** Raw access to all rows of a store, for backup and restore. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../errors.js';
import { fsyncPath } from '../folders.js';
import { DATABASE_KEY_NAMESPACE_SEPARATOR, type LevelDatabase, openLevel } from './level-db.js';
import { writeLevelDbChecksumFile } from './store-check.js';
import { getLevelDbErrorCode, getRootCause, keyValueStoreErrors, toStoreWriteError } from './store-errors.js';

/** A raw database row, whose key includes the namespace. */
export type RawKeyValueRow = readonly [key: Uint8Array, value: Uint8Array];

export interface KeyValueStoreSnapshot {
  /** Returns the next page of rows in key order, or an empty page at the end. Calls must not overlap. */
  next(): Promise<RawKeyValueRow[]>;
  close(): Promise<void>;
}

/** Page size of a snapshot. Small, because building a page blocks the event loop. */
const SNAPSHOT_PAGE = { rows: 2000, highWaterMarkBytes: 512 * 1024 };

/** Creates a point-in-time snapshot, using a LevelDB iterator. */
export function createStoreSnapshot(db: LevelDatabase, folder: string): KeyValueStoreSnapshot {
  const { rows, ...readAhead } = SNAPSHOT_PAGE;
  const iterator = db.iterator<Uint8Array, Uint8Array>({ keyEncoding: 'view', ...readAhead });
  return {
    next: () =>
      iterator.nextv(rows).catch((cause: unknown) => {
        // Any other error means that the database was closed, at shutdown or after a failed write.
        const code = getLevelDbErrorCode(cause) === 'LEVEL_CORRUPTION' ? 'damaged' : 'failed';
        throw keyValueStoreErrors(code, { folder, reason: describeError(getRootCause(cause)) }, { cause });
      }),
    close: () => iterator.close(),
  };
}

/** Opens a snapshot of a store that no process is using. */
export async function openOfflineStoreSnapshot(folder: string): Promise<KeyValueStoreSnapshot> {
  const db = await openLevel(folder);
  return { next: createStoreSnapshot(db, folder).next, close: () => db.close() };
}

/** Creates a new store from raw rows, syncs it and writes its checksum file. */
export async function createStoreFromRows(
  folder: string,
  pages: AsyncIterable<readonly RawKeyValueRow[]>,
): Promise<void> {
  const db = await openLevel(folder);
  try {
    for await (const rows of pages) {
      const ops = rows.map(([key, value]) => ({ type: 'put' as const, key, value }));
      await db.batch<Uint8Array, Uint8Array>(ops, { keyEncoding: 'view' }).catch((cause: unknown) => {
        throw toStoreWriteError(folder, cause);
      });
    }
  } finally {
    await db.close();
  }
  for (const name of await readdir(folder)) await fsyncPath(join(folder, name));
  writeLevelDbChecksumFile(folder);
}

export function splitStoreRowKey([key]: RawKeyValueRow): { ns: string; key: string } {
  const text = Buffer.from(key.buffer, key.byteOffset, key.length).toString('utf8');
  const at = text.indexOf(DATABASE_KEY_NAMESPACE_SEPARATOR);
  return { ns: text.slice(0, Math.max(0, at)), key: text.slice(at + 1) };
}
