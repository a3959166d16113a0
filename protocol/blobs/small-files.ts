/**
 * File I/O for small blobs. While the OS serves calls from its cache, a synchronous call is cheaper than using Node's
 * thread pool. Calls therefore run synchronously, in short time slices that yield to the event loop. If they block on
 * the disk, they use the thread pool until the blocking budget has recovered.
 */
import {
  closeSync,
  constants,
  fchmodSync,
  fstatSync,
  lstatSync,
  openSync,
  readSync,
  realpathSync,
  type Stats,
  unlinkSync,
  writeSync,
} from 'node:fs';
import { lstat, open, realpath, unlink } from 'node:fs/promises';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import { READ_ONLY_FILE_MODE, systemDisk } from './disk.js';

/** Flags for opening a file read-only without following a symbolic link or blocking on a pipe. */
export const SAFE_READ_OPEN_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

const SLICE_MS = 5;
/** A synchronous call that takes longer than this counts as blocked on the disk. */
const WAITED_MS = 1;
/** Maximum fraction of time that the main thread may block on the disk. `WAITING_MS_MAX` limits a burst. */
const WAITING_SHARE = 0.1;
const WAITING_MS_MAX = 20;

export class SmallFileIo {
  private sliceMs = 0;
  private turn: Promise<void> | undefined;
  /** The time at which the allowance for blocking the main thread with synchronous I/O will have fully refilled. */
  private budgetRecoveredAtMs = Number.NEGATIVE_INFINITY;
  /** Whether the umask removes read permissions from new files. Detected with the first file. */
  private isMasked: boolean | undefined;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /**
   * Runs a file operation synchronously, or asynchronously if disk waits have recently blocked the main thread for too
   * long.
   */
  async either<T>(runSync: () => T, runAsync: () => Promise<T>): Promise<T> {
    while (this.sliceMs >= SLICE_MS) await this.nextSlice();
    const begun = this.clock.monotonic();
    if ((this.budgetRecoveredAtMs - begun) * WAITING_SHARE > WAITING_MS_MAX) return runAsync();
    try {
      return runSync();
    } finally {
      const tookMs = this.clock.monotonic() - begun;
      this.sliceMs += tookMs;
      if (tookMs > WAITED_MS)
        this.budgetRecoveredAtMs = Math.max(this.budgetRecoveredAtMs, begun) + tookMs / WAITING_SHARE;
    }
  }

  /** Creates a new read-only file without syncing, and removes it on failure. */
  create(path: string, bytes: Uint8Array): Promise<void> {
    return this.either(
      () => this.createDirectly(path, bytes),
      () => systemDisk.create(path, bytes),
    );
  }

  /** Reads up to `length` bytes from the start of a file. */
  read(path: string, length: number): Promise<Uint8Array> {
    const bytes = Buffer.allocUnsafe(length);
    return this.either(
      () => {
        const fd = openSync(path, SAFE_READ_OPEN_FLAGS);
        try {
          return bytes.subarray(0, readSync(fd, bytes, 0, length, 0));
        } finally {
          closeSync(fd);
        }
      },
      async () => {
        const file = await open(path, SAFE_READ_OPEN_FLAGS);
        const { bytesRead } = await file.read(bytes, 0, length, 0).finally(() => file.close());
        return bytes.subarray(0, bytesRead);
      },
    );
  }

  lstat(path: string): Promise<Stats> {
    return this.either(
      () => lstatSync(path),
      () => lstat(path),
    );
  }

  realpath(path: string): Promise<string> {
    return this.either(
      () => realpathSync.native(path),
      () => realpath(path),
    );
  }

  unlink(path: string): Promise<void> {
    return this.either(
      () => unlinkSync(path),
      () => unlink(path),
    );
  }

  private createDirectly(path: string, bytes: Uint8Array): void {
    const fd = openSync(path, 'wx', READ_ONLY_FILE_MODE);
    try {
      try {
        for (let at = 0; at < bytes.length;) at += writeSync(fd, bytes, at, bytes.length - at, at);
        this.isMasked ??= (fstatSync(fd).mode & READ_ONLY_FILE_MODE) !== READ_ONLY_FILE_MODE;
        if (this.isMasked) fchmodSync(fd, READ_ONLY_FILE_MODE);
      } finally {
        closeSync(fd);
      }
    } catch (error) {
      unlinkSync(path);
      throw error;
    }
  }

  private nextSlice(): Promise<void> {
    this.turn ??= yieldToEventLoop().then(() => {
      this.turn = undefined;
      this.sliceMs = 0;
    });
    return this.turn;
  }
}
