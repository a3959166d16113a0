/**
 * The file in the data folder that records where a node's blobs are: its subfolders of shared folders
 * (shared-folder.ts), and its added storage folders (storage-folders.ts).
 */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { z } from 'zod';
import { writeDurably } from '../runtime/data-folder.js';
import { defineErrors } from '../runtime/errors.js';
import { getErrnoCode } from './disk.js';

export const sharedBlobFolderErrors = defineErrors('shared-folder', {
  missing: {
    kind: 'unavailable',
    say: 'The shared folder {folder} does not exist or is not a folder.',
    mend: 'Mount its file system, create the folder, or correct storage.sharedFolder.',
  },
  'files-away': {
    kind: 'unavailable',
    say: "The folder {folder}, which holds this node's files, does not exist.",
    mend: 'Mount its file system. If the files are permanently lost, create an empty folder there; files that other nodes hold will be fetched again.',
  },
  'in-data-folder': {
    kind: 'bad-request',
    say: "The shared folder {folder} is inside this node's data folder.",
    mend: 'Set storage.sharedFolder to a folder outside the data folder.',
  },
  'bad-note': {
    kind: 'corrupt',
    say: "Cannot read {file}, which records where this node's files are stored.",
    mend: "Set storage.sharedFolder to the shared folder that holds this node's files, then delete the unreadable file.",
  },
  unusable: {
    kind: 'unavailable',
    say: "Cannot store this node's files in {folder}: {reason}.",
    mend: "No data was lost. Make sure that the folder has free space and is writable by the node's system user, then start the node again.",
  },
});

export const LOCATION_FILE = 'shared-folder.json';
/** Maximum number of added folders. An isolated job may need 32 mounts in each. */
export const STORAGE_FOLDERS_MAX = 32;
export const STORAGE_SUBFOLDER_PREFIX = 'blobs-';
/**
 * Listed among the shared folders while the node has added folders. Releases up to 0.3.0 refuse to start or back up
 * while a listed folder is missing, and print its path. This one can never be created.
 */
const DOWNGRADE_GUARD = '/dev/null/(to use this version, first run `galaxy-node storage remove` with the newer one)';

export const storageFolderIdSchema = z.string().regex(/^[0-9a-f]{16}$/);

const addedFolderSchema = z.object({
  id: storageFolderIdSchema,
  /** The folder that the administrator named. The files are in its subfolder for `id`. */
  path: z.string().min(1),
  /** A folder is `waiting` while jobs that started before it was added could read it. */
  use: z.enum(['waiting', 'open', 'emptying', 'emptied']),
});

const locationSchema = z.object({
  folders: z.array(z.string().min(1)).max(100),
  added: z.array(addedFolderSchema).max(STORAGE_FOLDERS_MAX).optional(),
  isFirstEmptying: z.boolean().optional(),
});

export interface StorageFolderOwner {
  dataFolder: string;
  peerId: string;
}

export type AddedFolderRecord = z.output<typeof addedFolderSchema>;
export type BlobLocations = z.output<typeof locationSchema>;

/** @throws `shared-folder/bad-note` */
export function readBlobLocations(dataFolder: string): BlobLocations {
  const file = join(dataFolder, LOCATION_FILE);
  try {
    const found = locationSchema.parse(JSON.parse(readFileSync(file, 'utf8')));
    return { ...found, folders: found.folders.filter((folder) => folder !== DOWNGRADE_GUARD) };
  } catch (cause) {
    if (getErrnoCode(cause) === 'ENOENT') return { folders: [] };
    throw sharedBlobFolderErrors('bad-note', { file }, { cause });
  }
}

export function updateBlobLocations(dataFolder: string, change: Partial<BlobLocations>): void {
  const next = { ...readBlobLocations(dataFolder), ...change };
  const { folders } = next;
  const saved = next.added?.length ? { ...next, folders: [DOWNGRADE_GUARD, ...folders] } : { folders };
  writeDurably(dataFolder, LOCATION_FILE, `${JSON.stringify(saved)}\n`);
}

/** @throws `shared-folder/bad-note` */
export function listAddedFolders(dataFolder: string): AddedFolderRecord[] {
  return readBlobLocations(dataFolder).added ?? [];
}

/** Returns the subfolder that holds the files of an added folder. */
export function getStorageRoot({ id, path }: Pick<AddedFolderRecord, 'id' | 'path'>): string {
  return join(path, `${STORAGE_SUBFOLDER_PREFIX}${id}`);
}
