/**
 * Snapshots of data folders, used to check that an action stored nothing. Small files are compared by hash, and large
 * files by inode, size and times. The store's write-ahead log is append-only, so its new rows are listed.
 * Background changes are ignored: LevelDB's diagnostic log (`store/LOG`) and housekeeping rows, such as reserved id
 * ranges (protocol/wire/ids.ts) and the write counter that detects a restore (protocol/runtime/store/lineage.ts).
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { basename, dirname, join, relative } from 'node:path';
import { BLOB_INDEX_DB_NAMESPACE, SMALL_BLOB_CONTENT_DB_NAMESPACE } from '../../protocol/blobs/blob-index.js';
import { readLevelDbLogRecords, readWriteBatchKeys } from '../../protocol/runtime/store/leveldb-log.js';
import { STORE_WRITE_COUNTER_SAVE_INTERVAL_MS } from '../../protocol/runtime/store/lineage.js';
import { sha256OfFile } from './hashes.js';
import { pause } from './waits.js';

/** Maps each file's path to its fingerprint, or to its full content for a write-ahead log. */
export type FileFingerprintsByPath = Map<string, string | Buffer>;

const LEVELDB_INFO_LOG = /\/store\/LOG(\.old)?$/;
/** Usage tables are ignored: they are derived later from the account log, which is itself compared. */
const USAGE_TABLES = /^usage\//;
const WRITE_AHEAD = /\/store\/\d+\.log$/;
/**
 * Patterns for the keys of database rows that a server updates in the background, which snapshot comparisons ignore:
 * reserved id ranges, the last write batch's id, counters that detect a restore from backup, the progress of usage
 * statistics, the totals of stored blobs, and the ledger of confirmed copies.
 */
const HOUSEKEEPING = [
  /^ids\0horizon$/,
  /^store\.batch\0/,
  /^lineage\0/,
  /^usage\.note\0/,
  /^blob-summary\0/,
  /^ledger\.(blobs|index|sets|holders|own|compared)\0/,
];
/**
 * Key prefix of small blob content in the store. Deletions are ignored, because they follow automatically once the
 * blob's file is synced. Insertions count as changes.
 */
const INLINE_BLOB_PREFIX = `${SMALL_BLOB_CONTENT_DB_NAMESPACE}\0`;
/**
 * Time for background writes to finish. After its last write, a process saves the write counter that detects a restore
 * from backup, and the coordinator stores that counter at the next heartbeat.
 */
const QUIET_MS = STORE_WRITE_COUNTER_SAVE_INTERVAL_MS + 1200;
const LARGE_BYTES = 2 ** 20;

export async function fingerprintFolderFiles(
  folders: readonly string[],
  root: string,
): Promise<FileFingerprintsByPath> {
  const found: FileFingerprintsByPath = new Map();
  for (const folder of folders) {
    for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
      if (!entry.isFile()) continue;
      const path = join(entry.parentPath, entry.name);
      if (LEVELDB_INFO_LOG.test(path) || USAGE_TABLES.test(relative(folder, path))) continue;
      const content = await (WRITE_AHEAD.test(path) ? readFile(path) : fingerprintFile(path)).catch(() => undefined);
      // Skip a file that was deleted after the folder was listed.
      if (content !== undefined) found.set(relative(root, path), content);
    }
  }
  return found;
}

/** Returns a small file's SHA-256, or a large file's size, inode, mtime and ctime (which a program cannot set). */
async function fingerprintFile(path: string): Promise<string> {
  const { size, ino, mtimeMs, ctimeMs } = await stat(path);
  return size < LARGE_BYTES ? sha256OfFile(path) : `${size} ${ino} ${mtimeMs} ${ctimeMs}`;
}

/** Describes the differences between two snapshots, ignoring background writes and the registry rows of `members`. */
export function diffFileFingerprints(
  before: FileFingerprintsByPath,
  after: FileFingerprintsByPath,
  members: readonly string[] = [],
): string[] {
  const changes: string[] = [];
  const statusRows = members.map((peer) => `peers\0${peer}`);
  for (const [path, now] of after) {
    const then = before.get(path);
    if (then === undefined) changes.push(`${path} is new`);
    else if (typeof now === 'string' || typeof then === 'string') {
      if (now !== then) changes.push(`${path} changed`);
    } else if (now.length < then.length || now.compare(then, 0, then.length, 0, then.length) !== 0) {
      changes.push(`${path} was rewritten`);
    } else {
      const rows = listUnexpectedRows(then, now, [...statusRows, ...listBlobRows(before, dirname(dirname(path)))]);
      if (rows.length > 0) changes.push(`${path} has new rows: ${rows.join(', ')}`);
    }
  }
  for (const path of before.keys()) if (!after.has(path)) changes.push(`${path} was deleted`);
  return changes;
}

/**
 * Returns the keys of the rows of the blobs that a data folder already had. Whenever a home node audits its copies, as
 * it does after a holder's restart, the holder renews these rows.
 */
function listBlobRows(snapshot: FileFingerprintsByPath, folder: string): string[] {
  return [...snapshot.keys()]
    .filter((path) => path.startsWith(join(folder, 'blobs/')))
    .map((path) => `${BLOB_INDEX_DB_NAMESPACE}\0${basename(path)}`);
}

/** Returns the keys of rows appended to a write-ahead log between two snapshots, excluding background writes. */
function listUnexpectedRows(then: Buffer, now: Buffer, expectedKeys: readonly string[]): string[] {
  const expected = new Set(expectedKeys);
  const before = [...readLevelDbLogRecords(then)].length;
  const keys = [...readLevelDbLogRecords(now)].slice(before).flatMap((record) => [...readWriteBatchKeys(record)]);
  return keys
    .filter(({ key, isDeleted }) => !(isDeleted && key.startsWith(INLINE_BLOB_PREFIX)))
    .filter(({ key }) => !expected.has(key) && !HOUSEKEEPING.some((row) => row.test(key)))
    .map(({ key }) => key.replace('\0', ' '));
}

/** Waits until two consecutive snapshots of the folders match, and returns the last one. */
export async function waitForStableFileFingerprints(
  folders: readonly string[],
  root: string,
  withinMs: number,
  members: readonly string[] = [],
): Promise<FileFingerprintsByPath> {
  const until = performance.now() + withinMs;
  let before = await fingerprintFolderFiles(folders, root);
  for (;;) {
    await pause(QUIET_MS);
    const now = await fingerprintFolderFiles(folders, root);
    const changes = diffFileFingerprints(before, now, members);
    if (changes.length === 0) return now;
    if (performance.now() > until) throw new Error(`the data folders keep changing: ${changes.join('; ')}`);
    before = now;
  }
}
