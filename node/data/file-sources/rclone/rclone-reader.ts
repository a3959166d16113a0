/** Lists and reads a remote file source. */
import { posix } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { z } from 'zod';
import { isDomainError } from '../../../../protocol/runtime/errors.js';
import { downloadTooLargeError, type UrlDownloadOptions } from '../../../remote/download.js';
import { fileSourceErrors } from '../../../remote/errors.js';
import { awaitQuietPeriod } from '../arriving-files.js';
import { type FileSourceEntry, formatFileSourceUri, type RemoteFileSource } from '../file-sources.js';
import type { FileSourceDeps, FileSourceStat } from '../source-access.js';
import { hasParentSegment, joinSourcePath } from '../source-paths.js';
import { findSourceHostKeys, type RcloneCommand, type RemoteLocation, runRclone } from './rclone-run.js';
import { formatRemotePath } from './rclone-settings.js';

const IDLE_MS = 60_000;
const COMMAND_QUEUE_MS = 30_000;
/** An import holds a job slot while it waits for its turn. */
const READ_QUEUE_MS = 60 * 60_000;
const ENTRIES_MAX = 50_000;
const OUTPUT_BYTES_MAX = 16 * 2 ** 20;
const DEPTH_MAX = 32;

const entrySchema = z.object({ Path: z.string(), Size: z.number(), ModTime: z.string(), IsDir: z.boolean() });

type CommandOptions = Pick<RcloneCommand, 'signal' | 'settings' | 'onSuccess'> & { idleMs?: number };

/** Runs a short command, and returns its output. */
export async function callRclone(
  deps: FileSourceDeps,
  location: RemoteLocation,
  args: string[],
  options: CommandOptions,
): Promise<string> {
  const idleMs = deps.idleMs ?? options.idleMs ?? IDLE_MS;
  const command = { ...options, args, kind: 'command', queueMs: COMMAND_QUEUE_MS, idleMs } as const;
  const chunks: Buffer[] = [];
  let bytes = 0;
  for await (const chunk of runRclone(deps, location, command)) {
    bytes += chunk.length;
    if (bytes > OUTPUT_BYTES_MAX) throw tooManyError(location);
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

/** Looks up `path`, which is that of `location` unless it is a helper file. Follows symbolic links. */
export async function statRemotePath(
  deps: FileSourceDeps,
  location: RemoteLocation,
  signal: AbortSignal | undefined,
  path = location.path,
): Promise<(FileSourceStat & { modified: string }) | undefined> {
  const args = ['lsjson', '--stat', '--no-mimetype', formatRemotePath(location.source, path)];
  const output = await callRclone(deps, location, args, { signal }).catch(ignoreMissing);
  const entry = output === undefined ? null : entrySchema.nullable().parse(JSON.parse(output));
  return entry === null ? undefined : { isFolder: entry.IsDir, size: entry.Size, modified: entry.ModTime };
}

export async function checkRemoteSource(
  deps: FileSourceDeps,
  source: RemoteFileSource,
  signal: AbortSignal,
): Promise<{ hostKey?: string }> {
  if (!(await statRemotePath(deps, { source, path: '' }, signal))?.isFolder)
    throw fileSourceErrors('not-there', { uri: formatFileSourceUri(source), what: 'folder' });
  const keys = await findSourceHostKeys(deps, source, signal);
  return keys.length === 0 ? {} : { hostKey: keys.join('\n') };
}

/** Returns all entries under a folder. */
export async function listRemoteFolder(
  deps: FileSourceDeps,
  location: RemoteLocation,
  { recursive, signal }: { recursive: boolean; signal?: AbortSignal },
): Promise<FileSourceEntry[]> {
  const { source, path } = location;
  await rejectRemoteLinks(deps, location, signal);
  const args = [`--max-depth=${recursive ? DEPTH_MAX : 1}`, formatRemotePath(source, path)];
  const found = await listEntries(deps, location, args, signal).catch(ignoreMissing);
  // rclone lists a file as if it were a folder that contains that file.
  const mayBeFile = found?.length === 1 && found[0]?.Path === posix.basename(path);
  if (found === undefined || (mayBeFile && !(await statRemotePath(deps, location, signal))?.isFolder))
    throw fileSourceErrors('not-there', { uri: formatFileSourceUri(source, path), what: 'folder' });
  return found
    .filter(({ Path }) => Path !== '' && !hasParentSegment(Path))
    .map(({ Path, Size, ModTime, IsDir }) => ({
      path: joinSourcePath(path, Path),
      isFolder: IsDir,
      size: Math.max(0, Size),
      changedAt: new Date(Date.parse(ModTime) || 0),
    }));
}

export async function* readRemoteFile(
  deps: FileSourceDeps,
  location: RemoteLocation,
  { bytesMax, signal, onSize, onProgress }: Omit<UrlDownloadOptions, 'privateHosts'>,
): AsyncGenerator<Buffer> {
  const { source, path } = location;
  const uri = formatFileSourceUri(source, path);
  await rejectRemoteLinks(deps, location, signal);
  // rclone would concatenate all files of a folder.
  const found = await statRemotePath(deps, location, signal);
  if (found?.isFolder !== false) throw fileSourceErrors('not-there', { uri, what: 'file' });
  // Some services generate a document only when it is requested, and report no size.
  const size = found.size < 0 ? undefined : found.size;
  if ((size ?? 0) > bytesMax) throw downloadTooLargeError(bytesMax);
  await onSize?.(size);
  // Otherwise rclone lists the whole folder, and sends nothing if the server spells the name differently.
  const args = ['cat', '--no-traverse', formatRemotePath(source, path)];
  const command = { args, kind: 'transfer', signal, queueMs: READ_QUEUE_MS, idleMs: deps.idleMs ?? IDLE_MS } as const;
  let bytes = 0;
  // Version 0.4.0 released this as `unreadable`, after which an export compares the file again.
  const change = { uri, reason: 'it changed while being read' };
  const hasChanged = async () => !isDeepStrictEqual(await statRemotePath(deps, location, signal), found);
  try {
    for await (const chunk of runRclone(deps, location, command)) {
      bytes += chunk.length;
      if (bytes > (size ?? bytes)) throw fileSourceErrors('unreadable', { uri, reason: 'it grew while being read' });
      if (bytes > bytesMax) throw downloadTooLargeError(bytesMax);
      onProgress?.(bytes, size);
      yield chunk;
    }
  } catch (cause) {
    // A file that shrinks looks like a broken connection, after which the caller would import what is left of it.
    const isBroken = isDomainError(cause, 'file-sources/down') || isDomainError(cause, 'file-sources/failed');
    throw isBroken && bytes > 0 && (await hasChanged()) ? fileSourceErrors('unreadable', change, { cause }) : cause;
  }
  await awaitQuietPeriod(deps.clock, Date.parse(found.modified), signal);
  // rclone notices no change, even when it resumes after a broken connection.
  if (await hasChanged()) throw fileSourceErrors('unreadable', change);
  if (bytes < (size ?? 0)) throw fileSourceErrors('down', { uri, reason: `it sent only ${bytes} of ${size} bytes` });
}

/**
 * Rejects a path with a symbolic link in it, if the link could lead out of an SFTP source. rclone cannot tell where a
 * link leads, so a link is a name that exists although a listing without links omits it. Also tells if that listing
 * has shown the path to be missing.
 */
export async function rejectRemoteLinks(
  deps: FileSourceDeps,
  location: RemoteLocation,
  signal: AbortSignal | undefined,
): Promise<{ isMissing: boolean }> {
  const { source, path } = location;
  if (!hidesLinks(location) || path === '') return { isMissing: false };
  const steps = path.split('/').map((_, index, names) => names.slice(0, index + 1).join('/'));
  const escaped = steps.map((step) => step.replace(/[*?[\]{}]/g, '\\$&'));
  const filters = [...escaped.map((step) => `+ /${step}/`), `+ /${escaped.at(-1)}`, '- **'];
  const args = [`--max-depth=${steps.length}`, ...filters.map((rule) => `--filter=${rule}`)];
  // Another export may create a folder between the listing and the lookup, so a second listing must omit it too.
  for (let suspect = -1; ; ) {
    const found = await listEntries(deps, location, [...args, formatRemotePath(source, '')], signal).catch(
      ignoreMissing,
    );
    const listed = new Set(found?.map(({ Path }) => Path));
    const omitted = steps.findIndex((step) => !listed.has(step));
    if (omitted < 0) return { isMissing: false };
    if (omitted <= suspect) break;
    if ((await statRemotePath(deps, location, signal, steps[omitted])) === undefined) return { isMissing: true };
    suspect = omitted;
  }
  const reason = 'it leads through a symbolic link';
  throw fileSourceErrors('bad-path', { uri: formatFileSourceUri(source, path), reason });
}

/** On a user's own server, a link leads only to what the user's credentials open anyway. */
function hidesLinks({ source }: RemoteLocation): boolean {
  return source.connection.type === 'sftp' && !source.hasUserHost && source.root !== '/';
}

async function listEntries(
  deps: FileSourceDeps,
  location: RemoteLocation,
  args: string[],
  signal: AbortSignal | undefined,
): Promise<z.output<typeof entrySchema>[]> {
  const settings = hidesLinks(location) ? { skip_links: 'true' } : {};
  const output = await callRclone(deps, location, ['lsjson', '--no-mimetype', ...args], { signal, settings });
  const entries = z.array(entrySchema).parse(JSON.parse(output));
  if (entries.length > ENTRIES_MAX) throw tooManyError(location);
  return entries;
}

function tooManyError({ source, path }: RemoteLocation): Error {
  return fileSourceErrors('too-many', { uri: formatFileSourceUri(source, path), max: ENTRIES_MAX });
}

export function ignoreMissing(error: unknown): undefined {
  if (!isDomainError(error, 'file-sources/not-there')) throw error;
  return undefined;
}
