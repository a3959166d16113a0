/**
 * Files that a tool left in its folder, taken without trust: only plain files whose real place is inside the run's folder
 * come out of here, and a second name of a file that something may still write is copied.
 */
import { constants, lstatSync, rmSync, type Stats, writeFileSync } from 'node:fs';
import { copyFile, lstat, mkdir, readdir, realpath, rename, rm } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, sep } from 'node:path';
import { atOnce, type InRoom } from '../room.js';
import { runPaths } from '../run-spec.js';
import { glob } from './glob.js';

/** Names looked at in one folder of a run; a tool may write more, and is told. */
const ENTRIES_MAX = 100_000;
const DEPTH_MAX = 32;
/** The log has room for so long a path. */
const PATH_CHARS_MAX = 4000;

/** What is at a path, a link not followed. For the few looks that each run needs: a turn of another thread costs four of them. */
export function lookAt(path: string): Stats | undefined {
  try {
    return lstatSync(path, { throwIfNoEntry: false });
  } catch (error) {
    return notThere(error as NodeJS.ErrnoException);
  }
}

/** The real path; undefined when there is nothing. Throws a sentence when it must not be taken. */
export async function plainFile(folder: string, path: string, shown: string): Promise<string | undefined> {
  if (lookAt(path) === undefined) return undefined;
  const real = await realpath(path).catch(notThere);
  if (real === undefined) throw new Error(`${shown} is a link to nothing.`);
  if (!real.startsWith((await realpath(folder)) + sep)) {
    throw new Error(`${shown} is a link out of the job's folder; it was not followed.`);
  }
  if (!(await lstat(real)).isFile()) throw new Error(`${shown} is not a plain file.`);
  return real;
}

/** Writes a file into a run's folder without following a link that the tool has left under its name. */
export function replaceFile(path: string, text: string): void {
  if (lookAt(path)) rmSync(path, { recursive: true });
  writeFileSync(path, text, { flag: 'wx', mode: 0o600 });
}

/** Whether links lead `path` out of the run's folder. The node lists no such folder, because its names would reach the user. */
export async function leadsOutside(folder: string, path: string): Promise<boolean> {
  const real = await realpath(path).catch(notThere);
  return real !== undefined && !(real + sep).startsWith((await realpath(folder)) + sep);
}

/** Over what is at `target`. */
async function copyTo(target: string, source: string, inRoom: InRoom): Promise<void> {
  const { size } = await lstat(source);
  await inRoom(async () => {
    await makeWay(target);
    await copyFile(source, target, constants.COPYFILE_FICLONE | constants.COPYFILE_EXCL);
  }, size);
}

/** Moves a plain file to `target`. */
export async function takeFile(real: string, target: string, inRoom: InRoom = atOnce): Promise<void> {
  // Whoever has another name of it could write it later.
  if ((await lstat(real)).nlink > 1) return copyTo(target, real, inRoom);
  await inRoom(async () => {
    await makeWay(target);
    await rename(real, target);
  });
}

async function makeWay(target: string): Promise<void> {
  await mkdir(dirname(target), { recursive: true, mode: 0o700 });
  await rm(target, { recursive: true, force: true });
}

export type BeforeMove = (from: string, to: string) => void;

/**
 * Files of the working folder that went to outputs, by the place they had. Several outputs may ask for one file: the
 * first gets it, and later ones a copy of what the first got, which no tool can write any more.
 */
export class TakenFiles {
  private readonly places = new Map<string, string>();

  constructor(
    private readonly folder: string,
    private readonly inRoom: InRoom = atOnce,
    /** Told before a file leaves its place. */
    private readonly beforeMove?: BeforeMove,
  ) {}

  /** `relative`: to the working folder. False when there is no such file. Throws a sentence when it must not be taken. */
  async take(relative: string, target: string): Promise<boolean> {
    const path = join(runPaths(this.folder).working, relative);
    const held = this.places.get(path);
    if (held !== undefined) {
      await copyTo(target, held, this.inRoom);
      return true;
    }
    const real = await plainFile(this.folder, path, relative);
    if (real === undefined) return false;
    await this.inRoom(async () => this.beforeMove?.(real, target));
    await takeFile(real, target, this.inRoom);
    this.places.set(path, target);
    return true;
  }

  /** Relative paths of what was taken, in order. */
  paths(): string[] {
    const working = runPaths(this.folder).working;
    return [...this.places.keys()].map((path) => path.slice(working.length + 1)).sort();
  }
}

/** Whether a path that a wrapper or a tool names stays below the folder that it is relative to. */
export function staysInside(relative: string): boolean {
  return !isAbsolute(relative) && !relative.includes('\0') && !relative.split('/').includes('..');
}

export interface Listing {
  paths: string[];
  /** What was not looked at, in sentences: the list is not whole. */
  notes: string[];
}

/**
 * Relative paths of what is in a folder and is no folder itself, sorted; links to folders are not followed. `shown`: what
 * the folder is called in the notes.
 */
export async function filesIn(
  root: string,
  options: { recurse: boolean; shown: string; entriesMax?: number },
): Promise<Listing> {
  const { recurse, shown, entriesMax = ENTRIES_MAX } = options;
  const paths: string[] = [];
  const notes = new Set<string>();
  let looked = 0;
  const visit = async (relative: string, depth: number): Promise<void> => {
    const entries = await readdir(join(root, relative), { withFileTypes: true }).catch(noFolder);
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      looked += 1;
      if (looked > entriesMax) {
        notes.add(`More than ${entriesMax} names are in ${shown}; the rest was not looked at.`);
        return;
      }
      const path = relative === '' ? entry.name : `${relative}/${entry.name}`;
      if (entry.isDirectory()) {
        if (recurse && depth < DEPTH_MAX) await visit(path, depth + 1);
        else if (recurse)
          notes.add(`Folders in ${shown} are more than ${DEPTH_MAX} deep; what is deeper was not looked at.`);
      } else if (path.length > PATH_CHARS_MAX) {
        notes.add(`Paths in ${shown} are longer than ${PATH_CHARS_MAX} characters; those files were left out.`);
      } else paths.push(path);
    }
  };
  await visit('', 0);
  return { paths, notes: [...notes] };
}

/** Over what is at `file`, through a name that no tool can have put something under. */
export async function replaceBy(folder: string, source: string, file: string, inRoom = atOnce): Promise<void> {
  const copy = join(folder, 'copy');
  await copyTo(copy, source, inRoom);
  await rename(copy, file);
}

/** The folder that a run's outputs are written to is its own, and not a link that a tool put there. */
export async function isOwnFolder(folder: string, path: string): Promise<boolean> {
  if (dirname(path) === folder && lookAt(path)?.isDirectory()) return true;
  return (await realpath(path).catch(notThere)) === join(await realpath(folder), basename(path));
}

/**
 * What a shell would make of `reads/*.fq` below `working/`: the first in order; undefined when nothing fits. `also`:
 * what was there and has been taken.
 */
export async function globbed(
  folder: string,
  pattern: string,
  also: readonly string[] = [],
): Promise<string | undefined> {
  const working = runPaths(folder).working;
  if (
    !/[*?[]/.test(pattern) ||
    also.includes(pattern) ||
    (await lstat(join(working, pattern)).catch(notThere)) !== undefined
  )
    return pattern;
  let paths = [''];
  let outside: string | undefined;
  for (const part of pattern.split('/').filter((one) => one !== '' && one !== '.')) {
    const fits = glob(part);
    const next: string[] = [];
    for (const path of paths) {
      const names = await readdir(join(working, path)).catch(noFolder);
      if (names.length > 0 && (await leadsOutside(folder, join(working, path)))) {
        outside ??= path;
        continue;
      }
      for (const name of names.sort()) {
        if (fits(name) && (!name.startsWith('.') || part.startsWith('.')))
          next.push(path === '' ? name : `${path}/${name}`);
      }
    }
    paths = next.slice(0, ENTRIES_MAX);
  }
  const parts = pattern
    .split('/')
    .filter((one) => one !== '' && one !== '.')
    .map(glob);
  const taken = also.filter((path) => {
    const names = path.split('/');
    return names.length === parts.length && names.every((name, index) => parts[index]?.(name));
  });
  // Without another match the link itself is returned, so that taking it fails instead of leaving an empty output.
  return [...paths, ...taken].sort()[0] ?? outside;
}

export function notThere(error: NodeJS.ErrnoException): undefined {
  if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return undefined;
  throw error;
}

function noFolder(error: NodeJS.ErrnoException): [] {
  if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return [];
  throw error;
}
