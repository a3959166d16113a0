/**
 * Safe access to the files that an untrusted tool left in its folder. Only regular files whose real path is inside the
 * run's folder are accepted, and links to the job's own inputs. Those and hard-linked files are copied, since they could
 * still be modified.
 */
import { constants, lstatSync, rmSync, type Stats, statSync, writeFileSync } from 'node:fs';
import { copyFile, lstat, mkdir, readdir, realpath, rename, rm } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, sep } from 'node:path';
import { type DiskSpaceGuard, noopDiskSpaceGuard } from '../disk-space.js';
import { getJobRunFolderPaths } from '../run-spec.js';
import { compilePathSegmentGlob } from './glob.js';

/** Maximum number of entries listed in one folder of a run. The job's message reports any excess. */
const ENTRIES_MAX = 100_000;
const DEPTH_MAX = 32;
/** Maximum path length that fits in an account log entry. */
const PATH_CHARS_MAX = 4000;

/**
 * Returns a path's `lstat`, or undefined if it is missing. Synchronous, as the thread pool costs four times as much.
 */
export function lstatIfExists(path: string): Stats | undefined {
  return statIfExists(path, lstatSync);
}

export function statIfExists(path: string, stat = statSync): Stats | undefined {
  try {
    return stat(path, { throwIfNoEntry: false });
  } catch (error) {
    return ignoreMissingPathError(error as NodeJS.ErrnoException);
  }
}

/**
 * Resolves a path to a regular file inside the run's folder. Returns undefined if it is missing, and throws if it is
 * unsafe.
 */
export async function resolveFileInsideJobFolder(
  folder: string,
  path: string,
  shown: string,
): Promise<string | undefined> {
  if (lstatIfExists(path) === undefined) return undefined;
  const real = await realpath(path).catch(ignoreMissingPathError);
  if (real === undefined) throw new Error(`${shown} is a broken symbolic link.`);
  if (!real.startsWith((await realpath(folder)) + sep)) {
    throw new Error(`${shown} was skipped: it links to a location outside the job's folder.`);
  }
  if (!(await lstat(real)).isFile()) throw new Error(`${shown} is not a regular file.`);
  return real;
}

/** Writes a file into a run's folder without following a link that the tool has left under its name. */
export function writeFileWithoutFollowingLink(path: string, text: string): void {
  if (lstatIfExists(path)) rmSync(path, { recursive: true });
  writeFileSync(path, text, { flag: 'wx', mode: 0o600 });
}

/**
 * Whether `path` resolves to outside the run's folder. Listing such a folder would reveal its file names to the user.
 */
export async function resolvesOutsideFolder(folder: string, path: string): Promise<boolean> {
  const real = await realpath(path).catch(ignoreMissingPathError);
  return real !== undefined && !(real + sep).startsWith((await realpath(folder)) + sep);
}

/** Copies a file, replacing anything at `target`. */
async function copyTo(target: string, source: string, inRoom: DiskSpaceGuard): Promise<void> {
  const { size } = await lstat(source);
  await inRoom(async () => {
    await clearTarget(target);
    await copyFile(source, target, constants.COPYFILE_FICLONE | constants.COPYFILE_EXCL);
  }, size);
}

/** Moves a plain file to `target`. */
export async function moveOutputFile(
  real: string,
  target: string,
  inRoom: DiskSpaceGuard = noopDiskSpaceGuard,
): Promise<void> {
  // Copy a hard-linked file, because it could later be modified through the other link.
  if ((await lstat(real)).nlink > 1) return copyTo(target, real, inRoom);
  await inRoom(async () => {
    await clearTarget(target);
    await rename(real, target);
  });
}

async function clearTarget(target: string): Promise<void> {
  await mkdir(dirname(target), { recursive: true, mode: 0o700 });
  await rm(target, { recursive: true, force: true });
}

export type BeforeOutputFileMoveHook = (from: string, to: string) => void;

/**
 * Tracks the files that were moved from the working folder to outputs. If several outputs refer to one file, the first
 * gets the file and the others get copies of it.
 */
export class MovedJobOutputFileTracker {
  private readonly targets = new Map<string, string>();

  constructor(
    private readonly folder: string,
    private readonly inRoom: DiskSpaceGuard = noopDiskSpaceGuard,
    /** Called before a file is moved. */
    private readonly beforeMove?: BeforeOutputFileMoveHook,
    /** The ids of the job's input blobs, which are also the names of their files. */
    private readonly inputBlobs: ReadonlySet<string> = new Set(),
  ) {}

  /** Returns the job's input that `path` links to, if it does. That file belongs to the store, and must only be copied. */
  async findLinkedInput(path: string): Promise<string | undefined> {
    if (!lstatIfExists(path)?.isSymbolicLink() || (await resolvesOutsideFolder(this.folder, dirname(path))))
      return undefined;
    const real = await realpath(path).catch(ignoreMissingPathError);
    return real !== undefined && this.inputBlobs.has(basename(real)) && (await lstat(real)).isFile() ? real : undefined;
  }

  /** Moves a file of the working folder to `target`. Returns false if it is missing, and throws if it is unsafe. */
  async take(relative: string, target: string): Promise<boolean> {
    const path = join(getJobRunFolderPaths(this.folder).working, relative);
    const held = this.targets.get(path);
    if (held !== undefined) {
      await copyTo(target, held, this.inRoom);
      return true;
    }
    const real = await resolveFileInsideJobFolder(this.folder, path, relative);
    if (real === undefined) return false;
    await this.inRoom(async () => this.beforeMove?.(real, target));
    await moveOutputFile(real, target, this.inRoom);
    this.targets.set(path, target);
    return true;
  }

  /** Returns the sorted original paths of the moved files, relative to the working folder. */
  paths(): string[] {
    const working = getJobRunFolderPaths(this.folder).working;
    return [...this.targets.keys()].map((path) => path.slice(working.length + 1)).sort();
  }
}

/** Whether a path that a wrapper or a tool names stays below the folder that it is relative to. */
export function isSafeRelativePath(relative: string): boolean {
  return !isAbsolute(relative) && !relative.includes('\0') && !relative.split('/').includes('..');
}

export interface JobFolderFileListing {
  paths: string[];
  /** Messages about skipped entries. If there are any, `paths` is incomplete. */
  notes: string[];
}

/** Lists a folder's files as sorted relative paths, without following links. `shown` names the folder in messages. */
export async function listJobFolderFiles(
  root: string,
  options: { recurse: boolean; shown: string; entriesMax?: number },
): Promise<JobFolderFileListing> {
  const { recurse, shown, entriesMax = ENTRIES_MAX } = options;
  const paths: string[] = [];
  const notes = new Set<string>();
  let visited = 0;
  const visit = async (relative: string, depth: number): Promise<void> => {
    const entries = await readdir(join(root, relative), { withFileTypes: true }).catch(noFolder);
    for (const entry of entries.sort((a, b) => (a.name < b.name ? -1 : 1))) {
      visited += 1;
      if (visited > entriesMax) {
        notes.add(`There are more than ${entriesMax} files and folders in ${shown}; the rest were skipped.`);
        return;
      }
      const path = relative === '' ? entry.name : `${relative}/${entry.name}`;
      if (entry.isDirectory()) {
        if (recurse && depth < DEPTH_MAX) await visit(path, depth + 1);
        else if (recurse) notes.add(`Folders nested more than ${DEPTH_MAX} levels deep in ${shown} were skipped.`);
      } else if (path.length > PATH_CHARS_MAX) {
        notes.add(`Files in ${shown} with paths longer than ${PATH_CHARS_MAX} characters were skipped.`);
      } else paths.push(path);
    }
  };
  await visit('', 0);
  return { paths, notes: [...notes] };
}

/** Replaces `file` with a copy of `source`, through a temporary path that is cleared first. */
export async function replaceWithCopy(
  folder: string,
  source: string,
  file: string,
  inRoom = noopDiskSpaceGuard,
): Promise<void> {
  const copy = join(folder, 'copy');
  await copyTo(copy, source, inRoom);
  await rename(copy, file);
}

/** Whether `path` is a real subfolder of the run's folder, and not a link that the tool created. */
export async function isRealSubfolder(folder: string, path: string): Promise<boolean> {
  if (dirname(path) === folder && lstatIfExists(path)?.isDirectory()) return true;
  return (await realpath(path).catch(ignoreMissingPathError)) === join(await realpath(folder), basename(path));
}

/**
 * Returns the first path under `working/` that matches a glob such as `reads/*.fq`, or undefined. `also` lists files
 * that have already been moved away but may still match.
 */
export async function findFirstGlobMatch(
  folder: string,
  pattern: string,
  also: readonly string[] = [],
): Promise<string | undefined> {
  const working = getJobRunFolderPaths(folder).working;
  if (
    !/[*?[]/.test(pattern) ||
    also.includes(pattern) ||
    (await lstat(join(working, pattern)).catch(ignoreMissingPathError)) !== undefined
  )
    return pattern;
  let paths = [''];
  let outside: string | undefined;
  for (const part of pattern.split('/').filter((one) => one !== '' && one !== '.')) {
    const fits = compilePathSegmentGlob(part);
    const next: string[] = [];
    for (const path of paths) {
      const names = await readdir(join(working, path)).catch(noFolder);
      if (names.length > 0 && (await resolvesOutsideFolder(folder, join(working, path)))) {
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
    .map(compilePathSegmentGlob);
  const taken = also.filter((path) => {
    const names = path.split('/');
    return names.length === parts.length && names.every((name, index) => parts[index]?.(name));
  });
  // If the only match is a link that leads outside the run's folder, return it, so that collecting the output fails
  // instead of producing an empty one.
  return [...paths, ...taken].sort()[0] ?? outside;
}

export function ignoreMissingPathError(error: NodeJS.ErrnoException): undefined {
  if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return undefined;
  throw error;
}

function noFolder(error: NodeJS.ErrnoException): [] {
  if (error.code === 'ENOENT' || error.code === 'ENOTDIR') return [];
  throw error;
}
