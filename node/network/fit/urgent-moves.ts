/**
 * Hands over accounts for which this node lacks a tool or reference data, or whose queued jobs could run on their
 * preferred node's volunteers, without waiting until their users are idle. The coordinator decides whether and where
 * they go (coordinator/homes/moves.ts).
 */
import type { ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import { TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX } from '../../../protocol/calls/catalog.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import type { AccountFailback } from '../homes/failback.js';
import { accountHomeErrors } from '../homes/home-errors.js';

export interface MissingToolAccountMoverDeps {
  homecoming: Pick<AccountFailback, 'isHosted' | 'move' | 'moveForWork'>;
  coordinator: {
    isAvailable(): boolean;
    moves(accounts: string[], signal: AbortSignal, queued: string[]): Promise<{ now: string[]; later: string[] }>;
    requested(account: string, needs: readonly ToolOrDataRequirement[], signal: AbortSignal): Promise<boolean>;
  };
  /** Whether the account has jobs that are ready to run, and this node can run none of them. */
  isBlocked(account: string): boolean;
  accountsWithQueuedJobs: () => ReadonlySet<string>;
  /** Whether the account has a request in progress. */
  isAsking(account: string): boolean;
  /**
   * Whether the account can move now. False while it is arriving, has an interactive tool running, or this node is
   * leaving.
   */
  mayMove(account: string): boolean;
  /**
   * Resends an account's tool and reference data requirements, because a workflow step can start waiting without
   * writing a log entry.
   */
  reportAgain(account: string): void;
  clock: Clock;
  logger: Logger;
}

const ROUND_MS = 2000;
/**
 * Maximum number of times that an account's move is deferred because it has a request in progress. A busy script may
 * never pause.
 */
const DEFERRALS_MAX = 3;
/**
 * Number of `ROUND_MS` intervals to wait before moving an account off its preferred node, during which a lender may
 * accept its jobs.
 */
const OWN_NODE_ROUNDS = 5;

export class MissingToolAccountMover implements LifecycleService {
  /**
   * The accounts that may have to move because of a missing tool, in the order in which to query the coordinator. Each
   * maps to the number of times that its move was deferred.
   */
  private readonly queue = new Map<string, number>();
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;

  constructor(private readonly deps: MissingToolAccountMoverDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { clock, coordinator } = this.deps;
    this.background.repeat('move accounts to their tools', {
      clock,
      wakeup: this.wakeup,
      pass: async (signal) => {
        if (this.queue.size === 0) return 'idle';
        await sleep(clock, ROUND_MS, signal);
        if (coordinator.isAvailable()) await this.round(signal);
        return 'again';
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  consider(accounts: readonly string[]): void {
    for (const account of accounts) {
      if (this.queue.has(account) || !this.isCandidate(account)) continue;
      this.queue.set(account, 0);
      this.wakeup.wake();
    }
  }

  /**
   * Moves an account to its preferred node if that has a requested tool which this node lacks
   * (`NetworkToolAvailabilityClient.seekTools`).
   */
  async seek(account: string, needs: readonly ToolOrDataRequirement[]): Promise<void> {
    const { homecoming, coordinator, mayMove } = this.deps;
    const { signal } = this.background;
    if (!homecoming.isHosted(account) || !coordinator.isAvailable()) return;
    const moves = await coordinator.requested(account, needs, signal).catch((error: unknown) => this.logFailure(error));
    this.consider([account]);
    if (moves && mayMove(account)) await homecoming.move(account, signal);
    if (!homecoming.isHosted(account)) throw accountHomeErrors('moved');
  }

  private async round(signal: AbortSignal): Promise<void> {
    const batch = new Map([...this.queue].slice(0, TOOL_NEEDS_ACCOUNTS_PER_RPC_MAX));
    try {
      await this.moveBatch(batch, signal);
    } catch (error) {
      for (const [account, deferrals] of batch) if (!this.queue.has(account)) this.queue.set(account, deferrals);
      throw error;
    }
  }

  private async moveBatch(batch: ReadonlyMap<string, number>, signal: AbortSignal): Promise<void> {
    const { coordinator, homecoming, isAsking, mayMove } = this.deps;
    const accounts = [...batch.keys()];
    for (const account of accounts) this.queue.delete(account);
    const allQueued = this.deps.accountsWithQueuedJobs();
    const queued = accounts.filter((account) => allQueued.has(account) && homecoming.isHosted(account));
    const response = await coordinator
      .moves(accounts, signal, queued)
      .catch((error: unknown) => this.logFailure(error));
    this.consider([...(response?.later ?? accounts), ...queued]);
    for (const account of response?.later ?? []) this.deps.reportAgain(account);
    for (const account of response?.now ?? []) {
      const deferrals = batch.get(account) ?? 0;
      const waited = homecoming.isHosted(account) ? deferrals : deferrals - OWN_NODE_ROUNDS;
      const isDue = waited >= (isAsking(account) ? DEFERRALS_MAX : 0);
      if (isDue && mayMove(account) && this.isCandidate(account)) await homecoming.moveForWork(account, signal);
      if (this.isCandidate(account)) this.queue.set(account, deferrals + 1);
    }
  }

  private isCandidate(account: string): boolean {
    return this.deps.homecoming.isHosted(account) || this.deps.isBlocked(account);
  }

  private logFailure(error: unknown): undefined {
    this.deps.logger.debug(
      { reason: describeError(error) },
      'failed to ask the coordinator which accounts should move',
    );
  }
}
