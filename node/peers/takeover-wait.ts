/** Holds a user's request to the directory while the standby may be taking over, so that the takeover does not make it fail. */

import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';

/** An automatic takeover takes at most 20 s, and many clients give up after 30 s. */
const TAKEOVER_MS = 25_000;
const RETRY_MS = 500;

export class TakeoverWait {
  private changedAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: { hasStandby(): boolean; stopping(): AbortSignal; clock: Clock }) {}

  /** Called when the registration ends, and when it begins, because a new coordinator still needs a majority of the members. */
  noteChange(): void {
    this.changedAtMs = this.deps.clock.monotonic();
  }

  /** `request` must be idempotent. During a longer outage it is not repeated. */
  async retry<T>(request: () => Promise<T>): Promise<T> {
    const { clock } = this.deps;
    const stopping = this.deps.stopping();
    const startedAtMs = clock.monotonic();
    for (;;) {
      try {
        return await request();
      } catch (error) {
        if (!isDomainError(error, 'directory/away') || !this.deps.hasStandby()) throw error;
        // The pause comes first, because a request can fail just before the registration ends.
        await sleep(clock, RETRY_MS, stopping).catch(() => {});
        if (stopping.aborted || clock.monotonic() - Math.min(startedAtMs, this.changedAtMs) > TAKEOVER_MS) throw error;
      }
    }
  }
}
