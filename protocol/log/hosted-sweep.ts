/** Repeats a correction of older versions' data for each account that needs it and has its home on this node. */

import type { Clock } from '../runtime/clock.js';
import { isDomainError } from '../runtime/errors.js';
import { BackgroundTasks } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import type { AccountLog, AccountLogWriteLeaseSource } from './account-log.js';

export interface HostedAccountSweepDeps {
  log: Pick<AccountLog, 'census'>;
  leases: Pick<AccountLogWriteLeaseSource, 'current'> & { onChange(listener: (account: string) => void): () => void };
  clock: Clock;
  logger: Logger;
}

interface AccountCorrection {
  isNeeded: Parameters<AccountLog['census']['where']>[0];
  correct(account: string): Promise<void>;
  failureMessage: string;
}

export class HostedAccountSweep {
  private readonly background: BackgroundTasks;
  /** Accounts that need the correction if this node becomes their home. */
  private readonly elsewhere = new Set<string>();

  constructor(private readonly deps: HostedAccountSweepDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  /** Runs `search` at intervals, and as soon as an account that `visit` had to skip moves here. */
  repeat(name: string, intervalMs: number, search: (signal: AbortSignal) => Promise<void>): void {
    const { clock, leases } = this.deps;
    this.background.repeat(name, {
      clock,
      wakeOn: [(wake) => leases.onChange((account) => this.elsewhere.delete(account) && wake())],
      pass: async (signal) => {
        await search(signal);
        return intervalMs;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  async visit(correction: AccountCorrection, signal: AbortSignal): Promise<void> {
    const { log, leases, logger } = this.deps;
    for await (const account of log.census.where(correction.isNeeded)) {
      if (signal.aborted) return;
      if (leases.current(account) === undefined) {
        this.elsewhere.add(account);
        continue;
      }
      try {
        await correction.correct(account);
      } catch (err) {
        // An account that is damaged or has just moved must not hold up the others.
        if (!isDomainError(err) || !err.code.startsWith('log/')) throw err;
        logger.warn({ account, err }, correction.failureMessage);
      }
    }
  }
}
