/**
 * Moves accounts back to their preferred node after an outage (failback). An account moves when the coordinator reports
 * that node as stable and the user is idle, so that the move goes unnoticed.
 */

import { FAILBACK_ACCOUNTS_PER_CALL_MAX } from '../../../protocol/calls/handover.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError, isDomainError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { KeyedMutex } from '../../../protocol/runtime/waiting/keyed-mutex.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import {
  type AccountHandoverDeps,
  type AssignedHomeNode,
  handOverAccount,
  reopenAfterFailedHandover,
} from './hand-over.js';

export interface AccountFailbackDeps extends AccountHandoverDeps {
  log: Pick<AccountLog, 'onApplied'>;
  coordinator: {
    /**
     * Returns the given accounts that may move back to their preferred node.
     * @throws `drain/away`
     */
    mayGoHome(accounts: string[], signal: AbortSignal): Promise<string[]>;
    /**
     * Asks the coordinator to move the account, normally to its preferred node.
     * @throws `handover/stays`
     */
    goHome(account: string, signal: AbortSignal): Promise<AssignedHomeNode>;
    reachable(): boolean;
  };
  /** Whether this node is draining or going offline, which suspends failback. */
  isLeaving: () => boolean;
  /** Whether the account has a request in progress. */
  isAsking: (account: string) => boolean;
  /** Called when the coordinator reports that an account on this node prefers another node. */
  onHosted?: (account: string) => void;
  clock: Clock;
  logger: Logger;
}

/** Multiple of `quietMs` after which a user counts as idle even though an open page keeps polling. */
const POLL_ONLY_IDLE_FACTOR = 6;
const CHECKS_PER_QUIET_PERIOD = 4;
/** Interval of the checks while a user waits for a move. After `quietMs`, the move waits for the user again. */
const AWAITED_CHECK_MS = 1000;

interface HostedActivity {
  askedAt: number;
  workedAt: number;
  /** When the user asked to move now. */
  hurriedAt?: number;
}

export class AccountFailback implements LifecycleService {
  /**
   * Accounts served by this node whose preferred home is another node. Those most recently checked for failback come
   * last.
   */
  private readonly hosted = new Map<string, HostedActivity>();
  private readonly accountMutex = new KeyedMutex();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private release: (() => void) | undefined;

  constructor(
    private readonly deps: AccountFailbackDeps,
    /** `quietMs` is the time without requests after which a user counts as idle. */
    private readonly options: { quietMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    this.release = this.deps.log.onApplied(({ account, own }) => {
      const activity = own ? this.hosted.get(account) : undefined;
      if (activity !== undefined) activity.workedAt = this.deps.clock.monotonic();
    });
    const getIntervalMs = () => this.options.quietMs / CHECKS_PER_QUIET_PERIOD;
    this.background.repeat('account failback', {
      clock: this.deps.clock,
      wakeup: this.wakeup,
      firstDelayMs: getIntervalMs(),
      pass: async (signal) => {
        await this.moveIdle(signal);
        const isAwaited = [...this.hosted.values()].some((activity) => this.isHurried(activity));
        return isAwaited ? Math.min(AWAITED_CHECK_MS, getIntervalMs()) : getIntervalMs();
      },
    });
  }

  async stop(): Promise<void> {
    this.release?.();
    await this.background.stop();
  }

  /** Records an account's preferred node. Undefined means that it prefers this node or has moved away. */
  note(account: string, preferred: string | undefined): void {
    const now = this.deps.clock.monotonic();
    if (preferred === undefined) this.hosted.delete(account);
    else if (!this.hosted.has(account)) this.hosted.set(account, { askedAt: now, workedAt: now });
    if (preferred !== undefined) this.deps.onHosted?.(account);
  }

  /** Moves an account to its preferred node at the next pause between requests, because the user has asked for that. */
  hurry(account: string): void {
    const activity = this.hosted.get(account);
    if (activity === undefined) return;
    activity.hurriedAt = this.deps.clock.monotonic();
    this.wakeup.wake();
  }

  /** Whether this node is the account's home although its user prefers another node. */
  isHosted(account: string): boolean {
    return this.hosted.has(account);
  }

  /**
   * Immediately hands over an account that prefers another node, even if it is active. It stays if the coordinator
   * finds no better home.
   */
  move(account: string, signal: AbortSignal): Promise<void> {
    return this.accountMutex.take(account, async () => {
      if (this.isHosted(account)) await this.handOver(account, signal);
    });
  }

  /** Hands an account over because its jobs cannot run on this node, even if its user prefers this node. */
  moveForWork(account: string, signal: AbortSignal): Promise<void> {
    return this.accountMutex.take(account, async () => {
      if (this.deps.leases.current(account) !== undefined) await this.handOver(account, signal);
    });
  }

  /** Records a request of the account. `isWork` is false for the automatic polls of an open page. */
  asked(account: string, isWork = false): void {
    const activity = this.hosted.get(account);
    if (activity === undefined) return;
    activity.askedAt = this.deps.clock.monotonic();
    if (isWork) activity.workedAt = activity.askedAt;
  }

  private async moveIdle(signal: AbortSignal): Promise<void> {
    const { coordinator, isLeaving, logger } = this.deps;
    const accounts = isLeaving() || !coordinator.reachable() ? [] : this.idle();
    if (accounts.length === 0) return;
    try {
      for (const account of await coordinator.mayGoHome(accounts, signal)) await this.moveIfIdle(account, signal);
    } catch (error) {
      throwIfUnexpected([error]);
      logger.debug({ reason: describeError(error) }, 'failed to ask the coordinator which accounts may fail back');
    }
  }

  private idle(): string[] {
    const idle: string[] = [];
    for (const [account, activity] of this.hosted) {
      if (idle.length >= FAILBACK_ACCOUNTS_PER_CALL_MAX) break;
      // Skip an account for which this node has no lease: its move to this node may still be in progress.
      if (this.deps.leases.current(account) !== undefined && this.isIdle(account, activity)) idle.push(account);
    }
    // Move the selected idle accounts to the end of the map, so that the next failback check starts with the remaining
    // accounts.
    for (const account of idle) {
      const activity = this.hosted.get(account) as HostedActivity;
      this.hosted.delete(account);
      this.hosted.set(account, activity);
    }
    return idle;
  }

  private isHurried({ hurriedAt = Number.NEGATIVE_INFINITY }: HostedActivity): boolean {
    return this.deps.clock.monotonic() - hurriedAt < this.options.quietMs;
  }

  private isIdle(account: string, activity: HostedActivity): boolean {
    if (this.deps.isAsking(account) || this.deps.homes.isChanging(account)) return false;
    if (this.isHurried(activity)) return true;
    const { askedAt, workedAt } = activity;
    const now = this.deps.clock.monotonic();
    const { quietMs } = this.options;
    return now - askedAt >= quietMs || now - workedAt >= quietMs * POLL_ONLY_IDLE_FACTOR;
  }

  private async moveIfIdle(account: string, signal: AbortSignal): Promise<void> {
    const activity = this.hosted.get(account);
    // The user may have become active during the call to the coordinator.
    if (activity !== undefined && this.isIdle(account, activity)) await this.move(account, signal);
  }

  private async handOver(account: string, signal: AbortSignal): Promise<void> {
    const { coordinator, logger } = this.deps;
    try {
      const goHome = (id: string, limit: AbortSignal) => coordinator.goHome(id, limit);
      const { home, name, epoch, reasons } = await handOverAccount(this.deps, account, goHome, signal);
      this.hosted.delete(account);
      logger.info(
        { account, home, name, epoch, reasons },
        'handed an account over to its preferred or a better equipped node',
      );
    } catch (error) {
      reopenAfterFailedHandover(this.deps, account);
      if (signal.aborted) return;
      const level = isDomainError(error, 'handover/stays') ? 'debug' : 'warn';
      logger[level]({ account, reason: describeError(error) }, 'account failback is not possible yet');
    }
  }
}
