/**
 * Sends the remaining entries of moved accounts to their new homes: during the handover if possible, otherwise as soon
 * as the new home is reachable. Pending transfers are stored by held-leases.ts and survive restarts. The log partners
 * have the entries too, but this transfer is how the new home learns of them.
 */
import { tolerateFork } from '../../../protocol/log/forks.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import { isHolderReachable, type ReplicaHolderList } from '../replication/holders.js';

const SEND_TIMEOUT_MS = 60_000;
const RETRY_MS = 10_000;

export interface MovedAccountLogForwarderDeps {
  leases: Pick<HeldAccountLeases, 'toGive' | 'given'>;
  /** Sends the peer the entries of the account that it lacks. */
  offerAccount: (peer: string, account: string, signal: AbortSignal) => Promise<unknown>;
  holders: ReplicaHolderList;
  /** Whether a handover of the account is already sending its entries. */
  isBusy: (account: string) => boolean;
  clock: Clock;
  logger: Logger;
}

export class MovedAccountLogForwarder implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;

  constructor(private readonly deps: MovedAccountLogForwarderDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    this.background.repeat('forward entries to new homes', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      wakeOn: [(wake) => this.deps.holders.onChange(wake)],
      retryMs: () => RETRY_MS,
      pass: (signal) => this.sendPending(signal),
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  wake(): void {
    this.wakeup.wake();
  }

  /**
   * Schedules another transfer of a moved account's log to its new home, after more of its entries arrived on this
   * node.
   */
  owe(account: string, epoch: number): void {
    this.background.retry('record entries pending for a new home', {
      clock: this.deps.clock,
      details: { account },
      attempt: async () => {
        await this.deps.leases.given(account, epoch, false);
        this.wakeup.wake();
      },
    });
  }

  /** Sends an account's entries to its new home. Returns false after a failure, which is retried later. */
  async give(account: string, epoch: number, home: string, onError?: (error: unknown) => void): Promise<boolean> {
    const { clock, offerAccount, logger } = this.deps;
    try {
      await runWithTimeout(clock, SEND_TIMEOUT_MS, this.background.signal, (limit) =>
        tolerateFork(offerAccount(home, account, limit), logger, { account, peer: home }),
      );
      await this.deps.leases.given(account, epoch);
      return true;
    } catch (error) {
      const reason = describeError(error);
      logger.info({ account, home, reason }, "failed to send an account's entries to its new home; will retry");
      onError?.(error);
      return false;
    }
  }

  private async sendPending(signal: AbortSignal): Promise<NextPass> {
    const connected = new Set(listReachablePeerIds(this.deps.holders));
    const errors: unknown[] = [];
    for (const { account, epoch, home } of this.deps.leases.toGive()) {
      signal.throwIfAborted();
      if (this.deps.isBusy(account) || !connected.has(home)) continue;
      await this.give(account, epoch, home, (error) => errors.push(error));
    }
    if (errors.length === 0) return 'idle';
    throwIfUnexpected(errors);
    // After a failed transfer, sleep for the whole retry delay. Holder updates wake this loop every second, which
    // would cause a retry every second.
    await sleep(this.deps.clock, RETRY_MS, signal);
    return 'again';
  }
}

export function listReachablePeerIds(holders: ReplicaHolderList): string[] {
  return holders
    .list()
    .filter(isHolderReachable)
    .map((holder) => holder.peer);
}
