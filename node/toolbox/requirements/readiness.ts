/** Judges whether a tool runs with the programs that its wrapper names. No I/O. */
import type { Tool } from '../tool.js';
import { listUnpinnedPrograms } from './pinned-versions.js';
import type { ToolDependencyResolver } from './requirements.js';

type Resolver = Pick<ToolDependencyResolver, 'lacks' | 'resolve'>;

/** Whether a tool has a conda environment or an image that was installed for its requirements. */
export function hasOwnPrograms(tool: Tool, resolver: Resolver): boolean {
  const { packages, container } = resolver.resolve(tool);
  return container !== undefined || (packages.some(({ exact }) => exact) && resolver.lacks(tool) === undefined);
}

/**
 * Returns the default among the versions of a Tool Shed tool, which are given newest first. A version waits while it
 * cannot run but an older one can. An update also waits while it would replace installed programs with unpinned ones.
 */
export function chooseDefaultVersion(versions: readonly Tool[], resolver: Resolver): Tool | undefined {
  return versions.find((tool, index) => {
    const older = versions.slice(index + 1);
    if (older.length === 0) return true;
    if (resolver.lacks(tool) !== undefined) return older.every((one) => resolver.lacks(one) !== undefined);
    const isUnpinned = tool.isUpdate && listUnpinnedPrograms(tool, resolver.resolve(tool)).length > 0;
    return !isUnpinned || !older.some((one) => hasOwnPrograms(one, resolver));
  });
}
