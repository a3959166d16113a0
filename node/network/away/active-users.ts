/**
 * Tracks active users: those with a request in progress or in the last minute. An open page polls every few seconds,
 * and a script polls at least while it waits for a job.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';

const ACTIVE_WINDOW_MS = 60_000;
/** The window in which the node counts as busy after a request starts. The requests of one click fall within it. */
const BUSY_WINDOW_MS = 1000;

export class ActiveUserTracker {
  /** The monotonic time of each account's last request, ordered from oldest to newest. */
  private readonly lastRequestAt = new Map<string, number>();
  /** Number of requests in progress for each account. The HTTP server limits the total. */
  private readonly inProgress = new Map<string, number>();

  private lastStartedAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: { clock: Pick<Clock, 'monotonic'> }) {}

  /** Records that the account has just made a request. */
  asked(account: string): void {
    this.lastRequestAt.delete(account);
    this.lastRequestAt.set(account, this.deps.clock.monotonic());
    this.pruneInactive();
  }

  /** Records the start of a request. Call the returned function once, when the request finishes. */
  begin(account: string): () => void {
    this.lastStartedAt = this.deps.clock.monotonic();
    this.inProgress.set(account, (this.inProgress.get(account) ?? 0) + 1);
    return () => {
      const left = (this.inProgress.get(account) ?? 1) - 1;
      if (left > 0) this.inProgress.set(account, left);
      else this.inProgress.delete(account);
      this.asked(account);
    };
  }

  /**
   * Whether any request started in the last second. Only starts count, because downloads and event streams last for
   * hours.
   */
  isAskedNow(): boolean {
    return this.deps.clock.monotonic() - this.lastStartedAt < BUSY_WINDOW_MS;
  }

  /** Whether the account has a request in progress. */
  isAsking(account: string): boolean {
    return this.inProgress.has(account);
  }

  /** Returns the active accounts: first those with a request in progress, then the most recently active. */
  accounts(): string[] {
    this.pruneInactive();
    return [...new Set([...this.inProgress.keys(), ...[...this.lastRequestAt.keys()].reverse()])];
  }

  private pruneInactive(): void {
    const since = this.deps.clock.monotonic() - ACTIVE_WINDOW_MS;
    for (const [account, at] of this.lastRequestAt) {
      if (at >= since) return;
      this.lastRequestAt.delete(account);
    }
  }
}
