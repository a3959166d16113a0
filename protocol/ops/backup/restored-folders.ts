/** Spreads a restored node's files over its first folder and the storage folders that the administrator names. */
import type { BlobRef } from '../../blobs/blob.js';
import { measureDisk } from '../../blobs/disk.js';
import { chooseFolder, getWorkSpaceBytes } from '../../blobs/folder-choice.js';
import { prepareStorageRoot, rejectFolderOverlap, resolveStoragePath } from '../../blobs/folder-marker.js';
import { type AddedFolderRecord, getStorageRoot, STORAGE_FOLDERS_MAX } from '../../blobs/location-file.js';
import { storageErrors } from '../../blobs/storage-errors.js';
import type { Random } from '../../runtime/random.js';

/**
 * Prepares the folders, or finds the node's subfolders in those that have survived.
 * @throws `storage/…`
 */
export async function prepareRestoredFolders(
  random: Random,
  { given, own, peerId }: { given: readonly string[]; own: readonly string[]; peerId: string },
): Promise<{ record: AddedFolderRecord; isNew: boolean }[]> {
  if (given.length > STORAGE_FOLDERS_MAX) throw storageErrors('too-many', { max: STORAGE_FOLDERS_MAX });
  const paths: string[] = [];
  for (const folder of given) {
    const path = await resolveStoragePath(folder);
    rejectFolderOverlap(path, [...own, ...paths]);
    paths.push(path);
  }
  const prepared = [];
  for (const path of paths) {
    const { id, isNew } = await prepareStorageRoot(random, path, peerId);
    prepared.push({ record: { id, path, use: 'open' as const }, isNew });
  }
  return prepared;
}

/** Returns a function that picks the folder for each blob, and counts the space that the blob will take. */
export async function createRestoreChooser(first: string, added: readonly AddedFolderRecord[]) {
  const firstDisk = await measureDisk(first);
  const rooms = new Map<number, number>();
  const folders: { root: string; isFirst: boolean; device: number; workBytes: number }[] = [];
  for (const root of [first, ...added.map(getStorageRoot)]) {
    const { device, freeBytes } = await measureDisk(root);
    rooms.set(device, freeBytes);
    const workBytes = device === firstDisk.device ? getWorkSpaceBytes(firstDisk.sizeBytes) : 0;
    folders.push({ root, isFirst: root === first, device, workBytes });
  }
  return ({ size }: BlobRef): string => {
    const candidates = folders.map((one) => ({ ...one, roomBytes: rooms.get(one.device) ?? 0 }));
    const chosen = chooseFolder(candidates, { size });
    if (chosen !== undefined) rooms.set(chosen.device, chosen.roomBytes - size);
    return chosen?.root ?? first;
  };
}
