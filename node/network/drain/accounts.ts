/**
 * The drain step that hands accounts over to their new homes, one at a time (homes/hand-over.ts). If a handover fails,
 * the account is reopened immediately, so its user can work on this node until the next attempt.
 */

import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../../protocol/calls/handover.js';
import type { AccountLog, AccountLogWriteLeaseSource } from '../../../protocol/log/account-log.js';
import { countVectorEntries } from '../../../protocol/log/segment.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../../protocol/runtime/errors.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import {
  type AccountHandoverUploadHooks,
  type AccountLogSealControl,
  handOverAccount,
  reopenAfterFailedHandover,
} from '../homes/hand-over.js';
import { runDrainStepOrReannounce } from './announce.js';
import { drainErrors } from './errors.js';
import type { CoordinatorDrainApi } from './handover.js';
import type { DrainLeftoverGuard } from './leftovers/guard.js';
import {
  getDrainStepDeadline,
  type NodeDrainStep,
  type NodeDrainStepContext,
  type NodeDrainStepResult,
} from './step.js';
import type { DrainTransferControl } from './transfers.js';
import { DRAIN_STEP_POLL_MS } from './uploads.js';

export interface AccountsDrainStepDeps {
  log: Pick<AccountLog, 'accounts' | 'vector'>;
  leases: AccountLogWriteLeaseSource & { accounts(): string[] };
  homes: AccountLogSealControl;
  uploads: AccountHandoverUploadHooks;
  handover: Pick<CoordinatorDrainApi, 'prepare' | 'rehome' | 'reachable'>;
  /** Lists the accounts that the directory assigns to this node, including any that this node does not know of. */
  assigned: () => AsyncIterable<string>;
  /** Closes the failed-over accounts that this node serves as a temporary home. */
  closeGuests: (signal: AbortSignal) => Promise<void>;
  leftovers: Pick<DrainLeftoverGuard, 'require'>;
  /** Returns an account's address, for this node's administrator. */
  nameAccount: (account: string) => Promise<string>;
  jobs: { accountsWithQueuedJobs(): ReadonlySet<string>; transfers: Pick<DrainTransferControl, 'carry'> };
  clock: Clock;
  logger: Logger;
}

const NAMED_FAILURES_MAX = 20;

/** The account's queued jobs do not start meanwhile. */
const CARRY_LIMITS = { timeMs: 60_000, finishedBytesMax: Number.POSITIVE_INFINITY };

export class AccountsDrainStep implements NodeDrainStep {
  readonly name = 'accounts';
  readonly say = 'handing accounts over to their new homes';
  /**
   * Accounts that are not in the directory: they were created before joining, and their name was already taken in the
   * network.
   */
  private readonly locals = new Set<string>();
  private copiesEndMs: number | undefined;

  constructor(
    private readonly deps: AccountsDrainStepDeps,
    /** `logCopiesMs` is how long after the step's start handovers still wait for bulk changes and for copies of long logs. */
    private readonly options = { logCopiesMs: 0 },
  ) {}

  run(context: NodeDrainStepContext): Promise<NodeDrainStepResult> {
    return runDrainStepOrReannounce(async () => {
      // Unfinished work fails once its account has moved, and users can no longer save anything.
      await this.deps.leftovers.require(context);
      await this.handOver(context);
      return undefined;
    });
  }

  async undo(): Promise<void> {
    for (const account of this.locals) reopenAfterFailedHandover(this.deps, account);
    this.locals.clear();
    this.copiesEndMs = undefined;
  }

  /** Returns the accounts that cannot move because they are not in the directory. Their data is still replicated. */
  local(): readonly string[] {
    return [...this.locals];
  }

  /**
   * Hands every account over to a new home.
   * @throws `drain/away`, or `drain/accounts-stay` if some handovers failed
   */
  async handOver(context: NodeDrainStepContext): Promise<void> {
    const { signal, report } = context;
    await this.deps.closeGuests(signal);
    const waiting = await this.listHomedAccounts();
    let left = waiting.length;
    report({ objects: left });
    let failed = 0;
    let failure: unknown;
    const details: string[] = [];
    for await (const account of this.inHandOverOrder(waiting, context)) {
      signal.throwIfAborted();
      try {
        await this.handOverOne(account, signal);
        left -= 1;
        report({ objects: left });
      } catch (error) {
        signal.throwIfAborted();
        if (isDomainError(error, 'drain/away') || isDomainError(error, 'handover/not-draining')) throw error;
        failed += 1;
        failure ??= error;
        if (details.length < NAMED_FAILURES_MAX)
          details.push(`  Not handed over: ${await this.deps.nameAccount(account)} (account ${account})`);
        this.deps.logger.warn({ account, reason: describeError(error) }, 'failed to hand over an account; will retry');
      }
    }
    context.explain(details);
    if (failed > 0) {
      throw drainErrors('accounts-stay', { count: failed, reason: describeError(failure) }, { cause: failure });
    }
  }

  /** Returns the accounts whose home is this node, according to either its leases or the directory. */
  private async listHomedAccounts(): Promise<string[]> {
    const accounts = new Set(this.deps.leases.accounts());
    for await (const account of this.deps.log.accounts()) {
      if (this.deps.leases.current(account) !== undefined) accounts.add(account);
    }
    for await (const account of this.deps.assigned()) {
      accounts.add(account);
      // The directory accepts a local account once its address is free, which can happen during the drain.
      this.locals.delete(account);
    }
    return [...accounts].filter((account) => !this.locals.has(account)).sort();
  }

  /**
   * Whether the account cannot be registered in the directory: it has epoch 0, or an interrupted sign-up left a lease
   * and no entries.
   */
  private async isLocal(account: string): Promise<boolean> {
    const { leases, log } = this.deps;
    return leases.current(account)?.epoch === 0 || Object.keys(await log.vector(account)).length === 0;
  }

  /**
   * Yields each account when it may move. One with a long log is served here until its next home has a copy, but only
   * while it has no queued job, because this node starts no more jobs. A bulk change is finished first in any case.
   */
  private async *inHandOverOrder(accounts: readonly string[], context: NodeDrainStepContext): AsyncGenerator<string> {
    const { log, homes } = this.deps;
    const long = new Set<string>();
    for (const account of accounts) {
      // An unreadable log must not stop the other accounts. Its own handover reports the error.
      const vector = await log.vector(account).catch(() => ({}));
      if (countVectorEntries(vector) < LONG_ACCOUNT_LOG_ENTRIES_MIN && !homes.isChanging(account)) yield account;
      else long.add(account);
    }
    for (const account of long) {
      do {
        for (const busy of this.deps.jobs.accountsWithQueuedJobs())
          if (!homes.isChanging(busy) && long.delete(busy)) yield busy;
      } while (
        long.has(account) &&
        ((await this.isBeingChanged(account, context)) || (await this.isLogBeingCopied(account, context)))
      );
      if (long.delete(account)) yield account;
    }
  }

  /** Waits briefly for a bulk change of the account. Returns whether to wait again. */
  private async isBeingChanged(account: string, { signal, since, now }: NodeDrainStepContext): Promise<boolean> {
    const { clock, homes } = this.deps;
    if (now || !homes.isChanging(account)) return false;
    this.copiesEndMs ??= getDrainStepDeadline(clock, since, this.options.logCopiesMs);
    await sleep(clock, DRAIN_STEP_POLL_MS, signal);
    return clock.monotonic() < this.copiesEndMs;
  }

  /** Has the account's next home copy its log, and waits briefly. Returns whether to wait again. */
  private async isLogBeingCopied(account: string, { signal, since, now }: NodeDrainStepContext): Promise<boolean> {
    const { clock, logger } = this.deps;
    if (now) return false;
    this.copiesEndMs ??= getDrainStepDeadline(clock, since, this.options.logCopiesMs);
    try {
      return clock.monotonic() < this.copiesEndMs && !(await this.deps.handover.prepare(account, signal));
    } catch (error) {
      signal.throwIfAborted();
      // The handover itself reports the cause.
      logger.debug({ account, reason: describeError(error) }, 'failed to have a log copied before its handover');
      return false;
    }
  }

  private async handOverOne(account: string, signal: AbortSignal): Promise<void> {
    const { logger } = this.deps;
    // Check the coordinator connection before blocking the account's writes, so that the user is not locked out for a
    // call that cannot succeed.
    if (!this.deps.handover.reachable()) throw drainErrors('away');
    await this.deps.jobs.transfers.carry(account, CARRY_LIMITS, signal);
    try {
      const rehome = (id: string, limit: AbortSignal) => this.deps.handover.rehome(id, limit);
      const { home, epoch, reasons } = await handOverAccount(this.deps, account, rehome, signal);
      logger.info({ account, home, epoch, reasons }, 'an account was handed over');
    } catch (error) {
      if (isDomainError(error, 'directory/not-found') && (await this.isLocal(account))) {
        this.locals.add(account);
        logger.warn({ account }, 'account is not in the directory and stays on this node');
        return;
      }
      reopenAfterFailedHandover(this.deps, account);
      throw error;
    }
  }
}
