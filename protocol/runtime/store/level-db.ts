/** Opens the LevelDB database behind a store. This is the only file that imports `level`. */
import type { Level } from 'level';
import { findLevelDbDamage, type LevelDbIntegrityCheckOptions } from './store-check.js';
import { keyValueStoreErrors } from './store-errors.js';

export type LevelDatabase = Level<string, Uint8Array>;

/** One operation of a LevelDB batch. String values are stored as UTF-8. */
export type LevelDbBatchOperation =
  { type: 'put'; key: string; value: Uint8Array | string } | { type: 'del'; key: string };

/** Separates the namespace from the key in a database key. */
export const DATABASE_KEY_NAMESPACE_SEPARATOR = '\u0000';

/**
 * Rejects a store from which LevelDB would silently drop data. Read-only. With `mustExist`, a missing store is an error
 * too, since it would look like an empty Galaxy.
 * @throws `store/corrupt`
 */
export function assertStoreIntact(folder: string, options: LevelDbIntegrityCheckOptions = {}): void {
  const reason = findLevelDbDamage(folder, options);
  if (reason !== undefined) throw keyValueStoreErrors('corrupt', { folder, reason });
}

/**
 * Opens a database. If it is opened as `owner`, other threads of this process can open it as `reader`. It then stays
 * open until all of them have closed it.
 */
export async function openLevel(folder: string, sharedAs?: 'owner' | 'reader'): Promise<LevelDatabase> {
  // Check on every reopening too, because LevelDB creates an empty database if its CURRENT file is missing.
  if (sharedAs !== 'reader') assertStoreIntact(folder, { tables: false });
  // Import lazily, because commands and job handlers use this file without opening a store.
  const level = await import('level');
  const db: LevelDatabase = new level.Level(folder, {
    keyEncoding: 'utf8',
    valueEncoding: 'view',
    multithreading: sharedAs !== undefined,
  });
  try {
    await db.open();
    return withDirectBatches(db);
  } catch (error) {
    const cause = (error as { cause?: { code?: string; message?: string } }).cause;
    const reason = cause?.message ?? (error as Error).message;
    if (cause?.code === 'LEVEL_LOCKED') throw keyValueStoreErrors('locked', { folder }, { cause: error });
    throw keyValueStoreErrors('corrupt', { folder, reason }, { cause: error });
  }
}

/** The internal method that abstract-level calls after validating and encoding a batch. */
interface Implementation {
  _batch(ops: readonly LevelDbBatchOperation[], options: object): Promise<void>;
}

/**
 * Bypasses abstract-level's batch preprocessing, which copies each operation for unused features and costs three times
 * as much as the write. Chained batches were rejected, because only garbage collection frees their memory.
 */
function withDirectBatches(db: LevelDatabase): LevelDatabase {
  const checked = db.batch.bind(db) as (...args: unknown[]) => unknown;
  const batch = (...args: [ops?: readonly LevelDbBatchOperation[], options?: object]) => {
    const [ops, options = {}] = args;
    // Let the library reject a closed database. Calling the native code on one would crash the process.
    if (ops === undefined || db.status !== 'open') return checked(...args);
    return (db as unknown as Implementation)._batch(ops, options);
  };
  return Object.assign(db, { batch });
}
