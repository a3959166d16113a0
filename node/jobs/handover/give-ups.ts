/**
 * Notifies an account's home node that this node has abandoned a job. Delivery is best-effort (in memory, with limited
 * retries): the home node also polls (remote-runs.ts), so a durable outbox would add no guarantee.
 */
import type { Clock } from '../../../protocol/runtime/clock.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../../protocol/runtime/waiting/backoff.js';
import type { HomeNodeJobReportClient } from './outbox.js';

export interface AbandonedJobReporterDeps {
  home: Pick<HomeNodeJobReportClient, 'gaveUp'>;
  clock: Clock;
  logger: Logger;
}

export interface AbandonedJobReporterOptions {
  retryMs: number;
  retryMaxMs: number;
}

const ATTEMPTS_MAX = 8;
const PENDING_MAX = 1000;
export const JOB_ABANDON_REASON_CHARS_MAX = 300;

export class AbandonedJobReporter implements LifecycleService {
  private readonly background: BackgroundTasks;
  private pending = 0;

  constructor(
    private readonly deps: AbandonedJobReporterDeps,
    private readonly options: AbandonedJobReporterOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  tell(account: string, job: string, reason: string): void {
    if (this.pending >= PENDING_MAX) return;
    this.pending += 1;
    const { clock, home, logger } = this.deps;
    let misses = 0;
    this.background.repeat('reporting an abandoned job', {
      clock,
      details: { job },
      pass: async (signal) => {
        try {
          await home.gaveUp(account, job, reason.slice(0, JOB_ABANDON_REASON_CHARS_MAX), signal);
        } catch (error) {
          signal.throwIfAborted();
          logger.debug({ job, err: error }, 'failed to report an abandoned job to its home node');
          const { retryMs: firstMs, retryMaxMs: mostMs } = this.options;
          if (++misses < ATTEMPTS_MAX) return getExponentialDelayMs(misses - 1, { firstMs, mostMs });
        }
        this.pending -= 1;
        return 'done';
      },
    });
  }
}
