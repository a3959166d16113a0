/** The state of a node's storage folders, as commands, pages and metrics report it. */
import type { StorageFolderSet } from './folder-set.js';
import type { StorageFolder } from './storage-folder.js';

export const STORAGE_FOLDER_STATES = [
  'ok',
  'full',
  'waiting',
  'emptying',
  'emptied',
  'scanning',
  'refusing',
  'read-only',
  'missing',
  'unresponsive',
] as const;

const WAITING_REASON =
  'it takes no files until the jobs that started before it was added have ended, because they can read it; `galaxy-node storage add --now` overrides this';

export interface StorageFolderStatus {
  path: string;
  state: (typeof STORAGE_FOLDER_STATES)[number];
  isFirst: boolean;
  /** What is wrong with the disk, or what the folder or its emptying waits for. */
  problem: string | null;
  /** The other data folder to which a read-only folder belongs. */
  otherOwner?: string;
  /** The figures are null while the folder cannot be read. */
  files: number | null;
  bytes: number | null;
  freeBytes: number | null;
  sizeBytes: number | null;
  /** An earlier folder on the same file system, whose free space is therefore the same. */
  sharesDiskWith: string | null;
}

export interface StorageStatus {
  folders: StorageFolderStatus[];
  /** The files of missing folders that have not been fetched again. */
  unavailable: { files: number; bytes: number };
}

export function describeStorageFolder(folder: StorageFolder, folders: StorageFolderSet): StorageFolderStatus {
  const { path, isFirst, isReadable, disk } = folder;
  const content = isReadable ? folders.contentOf(folder) : { files: null, bytes: null };
  const twin = folders.all.find((one) => isReadable && one.isReadable && one.disk?.device === disk?.device);
  const state = getFolderState(folder, content.files);
  const fault = folder.health === 'ok' || state === 'emptied' ? undefined : folder.reason;
  const refusal =
    state === 'refusing' ? [folder.refusal.reason, folder.comparisonProblem].filter(Boolean).join('; ') : undefined;
  const otherOwner = folder.ownership?.otherOwner;
  const delay = state === 'waiting' ? WAITING_REASON : state === 'emptying' ? folder.obstacle : undefined;
  return {
    ...{ path, state, isFirst, problem: fault ?? refusal ?? delay ?? folder.comparisonProblem ?? null },
    ...(otherOwner && { otherOwner }),
    ...content,
    freeBytes: isReadable ? folder.freeBytes : null,
    sizeBytes: isReadable ? (disk?.sizeBytes ?? null) : null,
    sharesDiskWith: twin === undefined || twin === folder ? null : twin.path,
  };
}

function getFolderState(folder: StorageFolder, files: number | null): StorageFolderStatus['state'] {
  if (folder.use === 'emptied') return 'emptied';
  if (folder.health !== 'ok') return folder.health;
  if (!folder.isScanned || (folder.outage !== undefined && folder.awaitsComparison)) return 'scanning';
  if (folder.use === 'waiting') return 'waiting';
  if (folder.use === 'open' && folder.space.room() === 0) return 'full';
  if (folder.use === 'open') return folder.refusal.reason === undefined ? 'ok' : 'refusing';
  return folder.isFirst && files === 0 && folder.surplus.size === 0 ? 'emptied' : 'emptying';
}
