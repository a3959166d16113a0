/**
 * A file source backed by a local folder. Anyone with write access could add symbolic links, so a link is only followed
 * if its target is inside the folder; anything outside is neither listed nor read.
 */
import { constants, type Dirent, type Stats } from 'node:fs';
import { type FileHandle, lstat, open, opendir, realpath, stat } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isInside } from '../../../protocol/runtime/paths.js';
import { downloadTooLargeError, type UrlDownloadOptions } from '../../remote/download.js';
import { fileSourceErrors } from '../../remote/errors.js';
import { awaitQuietPeriod, isArrivingFile, isArrivingName } from './arriving-files.js';
import {
  type FileSource,
  type FileSourceEntry,
  type FileSourceListing,
  type FileSourceListOptions,
  type FileSourceLocation,
  type FolderFileSource,
  formatFileSourceUri,
} from './file-sources.js';
import { isListedName } from './listing-page.js';
import { hasUndecodedName, missingPathError } from './source-paths.js';

/** Maximum number of directory entries scanned by one request. */
const SCANNED_MAX = 50_000;
const STATS_AT_ONCE = 32;
const CHUNK_BYTES = 256 * 1024;

/**
 * Lists one page of the entries in a folder of a file source. Without `now`, no file counts as old.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/too-many`
 */
export async function listFolder(
  location: FileSourceLocation<FolderFileSource>,
  options: FileSourceListOptions,
  scannedMax = SCANNED_MAX,
  now = 0,
) {
  const uri = formatFileSourceUri(location.source, location.path);
  const { root, real } = await resolveInside(location, 'folder');
  const found: string[] = [];
  const undecoded = new Map<string, FileSourceEntry>();
  const arriving = new Set<string>();
  let scanned = 0;
  const visit = async (folder: string, path: string): Promise<void> => {
    const folders: string[] = [];
    for await (const entry of await opendir(folder)) {
      scanned += 1;
      if (scanned > scannedMax) throw fileSourceErrors('too-many', { uri, max: scannedMax });
      const own = path === '' ? entry.name : `${path}/${entry.name}`;
      if (entry.isDirectory() && options.recursive) folders.push(entry.name);
      if (!entry.isDirectory() && (await isStillArriving(folder, entry.name, now))) arriving.add(own);
      const isListed = isListedName(entry.name, entry.isDirectory(), options, arriving.has(own));
      if (isListed && (await isShown(root, join(folder, entry.name), entry))) {
        found.push(own);
        // Such a name cannot be looked up. It is listed, so that no import of its folder omits it silently.
        if (hasUndecodedName(own))
          undecoded.set(own, { path: own, isFolder: entry.isDirectory(), size: 0, changedAt: new Date(0) });
      }
    }
    for (const name of folders) {
      const own = path === '' ? name : `${path}/${name}`;
      if (hasUndecodedName(name)) await resolveInside({ ...location, path: own }, 'folder');
      await visit(join(folder, name), own);
    }
  };
  await visit(real, location.path).catch((error: unknown) => {
    throw toSourceError(error, uri, 'folder');
  });
  found.sort();
  const page = found.slice(options.offset, options.offset + options.limit);
  const entries: FileSourceEntry[] = [];
  for (let first = 0; first < page.length; first += STATS_AT_ONCE) {
    const batch = page
      .slice(first, first + STATS_AT_ONCE)
      .map(async (path) => (await entryOf(root, path)) ?? undecoded.get(path));
    entries.push(...(await Promise.all(batch)).flatMap((entry) => entry ?? []));
  }
  for (const entry of entries) if (arriving.has(entry.path)) entry.isArriving = true;
  return { entries, total: found.length } satisfies FileSourceListing;
}

async function isStillArriving(folder: string, name: string, now: number): Promise<boolean> {
  if (!isArrivingName(name)) return false;
  const seen = await stat(join(folder, name)).catch(() => undefined);
  return isArrivingFile(name, seen?.mtimeMs ?? now, now);
}

/**
 * Returns the type, size and change time of a path in a folder file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`
 */
export async function statFileSourcePath(location: FileSourceLocation<FolderFileSource>): Promise<FileSourceEntry> {
  const { root } = await resolveInside(location, 'file');
  const entry = await entryOf(root, location.path);
  if (entry === undefined)
    throw fileSourceErrors('not-there', { uri: formatFileSourceUri(location.source, location.path), what: 'file' });
  return entry;
}

/**
 * Streams a file from a folder file source.
 * @throws `file-sources/not-there`, `file-sources/unreadable`, `file-sources/changed`, or a plain `Error` if the file is
 * too large
 */
export async function* streamFileFromFolderSource(
  location: FileSourceLocation<FolderFileSource>,
  { bytesMax, signal, onSize, onProgress }: Omit<UrlDownloadOptions, 'privateHosts'>,
  clock: Clock,
): AsyncGenerator<Buffer> {
  const uri = formatFileSourceUri(location.source, location.path);
  const { file, stat: opened } = await openFileInFolderSource(location);
  try {
    if (opened.size > bytesMax) throw downloadTooLargeError(bytesMax);
    await onSize?.(opened.size);
    await awaitQuietPeriod(clock, opened.mtimeMs, signal);
    await requireUnchangedFile(file, uri, opened);
    for await (const chunk of readFileChunks(file, uri, { start: 0, end: opened.size }, opened)) {
      signal.throwIfAborted();
      onProgress?.(chunk.end, opened.size);
      yield chunk.bytes;
    }
  } finally {
    await file.close();
  }
}

/**
 * Opens a regular file whose real path is inside the source's folder. The caller must close it.
 * @throws `file-sources/not-there`, `file-sources/unreadable`
 */
export async function openFileInFolderSource(
  location: FileSourceLocation<FolderFileSource>,
): Promise<{ file: FileHandle; stat: Stats; real: string }> {
  const uri = formatFileSourceUri(location.source, location.path);
  const { real } = await resolveInside(location, 'file');
  // Without O_NONBLOCK, opening a named pipe that has no writer would block.
  const flags = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const file = await open(real, flags).catch((error: unknown) => {
    throw toSourceError(error, uri, 'file');
  });
  try {
    const opened = await file.stat();
    if (!opened.isFile()) throw fileSourceErrors('not-there', { uri, what: 'file' });
    // Check again, because a parent folder may have been replaced by a symbolic link in the meantime.
    const again = await resolveInside(location, 'file');
    if (!isSame(opened, await lstat(again.real))) {
      throw fileSourceErrors('unreadable', { uri, reason: 'it was replaced while being opened' });
    }
    return { file, stat: opened, real };
  } catch (error) {
    await file.close();
    throw error;
  }
}

/**
 * Streams bytes `start` to `end` (exclusive) of a file, yielding each chunk with its end offset. The last chunk is
 * withheld if the file is no longer as it was `opened`, so that a reader who counts bytes notices the failure too.
 * @throws `file-sources/changed`
 */
export async function* readFileChunks(
  file: FileHandle,
  uri: string,
  { start, end }: { start: number; end: number },
  opened?: Stats,
): AsyncGenerator<{ bytes: Buffer; end: number }> {
  const before = opened ?? (await file.stat());
  for (let at = start; at < end;) {
    const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, end - at));
    const { bytesRead } = await file.read(chunk, 0, chunk.length, at);
    if (bytesRead === 0) throw fileSourceErrors('changed', { uri });
    at += bytesRead;
    if (at === end) await requireUnchangedFile(file, uri, before);
    yield { bytes: chunk.subarray(0, bytesRead), end: at };
  }
}

/**
 * Compares the size and the modification time. The change time is ignored, because a new mode or name alters it too.
 * @throws `file-sources/changed`
 */
export async function requireUnchangedFile(file: FileHandle, uri: string, opened: Stats): Promise<void> {
  const { size, mtimeMs } = await file.stat();
  if (size !== opened.size || mtimeMs !== opened.mtimeMs) throw fileSourceErrors('changed', { uri });
}

/**
 * Rejects file sources that overlap the node's data folder, because they would expose users' private data.
 * @throws `file-sources/own-data`
 */
export async function rejectDataFolderOverlap(sources: readonly FileSource[], dataFolder: string): Promise<void> {
  const own = await realOf(dataFolder);
  for (const source of sources) {
    if (!('folder' in source)) continue;
    const { id, folder } = source;
    const real = await realOf(folder);
    if (isInside(real, own) || isInside(own, real)) throw fileSourceErrors('own-data', { id, folder });
  }
}

async function realOf(folder: string): Promise<string> {
  return realpath(folder).catch(() => resolve(folder));
}

/** Returns the real path of a source's folder. A user's folder that has been replaced by a link counts as missing. */
export async function resolveSourceRoot({ folder, isRealPath }: FolderFileSource): Promise<string> {
  const root = await realpath(folder);
  if (isRealPath && root !== folder) throw Object.assign(new Error('the folder has become a link'), { code: 'ENOENT' });
  return root;
}

async function resolveInside(
  { source, path }: FileSourceLocation<FolderFileSource>,
  what: string,
): Promise<{ root: string; real: string }> {
  const uri = formatFileSourceUri(source, path);
  try {
    const root = await resolveSourceRoot(source);
    const real = await realpath(join(root, path));
    if (isInside(real, root)) return { root, real };
  } catch (error) {
    if (!hasUndecodedName(path)) throw toSourceError(error, uri, what);
  }
  // Report a path outside the folder as missing, so that its existence is not revealed.
  throw missingPathError({ source, path }, what);
}

async function isShown(root: string, path: string, entry: Dirent): Promise<boolean> {
  if (!entry.isSymbolicLink()) return entry.isFile() || entry.isDirectory();
  const real = await realpath(path).catch(() => undefined);
  return real !== undefined && isInside(real, root);
}

/** Returns the listing entry for a path, or undefined if the file or folder no longer exists. */
async function entryOf(root: string, path: string): Promise<FileSourceEntry | undefined> {
  const seen = await stat(join(root, path)).catch(() => undefined);
  if (!seen?.isFile() && !seen?.isDirectory()) return undefined;
  return { path, isFolder: seen.isDirectory(), size: seen.size, changedAt: seen.ctime };
}

function isSame(a: Stats, b: Stats): boolean {
  return a.dev === b.dev && a.ino === b.ino;
}

function toSourceError(error: unknown, uri: string, what: string): unknown {
  const { code } = error as NodeJS.ErrnoException;
  switch (code) {
    case 'ENOENT':
    case 'ENOTDIR':
    case 'ELOOP':
    case 'ENAMETOOLONG':
    case 'ENXIO':
      return fileSourceErrors('not-there', { uri, what }, { cause: error });
    case 'EACCES':
    case 'EPERM':
      return fileSourceErrors(
        'unreadable',
        { uri, reason: 'this node does not have permission to read it' },
        { cause: error },
      );
    case 'EIO':
    case 'ESTALE':
    case 'ETIMEDOUT':
      return fileSourceErrors(
        'unreadable',
        { uri, reason: 'the disk that stores it is not responding' },
        { cause: error },
      );
    default:
      return error;
  }
}
