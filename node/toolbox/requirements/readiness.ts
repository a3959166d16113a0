/** Judges whether a tool runs with the programs that its wrapper names. No I/O. */
import type { Tool } from '../tool.js';
import { getToolContainers, type ToolDependencyResolution, type ToolDependencyResolver } from './requirements.js';

type Resolver = Pick<ToolDependencyResolver, 'lacks' | 'resolve'>;

/** A requirement for which a tool gets a program that may be another version, or lack a library. */
export interface UncheckedProgram {
  name: string;
  version: string | undefined;
  by: 'path' | 'conda';
}

/** Begins the name that stands for the programs of a wrapper that names only an image. */
const IMAGE_PROGRAMS = 'the programs of the image ';

/** Lists a tool's unchecked programs. Bundled tools are tested with many versions, and accept any. */
export function listUncheckedPrograms(
  tool: Pick<Tool, 'bundled' | 'requirements' | 'confine'>,
  { packages, place }: Pick<ToolDependencyResolution, 'packages' | 'place'>,
): UncheckedProgram[] {
  if (tool.bundled || place === 'container') return [];
  const [container] = getToolContainers(tool);
  if (packages.length === 0 && container !== undefined && tool.confine === undefined)
    return [{ name: IMAGE_PROGRAMS + container.image, version: undefined, by: 'path' }];
  return selectUncheckedPrograms(packages);
}

/** Selects the unchecked programs among resolved packages, or among those that a job recorded. */
export function selectUncheckedPrograms(
  packages: readonly { name: string; version?: string | undefined; by: string; exact?: boolean }[],
): UncheckedProgram[] {
  return packages.flatMap(({ name, version, by, exact }) => {
    const isSpecific = version !== undefined || name.startsWith(IMAGE_PROGRAMS);
    return (by === 'path' || by === 'conda') && !exact && isSpecific ? [{ name, version, by }] : [];
  });
}

/** Returns a clause such as `samtools 1.20 from PATH, where versions and libraries are not checked`. */
export function describeUncheckedPrograms(programs: readonly UncheckedProgram[]): string {
  const names = programs.map(({ name, version }) => (version === undefined ? name : `${name} ${version}`));
  const sources = new Set(programs.map(({ by }) => (by === 'path' ? 'PATH' : 'an unversioned conda environment')));
  return `${names.join(', ')} from ${[...sources].join(' and ')}, where versions and libraries are not checked`;
}

/** Whether a tool has a conda environment or an image that was installed for its requirements. */
export function hasOwnPrograms(tool: Tool, resolver: Resolver): boolean {
  const { packages, container } = resolver.resolve(tool);
  return container !== undefined || (packages.some(({ exact }) => exact) && resolver.lacks(tool) === undefined);
}

/**
 * Returns the default among the versions of a Tool Shed tool, which are given newest first. A version waits while it
 * cannot run but an older one can. An update also waits while it would replace installed programs with unchecked ones.
 */
export function chooseDefaultVersion(versions: readonly Tool[], resolver: Resolver): Tool | undefined {
  return versions.find((tool, index) => {
    const older = versions.slice(index + 1);
    if (older.length === 0) return true;
    if (resolver.lacks(tool) !== undefined) return older.every((one) => resolver.lacks(one) !== undefined);
    const isUnchecked = tool.isUpdate && listUncheckedPrograms(tool, resolver.resolve(tool)).length > 0;
    return !isUnchecked || !older.some((one) => hasOwnPrograms(one, resolver));
  });
}
