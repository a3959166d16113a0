/**
 * Reads the web client's files from its wheel or from a folder, and recognises the pinned release by their content.
 * The node's protections, such as the chart sandbox, attach to that release alone, so no other may be served.
 */
import { createHash, hash } from 'node:crypto';
import { opendir, readFile, stat } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { computeFileChecksum } from '../../formats/archives/archive.js';
import { readZipFiles } from '../../formats/archives/zip.js';
import { webClientInstallErrors } from './client-errors.js';
import { getWheelName, type PinnedWheel } from './pip-download.js';
import type { TarFileEntry } from './tar.js';

export interface WebClientPin extends PinnedWheel {
  /** The result of `computeContentHash` for the client's files. */
  integrity: string;
  /** The total size of these files. */
  bytes: number;
}

const FOLDER_IN_WHEEL = 'galaxy/web_client/dist/';
/** Every release of the client has this file. */
export const WEB_CLIENT_ENTRY_FILE = 'analysis.bundled.js';
const WHEEL_BYTES_MAX = 64 * 2 ** 20;
const FOLDER_ENTRIES_MAX = 5000;
/** Hidden files are never served, and the node makes its own compressed copies. */
const IGNORED_PATH = /(^|\/)\.|\.(gz|br)$/;

/** Returns the SHA-256 of the list that `sha256sum` prints for the files, in the order of their paths. */
export function computeContentHash(files: readonly TarFileEntry[]): string {
  const list = createHash('sha256');
  for (const { path, bytes } of files.toSorted((a, b) => (a.path < b.path ? -1 : 1))) {
    list.update(`${hash('sha256', bytes)}  ${path}\n`);
  }
  return `sha256:${list.digest('hex')}`;
}

/** Returns the client's files, or undefined if `wheel` is not the pinned wheel. */
export async function readWheelFiles(wheel: string, pin: WebClientPin): Promise<TarFileEntry[] | undefined> {
  const found = await stat(wheel);
  if (!found.isFile() || found.size > WHEEL_BYTES_MAX) return undefined;
  if ((await computeFileChecksum(wheel, 'sha256')) !== pin.wheelSha256) return undefined;
  const files: TarFileEntry[] = [];
  for await (const { path: member, content } of readZipFiles(wheel)) {
    const path = member.slice(FOLDER_IN_WHEEL.length);
    if (!member.startsWith(FOLDER_IN_WHEEL) || IGNORED_PATH.test(path)) continue;
    files.push({ path, bytes: await buffer(content) });
  }
  return computeContentHash(files) === pin.integrity ? files : undefined;
}

/**
 * Returns the client's files from the path in the option `client.folder`: the wheel, a folder that contains the wheel,
 * or a folder with its unpacked files.
 * @throws `client/incomplete`
 */
export async function readConfiguredFiles(path: string, pin: WebClientPin): Promise<TarFileEntry[]> {
  const result = await readSource(path, pin).catch((error: NodeJS.ErrnoException) => {
    if (error.syscall === undefined) throw error;
    return error.code === 'ENOENT' ? 'the path does not exist' : `the node cannot read it (${error.code})`;
  });
  if (typeof result !== 'string') return result;
  throw webClientInstallErrors('incomplete', { reason: result, version: pin.version, wheel: getWheelName(pin) });
}

/** Returns the files, or the reason why `path` does not have them. */
async function readSource(path: string, pin: WebClientPin): Promise<TarFileEntry[] | string> {
  const wheel = (await stat(path)).isDirectory() ? join(path, getWheelName(pin)) : path;
  if (await exists(wheel)) {
    return (await readWheelFiles(wheel, pin)) ?? 'the file is another version, damaged or not a wheel';
  }
  for (const folder of [join(path, FOLDER_IN_WHEEL), join(path, 'dist'), path]) {
    if (!(await exists(join(folder, WEB_CLIENT_ENTRY_FILE)))) continue;
    const files = await readFolderFiles(folder, pin);
    return files ?? 'the folder has another version or modified files, which the node cannot serve safely';
  }
  return 'the folder has neither its wheel nor its unpacked files';
}

/** Returns the client's files, or undefined if `folder` has any other content. */
async function readFolderFiles(folder: string, pin: WebClientPin): Promise<TarFileEntry[] | undefined> {
  const files: TarFileEntry[] = [];
  let entries = 0;
  let bytes = 0;
  for await (const entry of await opendir(folder, { recursive: true })) {
    if (++entries > FOLDER_ENTRIES_MAX) return undefined;
    const file = join(entry.parentPath, entry.name);
    const path = relative(folder, file);
    const found = IGNORED_PATH.test(path) ? undefined : await stat(file);
    if (!found?.isFile()) continue;
    bytes += found.size;
    if (bytes > pin.bytes) return undefined;
    files.push({ path, bytes: await readFile(file) });
  }
  return computeContentHash(files) === pin.integrity ? files : undefined;
}

async function exists(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if (['ENOENT', 'ENOTDIR'].includes((error as NodeJS.ErrnoException).code ?? '')) return false;
    throw error;
  }
}
