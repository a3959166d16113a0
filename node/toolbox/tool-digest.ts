/**
 * A digest of what decides a tool's results. The id and version are not enough: a script beside the wrapper can be edited,
 * and a release can change a bundled tool or the way in which commands are rendered.
 *
 * The digest covers the release, the wrapper, and the files that the wrapper names directly or through other files.
 * Hashing the whole folder was rejected, because unrelated tools often share one.
 */
import { createHash } from 'node:crypto';
import { readdirSync, readFileSync, type Stats, statSync } from 'node:fs';
import { basename, dirname, isAbsolute, join, relative } from 'node:path';
import { packageVersion } from '../../protocol/runtime/package.js';
import type { Tool } from './tool.js';

type DigestedTool = Pick<Tool, 'file' | 'source' | 'confine'>;

const FILES_MAX = 1000;
/** Files beyond this total count by size and modification time, so that hashing does not block the node. */
const HASHED_BYTES_MAX = 32 * 1024 ** 2;
const SCRIPT_BYTES_MAX = 1024 ** 2;
const IGNORED = /(?:^|\/)(?:\.\w[^/]*|test-data|static|__pycache__)(?:\/|$)/;

interface Digests {
  code: string;
  run: string;
  stamps: [path: string, stamp: string][];
}

const digests = new WeakMap<DigestedTool, Digests>();

export function toolDigest(tool: DigestedTool): string {
  return digestsOf(tool).run;
}

/** As `toolDigest` without the release and modification times, so that it is equal at all nodes that have the same files. */
export function codeDigest(tool: DigestedTool): string {
  return digestsOf(tool).code;
}

/** Scripts are read when a job runs, not when the tool is loaded, so every call checks whether they have changed. */
function digestsOf(tool: DigestedTool): Digests {
  const known = digests.get(tool);
  if (known?.stamps.every(([path, stamp]) => stampOf(statOf(path)) === stamp)) return known;
  const hash = createHash('sha256').update(`${tool.source}\0`);
  const runHash = createHash('sha256').update(packageVersion());
  const stamps: [string, string][] = [];
  const hasFiles = tool.confine === undefined && Boolean(tool.source) && isAbsolute(tool.file);
  const paths = new Set(hasFiles ? namedByWrapper(tool.source, dirname(tool.file)) : []);
  let bytesLeft = HASHED_BYTES_MAX;
  for (const path of paths) {
    const stats = statOf(path);
    stamps.push([path, stampOf(stats)]);
    let named = stats?.isDirectory() ? namesIn(path).map((name) => join(path, name)) : [];
    if (stats?.isFile()) {
      const bytes = stats.size <= bytesLeft ? ifReadable(() => readFileSync(path)) : undefined;
      bytesLeft -= bytes?.length ?? 0;
      hash.update(`\0${relative(dirname(tool.file), path)}\0${stats.size}\0`).update(bytes ?? '');
      if (bytes === undefined) runHash.update(`\0${stats.mtimeMs}`);
      if (bytes && bytes.length <= SCRIPT_BYTES_MAX) {
        named = (path.endsWith('.xml') ? namedByWrapper : namedPaths)(bytes.toString(), dirname(path));
      }
    }
    for (const next of named) if (paths.size < FILES_MAX) paths.add(next);
  }
  const code = hash.digest('base64url').slice(0, 22);
  const found = { code, run: runHash.update(`\0${code}`).digest('base64url').slice(0, 22), stamps };
  digests.set(tool, found);
  return found;
}

/** The files that the digest covers, besides the wrapper. */
export function digestedFiles(tool: DigestedTool): string[] {
  return digestsOf(tool)
    .stamps.map(([path]) => path)
    .filter((path) => statOf(path)?.isFile());
}

/** The entries of `folder` that a text names, as files or as Python or Perl modules, and the files that it names with `../`. */
function namedPaths(text: string, folder: string): string[] {
  const words = new Set(text.match(/[\w-]+/g));
  const isNamed = (name: string) =>
    words.has(name.replace(/\.p[ym]$/, '')) || (/[^\w-]/.test(name) && text.includes(name));
  const above = (text.match(/\.\.\/[\w./-]+/g) ?? []).filter(
    (path) => !IGNORED.test(path) && statOf(join(folder, path))?.isFile(),
  );
  return [...namesIn(folder).filter(isNamed), ...above].map((path) => join(folder, path));
}

/**
 * As `namedPaths`, without the folders of other tools whose names occur only as words, such as `filter`. Otherwise the digest
 * would depend on what else a node has installed.
 */
function namedByWrapper(text: string, folder: string): string[] {
  const inPaths = new Set(text.match(/(?<=[^<]\/)[\w.-]+|(?<![\w.-])[\w.-]+(?=\/)/g));
  return namedPaths(text, folder).filter((path) => inPaths.has(basename(path)) || !holdsWrapper(path));
}

function holdsWrapper(folder: string): boolean {
  const paths = namesIn(folder).map((name) => join(folder, name));
  for (const path of paths) {
    if (paths.length < FILES_MAX)
      paths.push(
        ...namesIn(path)
          .slice(0, FILES_MAX)
          .map((name) => join(path, name)),
      );
    const stats = path.endsWith('.xml') ? statOf(path) : undefined;
    if (!stats?.isFile() || stats.size > SCRIPT_BYTES_MAX) continue;
    if (/<tool[\s>]/.test(ifReadable(() => readFileSync(path, 'utf8')) ?? '')) return true;
  }
  return false;
}

function namesIn(folder: string): string[] {
  return (ifReadable(() => readdirSync(folder)) ?? []).filter((name) => !IGNORED.test(name)).sort();
}

const statOf = (path: string) => ifReadable(() => statSync(path));
const stampOf = (stats: Stats | undefined) => `${stats?.ino} ${stats?.size} ${stats?.ctimeMs}`;

/** A file that the node cannot read is no error here: a job that needs it fails with its own message. */
function ifReadable<T>(read: () => T): T | undefined {
  try {
    return read();
  } catch (error) {
    if ((error as NodeJS.ErrnoException).syscall === undefined) throw error;
    return undefined;
  }
}
