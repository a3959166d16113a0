/** Disk space handling. When the disk is full, accepted jobs wait for space instead of failing. */
import { type FileHandle, open, readdir, rm, stat, statfs } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { isDomainError } from '../../protocol/runtime/errors.js';

/** Thrown when the disk is too full. `neededBytes` is the free space required for a retry to succeed. */
export class InsufficientSpaceError extends Error {
  constructor(readonly neededBytes: number) {
    super(`The node does not have enough disk space: ${neededBytes} bytes must be free.`);
  }
}

export function isOutOfSpaceError(error: unknown): boolean {
  for (let one = error; one instanceof Error; one = one.cause) {
    if (one instanceof InsufficientSpaceError) return true;
    if (isDomainError(one) && one.kind === 'no-space') return true;
    if (['ENOSPC', 'EDQUOT'].includes((one as NodeJS.ErrnoException).code ?? '')) return true;
  }
  return false;
}

export const DISK_FULL_MESSAGE = 'The disk of the node is full.';

/** Whether a program's stderr contains the operating system's message for a full disk or an exceeded quota. */
export function hasDiskFullMessage(stderr: string): boolean {
  return /no space left on device|disk quota exceeded/i.test(stderr);
}

export async function getFreeDiskBytes(folder: string): Promise<number> {
  const { bavail, bsize } = await statfs(folder);
  return bavail * bsize;
}

/**
 * Whether enough disk space has been freed to retry: `neededBytes` or, if that is unknown or proved too low, clearly
 * more than at the last failure. This prevents a job from filling the disk repeatedly.
 */
export function hasSpaceForRetry(freeBytes: number, previousFreeBytes: number, neededBytes = 0): boolean {
  if (previousFreeBytes < neededBytes) return freeBytes >= neededBytes;
  return freeBytes > previousFreeBytes * 1.1 + 2 ** 20;
}

/**
 * Reserves disk space for runs that are retried after a full disk, so that two retries do not rely on the same space.
 */
export class DiskSpaceReservations<T extends { job: string } = { job: string }> {
  private readonly claims = new Map<T, number>();

  constructor(
    private readonly freeBytes: (item: T) => Promise<number>,
    /** Whether the job is being retried, or is about to be. */
    private readonly isInProgress: (job: string) => boolean,
  ) {}

  /**
   * Records the free space after a job ran out of disk space. The returned function checks whether there is now enough
   * to retry the job and, if so, reserves it.
   */
  async lackedBy(item: T, neededBytes: number): Promise<() => Promise<boolean>> {
    const then = await this.freeBytes(item);
    return async () => {
      if (!hasSpaceForRetry((await this.freeBytes(item)) - this.reservedByOthers(item), then, neededBytes))
        return false;
      this.claims.set(item, neededBytes);
      return true;
    };
  }

  private reservedByOthers(item: T): number {
    let bytes = 0;
    for (const [other, needed] of this.claims) {
      if (other === item || !this.isInProgress(other.job)) this.claims.delete(other);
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

export interface DiskSpaceCheckOptions {
  /** Disk space to leave free for the rest of the node. */
  minFreeBytes?: number;
  signal: AbortSignal;
  /** Returns the free and total space of the folder's disk. Tests override it to simulate a full disk. */
  spaceAt?: (folder: string) => Promise<DiskSpace>;
}

async function diskSpaceAt(folder: string): Promise<DiskSpace> {
  const { bavail, blocks, bsize } = await statfs(folder);
  return { freeBytes: bavail * bsize, diskBytes: blocks * bsize };
}

/** Number of bytes written between checks of the free disk space. */
const CHECK_INTERVAL_BYTES = 4 * 2 ** 20;

/**
 * Writes a stream of unknown length to a file, stopping before the disk is full. If the stream does not fit, removes
 * the file and measures the rest of the stream, so that a retry can wait for enough space.
 * @throws `InsufficientSpaceError`, or a plain `Error` if the whole disk is too small
 */
export async function writeWithSpaceCheck(
  content: AsyncIterable<Uint8Array>,
  target: string,
  options: DiskSpaceCheckOptions,
) {
  const { minFreeBytes = 0, signal, spaceAt = diskSpaceAt } = options;
  const folder = dirname(target);
  let file: FileHandle | undefined = await open(target, 'w', 0o600);
  const giveUp = async () => {
    await file?.close();
    file = undefined;
    await rm(target, { force: true });
  };
  let bytes = 0;
  let nextCheckAt = CHECK_INTERVAL_BYTES;
  try {
    for await (const chunk of content) {
      signal.throwIfAborted();
      bytes += chunk.length;
      if (file !== undefined && bytes >= nextCheckAt) {
        nextCheckAt = bytes + CHECK_INTERVAL_BYTES;
        if ((await spaceAt(folder)).freeBytes < minFreeBytes + CHECK_INTERVAL_BYTES) await giveUp();
      }
      await file?.writeFile(chunk).catch((error: unknown) => {
        if (!isOutOfSpaceError(error)) throw error;
        return giveUp();
      });
    }
    if (file !== undefined) return;
  } finally {
    await file?.close();
  }
  const neededBytes = bytes + CHECK_INTERVAL_BYTES + minFreeBytes + (await ownBytes(folder));
  const { diskBytes } = await spaceAt(folder);
  if (neededBytes > diskBytes) {
    throw new Error(
      `The file (${bytes} bytes) is too large for this node's disk (${diskBytes} bytes in total). Upload a smaller file, or use a node with more disk space.`,
    );
  }
  throw new InsufficientSpaceError(neededBytes);
}

/** Returns the size of the files that the run wrote to the folder. Hard links use no extra space and are excluded. */
async function ownBytes(folder: string): Promise<number> {
  let bytes = 0;
  for (const name of await readdir(folder)) {
    const info = await stat(join(folder, name));
    if (info.isFile() && info.nlink === 1) bytes += info.size;
  }
  return bytes;
}

/** Runs a write of `bytes` to disk. An implementation may wait for free space first, and retry if the disk fills up. */
export type DiskSpaceGuard = <T>(write: () => Promise<T>, bytes?: number) => Promise<T>;

export const noopDiskSpaceGuard: DiskSpaceGuard = (write) => write();
