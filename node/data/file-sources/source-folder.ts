/**
 * A file source that is a folder of this machine. Whoever may write there may put links into it: a link is followed as long
 * as its real place is inside the folder, and what is outside is neither listed nor read.
 */
import { constants, type Dirent, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, opendir, realpath, stat } from 'node:fs/promises';
import { join, resolve, sep } from 'node:path';
import { type DownloadOptions, tooLarge } from '../../remote/download.js';
import { sourceErrors } from '../../remote/errors.js';
import {
  type FileSource,
  type FolderSource,
  type ListOptions,
  type SourceEntry,
  type SourceListing,
  type SourcePlace,
  sourceUri,
} from './file-sources.js';

/** Names that one request looks at. */
const LOOKED_MAX = 50_000;
const DEPTH_MAX = 32;
const STATS_AT_ONCE = 32;
const CHUNK_BYTES = 256 * 1024;

/** Errors: `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`. */
export async function listFolder(place: SourcePlace<FolderSource>, options: ListOptions, lookedMax = LOOKED_MAX) {
  const uri = sourceUri(place.source, place.path);
  const { root, real } = await inside(place, 'folder');
  const query = options.query?.toLowerCase() ?? '';
  const found: string[] = [];
  let looked = 0;
  const visit = async (folder: string, path: string, depth: number): Promise<void> => {
    const folders: string[] = [];
    for await (const entry of await opendir(folder)) {
      looked += 1;
      if (looked > lookedMax) throw sourceErrors('too-many', { uri, max: lookedMax });
      const own = path === '' ? entry.name : `${path}/${entry.name}`;
      if (entry.isDirectory() && options.recursive && depth < DEPTH_MAX) folders.push(entry.name);
      if (entry.name.toLowerCase().includes(query) && (await isShown(root, join(folder, entry.name), entry))) {
        found.push(own);
      }
    }
    for (const name of folders) await visit(join(folder, name), path === '' ? name : `${path}/${name}`, depth + 1);
  };
  await visit(real, place.path, 0).catch((error: unknown) => {
    throw inWords(error, uri, 'folder');
  });
  found.sort();
  const page = found.slice(options.offset, options.offset + options.limit);
  const entries: SourceEntry[] = [];
  for (let first = 0; first < page.length; first += STATS_AT_ONCE) {
    const batch = page.slice(first, first + STATS_AT_ONCE).map((path) => entryOf(root, path));
    entries.push(...(await Promise.all(batch)).flatMap((entry) => entry ?? []));
  }
  return { entries, total: found.length } satisfies SourceListing;
}

/** What stands there. Errors: `file-sources/not-there`, `file-sources/unreadable`. */
export async function entryAt(place: SourcePlace<FolderSource>): Promise<SourceEntry> {
  const { root } = await inside(place, 'file');
  const entry = await entryOf(root, place.path);
  if (entry === undefined) throw sourceErrors('not-there', { uri: sourceUri(place.source, place.path), what: 'file' });
  return entry;
}

/** Errors: `file-sources/not-there`, `file-sources/unreadable`, and a plain one for a file that is too large. */
export async function* readFromFolder(
  place: SourcePlace<FolderSource>,
  { bytesMax, signal, onSize, onProgress }: Omit<DownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  const { file, stat: opened } = await openInFolder(place);
  try {
    if (opened.size > bytesMax) throw tooLarge(bytesMax);
    await onSize?.(opened.size);
    // What is still being written would never end: it is taken as long as it was at first.
    for await (const chunk of bytesOf(file, sourceUri(place.source, place.path), { start: 0, end: opened.size })) {
      signal.throwIfAborted();
      onProgress?.(chunk.end, opened.size);
      yield chunk.bytes;
    }
  } finally {
    await file.close();
  }
}

/** A plain file, whose real place is in the folder; whoever gets it closes it. Errors: `file-sources/not-there`, `file-sources/unreadable`. */
export async function openInFolder(
  place: SourcePlace<FolderSource>,
): Promise<{ file: FileHandle; stat: Stats; real: string }> {
  const uri = sourceUri(place.source, place.path);
  const { real } = await inside(place, 'file');
  // A pipe without a writer would hold the process up.
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const file = await open(real, flags).catch((error: unknown) => {
    throw inWords(error, uri, 'file');
  });
  try {
    const opened = await file.stat();
    if (!opened.isFile()) throw sourceErrors('not-there', { uri, what: 'file' });
    // A folder on the way may have become a link since.
    const again = await inside(place, 'file');
    if (!isSame(opened, await lstat(again.real))) {
      throw sourceErrors('unreadable', { uri, reason: 'it was replaced while it was opened' });
    }
    return { file, stat: opened, real };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/** From `start` up to and without `end`; each part with where it ends. Error: `file-sources/unreadable`. */
export async function* bytesOf(
  file: FileHandle,
  uri: string,
  { start, end }: { start: number; end: number },
): AsyncGenerator<{ bytes: Buffer; end: number }> {
  for (let at = start; at < end; ) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, end - at));
    const { bytesRead } = await file.read(chunk, 0, chunk.length, at);
    if (bytesRead === 0) throw sourceErrors('unreadable', { uri, reason: 'it became shorter while it was read' });
    at += bytesRead;
    yield { bytes: chunk.subarray(0, bytesRead), end: at };
  }
}

/** What lies in a node's data folder belongs to its users, each her own. Error: `file-sources/own-data`. */
export async function refuseOwnData(sources: readonly FileSource[], dataFolder: string): Promise<void> {
  const own = await realOf(dataFolder);
  for (const source of sources) {
    if (!('folder' in source)) continue;
    const { id, folder } = source;
    const real = await realOf(folder);
    if (isWithin(own, real) || isWithin(real, own)) throw sourceErrors('own-data', { id, folder });
  }
}

async function realOf(folder: string): Promise<string> {
  return realpath(folder).catch(() => resolve(folder));
}

async function inside(
  { source, path }: SourcePlace<FolderSource>,
  what: string,
): Promise<{ root: string; real: string }> {
  const uri = sourceUri(source, path);
  try {
    const root = await realpath(source.folder);
    const real = await realpath(join(root, path));
    if (isWithin(root, real)) return { root, real };
  } catch (error) {
    throw inWords(error, uri, what);
  }
  // As if there were nothing: what is outside is nobody's business.
  throw sourceErrors('not-there', { uri, what });
}

function isWithin(root: string, path: string): boolean {
  return path === root || path.startsWith(root.endsWith(sep) ? root : root + sep);
}

async function isShown(root: string, path: string, entry: Dirent): Promise<boolean> {
  if (!entry.isSymbolicLink()) return entry.isFile() || entry.isDirectory();
  const real = await realpath(path).catch(() => undefined);
  return real !== undefined && isWithin(root, real);
}

/** Undefined: it has gone since. */
async function entryOf(root: string, path: string): Promise<SourceEntry | undefined> {
  const seen = await stat(join(root, path)).catch(() => undefined);
  if (!seen?.isFile() && !seen?.isDirectory()) return undefined;
  return { path, isFolder: seen.isDirectory(), size: seen.size, changedAt: seen.ctime };
}

function isSame(a: Stats, b: Stats): boolean {
  return a.dev === b.dev && a.ino === b.ino;
}

function inWords(error: unknown, uri: string, what: string): unknown {
  const { code } = error as NodeJS.ErrnoException;
  switch (code) {
    case 'ENOENT':
    case 'ENOTDIR':
    case 'ELOOP':
    case 'ENAMETOOLONG':
    case 'ENXIO':
      return sourceErrors('not-there', { uri, what }, { cause: error });
    case 'EACCES':
    case 'EPERM':
      return sourceErrors('unreadable', { uri, reason: 'this node may not read it' }, { cause: error });
    case 'EIO':
    case 'ESTALE':
    case 'ETIMEDOUT':
      return sourceErrors('unreadable', { uri, reason: 'its disk does not answer' }, { cause: error });
    default:
      return error;
  }
}
