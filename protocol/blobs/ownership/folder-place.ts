/** Identifies a data folder on this machine, and looks for the one that a claim names. */
import { readdir, realpath, stat } from 'node:fs/promises';
import { hostname } from 'node:os';
import { dirname, join } from 'node:path';
import { DataFolder } from '../../runtime/data-folder.js';
import { isDomainError } from '../../runtime/errors.js';
import { getErrnoCode } from '../disk.js';
import { type FolderPlace, isSameMachine } from './storage-claim.js';

const NEIGHBOURS_MAX = 1000;

export async function readFolderPlace(dataFolder: string): Promise<FolderPlace> {
  const path = await realpath(dataFolder);
  return { path, inode: await readInode(path), host: hostname(), rootInode: await readInode('/') };
}

/** Omits the device number, which may change at each boot. */
async function readInode(path: string): Promise<string> {
  const { ino, birthtimeNs } = await stat(path, { bigint: true });
  return `${ino}:${birthtimeNs}`;
}

/** Whether a data folder other than `own` is at `path`. A path that cannot be examined counts as one. */
export async function hasOtherDataFolder(path: string, own: string): Promise<boolean> {
  try {
    await stat(join(path, 'folder.json'));
    const [found, self] = await Promise.all([stat(path, { bigint: true }), stat(own, { bigint: true })]);
    return found.dev !== self.dev || found.ino !== self.ino;
  } catch (error) {
    return !['ENOENT', 'ENOTDIR'].includes(getErrnoCode(error) ?? '');
  }
}

/** Whether the owner is still at its path, and is not this data folder. */
export async function isOwnerInPlace(owner: FolderPlace, self: FolderPlace): Promise<boolean> {
  if (!(await hasOtherDataFolder(owner.path, self.path))) return false;
  if (owner.inode !== self.inode) return true;
  // Either this is a clone of the owner's file system, or it is the renamed owner and a copy has taken its path.
  return (await readInode(owner.path).catch(() => undefined)) === owner.inode;
}

/** Whether the owner has only been renamed within its parent folder, while this copy is at a third path. */
export async function isOwnerRenamed(owner: FolderPlace, self: FolderPlace): Promise<boolean> {
  if (owner.inode === self.inode || owner.path === self.path || !isSameMachine(owner, self)) return false;
  const parent = dirname(owner.path);
  for (const name of (await readdir(parent).catch(() => [])).slice(0, NEIGHBOURS_MAX)) {
    const path = join(parent, name);
    if ((await readInode(path).catch(() => undefined)) === owner.inode) return hasOtherDataFolder(path, self.path);
  }
  return false;
}

/** Whether a process of this machine has locked the owner. That also shows one of an earlier release, which renews no claim. */
export async function isOwnerRunningHere(owner: FolderPlace, own: string): Promise<boolean> {
  try {
    return (await hasOtherDataFolder(owner.path, own)) && DataFolder.running(owner.path) !== undefined;
  } catch (error) {
    if (isDomainError(error, 'folder/no-permission')) return false;
    throw error;
  }
}
