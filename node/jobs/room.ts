/** A full disk is nobody's fault but time's: what was accepted waits for room, and nothing ends in an error for want of it. */
import { type FileHandle, open, readdir, rm, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDomainError } from '../../protocol/runtime/errors.js';

/** `neededBytes`: what has to be free for another try to end well. */
export class RoomLacking extends Error {
  constructor(readonly neededBytes: number) {
    super(`There is no room on the disk of the node: ${neededBytes} bytes have to be free.`);
  }
}

export function isNoRoom(error: unknown): boolean {
  for (let one = error; one instanceof Error; one = one.cause) {
    if (one instanceof RoomLacking) return true;
    if (isDomainError(one) && one.kind === 'no-space') return true;
    if (['ENOSPC', 'EDQUOT'].includes((one as NodeJS.ErrnoException).code ?? '')) return true;
  }
  return false;
}

export const DISK_FULL = 'The disk of the node is full.';

/** Whether a program said that the disk was full: by the words of the system, which programs repeat. */
export function saysDiskFull(stderr: string): boolean {
  return /no space left on device|disk quota exceeded/i.test(stderr);
}

export async function freeBytesAt(folder: string): Promise<number> {
  const { bavail, bsize } = await statfs(folder);
  return bavail * bsize;
}

/**
 * Whether it is worth another try: there is what it needs, or, where nobody could say how much that is (or there seemed
 * to be enough), clearly more than the last time. It would otherwise fill the disk again and again.
 */
export function isMoreRoom(freeBytes: number, thenBytes: number, neededBytes = 0): boolean {
  if (thenBytes < neededBytes) return freeBytes >= neededBytes;
  return freeBytes > thenBytes * 1.1 + 2 ** 20;
}

/** Runs that end for want of room are tried again when there is some: what one of them needs is no room for another. */
export class RoomClaims<T extends { job: string } = { job: string }> {
  private readonly claims = new Map<T, number>();

  constructor(
    private readonly freeBytes: () => Promise<number>,
    /** Whether a job is tried again at this moment, or is about to be. */
    private readonly isUnderWay: (job: string) => boolean,
  ) {}

  /** Remembers what is free now; the function that it gives says whether another try is worth it, and claims the room. */
  async lackedBy(item: T, neededBytes: number): Promise<() => Promise<boolean>> {
    const then = await this.freeBytes();
    return async () => {
      if (!isMoreRoom((await this.freeBytes()) - this.claimedBeside(item), then, neededBytes)) return false;
      this.claims.set(item, neededBytes);
      return true;
    };
  }

  private claimedBeside(item: T): number {
    let bytes = 0;
    for (const [other, needed] of this.claims) {
      if (other === item || !this.isUnderWay(other.job)) this.claims.delete(other);
      else bytes += needed;
    }
    return bytes;
  }
}

export interface DiskSpace {
  freeBytes: number;
  /** The size of the whole disk. */
  diskBytes: number;
}

export interface RoomOptions {
  /** Left free for the rest of the node. */
  minFreeBytes?: number;
  signal: AbortSignal;
  /** The room on the disk that a folder is on; a test may fill it. */
  spaceAt?: (folder: string) => Promise<DiskSpace>;
}

async function diskSpaceAt(folder: string): Promise<DiskSpace> {
  const { bavail, blocks, bsize } = await statfs(folder);
  return { freeBytes: bavail * bsize, diskBytes: blocks * bsize };
}

/** Between two looks at the disk. */
const LOOK_BYTES = 4 * 2 ** 20;

/**
 * Writes what nobody knows the length of, and stops before the disk is full. What does not fit is removed and counted to its
 * end, so that it is tried again only when it fits. Errors: `RoomLacking`, and a plain one when the whole disk is too small.
 */
export async function writeInRoom(content: AsyncIterable<Uint8Array>, target: string, options: RoomOptions) {
  const { minFreeBytes = 0, signal, spaceAt = diskSpaceAt } = options;
  const folder = dirname(target);
  let file: FileHandle | undefined = await open(target, 'w', 0o600);
  const giveUp = async () => {
    await file?.close();
    file = undefined;
    await rm(target, { force: true });
  };
  let bytes = 0;
  let lookAt = LOOK_BYTES;
  try {
    for await (const chunk of content) {
      signal.throwIfAborted();
      bytes += chunk.length;
      if (file !== undefined && bytes >= lookAt) {
        lookAt = bytes + LOOK_BYTES;
        if ((await spaceAt(folder)).freeBytes < minFreeBytes + LOOK_BYTES) await giveUp();
      }
      await file?.writeFile(chunk).catch((error: unknown) => {
        if (!isNoRoom(error)) throw error;
        return giveUp();
      });
    }
    if (file !== undefined) return;
  } finally {
    await file?.close();
  }
  const neededBytes = bytes + LOOK_BYTES + minFreeBytes + (await ownBytes(folder));
  const { diskBytes } = await spaceAt(folder);
  if (neededBytes > diskBytes) {
    throw new Error(
      `Its ${bytes} bytes are more than the disk of this node can take, which has ${diskBytes} in all. Upload a smaller part of it, or use a node with more room.`,
    );
  }
  throw new RoomLacking(neededBytes);
}

/** What the files take that were written there for this run, and go with it; a second name takes no room. */
async function ownBytes(folder: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(folder)) {
    const info = await stat(join(folder, name));
    if (info.isFile() && info.nlink === 1) bytes += info.size;
  }
  return bytes;
}

/** Does what writes `bytes` to the disk; where it can wait, when there is room for them, and again when there was not. */
export type InRoom = <T>(write: () => Promise<T>, bytes?: number) => Promise<T>;

export const atOnce: InRoom = (write) => write();
