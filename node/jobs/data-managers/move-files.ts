/**
 * Moves a data manager's files to their permanent location. Each file is fsynced and renamed atomically, and a missing
 * source counts as already moved, so the move can be repeated after a crash.
 */
import { copyFile, lstat, readdir, readlink, realpath, rename, rm, stat, symlink } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { createFoldersDurably, fsyncPath } from '../../../protocol/runtime/folders.js';
import { isOutsideFolder } from '../../toolbox/wrapper/sources.js';
import type { ReferenceDataFileMove } from './table-changes.js';

const LEVELS_MAX = 64;

/**
 * Moves a file or folder. `isPassing` tells whether a link's target may disappear, like run files and input datasets.
 */
export async function moveReferenceFiles(
  move: ReferenceDataFileMove,
  isPassing: (file: string) => boolean,
): Promise<void> {
  const stats = await lstat(move.source).catch(ignoreMissing);
  if (stats === undefined) return;
  const isInto = !stats.isDirectory() && (await stat(move.target).catch(ignoreMissing))?.isDirectory();
  const whole = isInto ? { ...move, target: join(move.target, basename(move.source)) } : move;
  await createFoldersDurably(dirname(whole.target));
  await moveOne(whole.source, whole.target, { ...whole, isPassing }, 0);
  await fsyncPath(dirname(whole.target));
}

type MoveContext = ReferenceDataFileMove & { isPassing(file: string): boolean };

async function moveOne(source: string, target: string, move: MoveContext, level: number): Promise<void> {
  const stats = await lstat(source);
  if (stats.isDirectory()) {
    if (level > LEVELS_MAX) throw new Error(`The data manager created more than ${LEVELS_MAX} levels of folders.`);
    await createFoldersDurably(target);
    for (const name of await readdir(source)) await moveOne(join(source, name), join(target, name), move, level + 1);
    await fsyncPath(target);
  } else if (stats.isSymbolicLink()) {
    await moveLink(source, target, move);
  } else if (stats.isFile()) {
    await fsyncPath(source);
    await rename(source, target).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EXDEV') throw error;
      return replace(source, target, (tempPath) => copySynced(source, tempPath));
    });
  }
}

/** Moves a symbolic link, such as one from an index to its genome. Copies the target instead if it is temporary. */
async function moveLink(source: string, target: string, move: MoveContext): Promise<void> {
  const to = resolve(dirname(source), await readlink(source));
  if (!isOutsideFolder(move.source, to)) {
    const moved = join(move.target, relative(move.source, to));
    return replace(source, target, (tempPath) => symlink(relative(dirname(target), moved) || '.', tempPath));
  }
  const real = await realpath(source).catch(ignoreMissing);
  // Drop the link if moving it would overwrite the file that it points to.
  if (real !== undefined && real === (await realpath(target).catch(ignoreMissing))) return rm(source);
  if (real !== undefined && move.isPassing(real))
    return replace(source, target, (tempPath) => copySynced(real, tempPath));
  const lasting = move.isPassing(to) ? (real ?? to) : to;
  const text = move.relativeLinks ? relative(dirname(target), lasting) : lasting;
  return replace(source, target, (tempPath) => symlink(text, tempPath));
}

async function replace(source: string, target: string, make: (tempPath: string) => Promise<void>): Promise<void> {
  const tempPath = `${target}.moving`;
  await rm(tempPath, { force: true });
  try {
    await make(tempPath);
    await rename(tempPath, target);
  } finally {
    await rm(tempPath, { force: true });
  }
  await fsyncPath(dirname(target));
  await rm(source);
}

async function copySynced(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await fsyncPath(to);
}

function ignoreMissing(error: NodeJS.ErrnoException): undefined {
  if (error.code === 'ENOENT') return undefined;
  throw error;
}
