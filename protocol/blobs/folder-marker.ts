/**
 * Creates, recognises and removes a node's subfolder on an added disk. Its name contains a random id, and it is never
 * created again after `storage add`. A write to an empty mount point or to another disk therefore fails by itself.
 */
import { constants } from 'node:fs';
import { access, mkdir, open, readdir, readFile, realpath, rm, rmdir, stat } from 'node:fs/promises';
import { dirname, join, sep } from 'node:path';
import { z } from 'zod';
import { describeError, isDomainError } from '../runtime/errors.js';
import { fsyncPath } from '../runtime/folders.js';
import { type Random, randomHex } from '../runtime/random.js';
import { BlobCommitter } from './blob-committer.js';
import { type DiskMeasurement, type DiskOperations, getErrnoCode, measureDisk } from './disk.js';
import { getStorageRoot, STORAGE_SUBFOLDER_PREFIX, storageFolderIdSchema } from './location-file.js';
import { STORAGE_CLAIM_FILE } from './ownership/storage-claim.js';
import { storageErrors } from './storage-errors.js';

const MARKER_FILE = 'storage-folder.json';
/** A job names its staging folder with this prefix, the name of its run, a dash and a hash. */
const STAGING_FOLDER_PREFIX = 'galaxy-inputs-';
const markerSchema = z.object({ id: storageFolderIdSchema, peerId: z.string() });
/** Errors that describe this process, and say nothing about the disk. */
const PROCESS_ERROR_CODES = ['EMFILE', 'ENFILE', 'ENOMEM'];

export type FolderMarker = z.output<typeof markerSchema>;

export type FolderProbe =
  | { health: 'ok' | 'read-only'; disk: DiskMeasurement }
  | { health: 'missing' | 'unresponsive'; reason: string; mountPoint?: string | undefined };

/**
 * Checks the marker and the owner, and measures the disk. Returns undefined if that was impossible for a reason other
 * than the disk. A node's part of a shared folder has no marker.
 */
export async function probeStorageRoot(
  disk: Pick<DiskOperations, 'measure'>,
  root: string,
  expected: FolderMarker | undefined,
  isOwn: () => Promise<boolean>,
): Promise<FolderProbe | undefined> {
  try {
    const measured = await (disk.measure ?? measureDisk)(root);
    const isWritable = await access(root, constants.W_OK).then(
      () => true,
      () => false,
    );
    // The marker is read afterwards, so that an unmount during the probe is not mistaken for a read-only disk.
    const marker = expected && (await readMarker(root));
    if (marker?.id !== expected?.id || marker?.peerId !== expected?.peerId)
      return { health: 'missing', reason: `its marker file ${MARKER_FILE} is damaged or belongs to another node` };
    return { health: (await isOwn()) && isWritable ? 'ok' : 'read-only', disk: measured };
  } catch (error) {
    const code = getErrnoCode(error) ?? describeError(error);
    if (PROCESS_ERROR_CODES.includes(code)) return undefined;
    if (code !== 'ENOENT') return { health: 'missing', reason: `its disk cannot be read (${code})` };
    const mountPoint = await findEmptyParent(dirname(root));
    return { health: 'missing', reason: 'its disk is not mounted there', mountPoint };
  }
}

/** Returns the nearest existing parent of a path, if that is empty. */
async function findEmptyParent(path: string): Promise<string | undefined> {
  const parent = dirname(path);
  const names = await readdir(parent).catch(() => undefined);
  if (names === undefined && parent !== path) return findEmptyParent(parent);
  return names?.length === 0 ? parent : undefined;
}

/**
 * Returns the real path of a folder that is to be added. Never creates it, which would fill the disk beneath an
 * unmounted mount point.
 * @throws `storage/not-a-folder`
 */
export async function resolveStoragePath(folder: string): Promise<string> {
  const real = await realpath(folder).catch(() => undefined);
  if (real === undefined || !(await stat(real)).isDirectory()) throw storageErrors('not-a-folder', { folder });
  return real;
}

/** @throws `storage/overlaps` */
export function rejectFolderOverlap(folder: string, others: readonly string[]): void {
  const withSlash = (path: string) => join(path, sep);
  for (const other of others) {
    const [one, two] = [withSlash(folder), withSlash(other)];
    if (one.startsWith(two) || two.startsWith(one)) throw storageErrors('overlaps', { folder, other });
  }
}

/**
 * Returns the id of the node's subfolder in `folder`, which is created unless it exists.
 * @throws `storage/not-dedicated`, `storage/unwritable`
 */
export async function prepareStorageRoot(
  random: Random,
  folder: string,
  peerId: string,
): Promise<{ id: string; isNew: boolean }> {
  try {
    const names = (await readdir(folder)).filter((name) => name !== 'lost+found' && !name.startsWith('.')).sort();
    for (const name of names.filter((one) => one.startsWith(STORAGE_SUBFOLDER_PREFIX))) {
      const marker = await readMarker(join(folder, name)).catch(() => undefined);
      if (marker?.peerId === peerId && name === `${STORAGE_SUBFOLDER_PREFIX}${marker.id}`)
        return { id: marker.id, isNew: false };
    }
    const example = names.find((name) => !name.startsWith(STORAGE_SUBFOLDER_PREFIX));
    if (example !== undefined) throw storageErrors('not-dedicated', { folder, example });
    const id = randomHex(random, 8);
    const root = getStorageRoot({ id, path: folder });
    await mkdir(root, { mode: 0o700 });
    await createBlobSubfolders(root);
    const file = await open(join(root, MARKER_FILE), 'wx', 0o600);
    await file
      .writeFile(`${JSON.stringify({ id, peerId })}\n`)
      .then(() => file.sync())
      .finally(() => file.close());
    await fsyncPath(root);
    await fsyncPath(folder);
    return { id, isNew: true };
  } catch (cause) {
    if (isDomainError(cause)) throw cause;
    throw storageErrors('unwritable', { folder, reason: describeError(cause) }, { cause });
  }
}

/** Creates the missing subfolders of an existing `root`. */
export async function createBlobSubfolders(root: string): Promise<void> {
  const existing = new Set(await readdir(root));
  const missing = ['tmp', 'partial', 'quarantine', ...BlobCommitter.fans()].filter((name) => !existing.has(name));
  for (const name of missing) await mkdir(join(root, name));
  if (missing.length > 0) await fsyncPath(root);
}

/**
 * Deletes the folders of hard links through which isolated jobs read many inputs, except those of existing runs.
 * Returns whether none is left.
 */
export async function removeStagingFolders(root: string, listRunNames = (): readonly string[] => []): Promise<boolean> {
  const names = (await readdir(root)).filter((name) => name.startsWith(STAGING_FOLDER_PREFIX));
  const runs = new Set(names.length > 0 ? listRunNames() : []);
  const unused = names.filter((name) => !runs.has(name.slice(STAGING_FOLDER_PREFIX.length, name.lastIndexOf('-'))));
  for (const name of unused) await rm(join(root, name), { recursive: true, force: true });
  return unused.length === names.length;
}

/** Removes an emptied subfolder. Fails at the first unknown file, and then leaves the marker. */
export async function removeStorageRoot(root: string): Promise<void> {
  await removeStagingFolders(root);
  for (const name of ['tmp', 'partial']) await rm(join(root, name), { recursive: true, force: true });
  for (const name of ['quarantine', ...BlobCommitter.fans()]) await rmdir(join(root, name));
  for (const name of [STORAGE_CLAIM_FILE, MARKER_FILE]) await rm(join(root, name), { force: true });
  await rmdir(root);
}

async function readMarker(root: string): Promise<FolderMarker | undefined> {
  const text = await readFile(join(root, MARKER_FILE), 'utf8');
  try {
    return markerSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
