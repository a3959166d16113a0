/**
 * A cached listing of a folder or of a container engine's images, replaced atomically on refresh. A failed refresh
 * retains the previous listing, since network file systems fail transiently. Only a missing source clears it.
 */

import type { Clock } from '../../../protocol/runtime/clock.js';
import { getErrorMessage } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';

export interface ImageOrCondaEnvListingSource<T> {
  /** Description of the source for messages: a folder path, or an engine's images. */
  what: string;
  everyMs: number;
  /** True if the folder need not exist. */
  isOptional?: boolean;
  /**
   * Returns a value that changes whenever the listed folder or set of images does. Undefined if that cannot be
   * determined, which forces a new listing.
   */
  stamp(): Promise<string | undefined>;
  read(signal: AbortSignal): Promise<T>;
}

/** Timeout for one listing. It is long, because a cold CVMFS must first download the folder's catalogue. */
export const IMAGE_OR_CONDA_LISTING_TIMEOUT_MS = 60_000;

export class CachedImageOrCondaEnvListing<T> {
  value: T | undefined;
  /** The error message of the last refresh, if it failed. */
  problem: string | undefined;
  private stamp: string | undefined;
  private inProgress: Promise<void> | undefined;

  constructor(
    private readonly deps: { clock: Clock; log: Logger },
    readonly source: ImageOrCondaEnvListingSource<T>,
  ) {}

  /**
   * Refreshes the listing; never rejects. A refresh that times out continues, and its result is used when it finishes.
   */
  async look(signal: AbortSignal): Promise<void> {
    // Allow one listing at a time: a hung file system call cannot be cancelled and occupies a thread pool slot.
    this.inProgress ??= this.list(signal).finally(() => {
      this.inProgress = undefined;
    });
    const { inProgress } = this;
    try {
      await runWithTimeout(this.deps.clock, IMAGE_OR_CONDA_LISTING_TIMEOUT_MS, signal, (limit) =>
        raceWithAbortSignal(inProgress, limit),
      );
    } catch (error) {
      if (!signal.aborted) this.failed(error);
    }
  }

  private async list(signal: AbortSignal): Promise<void> {
    try {
      const stamp = await this.source.stamp();
      if (stamp === undefined || stamp !== this.stamp) this.value = await this.source.read(signal);
      this.stamp = stamp;
      this.problem = undefined;
    } catch (error) {
      if (signal.aborted) return;
      this.stamp = undefined;
      const isAbsent = error instanceof Error && 'code' in error && error.code === 'ENOENT';
      if (isAbsent) this.value = undefined;
      if (!isAbsent || !this.source.isOptional) this.failed(error);
    }
  }

  private failed(error: unknown): void {
    const { what } = this.source;
    const reason = getErrorMessage(error).trim().split('\n').at(-1)?.slice(0, 500);
    if (this.problem === undefined) {
      this.deps.log.warn(
        { what, reason },
        'failed to list container images or conda environments; check tools.container and tools.conda',
      );
    }
    this.problem = `${what} cannot be listed (${reason}).`;
  }
}
