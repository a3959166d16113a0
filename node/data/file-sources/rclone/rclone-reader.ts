/** Lists and reads a remote file source. */
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { downloadTooLargeError } from '../../../remote/download.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { awaitQuietPeriod } from '../arriving-files.js';
import { type FileSourceEntry, formatFileSourceUri, type RemoteFileSource } from '../file-sources.js';
import type { FileSourceDeps, FileSourceReadOptions } from '../source-access.js';
import { hasParentSegment, missingPathError } from '../source-paths.js';
import { runRclone } from './rclone-run.js';
import { RcloneResponseTooLongError } from './rclone-session.js';
import { fitsSession, formatRemotePath, hasLogins } from './rclone-settings.js';
import { RcloneSetup, type RemoteLocation } from './rclone-setup.js';
import { askRemote, getFileVersion, READ_IDLE_MS, type RemoteEntries, type RemoteEntry } from './remote-entries.js';
import { streamFromSession } from './session-pool.js';

/** An import holds a job slot while it waits for its turn. */
const READ_QUEUE_MS = 60 * 60_000;
const ENTRIES_MAX = 50_000;
const DEPTH_MAX = 32;
const LISTINGS_AT_ONCE = 8;

export async function checkRemoteSource(
  deps: FileSourceDeps,
  source: RemoteFileSource,
  signal: AbortSignal,
): Promise<{ hostKey?: string }> {
  const root = { source, path: '' };
  // An open connection would not show whether the server still accepts the credentials.
  if (!(await askRemote(deps, root, { signal, isSingleUse: true }, (remote) => remote.stat('')))?.isFolder)
    throw missingPathError(root, 'folder');
  const keys = await new RcloneSetup(deps, root).findHostKeys(signal);
  return keys.length === 0 ? {} : { hostKey: keys.join('\n') };
}

/** Returns all entries under a folder. */
export async function listRemoteFolder(
  deps: FileSourceDeps,
  location: RemoteLocation,
  { recursive, signal }: { recursive: boolean; signal?: AbortSignal },
): Promise<FileSourceEntry[]> {
  const found = await askRemote(deps, location, { signal }, async (remote) => {
    // Some servers list a file as if it were a folder.
    if ((await remote.rejectLinks(location.path)).isMissing || (await remote.findFile(location.path)))
      throw missingPathError(location, 'folder');
    return walkFolder(remote, location, recursive);
  }).catch((error: unknown) => {
    throw error instanceof RcloneResponseTooLongError ? tooManyError(location) : error;
  });
  return found.map(({ path, size, modified, isFolder }) => ({
    path,
    isFolder,
    size: Math.max(0, size),
    changedAt: new Date(Date.parse(modified) || 0),
  }));
}

/** rclone's own recursion would collect a tree of any size before it responds, and log in eight times. */
async function walkFolder(remote: RemoteEntries, location: RemoteLocation, recursive: boolean): Promise<RemoteEntry[]> {
  const found: RemoteEntry[] = [];
  const waiting = [{ path: location.path, depth: 1 }];
  const visit = async ({ path, depth }: (typeof waiting)[number]) => {
    const entries = await remote.list(path);
    if (entries === undefined) throw missingPathError({ ...location, path }, 'folder');
    for (const entry of entries) {
      if (entry.path === path || hasParentSegment(entry.path)) continue;
      if (found.push(entry) > ENTRIES_MAX) throw tooManyError(location);
      if (!entry.isFolder || !recursive) continue;
      if (depth >= DEPTH_MAX) {
        const uri = formatFileSourceUri(location.source, location.path);
        throw fileSourceErrors('unreadable', { uri, reason: `it has more than ${DEPTH_MAX} levels of folders` });
      }
      waiting.push({ path: entry.path, depth: depth + 1 });
    }
  };
  const width = hasLogins(location.source) ? 1 : LISTINGS_AT_ONCE;
  while (waiting.length > 0) await Promise.all(waiting.splice(-width).map(visit));
  return found;
}

export async function* readRemoteFile(
  deps: FileSourceDeps,
  location: RemoteLocation,
  { bytesMax, signal, onSize, onProgress, awaitRetry = (error) => Promise.reject(error) }: FileSourceReadOptions,
): AsyncGenerator<Buffer> {
  const { source, path } = location;
  const uri = formatFileSourceUri(source, path);
  const lookUp = (method: 'findFile' | 'findUnlinkedFile'): Promise<RemoteEntry | undefined> =>
    askRemote(deps, location, { signal }, (remote) => remote[method](path)).catch((error: unknown) =>
      awaitRetry(error).then(() => lookUp(method)),
    );
  const found = await lookUp('findUnlinkedFile');
  if (found === undefined) throw missingPathError(location, 'file');
  // Some services generate a document only when it is requested, and report no size.
  const size = found.size < 0 ? undefined : found.size;
  if ((size ?? 0) > bytesMax) throw downloadTooLargeError(bytesMax);
  await onSize?.(size);
  const requireUnchanged = (current: RemoteEntry | undefined) => {
    // After `unreadable`, an export compares the file again.
    if (current === undefined || getFileVersion(current) !== getFileVersion(found))
      throw fileSourceErrors('unreadable', { uri, reason: 'it changed while being read' });
  };
  let bytes = 0;
  do {
    try {
      for await (const chunk of download(deps, location, { size, offset: bytes, signal })) {
        bytes += chunk.length;
        if (bytes > (size ?? bytes)) throw fileSourceErrors('unreadable', { uri, reason: 'it grew while being read' });
        if (bytes > bytesMax) throw downloadTooLargeError(bytesMax);
        onProgress?.(bytes, size);
        yield chunk;
      }
      break;
    } catch (cause) {
      if (isDomainError(cause, 'file-sources/not-there')) throw missingPathError(location, 'file');
      // A file that shrinks looks like a broken connection, after which the caller would import what is left of it.
      if (isDomainError(cause, 'file-sources/down') || isDomainError(cause, 'file-sources/failed'))
        requireUnchanged(await lookUp('findFile'));
      // rclone would not notice a web server that ignores the offset.
      if (bytes > 0 && !hasLogins(source)) throw cause;
      await awaitRetry(cause);
      requireUnchanged(await lookUp('findUnlinkedFile'));
    }
  } while (bytes !== size);
  await awaitQuietPeriod(deps.clock, Date.parse(found.modified), signal);
  // rclone notices no change, even when it resumes after a broken connection.
  requireUnchanged(await lookUp('findFile'));
  if (bytes < (size ?? 0)) throw fileSourceErrors('down', { uri, reason: `it sent only ${bytes} of ${size} bytes` });
}

async function* download(
  deps: FileSourceDeps,
  location: RemoteLocation,
  { size, offset, signal }: { size: number | undefined; offset: number; signal: AbortSignal },
): AsyncGenerator<Buffer> {
  const { source, path } = location;
  const limits = { kind: 'transfer', signal, queueMs: READ_QUEUE_MS, idleMs: deps.idleMs ?? READ_IDLE_MS } as const;
  let isRead = false;
  if (fitsSession(source, size))
    yield* streamFromSession(deps, location, limits, async function* (session) {
      isRead = yield* session.download(path, offset);
    });
  if (isRead) return;
  // Without `--no-traverse`, rclone lists the whole folder, and sends nothing if the server spells the name differently.
  const args = ['cat', '--no-traverse', `--offset=${offset}`, formatRemotePath(source, path)];
  yield* runRclone(deps, location, { ...limits, args });
}

function tooManyError({ source, path }: RemoteLocation): Error {
  return fileSourceErrors('too-many', { uri: formatFileSourceUri(source, path), max: ENTRIES_MAX });
}
