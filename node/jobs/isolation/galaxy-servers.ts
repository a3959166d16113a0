/** Recognises the folders of a Galaxy server on this machine, whose secrets and datasets no guess may show to a job. */
import { access, readdir } from 'node:fs/promises';
import { join } from 'node:path';

const SERVER_MARKS = ['galaxy.yml', 'config/galaxy.yml', 'config/galaxy.ini', 'lib/galaxy/webapps'];
/** The parts of a server's folder that hold its secrets and its users' files. Its tools and reference data are beside them. */
const SERVER_DATA = /\/(?:config|var|database(?:\/(?:files|objects|jobs_directory|tmp))?)$/;
const IN_SERVER_DATA =
  /\/(?:config\/[^/]+\.(?:ya?ml|ini|xml)|database\/(?:[^/]+\.sqlite|(?:files|objects|jobs_directory)\/.+))$/;
/** A named folder may be a site's whole software or reference data, on a slow network share. */
const LEVELS_SEARCHED_MAX = 4;
const FOLDERS_SEARCHED_MAX = 500;

/** Whether the path is a server's folder, or a private part of one. */
export function isPartOfServer(path: string): Promise<boolean> {
  return hasAny(path.replace(SERVER_DATA, ''), SERVER_MARKS);
}

/** Whether the path is one of a server's settings files, its database, or a part of its users' files. */
export async function isInServerData(path: string): Promise<boolean> {
  return IN_SERVER_DATA.test(path) && hasAny(path.replace(IN_SERVER_DATA, ''), SERVER_MARKS);
}

/** Searches the nearest subfolders first. It follows no links, because a sandbox does not show their targets. */
export async function hasServerInside(folder: string): Promise<boolean> {
  let [level, left] = [[folder], FOLDERS_SEARCHED_MAX];
  for (let depth = 0; depth <= LEVELS_SEARCHED_MAX; depth++) {
    const listings = await Promise.all(level.map((one) => readdir(one, { withFileTypes: true }).catch(() => [])));
    const entries = listings.flat();
    const suspects = entries.filter(({ name }) => SERVER_MARKS.some((mark) => mark.split('/')[0] === name));
    for (const parent of new Set(suspects.map(({ parentPath }) => parentPath)))
      if (await hasAny(parent, SERVER_MARKS)) return true;
    const folders = entries.filter((entry) => entry.isDirectory()).slice(0, left);
    level = folders.map(({ parentPath, name }) => join(parentPath, name));
    left -= level.length;
  }
  return false;
}

export async function hasAny(folder: string, names: readonly string[]): Promise<boolean> {
  return Promise.any(names.map((name) => access(join(folder, name)))).then(
    () => true,
    () => false,
  );
}
