/**
 * Finds out which version of a package is installed, from the records of conda and dpkg. No program is run, because
 * programs have no common way to print their version.
 */
import { readdir, readFile, realpath } from 'node:fs/promises';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import type { SponsorPrograms } from '../../../protocol/calls/volunteer-supply.js';
import { toCondaPackages } from './conda.js';
import { BIOCONTAINERS_PREFIX, type RequiredToolPackage } from './image-names.js';
import { hasImageStore } from './requirement-engine.js';
import {
  getCondaPackageExecutables,
  isLanguageLibrary,
  isProgram,
  type ResolvedContainer,
  type ToolDependencyResolution,
} from './requirements.js';

export const DPKG_FOLDER = '/var/lib/dpkg';

export interface PackageOnPath {
  /** Whether PATH has the package's programs. False for an R, Perl or Python library, which PATH does not reveal. */
  isPresent: boolean;
  version: string | undefined;
}

export async function findPackageOnPath(
  wanted: RequiredToolPackage,
  path: string,
  dpkgFolder = DPKG_FOLDER,
): Promise<PackageOnPath> {
  const folders = path.split(delimiter).filter(isAbsolute);
  const files = getCondaPackageExecutables(wanted.name).map((names) =>
    names
      .split('|')
      .flatMap((name) => folders.map((folder) => join(folder, name)))
      .find(isProgram),
  );
  const isPresent = !isLanguageLibrary(wanted) && files.every((file) => file !== undefined);
  const [first] = files;
  if (!isPresent || first === undefined) return { isPresent, version: undefined };
  const real = await realpath(first);
  const debianNames = [wanted.name.toLowerCase(), basename(first)];
  const version =
    (await findCondaVersion(dirname(dirname(real)), wanted)) ??
    // In `1:2.30.0+dfsg-3`, the epoch, the repacking suffix and the revision are Debian's.
    (await findDebianVersion(dpkgFolder, debianNames, real))?.replace(/^\d+:|[+~-].*/g, '');
  return { isPresent, version };
}

/** Whether an installed version is one that conda would accept for `NAME=wanted`. */
export function isVersionAccepted(installed: string, wanted: string): boolean {
  return `${installed}.`.startsWith(`${wanted}.`);
}

/** Describes the versions and the image with which this machine runs a tool. */
export async function describeProgramSources(
  { packages, container, imageFrom }: ToolDependencyResolution,
  path: string,
): Promise<Omit<SponsorPrograms, 'channels'>> {
  const known: SponsorPrograms['packages'] = [];
  for (const one of packages) {
    let { version } = one;
    if (one.by === 'path') version = (await findPackageOnPath(one, path)).version;
    else if (one.prefix !== undefined && !(one.exact && version)) version = await findCondaVersion(one.prefix, one);
    if (version !== undefined) known.push({ name: one.name, version, isPinned: one.by !== 'path' });
  }
  if (container === undefined) return { packages: known };
  const image = imageFrom === 'folder' ? BIOCONTAINERS_PREFIX + basename(container.image) : getRegistryName(container);
  return { packages: known, container: { image } };
}

function getRegistryName({ engine, image }: ResolvedContainer): string | undefined {
  if (hasImageStore(engine)) return image;
  return image.startsWith('docker://') ? image.slice('docker://'.length) : undefined;
}

export async function findCondaVersion(prefix: string, wanted: RequiredToolPackage): Promise<string | undefined> {
  const name = toCondaPackages([wanted])[0]?.name;
  const records = await readdir(join(prefix, 'conda-meta')).catch(() => []);
  return records.map((file) => /^(.+)-([^-]+)-[^-]+\.json$/.exec(file)).find((parts) => parts?.[1] === name)?.[2];
}

/** Returns the version of the first of the named Debian packages that owns `file`. */
export async function findDebianVersion(
  folder: string,
  names: readonly string[],
  file: string,
): Promise<string | undefined> {
  const read = (path: string) => readFile(join(folder, path), 'utf8').catch(() => '');
  for (const name of names.filter((one) => /^[a-z0-9][a-z0-9.+-]*$/.test(one))) {
    const owned = (await read(`info/${name}.list`)).split('\n');
    // Packages may list a file under /bin, which is a link into /usr.
    if (!owned.includes(file) && !owned.includes(file.replace(/^\/usr/, ''))) continue;
    const status = `\n${await read('status')}`;
    const start = status.indexOf(`\nPackage: ${name}\n`);
    if (start >= 0) return /\nVersion: (\S+)/.exec(status.slice(start))?.[1];
  }
  return undefined;
}
