/**
 * A file that sets disk space aside, so that a program can start and free space on a disk that is completely full.
 * Locking the data folder and opening the store both write. Its content is random, because some file systems compress.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, rmSync, statfsSync } from 'node:fs';
import { open, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { describeError } from './errors.js';
import type { Logger } from './logging/logger.js';

export const DISK_RESERVE_FILE = 'reserve';

const MIB = 2 ** 20;
const RESERVE_MIB_MAX = 16;
/** A smaller reserve would not let the store reopen. */
const RESERVE_MIB_MIN = 5;
const FREE_SHARE = 1 / 8;
const FREE_MIB_MIN = 20;
const RELEASE_BELOW_BYTES = 8 * MIB;

export interface DiskReserveDeps {
  log: Logger;
  measureFreeBytes: (folder: string) => number;
}

export function measureFreeBytes(folder: string): number {
  const { bavail, bsize } = statfsSync(folder);
  return bavail * bsize;
}

export class DiskReserve {
  private readonly path: string;
  private filling: Promise<void> | undefined;

  constructor(
    private readonly deps: DiskReserveDeps,
    private readonly folder: string,
  ) {
    this.path = join(folder, DISK_RESERVE_FILE);
  }

  /** Gives the space back if the disk is nearly full. Returns whether it did. */
  releaseIfFull(): boolean {
    if (!existsSync(this.path) || this.deps.measureFreeBytes(this.folder) >= RELEASE_BELOW_BYTES) return false;
    rmSync(this.path, { force: true });
    this.deps.log.warn({}, 'the disk is full, so its reserve was released; run `galaxy-node storage reclaim`');
    return true;
  }

  /** Creates the reserve if it is missing and the disk has space to spare. Never rejects. */
  refill(): Promise<void> {
    this.filling ??= this.write()
      .catch((error: unknown) => this.deps.log.warn({ reason: describeError(error) }, 'failed to reserve disk space'))
      .finally(() => {
        this.filling = undefined;
      });
    return this.filling;
  }

  async stop(): Promise<void> {
    await this.filling;
  }

  private async write(): Promise<void> {
    if (existsSync(this.path)) return;
    const temporary = `${this.path}.tmp`;
    await rm(temporary, { force: true });
    const freeMib = this.deps.measureFreeBytes(this.folder) / MIB;
    if (freeMib < FREE_MIB_MIN) return;
    const sizeMib = Math.min(RESERVE_MIB_MAX, Math.max(RESERVE_MIB_MIN, Math.floor(freeMib * FREE_SHARE)));
    const file = await open(temporary, 'wx', 0o600);
    try {
      for (let left = sizeMib; left > 0; left--) await file.appendFile(randomBytes(MIB));
      await rename(temporary, this.path);
    } finally {
      await file.close();
      await rm(temporary, { force: true });
    }
  }
}
