/**
 * The file calls of small blobs. Handing a call to Node's threads costs the main thread more than the call itself does, as long
 * as the system answers from memory. So they are made directly, in slices between which everything else runs. When the disk
 * keeps them waiting, they go through the threads until that time is made up for.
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
import { type Clock, nextTurn } from '../runtime/clock.js';
import { READ_ONLY, systemDisk } from './disk.js';

/** A link that has taken the file's place is not followed, and a pipe is not waited for. */
export const PLAINLY = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;

const SLICE_MS = 5;
/** A call that takes longer has waited for the disk. */
const WAITED_MS = 1;
/** The main thread may wait for the disk for this share of its time, and so long in a row. */
const WAITING_SHARE = 0.1;
const WAITING_MS_MAX = 20;

export class SmallFiles {
  private sliceMs = 0;
  private turn: Promise<void> | undefined;
  /** When all waiting so far is made up for. */
  private evenAtMs = Number.NEGATIVE_INFINITY;
  /** Whether the umask takes bits from new files; the first one tells. */
  private isMasked: boolean | undefined;

  constructor(private readonly clock: Pick<Clock, 'monotonic'>) {}

  /** Makes one of two calls that do the same. */
  async either<T>(directly: () => T, inThread: () => Promise<T>): Promise<T> {
    while (this.sliceMs >= SLICE_MS) await this.nextSlice();
    const begun = this.clock.monotonic();
    if ((this.evenAtMs - begun) * WAITING_SHARE > WAITING_MS_MAX) return inThread();
    try {
      return directly();
    } finally {
      const tookMs = this.clock.monotonic() - begun;
      this.sliceMs += tookMs;
      if (tookMs > WAITED_MS) this.evenAtMs = Math.max(this.evenAtMs, begun) + tookMs / WAITING_SHARE;
    }
  }

  /** As `Disk.create`. */
  create(path: string, bytes: Uint8Array): Promise<void> {
    return this.either(
      () => this.createDirectly(path, bytes),
      () => systemDisk.create(path, bytes),
    );
  }

  /** The file's first bytes, so many at most. */
  read(path: string, length: number): Promise<Uint8Array> {
    const bytes = Buffer.allocUnsafe(length);
    return this.either(
      () => {
        const fd = openSync(path, PLAINLY);
        try {
          return bytes.subarray(0, readSync(fd, bytes, 0, length, 0));
        } finally {
          closeSync(fd);
        }
      },
      async () => {
        const file = await open(path, PLAINLY);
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
    const fd = openSync(path, 'wx', READ_ONLY);
    try {
      try {
        for (let at = 0; at < bytes.length; ) at += writeSync(fd, bytes, at, bytes.length - at, at);
        this.isMasked ??= (fstatSync(fd).mode & READ_ONLY) !== READ_ONLY;
        if (this.isMasked) fchmodSync(fd, READ_ONLY);
      } finally {
        closeSync(fd);
      }
    } catch (error) {
      unlinkSync(path);
      throw error;
    }
  }

  private nextSlice(): Promise<void> {
    this.turn ??= nextTurn().then(() => {
      this.turn = undefined;
      this.sliceMs = 0;
    });
    return this.turn;
  }
}
