/**
 * What a folder or an engine has, kept in memory: questions are answered at once from the last listing, and the next one is
 * made aside and put in its place whole. A listing that fails leaves the last one standing, since a network file system
 * that stumbles has lost nothing; only what is not there at all has nothing.
 */

import type { Clock } from '../../../protocol/runtime/clock.js';
import { reasonText } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { orAborted, within } from '../../../protocol/runtime/waiting/deadline.js';

export interface ListingSource<T> {
  /** For messages: a folder, or an engine's images. */
  what: string;
  everyMs: number;
  /** True if the folder need not exist. */
  isOptional?: boolean;
  /** The same text while nothing has changed. Undefined: that cannot be told, and it is read again. */
  stamp(): Promise<string | undefined>;
  read(signal: AbortSignal): Promise<T>;
}

/** A cold CVMFS has to fetch the catalogue of the folder first. */
export const LISTING_MS = 60_000;

export class Listing<T> {
  value: T | undefined;
  /** Why the last look failed, in a sentence. */
  problem: string | undefined;
  private stamp: string | undefined;
  private underWay: Promise<void> | undefined;

  constructor(
    private readonly deps: { clock: Clock; log: Logger },
    readonly source: ListingSource<T>,
  ) {}

  /** Never rejects. A look that is late goes on, and counts when it ends. */
  async look(signal: AbortSignal): Promise<void> {
    // A call to a file system that hangs cannot be taken back, and holds one of few threads: there is never a second one.
    this.underWay ??= this.list(signal).finally(() => {
      this.underWay = undefined;
    });
    const { underWay } = this;
    try {
      await within(this.deps.clock, LISTING_MS, signal, (limit) => orAborted(underWay, limit));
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
    const reason = reasonText(error).trim().split('\n').at(-1)?.slice(0, 500);
    if (this.problem === undefined) {
      this.deps.log.warn(
        { what, reason },
        'programs cannot be listed: see to it, or correct tools.container or tools.conda',
      );
    }
    this.problem = `${what} cannot be listed (${reason}).`;
  }
}
