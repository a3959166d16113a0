/**
 * Decides which of the machine's programs a volunteer's job sees, besides the system folders. Folders on the PATH are
 * visible, except in home folders: there, a job sees only the programs that its tool requires.
 */
import { existsSync, realpathSync } from 'node:fs';
import { basename, dirname, join } from 'node:path';
import { isInside } from '../../protocol/runtime/paths.js';
import { INSTALLATION_PARTS, TOP_FOLDER } from '../jobs/isolation/program-paths.js';

/** Files that mark a conda or Python environment, which holds nothing but programs. */
const ENVIRONMENT_MARKS = ['conda-meta', 'pyvenv.cfg'];

export interface ProgramLocations {
  /** The absolute folders on the PATH of jobs. */
  searchFolders: readonly string[];
  /** The folders in which people keep their files. */
  homes: readonly string[];
}

/** Returns a path without links, or undefined if it does not exist or cannot be reached. */
export function findRealPath(path: string): string | undefined {
  try {
    return realpathSync.native(path);
  } catch {
    return undefined;
  }
}

/** Lists the folders on the PATH that are outside home folders, with their libraries. */
export function listSharedProgramFolders(locations: ProgramLocations): string[] {
  return locations.searchFolders
    .flatMap((folder) => listInstallation(folder, locations))
    .filter((path) => !isPersonal(path, locations));
}

/** Lists what must be visible for a program to run. `program` is a name on the PATH, or an absolute path. */
export function listProgramFiles(program: string, locations: ProgramLocations): string[] {
  const candidates = program.startsWith('/') ? [program] : locations.searchFolders.map((one) => join(one, program));
  const file = candidates.find((one) => existsSync(one));
  const real = file && findRealPath(file);
  if (file === undefined || real === undefined) return [];
  return [file, real].flatMap((path) => {
    const folder = dirname(path);
    const marks = listEnvironmentMarks(folder, locations);
    const around = listInstallation(folder, locations).filter((one) => marks.length > 0 || !isPersonal(one, locations));
    return [...around, ...marks.filter((mark) => mark.endsWith('.cfg')), path];
  });
}

function listInstallation(folder: string, locations: ProgramLocations): string[] {
  if (basename(folder) !== 'bin') return [folder];
  const prefix = dirname(folder);
  const isGeneral =
    TOP_FOLDER.test(findRealPath(prefix) ?? prefix) && listEnvironmentMarks(folder, locations).length === 0;
  return INSTALLATION_PARTS.filter((name) => !isGeneral || name !== 'share').map((name) => join(prefix, name));
}

/** Lists the marks of the environment whose `bin` is `folder`. A prefix that holds other files too is no environment. */
function listEnvironmentMarks(folder: string, { homes }: ProgramLocations): string[] {
  const prefix = findRealPath(dirname(folder)) ?? dirname(folder);
  const isHome = dirname(prefix) === '/home' || homes.some((home) => isInside(home, prefix));
  if (basename(folder) !== 'bin' || isHome || basename(dirname(folder)) === '.local') return [];
  return ENVIRONMENT_MARKS.map((name) => join(folder, '..', name)).filter((mark) => existsSync(mark));
}

function isPersonal(path: string, { homes }: ProgramLocations): boolean {
  const real = findRealPath(path) ?? path;
  return homes.some((home) => isInside(real, home) || isInside(home, real));
}
