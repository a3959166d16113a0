/** All rows of a store, whatever they mean: read for a backup, and written into a new store by a restore. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from '../errors.js';
import { syncPath } from '../folders.js';
import { type Db, openLevel, SEPARATOR } from './level-db.js';
import { sealStore } from './store-check.js';
import { codeOf, innermost, storeErrors, writeError } from './store-errors.js';

/** A row as the database has it, with its namespace in the key. */
export type StoreRow = readonly [key: Uint8Array, value: Uint8Array];

export interface StoreSnapshot {
  /** The next rows, in order of their keys; none when all were given. One call at a time. */
  next(): Promise<StoreRow[]>;
  close(): Promise<void>;
}

/** One page of a snapshot is made in one turn of the event loop, which users' requests wait for. */
const SNAPSHOT_PAGE = { rows: 2000, highWaterMarkBytes: 512 * 1024 };

/** An iterator of LevelDB sees the database as it was when the iterator was made. */
export function snapshotOf(db: Db, folder: string): StoreSnapshot {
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
