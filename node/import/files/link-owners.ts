/** Tells whether a symbolic link could give its creator a file that only the node may read. */
import type { Stats } from 'node:fs';
import { lstat, readlink, stat } from 'node:fs/promises';
import { dirname, isAbsolute, join } from 'node:path';

/** Linux follows no more than this. */
const LINKS_MAX = 40;
const OTHERS = { read: 0o004, enter: 0o001 };

/** Whether every link on the way to `path` belongs to one of `owners`. */
export async function hasOnlyLinksOf(owners: readonly number[], path: string): Promise<boolean> {
  const names = path.split('/');
  let [at, links] = ['/', 0];
  for (let name = names.shift(); name !== undefined; name = names.shift()) {
    at = join(at, name);
    const stats = await lstat(at);
    if (!stats.isSymbolicLink()) continue;
    if (!owners.includes(stats.uid) || ++links > LINKS_MAX) return false;
    const target = await readlink(at);
    names.unshift(...target.split('/'));
    at = isAbsolute(target) ? '/' : dirname(at);
  }
  return true;
}

export async function isReadableByAll(real: string, { mode }: Stats): Promise<boolean> {
  for (let folder = dirname(real); folder !== '/'; folder = dirname(folder))
    if (((await stat(folder)).mode & OTHERS.enter) === 0) return false;
  return (mode & OTHERS.read) !== 0;
}
