/**
 * Backs up all files of a data folder other than the store and blobs. These files can change at any time, so the folder
 * is walked once before the snapshot point, which copies most data, and then repeatedly until nothing changes.
 */
import type { BigIntStats } from 'node:fs';
import { lstat, readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { type BackupDeps, BackupSourceFileReadError, readFileInPieces } from './copying.js';
import { backupErrors } from './errors.js';
import { isSkippedByBackupWalk } from './layout.js';
import { type SubmitPoolTask, withTaskPool } from './pool.js';
import { BACKUP_FILE_PIECE_BYTES, type BackupFileEntry, type BackupFileSystemEntry } from './snapshot.js';
import type { BackupTarget } from './target.js';

export type BackupEntriesByPath = Map<string, BackupFileSystemEntry>;

const ENTRIES_MAX = 2_000_000;
/** Files changed this recently get no change stamp, because coarse timestamps could hide a second change. */
const TIMESTAMP_GRANULARITY_MS = 2000;

export interface BackupWalkOptions {
  root: string;
  /** The folders to walk, relative to `root`. An empty string means `root` itself. */
  from: readonly string[];
  /** Entries from an earlier walk or backup, used to skip unchanged files. */
  known: Pick<BackupEntriesByPath, 'get'>;
  onBytes: (bytes: number) => void;
}

/**
 * Copies a folder's files to the backup and returns their entries. Skips sockets, pipes, devices and files deleted
 * meanwhile.
 * @throws `BackupSourceFileReadError`
 */
export async function backUpFolderFiles(
  deps: BackupDeps,
  target: BackupTarget,
  walk: BackupWalkOptions,
): Promise<BackupEntriesByPath> {
  const entries: BackupEntriesByPath = new Map();
  let count = 0;
  const visit = async (begin: SubmitPoolTask, folder: string): Promise<void> => {
    const here = join(walk.root, folder);
    for (const name of (await ignoreMissing(here, readdir(here))) ?? []) {
      const path = folder === '' ? name : `${folder}/${name}`;
      const file = join(walk.root, path);
      if (isSkippedByBackupWalk(path)) continue;
      const found = await ignoreMissing(file, lstat(file, { bigint: true }));
      if (found === undefined) {
        if (name.includes('\ufffd'))
          throw new BackupSourceFileReadError(
            file,
            new Error('the file name is not valid UTF-8, so the file must be renamed'),
          );
        continue;
      }
      count += 1;
      if (count > ENTRIES_MAX) throw backupErrors('too-many-files', { folder: walk.root, max: ENTRIES_MAX });
      if (found.isDirectory()) {
        entries.set(path, { is: 'folder', mode: modeOf(found) });
        await visit(begin, path);
      } else if (found.isSymbolicLink()) {
        const to = await ignoreMissing(file, readlink(file));
        if (to !== undefined) entries.set(path, { is: 'link', to });
      } else if (found.isFile()) {
        await begin(async () => {
          const entry = await backUpFile(deps, target, { file, found, known: walk.known.get(path) }, walk.onBytes);
          if (entry !== undefined) entries.set(path, entry);
        });
      }
    }
  };
  await withTaskPool(deps.signal, async (begin) => {
    for (const folder of walk.from) await visit(begin, folder);
  });
  return entries;
}

/** Copies a file to the backup unless it is unchanged. Returns its entry, or undefined if the file was deleted. */
export async function backUpFile(
  { clock, signal }: Pick<BackupDeps, 'clock' | 'signal'>,
  target: BackupTarget,
  { file, found, known }: { file: string; found: BigIntStats; known?: BackupFileSystemEntry | undefined },
  onBytes: (bytes: number) => void,
): Promise<BackupFileEntry | undefined> {
  const stamp = target.naming.blind([found.ino, found.size, found.mtimeNs, found.ctimeNs].join(':'));
  if (known?.is === 'file' && known.stamp === stamp && (await hasAll(target, known.pieces)))
    return { ...known, mode: modeOf(found), mtimeMs: Number(found.mtimeMs) };
  const isFresh = clock.now() - Number(found.ctimeMs) < TIMESTAMP_GRANULARITY_MS;
  const pieces: string[] = [];
  let size = 0;
  try {
    for await (const piece of readFileInPieces(file, BACKUP_FILE_PIECE_BYTES)) {
      signal.throwIfAborted();
      const hash = target.pieces.nameOf(piece);
      await target.putPiece(hash, piece);
      pieces.push(hash);
      size += piece.length;
      onBytes(piece.length);
    }
  } catch (error) {
    if (error instanceof BackupSourceFileReadError && error.errno === 'ENOENT') return undefined;
    throw error;
  }
  return { is: 'file', mode: modeOf(found), size, mtimeMs: Number(found.mtimeMs), stamp: isFresh ? '' : stamp, pieces };
}

/** Returns the paths whose content differs between two folder walks. */
export function listChangedPaths(
  before: ReadonlyMap<string, BackupFileSystemEntry>,
  after: ReadonlyMap<string, BackupFileSystemEntry>,
): string[] {
  const contentOf = (entry: BackupFileSystemEntry | undefined) =>
    JSON.stringify(entry?.is === 'file' ? entry.pieces : entry);
  const changed = [...after].filter(([path, entry]) => contentOf(entry) !== contentOf(before.get(path)));
  return [...changed.map(([path]) => path), ...[...before.keys()].filter((path) => !after.has(path))];
}

async function hasAll(target: BackupTarget, pieces: readonly string[]): Promise<boolean> {
  for (const hash of pieces) if (!(await target.hasPiece(hash))) return false;
  return true;
}

function modeOf({ mode }: BigIntStats): number {
  return Number(mode) & 0o777;
}

function ignoreMissing<T>(file: string, operation: Promise<T>): Promise<T | undefined> {
  return operation.catch((cause: unknown) => {
    const failure = new BackupSourceFileReadError(file, cause);
    if (failure.errno === 'ENOENT' || failure.errno === 'ENOTDIR') return undefined;
    throw failure;
  });
}
