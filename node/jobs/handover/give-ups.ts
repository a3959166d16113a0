/**
 * Notifies an account's home node that this node has abandoned a job. Delivery is best-effort (in memory, with limited
 * retries): the home node also polls (remote-runs.ts), so a durable outbox would add no guarantee.
 */
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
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
    this.background.run('reporting an abandoned job', async (signal) => {
      try {
        await this.deliver(account, job, reason.slice(0, JOB_ABANDON_REASON_CHARS_MAX), signal);
      } finally {
        this.pending -= 1;
      }
    });
  }

  private async deliver(account: string, job: string, reason: string, signal: AbortSignal): Promise<void> {
    const { retryMs, retryMaxMs } = this.options;
    for (let failures = 0; ; failures++) {
      try {
        await this.deps.home.gaveUp(account, job, reason, signal);
        return;
      } catch (error) {
        signal.throwIfAborted();
        this.deps.logger.debug({ job, err: error }, 'failed to report an abandoned job to its home node');
      }
      if (failures + 1 >= ATTEMPTS_MAX) return;
      await sleep(this.deps.clock, getExponentialDelayMs(failures, { firstMs: retryMs, mostMs: retryMaxMs }), signal);
    }
  }
}
