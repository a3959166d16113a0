/**
 * Moves what a data manager made to where it stays. Each file is fsynced and gets its name by one rename, and a source that
 * is gone has been moved, so after a crash the same move is simply done again.
 */
import { copyFile, lstat, readdir, readlink, realpath, rename, rm, stat, symlink } from 'node:fs/promises';
import { basename, dirname, join, relative, resolve } from 'node:path';
import { makeFolders, syncPath } from '../../../protocol/runtime/folders.js';
import { outside } from '../../toolbox/wrapper/sources.js';
import type { Move } from './table-changes.js';

const LEVELS_MAX = 64;

/** `isPassing`: whether a file may go away later, as the run's own and its input datasets do. */
export async function moveFiles(move: Move, isPassing: (file: string) => boolean): Promise<void> {
  const about = await lstat(move.source).catch(orAbsent);
  if (about === undefined) return;
  const isInto = !about.isDirectory() && (await stat(move.target).catch(orAbsent))?.isDirectory();
  const whole = isInto ? { ...move, target: join(move.target, basename(move.source)) } : move;
  await makeFolders(dirname(whole.target));
  await moveOne(whole.source, whole.target, { ...whole, isPassing }, 0);
  await syncPath(dirname(whole.target));
}

type Moving = Move & { isPassing(file: string): boolean };

async function moveOne(source: string, target: string, move: Moving, level: number): Promise<void> {
  const about = await lstat(source);
  if (about.isDirectory()) {
    if (level > LEVELS_MAX) throw new Error(`The data manager made more than ${LEVELS_MAX} levels of folders.`);
    await makeFolders(target);
    for (const name of await readdir(source)) await moveOne(join(source, name), join(target, name), move, level + 1);
    await syncPath(target);
  } else if (about.isSymbolicLink()) {
    await moveLink(source, target, move);
  } else if (about.isFile()) {
    await syncPath(source);
    await rename(source, target).catch((error: NodeJS.ErrnoException) => {
      if (error.code !== 'EXDEV') throw error;
      return replace(source, target, (aside) => copySynced(source, aside));
    });
  }
}

/** An index usually links to its genome. That stays a link, unless the genome would not stay. */
async function moveLink(source: string, target: string, move: Moving): Promise<void> {
  const to = resolve(dirname(source), await readlink(source));
  if (!outside(move.source, to)) {
    const moved = join(move.target, relative(move.source, to));
    return replace(source, target, (aside) => symlink(relative(dirname(target), moved) || '.', aside));
  }
  const real = await realpath(source).catch(orAbsent);
  // The link would take the place of the very file that it points to.
  if (real !== undefined && real === (await realpath(target).catch(orAbsent))) return rm(source);
  if (real !== undefined && move.isPassing(real)) return replace(source, target, (aside) => copySynced(real, aside));
  const lasting = move.isPassing(to) ? (real ?? to) : to;
  const text = move.relativeLinks ? relative(dirname(target), lasting) : lasting;
  return replace(source, target, (aside) => symlink(text, aside));
}

async function replace(source: string, target: string, make: (aside: string) => Promise<void>): Promise<void> {
  const aside = `${target}.moving`;
  await rm(aside, { force: true });
  try {
    await make(aside);
    await rename(aside, target);
  } finally {
    await rm(aside, { force: true });
  }
  await syncPath(dirname(target));
  await rm(source);
}

async function copySynced(from: string, to: string): Promise<void> {
  await copyFile(from, to);
  await syncPath(to);
}

function orAbsent(error: NodeJS.ErrnoException): undefined {
  if (error.code === 'ENOENT') return undefined;
  throw error;
}
