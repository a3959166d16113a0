/**
 * Removes deleted rows from LevelDB's files. A plain `compactRange` does not: it skips tables of the deepest level that
 * nothing overlaps, keeps what an open iterator can see, and leaves keys in MANIFEST and LOG.
 */
import { readdir, readFile, rm, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import type { LevelDatabase } from './level-db.js';
import { verifyLevelDbTableChecksums } from './store-check.js';
import { keyValueStoreErrors } from './store-errors.js';

/** These namespaces sort before and after all others, so a table with a row of each overlaps every other table. */
export const LEVELDB_COMPACTION_BOUND_NAMESPACES = ['!compaction', '~compaction'];

/** The compaction method of classic-level, which `level` uses on Node.js but omits from its types. */
interface Compactable {
  compactRange(start: string, end: string): Promise<void>;
}

export interface CompactionOptions {
  /**
   * A routine compaction does not start if it could fill the disk. Any other also clears the change journal, so that the
   * next backup is a full one, without the deleted rows.
   */
  isRoutine?: boolean;
  /** LevelDB cannot interrupt a pass, so this takes effect between two. */
  signal?: AbortSignal | undefined;
}

/** @throws `store/damaged`, `store/failed` */
export async function assertCompactable(
  folder: string,
  { isRoutine, signal = new AbortController().signal }: CompactionOptions,
  readSpace: (folder: string) => Promise<{ bavail: number; bsize: number }> = statfs,
): Promise<void> {
  let tableBytes = 0;
  // LevelDB would copy a damaged value into a table with valid checksums, where no backup could detect it.
  const reason = await verifyLevelDbTableChecksums(folder, signal, (bytes) => {
    tableBytes += bytes;
  });
  if (reason !== undefined) throw keyValueStoreErrors('damaged', { folder, reason });
  if (!isRoutine) return;
  const { bavail, bsize } = await readSpace(folder);
  if (bavail * bsize < tableBytes)
    throw keyValueStoreErrors('failed', { folder, reason: 'a compaction needs as much free space as the store takes' });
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
