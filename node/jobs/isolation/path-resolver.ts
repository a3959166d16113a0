/** Resolves paths as `realpath` does, and also reports the symbolic links on the way, which a mount plan needs. */
import { existsSync, lstatSync, readlinkSync } from 'node:fs';
import { basename, dirname, isAbsolute, join } from 'node:path';
import type { SymlinkResolvedPath } from './mount-plan.js';

/**
 * Error codes treated as a missing path. Jobs cannot reach such paths either, and a broken disk must not fail them.
 */
const UNREACHABLE = ['ENOTDIR', 'EACCES', 'ENAMETOOLONG', 'ESTALE', 'ENOTCONN', 'EHOSTDOWN', 'ENODEV', 'EIO'];

/** Creates a caching resolver for absolute paths, which returns undefined for missing ones. Use one per job. */
export function createPathResolver(): (path: string) => SymlinkResolvedPath | undefined {
  const known = new Map<string, SymlinkResolvedPath | undefined>([['/', { real: '/', isFolder: true, links: [] }]]);

  function resolve(path: string): SymlinkResolvedPath | undefined {
    if (!known.has(path)) {
      // Cache the path as missing while it is being resolved, so that a cycle of symbolic links terminates.
      known.set(path, undefined);
      const parent = resolve(dirname(path));
      known.set(path, parent && resolveIn(parent, basename(path)));
    }
    return known.get(path);
  }

  function resolveIn(parent: SymlinkResolvedPath, name: string): SymlinkResolvedPath | undefined {
    const at = join(parent.real, name);
    const stat = statOf(at);
    if (!stat?.isSymbolicLink()) return stat && { real: at, isFolder: stat.isDirectory(), links: parent.links };
    const text = readlinkSync(at);
    const target = resolve((isAbsolute(text) ? text : `${parent.real}/${text}`).replace(/^\/+/, '/'));
    return target && { ...target, links: [...parent.links, { at, target: target.real }, ...target.links] };
  }

  // Most paths that a job's rules name do not exist, which one call shows.
  return (path) => (existsSync(path) ? resolve(path.replace(/^\/+/, '/')) : undefined);
}

function statOf(path: string) {
  try {
    return lstatSync(path, { throwIfNoEntry: false });
  } catch (error) {
    if (UNREACHABLE.includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw error;
  }
}
