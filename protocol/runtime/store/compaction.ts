/**
 * Removes deleted rows from LevelDB's files. A plain `compactRange` does not: it skips tables of the deepest level that
 * nothing overlaps, keeps what an open iterator can see, and leaves keys in MANIFEST and LOG.
 */
import { readdir, readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { LevelDatabase } from './level-db.js';

/** These namespaces sort before and after all others, so a table with a row of each overlaps every other table. */
export const LEVELDB_COMPACTION_BOUND_NAMESPACES = ['!compaction', '~compaction'];

/** The compaction method of classic-level, which `level` uses on Node.js but omits from its types. */
interface Compactable {
  compactRange(start: string, end: string): Promise<void>;
}

export function compactTables(db: LevelDatabase): Promise<void> {
  return (db as unknown as Compactable).compactRange(' ', '\u007f');
}

/** Makes LevelDB delete obsolete table files, which it does only after a compaction. An empty range suffices. */
export function unlinkReplacedTables(db: LevelDatabase): Promise<void> {
  return (db as unknown as Compactable).compactRange(' ', ' ');
}

/**
 * Whether LevelDB's MANIFEST or LOG file still contains keys of these namespaces. They are rewritten only when the
 * database is opened.
 */
export async function hasKeysInLevelDbMetadataFiles(folder: string, namespaces: readonly string[]): Promise<boolean> {
  for (const name of await readdir(folder)) {
    if (name !== 'LOG' && !name.startsWith('MANIFEST-')) continue;
    const bytes = await readFile(join(folder, name));
    if (namespaces.some((ns) => bytes.includes(ns))) return true;
  }
  return false;
}

export function removeOldLevelDbInfoLog(folder: string): Promise<void> {
  return rm(join(folder, 'LOG.old'), { force: true });
}
