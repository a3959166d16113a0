/** Decides which storage folder gets a file. No I/O. */
import { SMALL_BLOB_BYTES_MAX } from './blob-index.js';

const WORK_SHARE = 0.2;
const WORK_BYTES_MAX = 500e9;

export interface FolderCandidate {
  isFirst: boolean;
  /** Free space above `minFreeBytes` and reservations. */
  roomBytes: number;
  /** The part of `roomBytes` that is used only when no other folder has space. */
  workBytes: number;
  device: number | undefined;
}

export interface FileToPlace {
  size: number;
  /** The file system that has the file already, where a rename stores it without a copy. */
  device?: number | undefined;
}

/** Returns the space to leave on the first folder's disk, where uploads arrive and jobs run. */
export function getWorkSpaceBytes(diskBytes: number): number {
  return Math.min(WORK_BYTES_MAX, Math.floor(diskBytes * WORK_SHARE));
}

/** Returns the folder for a file, or undefined if none has space. */
export function chooseFolder<T extends FolderCandidate>(all: readonly T[], { size, device }: FileToPlace) {
  const spare = ({ roomBytes, workBytes }: T) => roomBytes - workBytes;
  const isNear = (one: T) => device !== undefined && one.device === device;
  const fitting = all.filter((one) => one.roomBytes >= Math.max(1, isNear(one) ? 0 : size));
  // Only the first folder defers the fsync of small files.
  const preferred = fitting.find((one) => spare(one) > 0 && (size <= SMALL_BLOB_BYTES_MAX ? one.isFirst : isNear(one)));
  return preferred ?? fitting.sort((a, b) => spare(b) - spare(a))[0];
}

/** Adds up free space, counting each file system once. */
export function sumRoomBytes(all: readonly Pick<FolderCandidate, 'roomBytes' | 'device'>[]): number {
  const rooms = new Map<number | undefined, number>();
  for (const { device, roomBytes } of all) rooms.set(device, Math.min(roomBytes, rooms.get(device) ?? roomBytes));
  return [...rooms.values()].reduce((sum, bytes) => sum + bytes, 0);
}
