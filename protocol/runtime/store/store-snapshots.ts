/** Raw access to all rows of a store, for backup and restore. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../errors.js';
import { syncPath } from '../folders.js';
import { type LevelDatabase, NAMESPACE_SEPARATOR, openLevel } from './level-db.js';
import { writeStoreChecksumFile } from './store-check.js';
import { getLevelErrorCode, getRootCause, storeErrors, toStoreWriteError } from './store-errors.js';

/** A raw database row, whose key includes the namespace. */
export type StoreRow = readonly [key: Uint8Array, value: Uint8Array];

export interface StoreSnapshot {
  /** Returns the next page of rows in key order, or an empty page at the end. Calls must not overlap. */
  next(): Promise<StoreRow[]>;
  close(): Promise<void>;
}

/** Page size of a snapshot. Small, because building a page blocks the event loop. */
const SNAPSHOT_PAGE = { rows: 2000, highWaterMarkBytes: 512 * 1024 };

/** Creates a point-in-time snapshot, using a LevelDB iterator. */
export function createStoreSnapshot(db: LevelDatabase, folder: string): StoreSnapshot {
  const { rows, ...readAhead } = SNAPSHOT_PAGE;
  const iterator = db.iterator<Uint8Array, Uint8Array>({ keyEncoding: 'view', ...readAhead });
  return {
    next: () =>
      iterator.nextv(rows).catch((cause: unknown) => {
        // Any other error means that the database was closed, at shutdown or after a failed write.
        const code = getLevelErrorCode(cause) === 'LEVEL_CORRUPTION' ? 'damaged' : 'failed';
        throw storeErrors(code, { folder, reason: describeError(getRootCause(cause)) }, { cause });
      }),
    close: () => iterator.close(),
  };
}

/** Opens a snapshot of a store that no process is using. */
export async function openOfflineStoreSnapshot(folder: string): Promise<StoreSnapshot> {
  const db = await openLevel(folder);
  return { next: createStoreSnapshot(db, folder).next, close: () => db.close() };
}

/** Creates a new store from raw rows, syncs it and writes its checksum file. */
export async function createStoreFromRows(folder: string, pages: AsyncIterable<readonly StoreRow[]>): Promise<void> {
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
  for (const name of await readdir(folder)) await syncPath(join(folder, name));
  writeStoreChecksumFile(folder);
}

export function splitStoreRowKey([key]: StoreRow): { ns: string; key: string } {
  const text = Buffer.from(key.buffer, key.byteOffset, key.length).toString('utf8');
  const at = text.indexOf(NAMESPACE_SEPARATOR);
  return { ns: text.slice(0, Math.max(0, at)), key: text.slice(at + 1) };
}
