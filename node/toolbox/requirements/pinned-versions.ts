/** Compares the programs that a tool gets with the versions that its wrapper pins. No I/O. */
import { quoteForShell } from '../../../protocol/runtime/text/shell.js';
import type { ResolvedToolRequirement, Tool } from '../tool.js';

/** A program that is not known to have the pinned `version`. `found` is absent if its own version is unknown. */
export interface UnpinnedProgram {
  name: string;
  version?: string | undefined;
  found?: string | undefined;
}

/** Begins the name that stands for the programs of a wrapper that names only an image. */
export const IMAGE_PROGRAMS = 'the programs of the image ';

/** Whether an installed version is one that conda would accept for `NAME=wanted`. */
export function isVersionAccepted(installed: string, wanted: string): boolean {
  return `${installed}.`.startsWith(`${wanted}.`);
}

/** Returns the version that a package's source has, if it is known. */
export function getProvidedVersion({ found, exact, version }: ResolvedToolRequirement): string | undefined {
  return found ?? (exact ? version : undefined);
}

/**
 * Lists a tool's unpinned programs. Bundled tools are tested with many versions, and accept any. An image or a module
 * is taken to have the version that it is named after.
 */
export function listUnpinnedPrograms(
  { bundled, requirements = [], confine }: Pick<Tool, 'bundled' | 'requirements' | 'confine'>,
  { packages, place }: { packages: readonly ResolvedToolRequirement[]; place: string },
): UnpinnedProgram[] {
  if (bundled || place === 'container') return [];
  const image = requirements.find(({ type }) => type === 'docker' || type === 'singularity');
  const named = requirements.filter(({ type }) => type === 'package');
  if (named.length === 0) return image && !confine ? [{ name: IMAGE_PROGRAMS + image.name }] : [];
  const unpinned = named.flatMap(({ name, version }) => {
    const same = packages.filter((one) => one.name === name);
    const used = same.find((one) => one.version === version) ?? same[0];
    // A native library has no program, and is whichever one the other programs load.
    const isLocal = used?.by === 'conda' || (used?.by === 'path' && used.programs.length > 0);
    if (version === undefined || !isLocal) return [];
    const found = getProvidedVersion(used);
    return found !== undefined && isVersionAccepted(found, version) ? [] : { name, version, ...(found && { found }) };
  });
  return [...new Map(unpinned.map((one) => [getUnpinnedProgramKey(one), one])).values()];
}

export function getUnpinnedProgramKey({ name, version, found }: UnpinnedProgram): string {
  return JSON.stringify([name, version, found]);
}

/** Returns a phrase such as `samtools 1.16 instead of 1.20`. */
export function describeUnpinnedPrograms(programs: readonly UnpinnedProgram[]): string {
  const describe = ({ name, version, found }: UnpinnedProgram) =>
    version === undefined
      ? `programs from PATH instead of ${name}`
      : `${name} ${found ?? 'of an unknown version'} instead of ${version}`;
  return programs.map(describe).join(', ');
}

/** Returns the reason that a tool may not run with these program versions, and the remedy, as a clause. */
export function describeUnacceptedPrograms(
  { id, confine }: Pick<Tool, 'id' | 'confine'>,
  programs: readonly UnpinnedProgram[],
): string {
  const word = /^[\w./+:@-]+$/.test(id) ? id : quoteForShell(id);
  const install = programs.some(({ version }) => version === undefined)
    ? 'set tools.container'
    : `install what it requires with \`galaxy-node tool programs ${word}\``;
  const remedy = confine
    ? "change or remove the version in the tool's requirements, or ask the administrator to install it"
    : `the administrator can ${install}, or accept the difference with \`galaxy-node tool accept ${word}\``;
  return `it would get ${describeUnpinnedPrograms(programs)}; ${remedy}`;
}
