/**
 * Follows the logs of the accounts that moved away while their jobs run on this node. A new home pushes its entries only
 * to its log partners, so a cancelled job would otherwise run to its end, and a drain would wait for it.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal } from '../../../protocol/runtime/waiting/deadline.js';

export interface MovedRunFollowerDeps {
  listAccounts(): Iterable<string>;
  /** Fetches an account's new entries, if a holder responds. Applying a cancellation kills the run. */
  refresh(account: string): Promise<void>;
  clock: Clock;
  logger: Logger;
}

const POLL_MS = 10_000;
const CONCURRENT_REFRESHES = 8;

export class MovedRunFollower implements LifecycleService {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: MovedRunFollowerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    this.background.repeat('follow moved accounts with running jobs', {
      clock: this.deps.clock,
      firstDelayMs: POLL_MS,
      pass: async (signal) => {
        const accounts = [...this.deps.listAccounts()].values();
        const work = async () => {
          for (const account of accounts) await raceWithAbortSignal(this.deps.refresh(account), signal);
        };
        await Promise.all(Array.from({ length: CONCURRENT_REFRESHES }, work));
        return POLL_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }
}
