/** How long transfers wait for the server of a file source that is unavailable. */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isTransientDownloadFailure } from '../../remote/download.js';
import { isRetryableSourceError } from './source-access.js';

/** The delay before each further attempt of an import or export. */
export const SOURCE_RETRY_DELAYS_MS = [2_000, 5_000, 15_000, 30_000, 60_000, 120_000];
/** Less does not count as progress, or a server that breaks off after a few bytes could hold a job slot for days. */
const PROGRESS_BYTES_MIN = 2 ** 20;

/** Counts the failures of one source for all files of an import, so that a dead server is awaited only once. */
export class SourceOutage {
  private failures = 0;

  constructor(private readonly deps: { clock: Clock; signal: AbortSignal; onWait(cause: unknown): void }) {}

  /** Waits until the next attempt is due, or throws `error` if there is none. */
  async awaitRetry(error: unknown): Promise<void> {
    const { clock, signal, onWait } = this.deps;
    // Buckets are read as URLs are.
    const isTransient = isRetryableSourceError(error) || isTransientDownloadFailure(error);
    const delayMs = isTransient ? SOURCE_RETRY_DELAYS_MS[this.failures++] : undefined;
    if (delayMs === undefined) throw error;
    onWait(error);
    await sleep(clock, delayMs, signal);
  }

  /**
   * Returns the listener for the position in one file, over all its attempts. Progress ends the outage, but bytes that
   * an earlier attempt has already read do not.
   */
  followFile(): (position: number) => void {
    let reached = 0;
    return (position) => {
      if (position < reached + PROGRESS_BYTES_MIN) return;
      reached = position;
      this.end();
    };
  }

  /** Call when a file has arrived. */
  end(): void {
    this.failures = 0;
  }
}
