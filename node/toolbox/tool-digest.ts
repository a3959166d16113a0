/**
 * Computes a digest of the code that determines a tool's results. The id and version are not enough: a script can be
 * edited, and a release can change a bundled tool or command rendering.
 * The digest covers the release, the wrapper, and the files that it references directly or indirectly. The whole folder
 * is not hashed, because unrelated tools often share one.
 */

import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, type Stats, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative } from 'node:path';
import { packageVersion } from '../../protocol/runtime/package.js';
import { identifyTableProgram } from './table-program/launch.js';
import type { Tool } from './tool.js';

type DigestedTool = Pick<Tool, 'file' | 'source' | 'confine'>;

const FILES_MAX = 1000;
/**
 * Maximum bytes to hash per tool, to avoid blocking the node. Further files contribute only size and modification time.
 */
const HASHED_BYTES_MAX = 32 * 1024 ** 2;
const SCRIPT_BYTES_MAX = 1024 ** 2;
const IGNORED = /(?:^|\/)(?:\.\w[^/]*|test-data|static|__pycache__)(?:\/|$)/;

const PROVIDED_METADATA = /galaxy\.json|provided_metadata/;

interface Digests {
  code: string;
  run: string;
  volunteer: string;
  mayProvideMetadata: boolean;
  scriptsReadSlots: boolean;
  stamps: [path: string, stamp: string][];
}

const digests = new WeakMap<DigestedTool, Digests>();

export function computeNodeSpecificToolDigest(tool: DigestedTool): string {
  return getDigests(tool).run;
}

/**
 * Like `computeNodeSpecificToolDigest`, but excludes the release and modification times, so nodes with the same files
 * get the same digest.
 */
export function computePortableToolCodeDigest(tool: DigestedTool): string {
  return getDigests(tool).code;
}

/**
 * Like `computeNodeSpecificToolDigest`, but covers the part of this program that the tool runs instead of the release.
 * The rest of a volunteer's program is compared for each job (jobs/volunteers/compatibility.ts).
 */
export function computeVolunteerToolDigest(tool: DigestedTool): string {
  return getDigests(tool).volunteer;
}

/** Whether a peer's digest, of a node's or a volunteer's kind, identifies this copy of the tool. */
export function hasToolDigest(tool: DigestedTool, digest: string): boolean {
  const { run, volunteer } = getDigests(tool);
  return digest === run || digest === volunteer;
}

/** Whether the wrapper or its scripts mention the file in which a tool can set its outputs' datatypes and metadata. */
export function mayProvideMetadata(tool: DigestedTool): boolean {
  return getDigests(tool).mayProvideMetadata;
}

/** Whether a script of the tool reads its number of threads. Macro files are shared between tools, and do not count. */
export function doScriptsReadSlots(tool: DigestedTool): boolean {
  return getDigests(tool).scriptsReadSlots;
}

/**
 * Returns a tool's cached digests, recomputing them if a file changed: jobs read scripts at run time, not load time.
 */
function getDigests(tool: DigestedTool): Digests {
  const known = digests.get(tool);
  if (known?.stamps.every(([path, stamp]) => getFileStamp(tryStat(path)) === stamp)) return known;
  const hash = createHash('sha256').update(`${tool.source}\0`);
  const texts = [tool.source];
  let scriptsReadSlots = false;
  let unhashedTimes = '';
  const stamps: [string, string][] = [];
  const hasFiles = tool.confine === undefined && Boolean(tool.source) && isAbsolute(tool.file);
  const paths = new Set(hasFiles ? findWrapperReferences(tool.source, dirname(tool.file)) : []);
  let bytesLeft = HASHED_BYTES_MAX;
  for (const path of paths) {
    const stats = tryStat(path);
    stamps.push([path, getFileStamp(stats)]);
    let named = stats?.isDirectory() ? listFolder(path).map((name) => join(path, name)) : [];
    if (stats?.isFile()) {
      const bytes = stats.size <= bytesLeft ? ifReadable(() => readFileSync(path)) : undefined;
      bytesLeft -= bytes?.length ?? 0;
      hash.update(`\0${relative(dirname(tool.file), path)}\0${stats.size}\0`).update(bytes ?? '');
      if (bytes === undefined) unhashedTimes += `\0${stats.mtimeMs}`;
      if (bytes && bytes.length <= SCRIPT_BYTES_MAX) {
        const text = bytes.toString();
        texts.push(text);
        scriptsReadSlots ||= !path.endsWith('.xml') && text.includes('GALAXY_SLOTS');
        named = (path.endsWith('.xml') ? findWrapperReferences : findReferencedPaths)(text, dirname(path));
      }
    }
    for (const next of named) if (paths.size < FILES_MAX) paths.add(next);
  }
  const code = hash.digest('base64url').slice(0, 22);
  const digestWith = (program: string) =>
    createHash('sha256').update(`${program}${unhashedTimes}\0${code}`).digest('base64url').slice(0, 22);
  const isMentioned = (pattern: RegExp) => texts.some((text) => pattern.test(text));
  const program = isMentioned(/__table_program__/) ? (ifReadable(identifyTableProgram) ?? packageVersion()) : '';
  const found = {
    code,
    run: digestWith(packageVersion()),
    volunteer: digestWith(program),
    mayProvideMetadata: isMentioned(PROVIDED_METADATA),
    scriptsReadSlots,
    stamps,
  };
  digests.set(tool, found);
  return found;
}

/** The files that the digest covers, besides the wrapper. */
export function listToolDigestFiles(tool: DigestedTool): string[] {
  return getDigests(tool)
    .stamps.map(([path]) => path)
    .filter((path) => tryStat(path)?.isFile());
}

/**
 * Lists the entries of `folder` that a text refers to as files or as Python or Perl modules, plus its `../` references.
 */
function findReferencedPaths(text: string, folder: string): string[] {
  const words = new Set(text.match(/[\w-]+/g));
  const isNamed = (name: string) =>
    words.has(name.replace(/\.p[ym]$/, '')) || (/[^\w-]/.test(name) && text.includes(name));
  const above = (text.match(/\.\.\/[\w./-]+/g) ?? []).filter(
    (path) => !IGNORED.test(path) && tryStat(join(folder, path))?.isFile(),
  );
  return [...listFolder(folder).filter(isNamed), ...above].map((path) => join(folder, path));
}

/**
 * Like `findReferencedPaths`, but skips other tools' folders whose names occur only as plain words, such as `filter`.
 * Otherwise the digest would depend on which other tools are installed.
 */
function findWrapperReferences(text: string, folder: string): string[] {
  const inPaths = new Set(text.match(/(?<=[^<]\/)[\w.-]+|(?<![\w.-])[\w.-]+(?=\/)/g));
  return findReferencedPaths(text, folder).filter((path) => inPaths.has(basename(path)) || !containsWrapper(path));
}

function containsWrapper(folder: string): boolean {
  const paths = listFolder(folder).map((name) => join(folder, name));
  for (const path of paths) {
    if (paths.length < FILES_MAX)
      paths.push(
        ...listFolder(path)
          .slice(0, FILES_MAX)
          .map((name) => join(path, name)),
      );
    const stats = path.endsWith('.xml') ? tryStat(path) : undefined;
    if (!stats?.isFile() || stats.size > SCRIPT_BYTES_MAX) continue;
    if (/<tool[\s>]/.test(ifReadable(() => readFileSync(path, 'utf8')) ?? '')) return true;
  }
  return false;
}

function listFolder(folder: string): string[] {
  return (ifReadable(() => readdirSync(folder)) ?? []).filter((name) => !IGNORED.test(name)).sort();
}

const tryStat = (path: string) => ifReadable(() => statSync(path));
const getFileStamp = (stats: Stats | undefined) => `${stats?.ino} ${stats?.size} ${stats?.ctimeMs}`;

/** Returns undefined if `read` fails with a file system error. A job that needs the file reports the error itself. */
export function ifReadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    return undefined;
  }
}
