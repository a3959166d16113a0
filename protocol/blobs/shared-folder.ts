/**
 * Determines at startup where a node's blob files are: in its data folder, or in its subfolder of a folder shared by
 * the institution's nodes.
 * A location file in the data folder lists all external folders in use. It distinguishes an unmounted share from a new
 * one, and lets files be moved when the option changes. An interrupted move resumes at the next start, towards the
 * location configured then. A file is removed from its old location only once it is durable in the new one.
 */
import { existsSync } from 'node:fs';
import { copyFile, link, mkdir, readdir, realpath, rename, rm, rmdir, stat, writeFile } from 'node:fs/promises';
import { basename, dirname, join, resolve, sep } from 'node:path';
import type { Clock } from '../runtime/clock.js';
import { describeError, isDomainError } from '../runtime/errors.js';
import { createFoldersDurably, fsyncPath } from '../runtime/folders.js';
import type { Logger } from '../runtime/logging/logger.js';
import { type Random, randomHex } from '../runtime/random.js';
import { BlobCommitter } from './blob-committer.js';
import { getErrnoCode } from './disk.js';
import {
  getStorageRoot,
  LOCATION_FILE,
  readBlobLocations,
  sharedBlobFolderErrors,
  updateBlobLocations,
} from './location-file.js';
import { createFolderClaimSite } from './ownership/claim-sites.js';
import { STORAGE_CLAIM_FILE } from './ownership/storage-claim.js';
import { StorageOwnership } from './ownership/storage-ownership.js';

/** Name prefix of the nodes' subfolders in the shared folder. Other entries are ignored. */
export const NODE_BLOB_SUBFOLDER_PREFIX = 'node-';
export const BLOB_MANIFESTS_FOLDER_NAME = 'manifests';

export { LOCATION_FILE as SHARE_NOTE, sharedBlobFolderErrors };

export interface BlobFolderOptions {
  dataFolder: string;
  sharedFolder: string | null;
  peerId: string;
}

interface Deps {
  log: Logger;
  random: Random;
  clock: Clock;
}

/**
 * Returns the configured blob folder, after moving this node's files there from earlier locations. If it belongs
 * to another data folder, nothing moves: the local folder is returned, and the blob store only reads the listed ones.
 * @throws `shared-folder/…`
 */
export async function prepareBlobFolder(
  deps: Deps,
  { dataFolder, sharedFolder, peerId }: BlobFolderOptions,
): Promise<string> {
  const local = resolve(dataFolder, 'blobs');
  const recorded = readBlobLocations(dataFolder).folders;
  if (sharedFolder === null && recorded.length === 0) return local;
  const wanted = sharedFolder === null ? local : resolve(sharedFolder, `${NODE_BLOB_SUBFOLDER_PREFIX}${peerId}`);
  const save = (folders: string[]) => updateBlobLocations(dataFolder, { folders });
  const isOwn = async (folder: string) =>
    folder === local || new StorageOwnership(deps, createFolderClaimSite(folder), dataFolder).check();
  try {
    // Detect a share that is mounted under a new path, or a subfolder that the operator has moved.
    const isRenamed = wanted !== local && !recorded.includes(wanted) && (await isFolder(wanted));
    const former: string[] = [];
    const missing: string[] = [];
    for (const folder of recorded) ((await isFolder(folder)) ? former : missing).push(folder);
    // A renamed shared folder explains at most one missing blob folder. Any other means that files are unavailable.
    if (missing.length > (isRenamed ? 1 : 0)) throw sharedBlobFolderErrors('files-away', { folder: missing[0] ?? '' });
    if (sharedFolder !== null) await checkShare(sharedFolder, dataFolder);
    await createFoldersDurably(wanted);
    if (wanted !== local && !recorded.includes(wanted)) save([...former, wanted]);
    // The earlier locations are judged first, because all of a node's shared folders have one remembered token.
    const foreign: string[] = [];
    for (const folder of former) if (folder !== wanted && !(await isOwn(folder))) foreign.push(folder);
    if (!(await isOwn(wanted))) return local;
    await createFoldersDurably(join(wanted, 'tmp'));
    const emptied: string[] = [];
    for (const folder of [local, ...former]) {
      if (folder === wanted || !(await isFolder(folder)) || (await isSameFolder(deps, folder, wanted))) continue;
      await moveFiles(deps, folder, wanted, { keepsOriginals: foreign.includes(folder) });
      if (!foreign.includes(folder)) emptied.push(folder);
    }
    if (recorded.some((folder) => folder !== wanted)) save(wanted === local ? [] : [wanted]);
    // Remove old folders only after updating the location file, since a listed but missing folder prevents startup.
    for (const folder of emptied) await removeEmptied(folder);
    return wanted;
  } catch (cause) {
    if (isDomainError(cause)) throw cause;
    throw sharedBlobFolderErrors('unusable', { folder: wanted, reason: describeError(cause) }, { cause });
  }
}

/**
 * Returns the external folders that hold a data folder's blobs.
 * @throws `shared-folder/bad-note`
 */
export async function readExternalBlobFolders(dataFolder: string): Promise<string[]> {
  return readBlobLocations(dataFolder).folders;
}

/**
 * Returns every folder that may hold a data folder's blobs, without modifying anything.
 * @throws `shared-folder/files-away`
 */
export async function listBlobFolders(dataFolder: string): Promise<string[]> {
  const { folders: recorded, added = [] } = readBlobLocations(dataFolder);
  for (const folder of recorded) if (!(await isFolder(folder))) throw sharedBlobFolderErrors('files-away', { folder });
  return [...recorded, resolve(dataFolder, 'blobs'), ...added.map(getStorageRoot)];
}

/** Claims the storage of the lost data folder that this one replaces, unless that still exists or runs. */
export async function inheritBlobFolders(deps: { clock: Clock; random: Random }, dataFolder: string): Promise<void> {
  const { folders, added = [] } = readBlobLocations(dataFolder);
  for (const root of [...folders, ...added.map(getStorageRoot)]) {
    const ownership = new StorageOwnership(deps, createFolderClaimSite(root), dataFolder);
    // The next start reports a folder that cannot be read.
    await ownership.check({ isHeir: true }).catch(() => {});
  }
}

/** Records in a new data folder that its blobs are already stored in `folder`. */
export function recordBlobFolder(dataFolder: string, folder: string): void {
  updateBlobLocations(dataFolder, { folders: [folder] });
}

/** Validates the shared folder. Never creates it, which would fill the disk beneath an unmounted mount point. */
async function checkShare(folder: string, dataFolder: string): Promise<void> {
  if (!(await isFolder(folder))) throw sharedBlobFolderErrors('missing', { folder });
  if (`${await realpath(folder)}${sep}`.startsWith(`${await realpath(dataFolder)}${sep}`)) {
    throw sharedBlobFolderErrors('in-data-folder', { folder });
  }
}

async function isFolder(path: string): Promise<boolean> {
  try {
    return (await stat(path)).isDirectory();
  } catch (error) {
    if (getErrnoCode(error) === 'ENOENT' || getErrnoCode(error) === 'ENOTDIR') return false;
    throw error;
  }
}

/**
 * Whether two paths are the same folder, in which case a move would delete every file. Uses a probe file, because an
 * export that is mounted twice has different paths and device numbers.
 */
async function isSameFolder({ random }: Deps, one: string, other: string): Promise<boolean> {
  const probe = join('tmp', randomHex(random, 12));
  await writeFile(join(other, probe), '');
  try {
    await stat(join(one, probe));
    return true;
  } catch (error) {
    if (getErrnoCode(error) !== 'ENOENT') throw error;
    return false;
  } finally {
    await rm(join(other, probe), { force: true });
  }
}

async function moveFiles(
  { log, random }: Deps,
  from: string,
  to: string,
  { keepsOriginals }: { keepsOriginals: boolean },
): Promise<void> {
  let files = 0;
  for (const part of [...BlobCommitter.fans(), 'quarantine']) {
    if (!(await isFolder(join(from, part)))) continue;
    const found = await readdir(join(from, part), { withFileTypes: true });
    const paths = found.filter((entry) => entry.isFile()).map(({ name }) => join(from, part, name));
    if (paths.length === 0) continue;
    if (files === 0) log.info({ from, to, keepsOriginals }, 'moving blob files; startup continues afterwards');
    await mkdir(join(to, part), { recursive: true });
    for (const path of paths) await duplicate(path, join(to, 'tmp', randomHex(random, 12)), join(to, part));
    await fsyncPath(join(to, part));
    await fsyncPath(to);
    if (!keepsOriginals) for (const path of paths) await rm(path);
    files += paths.length;
  }
  if (files > 0) log.info({ from, to, files }, 'moved blob files');
}

async function duplicate(path: string, tempPath: string, folder: string): Promise<void> {
  try {
    await link(path, tempPath).catch(async () => {
      await copyFile(path, tempPath);
      await fsyncPath(tempPath);
    });
    await rename(tempPath, join(folder, basename(path)));
  } finally {
    // `rename` leaves both names in place if they are hard links to the same file.
    await rm(tempPath, { force: true });
  }
}

/** Removes an emptied blob folder. Unknown files, and the folders that contain them, are left in place. */
async function removeEmptied(folder: string): Promise<void> {
  for (const part of ['tmp', 'partial', BLOB_MANIFESTS_FOLDER_NAME, STORAGE_CLAIM_FILE])
    await rm(join(folder, part), { recursive: true, force: true });
  for (const part of [...BlobCommitter.fans(), 'quarantine']) await rmdir(join(folder, part)).catch(() => {});
  await rmdir(folder).catch(() => {});
  await fsyncPath(dirname(folder));
}

/** Whether a node keeps its files in the shared folder. A node that leaves the folder removes its part. */
export function hasNodePart(sharedFolder: string, peerId: string): boolean {
  return existsSync(join(sharedFolder, `${NODE_BLOB_SUBFOLDER_PREFIX}${peerId}`));
}

/** Whether `peer` uses the shared folder of `self`. While that folder cannot be read, it is assumed to. */
export function mayShareFolder(sharedFolder: string | null, self: string, peer: string): boolean {
  return sharedFolder !== null && (hasNodePart(sharedFolder, peer) || !hasNodePart(sharedFolder, self));
}
