/**
 * Learns from failures whether a storage folder's disk takes files. Free bytes do not tell: the disk may lack inodes,
 * exceed a quota, or be failing. After a failure the folder is avoided, until a pause has passed and a trial succeeds.
 */
import { rm, writeFile } from 'node:fs/promises';
import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { getErrnoCode } from './disk.js';

const REFUSAL_PAUSE_MS = 30_000;
/** For how long a successful trial counts. */
const TRIAL_VALID_MS = 3000;
const TRIAL_BYTES = 4096;

const REFUSAL_CAUSES: Readonly<Record<string, string>> = {
  ENOSPC: 'it has no free blocks or inodes',
  EDQUOT: 'a quota is exceeded',
  EFBIG: 'a file is too large for it',
  EIO: 'it reports errors',
  EROFS: 'it is read-only',
  EACCES: 'permission is denied',
  EPERM: 'permission is denied',
};

/** Returns why a disk refused a write, or undefined for any other error. */
export function findRefusalCause(error: unknown): string | undefined {
  const code = getErrnoCode(isDomainError(error, 'blobs/no-space') ? error.cause : error) ?? '';
  return code in REFUSAL_CAUSES ? `${REFUSAL_CAUSES[code]} (${code})` : undefined;
}

export class WriteRefusal {
  /** Why the disk takes no files. */
  reason: string | undefined;
  private trialDueAt = Number.NEGATIVE_INFINITY;
  private trial: Promise<void> | undefined;

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'>; tempFile(): string; onChange(): void }) {}

  /** Passes on the result of a write to the disk, and notes its failure. */
  watch<T>(write: Promise<T>): Promise<T> {
    return write.catch((error: unknown) => {
      const cause = findRefusalCause(error);
      if (cause !== undefined) this.set(`its disk refuses new files, because ${cause}`, REFUSAL_PAUSE_MS);
      throw error;
    });
  }

  /** Writes a small file, if that is due. Never rejects. */
  async tryWrite(): Promise<void> {
    if (this.deps.clock.monotonic() < this.trialDueAt) return;
    this.trial ??= this.runTrial().finally(() => {
      this.trial = undefined;
    });
    await this.trial;
  }

  private async runTrial(): Promise<void> {
    const file = this.deps.tempFile();
    await this.watch(writeFile(file, new Uint8Array(TRIAL_BYTES))).then(
      () => this.set(undefined, TRIAL_VALID_MS),
      () => {},
    );
    await rm(file, { force: true }).catch(() => {});
  }

  private set(reason: string | undefined, validMs: number): void {
    const isChange = reason !== this.reason;
    this.reason = reason;
    this.trialDueAt = this.deps.clock.monotonic() + validMs;
    if (isChange) this.deps.onChange();
  }
}
