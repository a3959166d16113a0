/**
 * Has an account's next home copy a long log while the current home still serves the user
 * (docs/design/decisions/092-copy-before-moving.md). A copy only saves time: the takeover fetches whatever is missing.
 * Copies are therefore tracked in memory, and one that fails does not prevent the move.
 */
import { LONG_ACCOUNT_LOG_ENTRIES_MIN } from '../../protocol/calls/handover.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import { startDeadline, waitAtMost } from '../../protocol/runtime/waiting/deadline.js';
import { createDeferred } from '../../protocol/runtime/waiting/deferred.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { AccountDirectoryEntry } from '../directory/directory.js';

/** Time limit of one copy, including its wait for other copies. */
export const LOG_COPY_TIMEOUT_MS = 15 * 60_000;
/** Maximum concurrent copies. They may all go to one node, which also serves users. */
const CONCURRENT_COPIES_MAX = 4;
/** Copies for idle users have their own slots, because a node's return can start hundreds of them. */
const CONCURRENT_IDLE_COPIES_MAX = 2;
const REMEMBERED_MAX = 10_000;
/** How long after a wait a copy still counts as awaited, because a drain waits in a series of short calls. */
const NEXT_WAIT_MS = 5000;

export interface AccountLogCopierDeps {
  /** Has the node `to` fetch the account's log for a limited time; see `copyAccountLogCall`. */
  copy(to: string, account: AccountDirectoryEntry, signal: AbortSignal): Promise<{ fetched: number; isWhole: boolean }>;
  /** Returns the length of the account's log, or undefined if the repository does not hold it. */
  logEntries(account: AccountDirectoryEntry): Promise<number | undefined>;
  clock: Clock;
  log: Logger;
}

export interface LogCopyRequest {
  /** How long to wait for the copy. */
  waitMs?: number;
  /** Set for the failback of an idle user, for which nobody waits. */
  isIdle?: boolean;
  /** Whether the move is still wanted. It is checked just before a copy starts. */
  isWanted?(): boolean;
}

export interface AccountLogCopy {
  to: string;
  epoch: number;
  state: 'copying' | 'copied' | 'failed';
  /** The log's length when the copy was last known to be in progress. */
  entries: number;
  isIdle: boolean;
  /** The monotonic time until which a caller, such as an operator's command, waits for the copy. */
  awaitedUntilMs?: number;
  ended: Promise<void>;
  cancel(): void;
}

export class AccountLogCopier implements LifecycleService {
  private readonly copies = new LruCache<string, AccountLogCopy>(REMEMBERED_MAX);
  private readonly slots = new Semaphore(CONCURRENT_COPIES_MAX);
  private readonly idleSlots = new Semaphore(CONCURRENT_IDLE_COPIES_MAX);
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: AccountLogCopierDeps) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Returns the account's latest copy, unless the account has moved since. */
  latest({ account, epoch }: AccountDirectoryEntry): Readonly<AccountLogCopy> | undefined {
    const copy = this.copies.get(account);
    return copy?.epoch === epoch ? copy : undefined;
  }

  /** Cancels a running copy to `to`. Unlike a failed copy, it is repeated if the account is to move there after all. */
  cancel(account: string, to: string): void {
    const copy = this.copies.get(account);
    if (copy?.to !== to || copy.state !== 'copying') return;
    copy.cancel();
    this.copies.delete(account);
  }

  /** Starts a copy to `to` if one is needed, waits for it as requested, and returns whether the move may proceed. */
  async prepare(account: AccountDirectoryEntry, to: string, request: LogCopyRequest): Promise<boolean> {
    const { waitMs = 0, isIdle = false } = request;
    const entries = (await this.deps.logEntries(account)) ?? LONG_ACCOUNT_LOG_ENTRIES_MIN;
    if (entries < LONG_ACCOUNT_LOG_ENTRIES_MIN) return true;
    if (request.isWanted?.() === false) return false;
    const nowMs = this.deps.clock.monotonic();
    let copy = this.copies.get(account.account);
    if (copy?.state === 'copying') {
      copy.entries = entries;
      // A home's poll for another move must not cancel a copy that somebody waits for.
      if (nowMs < (copy.awaitedUntilMs ?? 0) && waitMs === 0 && copy.epoch === account.epoch) return false;
    }
    if (
      copy?.to !== to ||
      copy.epoch !== account.epoch ||
      entries - copy.entries >= LONG_ACCOUNT_LOG_ENTRIES_MIN ||
      (copy.state === 'copying' && copy.isIdle && !isIdle)
    ) {
      copy?.cancel();
      copy = this.begin(account, { to, entries, isIdle });
    }
    if (waitMs > 0) {
      copy.awaitedUntilMs = Math.max(copy.awaitedUntilMs ?? 0, nowMs + waitMs + NEXT_WAIT_MS);
      await waitAtMost(this.deps.clock, waitMs, copy.ended);
    }
    // A copy that was cancelled or replaced meanwhile has not prepared the move.
    return copy.state !== 'copying' && this.copies.get(account.account) === copy;
  }

  private begin(account: AccountDirectoryEntry, plan: Pick<AccountLogCopy, 'to' | 'entries' | 'isIdle'>) {
    const { clock, log } = this.deps;
    const { to } = plan;
    this.background.signal.throwIfAborted();
    const { ended, end } = createDeferred();
    const superseded = new AbortController();
    const cancel = () => superseded.abort(new Error('another move has superseded this one'));
    const copy: AccountLogCopy = { ...plan, epoch: account.epoch, state: 'copying', ended, cancel };
    this.copies.set(account.account, copy);
    const slots = plan.isIdle ? this.idleSlots : this.slots;
    this.background.run('copy a log before a move', async (signal) => {
      const limit = startDeadline(clock, LOG_COPY_TIMEOUT_MS, signal, superseded.signal);
      try {
        await slots.enter(limit.signal);
        await this.catchUp(account, to, limit.signal).finally(() => slots.leave());
        copy.state = 'copied';
      } catch (error) {
        copy.state = 'failed';
        log.info({ account: account.account, to, reason: describeError(error) }, 'failed to copy a log before a move');
      } finally {
        limit.cancel();
        end();
      }
    });
    return copy;
  }

  /** Repeats the fetch until one is short, because the user keeps writing during a long one. */
  private async catchUp(account: AccountDirectoryEntry, to: string, signal: AbortSignal): Promise<void> {
    for (;;) {
      const { fetched, isWhole } = await this.deps.copy(to, account, signal);
      if (isWhole && fetched < LONG_ACCOUNT_LOG_ENTRIES_MIN) return;
      if (fetched === 0) throw new Error('no holder delivered the missing entries');
    }
  }
}
