/**
 * Retries a user's directory request while the standby may be taking over, so that the takeover does not make it fail.
 */

import { type Clock, sleep } from '../../protocol/runtime/clock.js';
import { isDomainError } from '../../protocol/runtime/errors.js';

/**
 * How long directory requests are retried. An automatic takeover takes at most 20 s, and many clients time out after 30
 * s.
 */
const TAKEOVER_MS = 25_000;
const RETRY_MS = 500;

export class CoordinatorFailoverRequestRetrier {
  private changedAtMs = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: { hasStandby(): boolean; stopping(): AbortSignal; clock: Clock }) {}

  /**
   * Starts the retry window. Called when the registration is lost, and when it returns, because a new coordinator still
   * needs a majority of members.
   */
  noteChange(): void {
    this.changedAtMs = this.deps.clock.monotonic();
  }

  /**
   * Runs an idempotent directory request, retrying it while a standby may be taking over, but not during a longer
   * outage.
   */
  async retry<T>(request: () => Promise<T>): Promise<T> {
    const { clock } = this.deps;
    const stopping = this.deps.stopping();
    const startedAtMs = clock.monotonic();
    for (;;) {
      try {
        return await request();
      } catch (error) {
        if (!isDomainError(error, 'directory/away') || !this.deps.hasStandby()) throw error;
        // Sleep before checking whether the retry period is over. The period starts when this node loses its
        // registration with the coordinator, and a request can fail just before that.
        await sleep(clock, RETRY_MS, stopping).catch(() => {});
        if (stopping.aborted || clock.monotonic() - Math.min(startedAtMs, this.changedAtMs) > TAKEOVER_MS) throw error;
      }
    }
  }
}
