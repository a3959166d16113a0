/**
 * What a process has on disk, file by file, so that "nothing was stored" can be looked at: each file by its hash (a large
 * one by inode, size and times), the store's included. Left out is what changes by itself: the log that LevelDB keeps for its own authors (`store/LOG`), and in a
 * store the rows that a process writes for itself, such as the horizon of its ids (protocol/wire/ids.ts) and its marks
 * (protocol/runtime/store/lineage.ts). The store's write-ahead log only grows, so what came to it since can be read.
 */
import { readdir, readFile, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { BYTES_NAMESPACE } from '../../protocol/blobs/blob-index.js';
import { batchKeys, recordsOf } from '../../protocol/runtime/store/leveldb-log.js';
import { MARK_EVERY_MS } from '../../protocol/runtime/store/lineage.js';
import { sha256OfFile } from './hashes.js';
import { pause } from './waits.js';

/** File → SHA-256; of a write-ahead log its whole content. */
export type Footprint = Map<string, string | Buffer>;

const OWN_LOG = /\/store\/LOG(\.old)?$/;
/** The usage tables follow from the account log some time later, and the log itself is looked at. */
const USAGE_TABLES = /^usage\//;
const WRITE_AHEAD = /\/store\/\d+\.log$/;
/**
 * Rows that a process writes by itself: its ids' horizon, the name of the batch, how far it and others have come, and who
 * has copies of what it keeps, which it looks through from time to time.
 */
const HOUSEKEEPING = [
  /^ids\0horizon$/,
  /^store\.batch\0/,
  /^lineage\0/,
  /^usage\.note\0/,
  /^ledger\.(blobs|index|sets|holders|own)\0/,
];
/** A small blob's bytes leave the store a minute or two after they came, when its file is synced. Their coming does count. */
const SETTLING = `${BYTES_NAMESPACE}\0`;
/** The last mark of a process comes so long after its last write, and is told with the next beat and written down there. */
const QUIET_MS = MARK_EVERY_MS + 1200;
const LARGE_BYTES = 2 ** 20;

export async function footprintOf(folders: readonly string[], root: string): Promise<Footprint> {
  const found: Footprint = new Map();
  for (const folder of folders) {
    for (const entry of await readdir(folder, { recursive: true, withFileTypes: true })) {
      if (!entry.isFile()) continue;
      const path = join(entry.parentPath, entry.name);
      if (OWN_LOG.test(path) || USAGE_TABLES.test(relative(folder, path))) continue;
      const content = await (WRITE_AHEAD.test(path) ? readFile(path) : sealOf(path)).catch(() => undefined);
      // Gone between the listing and the look.
      if (content !== undefined) found.set(relative(root, path), content);
    }
  }
  return found;
}

/** A large file by its inode and the times of its last change, of which the kernel keeps one to itself. */
async function sealOf(path: string): Promise<string> {
  const { size, ino, mtimeMs, ctimeMs } = await stat(path);
  return size < LARGE_BYTES ? sha256OfFile(path) : `${size} ${ino} ${mtimeMs} ${ctimeMs}`;
}

/** What is different, in words; nothing that changes by itself. `members`: peers whose own rows may change meanwhile. */
export function changesBetween(before: Footprint, after: Footprint, members: readonly string[] = []): string[] {
  const changes: string[] = [];
  for (const [path, now] of after) {
    const then = before.get(path);
    if (then === undefined) changes.push(`${path} is new`);
    else if (typeof now === 'string' || typeof then === 'string') {
      if (now !== then) changes.push(`${path} changed`);
    } else if (now.length < then.length || now.compare(then, 0, then.length, 0, then.length) !== 0) {
      changes.push(`${path} was written anew`);
    } else {
      const rows = strangeRows(then, now, members);
      if (rows.length > 0) changes.push(`${path} got ${rows.join(', ')}`);
    }
  }
  for (const path of before.keys()) if (!after.has(path)) changes.push(`${path} is gone`);
  return changes;
}

/** The rows that came to a write-ahead log since, by their keys. */
function strangeRows(then: Buffer, now: Buffer, members: readonly string[]): string[] {
  const own = new Set(members.map((peer) => `peers\0${peer}`));
  const before = [...recordsOf(then)].length;
  const keys = [...recordsOf(now)].slice(before).flatMap((record) => [...batchKeys(record)]);
  return keys
    .filter(({ key, isDeleted }) => !(isDeleted && key.startsWith(SETTLING)))
    .filter(({ key }) => !own.has(key) && !HOUSEKEEPING.some((row) => row.test(key)))
    .map(({ key }) => key.replace('\0', ' '));
}

/** When what went before has come to rest: two looks that show the same. */
export async function quietFootprint(
  folders: readonly string[],
  root: string,
  withinMs: number,
  members: readonly string[] = [],
): Promise<Footprint> {
  const until = performance.now() + withinMs;
  let before = await footprintOf(folders, root);
  for (;;) {
    await pause(QUIET_MS);
    const now = await footprintOf(folders, root);
    const changes = changesBetween(before, now, members);
    if (changes.length === 0) return now;
    if (performance.now() > until) throw new Error(`it never comes to rest: ${changes.join('; ')}`);
    before = now;
  }
}
