/**
 * Identifies the programs with which a job runs, so that two nodes can tell whether theirs are the same. The versions
 * that a wrapper asks for prove nothing, because a program on PATH may be used in another version.
 */
import { hash } from 'node:crypto';
import { existsSync, type Stats, statSync } from 'node:fs';
import { readdir, readFile, realpath } from 'node:fs/promises';
import { basename, delimiter, dirname, isAbsolute, join } from 'node:path';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import type { ProgramCall } from './called-programs.js';
import { BIOCONTAINERS_PREFIX } from './image-names.js';
import { DPKG_FOLDER, findCondaVersion, findDebianVersion } from './installed-versions.js';
import { isLanguageLibrary, listCondaPrefixes, type ToolDependencyResolution } from './requirements.js';

const toSet = (words: string) => new Set(words.split(/\s+/));
/** The shell's own commands, and utilities whose output is the same in every version. */
const NEUTRAL = toSet(`: [ [[ } fi done for case esac break continue exit return set unset export local shift read
  wait cd true false test echo printf cat head tail tee cut paste tr wc seq ln mv cp rm mkdir rmdir touch chmod mkfifo
  sleep basename dirname pwd ls which let declare shopt`);
/** Packages that come with most environments, are updated often and compute nothing. */
const IGNORED_PACKAGE = /^(?:ca-certificates|certifi|openssl|pip|setuptools|wheel)-[^-]+-[^-]+$/;
/** Programs that run code whose version their own does not identify. */
const LAUNCHER =
  /^(?:(?:ba|da|z)?sh|env|find|xargs|parallel|make|nice|nohup|timeout|stdbuf|(?:python|perl|ruby|php)[\d.]*|R|Rscript|java|node|julia)$/;
const SYSTEM_PROGRAM_BYTES_MAX = 32 * 2 ** 20;

/** By path, size and time of change, so an entry cannot become outdated. */
const identities = new LruCache<string, { identity: string | undefined }>(2000);

export interface JobPrograms {
  resolution: Pick<ToolDependencyResolution, 'packages' | 'container' | 'imageFrom'>;
  calls: readonly ProgramCall[];
  /** Programs on this node's PATH that the tool's scripts may start. */
  indirect?: readonly string[] | undefined;
  /** The job's PATH. Undefined if the job runs on another machine, whose programs this node cannot inspect. */
  searchPath: string | undefined;
  /** Whether the tool is part of this release, which identifies the scripts that it starts. */
  isBundled: boolean;
}

/** Returns one line for each program or environment, or the name of the first one whose version is unknown. */
export async function identifyPrograms(job: JobPrograms): Promise<string[] | { unknown: string }> {
  const { packages, container, imageFrom } = job.resolution;
  if (container !== undefined) {
    const image = imageFrom === 'folder' ? BIOCONTAINERS_PREFIX + basename(container.image) : container.image;
    // Any other tag can be moved to another image.
    const isFixed =
      image.includes('@sha256:') || (image.includes(BIOCONTAINERS_PREFIX) && /:.*(?:--|\w{40})/.test(image));
    return isFixed ? [image.replace('docker://', '')] : { unknown: basename(image) };
  }
  const lines: string[] = [];
  const prefixes = listCondaPrefixes(packages);
  for (const prefix of prefixes) {
    const identity = await remember(join(prefix, 'conda-meta'), identifyEnvironment);
    if (identity === undefined) return { unknown: basename(prefix) };
    lines.push(identity);
  }
  const declared = new Map<string, string>();
  for (const one of packages.filter(({ by }) => by !== 'conda')) {
    if (one.by !== 'path' || one.programs.length === 0 || isLanguageLibrary(one)) return { unknown: one.name };
    for (const program of one.programs) declared.set(program, one.name);
  }
  const called = [...job.calls.map(({ program }) => program), ...(job.indirect ?? [])].filter(
    (program) => !NEUTRAL.has(program),
  );
  const condaFolders = prefixes.map((prefix) => join(prefix, 'bin'));
  const folders = job.searchPath?.split(delimiter).filter(isAbsolute) ?? [];
  const functions = new Set(job.calls.filter(({ isFunction }) => isFunction).map(({ program }) => program));
  for (const name of [...new Set([...declared.keys(), ...called])].sort()) {
    if (findProgram(condaFolders, name)) continue;
    const packageName = declared.get(name);
    const isOpaque = LAUNCHER.test(name) || !/^\w[\w.+-]*$/.test(name);
    if (isOpaque && job.isBundled) continue;
    const file = isOpaque ? undefined : findProgram(folders, name);
    // A function's definition may not be reached, so a program of its name counts. That needs a PATH to search.
    const isSearched = !isOpaque && job.searchPath !== undefined;
    if (functions.has(name) && isSearched && file === undefined && packageName === undefined) continue;
    const identity = file && (await remember(file, () => identifyFile(file, packageName ?? name), packageName));
    if (!identity) return { unknown: basename(name) };
    lines.push(`${name} ${identity}`);
  }
  return lines;
}

/** Returns the words that name a program in the folders of a PATH. */
export function filterProgramNames(words: readonly string[], searchPath: string): string[] {
  const folders = searchPath.split(delimiter).filter(isAbsolute);
  return words.filter((word) => findProgram(folders, word));
}

const tryStat = (path: string): Stats | undefined => statSync(path, { throwIfNoEntry: false });

function findProgram(folders: readonly string[], name: string): string | undefined {
  if (!/^[\w.+-]{1,200}$/.test(name)) return undefined;
  return folders.map((folder) => `${folder}/${name}`).find(isProgramFile);
}

function isProgramFile(path: string): boolean {
  // `existsSync` also answers for a folder on PATH that this user may not read.
  const stats = existsSync(path) ? tryStat(path) : undefined;
  return stats?.isFile() === true && (stats.mode & 0o111) !== 0;
}

async function remember(path: string, identify: (path: string) => Promise<string | undefined>, variant = '') {
  const stats = tryStat(path);
  if (stats === undefined) return undefined;
  const key = `${path} ${variant} ${stats.ino} ${stats.size} ${stats.ctimeMs}`;
  const known = identities.get(key) ?? { identity: await identify(path) };
  identities.set(key, known);
  return known.identity;
}

/** Covers the version and build of every package, because a library can change a result as well. */
async function identifyEnvironment(records: string): Promise<string | undefined> {
  const names = (await readdir(records)).filter((name) => name.endsWith('.json'));
  const relevant = names.filter((name) => !IGNORED_PACKAGE.test(name));
  return names.length === 0 ? undefined : hash('sha256', relevant.sort().join('\n'));
}

/** Without a record of its version, a compiled program of the operating system is identified by its content. */
async function identifyFile(file: string, packageName: string): Promise<string | undefined> {
  const real = await realpath(file);
  const version =
    findCondaVersion(dirname(dirname(real)), { name: packageName, version: undefined }) ??
    findDebianVersion(DPKG_FOLDER, [packageName.toLowerCase(), basename(real), 'coreutils'], real);
  if (version !== undefined) return `${basename(real)} ${version}`;
  if (dirname(real) !== '/usr/bin' || (tryStat(real)?.size ?? 0) > SYSTEM_PROGRAM_BYTES_MAX) return undefined;
  const bytes = await readFile(real);
  return bytes.toString('latin1', 1, 4) === 'ELF' ? hash('sha256', bytes) : undefined;
}
