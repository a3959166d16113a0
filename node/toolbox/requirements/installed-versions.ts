/** Finds out which version of a package is installed, from the records of conda and dpkg. No program is run. */
import { readdirSync, readFileSync, realpathSync } from 'node:fs';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import type { SponsorPrograms } from '../../../protocol/calls/volunteer-supply.js';
import { ifReadable } from '../tool-digest.js';
import { toCondaPackages } from './conda.js';
import { BIOCONTAINERS_PREFIX, type RequiredToolPackage } from './image-names.js';
import { isProgram } from './path-lookup.js';
import { getProvidedVersion } from './pinned-versions.js';
import { hasImageStore } from './requirement-engine.js';
import {
  getCondaPackageExecutables,
  isLanguageLibrary,
  type ResolvedContainer,
  type ToolDependencyResolution,
} from './requirements.js';

export const DPKG_FOLDER = '/var/lib/dpkg';

export interface PackageOnPath {
  /** Whether PATH has the package's programs. False for an R, Perl or Python library, which PATH does not reveal. */
  isPresent: boolean;
  version: string | undefined;
}

export function findPackageOnPath(wanted: RequiredToolPackage, path: string, dpkgFolder = DPKG_FOLDER): PackageOnPath {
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
  return { isPresent, version: findRecordedVersion(first, wanted, dpkgFolder) };
}

/** Returns the version of the package that provides a program, or of a library for that interpreter. */
export function findRecordedVersion(
  program: string,
  wanted: RequiredToolPackage,
  dpkgFolder = DPKG_FOLDER,
): string | undefined {
  const real = realpathSync(program);
  const debianNames = isLanguageLibrary(wanted) ? [] : [wanted.name.toLowerCase(), basename(program)];
  return (
    findCondaVersion(dirname(dirname(real)), wanted) ??
    // In `1:2.30.0+dfsg-3`, the epoch, the repacking suffix and the revision are Debian's.
    findDebianVersion(dpkgFolder, debianNames, real)?.replace(/^\d+:|[+~-].*/g, '')
  );
}

/** Describes the versions and the image with which this machine runs a tool. */
export function describeProgramSources({
  packages,
  container,
  imageFrom,
}: ToolDependencyResolution): Omit<SponsorPrograms, 'channels'> {
  const known: SponsorPrograms['packages'] = [];
  for (const one of packages) {
    const version = one.by === 'path' || one.by === 'conda' ? getProvidedVersion(one) : one.version;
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

export function findCondaVersion(prefix: string, wanted: RequiredToolPackage): string | undefined {
  const name = toCondaPackages([wanted])[0]?.name;
  const records = ifReadable(() => readdirSync(join(prefix, 'conda-meta'))) ?? [];
  return records.map((file) => /^(.+)-([^-]+)-[^-]+\.json$/.exec(file)).find((parts) => parts?.[1] === name)?.[2];
}

/** Returns the version of the first of the named Debian packages that owns `file`. */
export function findDebianVersion(folder: string, names: readonly string[], file: string): string | undefined {
  const read = (path: string) => ifReadable(() => readFileSync(join(folder, path), 'utf8')) ?? '';
  for (const name of names.filter((one) => /^[a-z0-9][a-z0-9.+-]*$/.test(one))) {
    const owned = read(`info/${name}.list`).split('\n');
    // Packages may list a file under /bin, which is a link into /usr.
    if (!owned.includes(file) && !owned.includes(file.replace(/^\/usr/, ''))) continue;
    const status = `\n${read('status')}`;
    const start = status.indexOf(`\nPackage: ${name}\n`);
    if (start >= 0) return /\nVersion: (\S+)/.exec(status.slice(start))?.[1];
  }
  return undefined;
}
