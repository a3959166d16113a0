/**
 * Keeps the files of uploads under way as they were at a backup's moment. Each gets a second name, which costs no room and
 * outlasts the job that deletes the first.
 */
import { constants, copyFileSync, linkSync, mkdirSync, readdirSync, rmSync } from 'node:fs';
import { copyFile, link, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { errnoOf } from '../../blobs/disk.js';
import { HOLD_FOLDER, UNDER_WAY } from './layout.js';

/** Where there are no hard links, as between two file systems, a copy has to do. */
const COPY = constants.COPYFILE_FICLONE;

/**
 * Calls `atMoment` and holds the files of that moment. Most are held before it, while the process goes on. Those that came since are
 * held in the same turn, so no job can end in between and delete a file that the store of that moment still names.
 */
export async function holdFiles(folder: string, signal: AbortSignal, atMoment: () => void): Promise<void> {
  const pathsOf = (path: string) => [join(folder, path), join(folder, HOLD_FOLDER, path)] as const;
  for (const place of UNDER_WAY) mkdirSync(join(folder, HOLD_FOLDER, place), { recursive: true, mode: 0o700 });
  const early = new Set<string>();
  for (const path of UNDER_WAY.flatMap((place) => filesIn(folder, place))) {
    signal.throwIfAborted();
    await link(...pathsOf(path))
      .catch(() => copyFile(...pathsOf(path), COPY))
      .then(() => early.add(path), unlessGone);
  }
  atMoment();
  for (const place of UNDER_WAY) {
    for (const path of filesIn(folder, place)) if (!early.delete(path)) holdNow(...pathsOf(path));
  }
  for (const gone of early) await rm(pathsOf(gone)[1], { force: true });
}

export function releaseFiles(folder: string): Promise<void> {
  return rm(join(folder, HOLD_FOLDER), { recursive: true, force: true });
}

/** What a process that was killed during a backup has left. */
export function releaseLeftovers(folder: string): void {
  rmSync(join(folder, HOLD_FOLDER), { recursive: true, force: true });
}

function holdNow(file: string, name: string): void {
  try {
    try {
      linkSync(file, name);
    } catch {
      copyFileSync(file, name, COPY);
    }
  } catch (error) {
    unlessGone(error);
  }
}

function filesIn(folder: string, place: string): string[] {
  try {
    const found = readdirSync(join(folder, place), { withFileTypes: true });
    return found.filter((entry) => entry.isFile()).map(({ name }) => `${place}/${name}`);
  } catch (error) {
    unlessGone(error);
    return [];
  }
}

function unlessGone(error: unknown): void {
  if (errnoOf(error) !== 'ENOENT') throw error;
}
