/**
 * Copies the files of a data folder that are neither store nor blobs, whatever they are. Nothing holds them still. So the folder
 * is walked once before the backup's moment, which does the long work, and again after it until a walk finds nothing changed.
 */
import type { BigIntStats } from 'node:fs';
import { lstat, readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { type BackupDeps, piecesIn, ReadFailure } from './copying.js';
import { backupErrors } from './errors.js';
import { isLeftOut } from './layout.js';
import { type Begin, inPool } from './pool.js';
import { type Entry, FILE_PIECE_BYTES, type FileEntry, hashOf } from './snapshot.js';
import type { Target } from './target.js';

export type Entries = Map<string, Entry>;

const ENTRIES_MAX = 2_000_000;
/** File systems keep coarse times: a second change so soon after the first may leave the stamp as it was. */
const SAME_TIME_MS = 2000;

export interface Walk {
  root: string;
  /** Folders below `root`; the empty text is `root` itself. */
  from: readonly string[];
  /** What an earlier walk or backup found. */
  known: ReadonlyMap<string, Entry>;
  onBytes: (bytes: number) => void;
}

/** Throws `ReadFailure`. What vanishes meanwhile is passed over, and so are sockets, pipes and devices. */
export async function walkFolder(deps: BackupDeps, target: Target, walk: Walk): Promise<Entries> {
  const entries: Entries = new Map();
  let count = 0;
  const visit = async (begin: Begin, folder: string): Promise<void> => {
    const here = join(walk.root, folder);
    for (const name of (await unlessGone(here, readdir(here))) ?? []) {
      const path = folder === '' ? name : `${folder}/${name}`;
      const file = join(walk.root, path);
      if (isLeftOut(path)) continue;
      const found = await unlessGone(file, lstat(file, { bigint: true }));
      if (found === undefined) {
        if (name.includes('\ufffd'))
          throw new ReadFailure(file, new Error('its name is not UTF-8, and must be changed'));
        continue;
      }
      count += 1;
      if (count > ENTRIES_MAX) throw backupErrors('too-many-files', { folder: walk.root, max: ENTRIES_MAX });
      if (found.isDirectory()) {
        entries.set(path, { is: 'folder', mode: modeOf(found) });
        await visit(begin, path);
      } else if (found.isSymbolicLink()) {
        const to = await unlessGone(file, readlink(file));
        if (to !== undefined) entries.set(path, { is: 'link', to });
      } else if (found.isFile()) {
        await begin(async () => {
          const entry = await saveFile(deps, target, { file, found, known: walk.known.get(path) }, walk.onBytes);
          if (entry !== undefined) entries.set(path, entry);
        });
      }
    }
  };
  await inPool(deps.signal, async (begin) => {
    for (const folder of walk.from) await visit(begin, folder);
  });
  return entries;
}

/** Undefined: it is gone. */
export async function saveFile(
  { clock, signal }: Pick<BackupDeps, 'clock' | 'signal'>,
  target: Target,
  { file, found, known }: { file: string; found: BigIntStats; known?: Entry | undefined },
  onBytes: (bytes: number) => void,
): Promise<FileEntry | undefined> {
  const stamp = [found.ino, found.size, found.mtimeNs, found.ctimeNs].join(':');
  if (known?.is === 'file' && known.stamp === stamp && (await hasAll(target, known.pieces))) return known;
  const isFresh = clock.now() - Number(found.ctimeMs) < SAME_TIME_MS;
  const pieces: string[] = [];
  let size = 0;
  try {
    for await (const piece of piecesIn(file, FILE_PIECE_BYTES)) {
      signal.throwIfAborted();
      const hash = hashOf(piece);
      await target.putPiece(hash, piece);
      pieces.push(hash);
      size += piece.length;
      onBytes(piece.length);
    }
  } catch (error) {
    if (error instanceof ReadFailure && error.errno === 'ENOENT') return undefined;
    throw error;
  }
  return { is: 'file', mode: modeOf(found), size, mtimeMs: Number(found.mtimeMs), stamp: isFresh ? '' : stamp, pieces };
}

/** The paths whose content differs between two walks. Pure. */
export function changesBetween(before: ReadonlyMap<string, Entry>, after: ReadonlyMap<string, Entry>): string[] {
  const contentOf = (entry: Entry | undefined) => JSON.stringify(entry?.is === 'file' ? entry.pieces : entry);
  const changed = [...after].filter(([path, entry]) => contentOf(entry) !== contentOf(before.get(path)));
  return [...changed.map(([path]) => path), ...[...before.keys()].filter((path) => !after.has(path))];
}

async function hasAll(target: Target, pieces: readonly string[]): Promise<boolean> {
  for (const hash of pieces) if (!(await target.hasPiece(hash))) return false;
  return true;
}

function modeOf({ mode }: BigIntStats): number {
  return Number(mode) & 0o777;
}

function unlessGone<T>(file: string, look: Promise<T>): Promise<T | undefined> {
  return look.catch((cause: unknown) => {
    const failure = new ReadFailure(file, cause);
    if (failure.errno === 'ENOENT' || failure.errno === 'ENOTDIR') return undefined;
    throw failure;
  });
}
