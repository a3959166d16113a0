/** The database under a store. Only importer of level. */
import type { Level } from 'level';
import { type FindOptions, findDamage } from './store-check.js';
import { storeErrors } from './store-errors.js';

export type Db = Level<string, Uint8Array>;

/** A text is stored as UTF-8. */
export type LevelOp = { type: 'put'; key: string; value: Uint8Array | string } | { type: 'del'; key: string };

/** Stands between the namespace and the key of a row. */
export const SEPARATOR = '\u0000';

/**
 * Refuses a store that LevelDB would open by leaving something out. Changes nothing. Errors: `store/corrupt`.
 * `mustExist`: a folder without a store would look like an empty Galaxy.
 */
export function refuseDamaged(folder: string, options: FindOptions = {}): void {
  const reason = findDamage(folder, options);
  if (reason !== undefined) throw storeErrors('corrupt', { folder, reason });
}

export async function openLevel(folder: string): Promise<Db> {
  // Also when it is opened again: LevelDB makes a new, empty database when its CURRENT file is lost.
  refuseDamaged(folder, { tables: false });
  // Loaded here, because commands and job handlers use this file's types and errors and open no store.
  const level = await import('level');
  const db: Db = new level.Level(folder, { keyEncoding: 'utf8', valueEncoding: 'view' });
  try {
    await db.open();
    return withDirectBatches(db);
  } catch (error) {
    const cause = (error as { cause?: { code?: string; message?: string } }).cause;
    const reason = cause?.message ?? (error as Error).message;
    if (cause?.code === 'LEVEL_LOCKED') throw storeErrors('locked', { folder }, { cause: error });
    throw storeErrors('corrupt', { folder, reason }, { cause: error });
  }
}

/** What abstract-level calls in an implementation when it has checked and encoded the operations. */
interface Implementation {
  _batch(ops: readonly LevelOp[], options: object): Promise<void>;
}

/**
 * abstract-level copies each operation of a batch to look for encodings, sublevels and hooks. We use none of them, and the copies
 * cost three times as much as the rest of a write. Rejected: chained batches, whose memory is freed only by a garbage collection.
 */
function withDirectBatches(db: Db): Db {
  const checked = db.batch.bind(db) as (...given: unknown[]) => unknown;
  const batch = (...given: [ops?: readonly LevelOp[], options?: object]) => {
    const [ops, options = {}] = given;
    // The library's own way refuses a database that is not open, which would end the process below it.
    if (ops === undefined || db.status !== 'open') return checked(...given);
    return (db as unknown as Implementation)._batch(ops, options);
  };
  return Object.assign(db, { batch });
}
