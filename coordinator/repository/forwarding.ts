/**
 * Forwards log entries from the repository to an account's home node. Their writer normally delivers them itself, but
 * may be drained or lost first.
 * A home can fall behind when entries arrive that it did not write under its current lease, or when the account gets a
 * new lease. The batch that stores either also marks the account, atomically. The mark is cleared once the home has all
 * entries; unmarked accounts cost nothing. See docs/design/decisions/030.
 */
import { tolerateFork } from '../../protocol/log/forks.js';
import type { Cancel, Clock } from '../../protocol/runtime/clock.js';
import { describeError, isExpectedFailure } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../protocol/runtime/store/store.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../protocol/runtime/waiting/deadline.js';
import { KeyedMutex } from '../../protocol/runtime/waiting/keyed-mutex.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';

/**
 * Delay before forwarding log entries to a home node: short after new entries, to batch a burst, and longer after a new
 * lease, to let the new home fetch the log itself.
 */
const DELAY_MS = { entries: 1000, lease: 30_000 };
const RETRY = { firstMs: 1000, mostMs: 60_000 };
/**
 * Timeout of one attempt to forward log entries to a home node. The next attempt resumes after the entries already
 * delivered.
 */
const OFFER_MS = 60_000;
const HOME_CONCURRENCY = 16;
/**
 * Key of a `meta` row whose presence shows that this store records which accounts have log entries to forward to their
 * homes.
 */
const KEEPS_MARKS = 'forwarding';
/** Store operation that makes the next start mark every account for forwarding. */
export const FORWARD_ACCOUNT_LOGS_ON_START_DB_OP: KeyValueWriteOp = {
  ns: COORDINATOR_STORE_NAMESPACES.meta,
  key: KEEPS_MARKS,
  delete: true,
};
const MARKS_PER_BATCH = 1000;

export interface AccountLogToHomeForwarderDeps {
  store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'>;
  /** Every account of which the repository has entries. */
  accounts: () => AsyncIterable<string>;
  homeOf: (account: string) => Promise<string | undefined>;
  isReachable: (peer: string) => boolean;
  onPeerChange: (listener: (peer: string) => void) => () => void;
  /** Sends the peer the account's entries that it lacks, and returns their number. */
  offer: (peer: string, account: string, signal: AbortSignal) => Promise<number>;
  clock: Clock;
  log: Logger;
}

interface Mark {
  /**
   * Monotonic time of the next attempt to forward the account's log entries. Undefined if the running attempt covers
   * all of them, or the home node is unreachable.
   */
  dueAt: number | undefined;
  cancel?: Cancel;
  isUnderWay: boolean;
  failures: number;
}

export class AccountLogToHomeForwarder implements LifecycleService {
  private readonly marks = new Map<string, Mark>();
  /** Accounts that wait for a home to be reachable, by its PeerId. */
  private readonly parked = new Map<string, Set<string>>();
  /** Allows one transfer per home node, so that a hanging node occupies only one slot. */
  private readonly homeLocks = new KeyedMutex();
  private readonly transferLimit = new Semaphore(HOME_CONCURRENCY);
  private readonly background: BackgroundTasks;
  private release: (() => void) | undefined;

  constructor(private readonly deps: AccountLogToHomeForwarderDeps) {
    this.background = new BackgroundTasks(deps);
  }

  async start(): Promise<void> {
    const { store, onPeerChange } = this.deps;
    if ((await store.get(COORDINATOR_STORE_NAMESPACES.meta, KEEPS_MARKS)) === undefined) await this.markAll();
    this.release = onPeerChange((peer) => this.unpark(peer));
    for await (const [account] of store.iterate(COORDINATOR_STORE_NAMESPACES.forwarding))
      this.schedule(account, DELAY_MS.entries);
  }

  async stop(): Promise<void> {
    this.release?.();
    for (const { cancel } of this.marks.values()) cancel?.();
    await this.background.stop();
  }

  /**
   * Marks an account as having log entries to forward to its home. The caller must commit the returned operations in
   * the batch that stores the new entries or lease, with no await in between.
   */
  mark(account: string, cause: keyof typeof DELAY_MS): KeyValueWriteOp[] {
    this.schedule(account, DELAY_MS[cause]);
    return [markOp(account)];
  }

  private async markAll(): Promise<void> {
    const { store, accounts } = this.deps;
    const ops: KeyValueWriteOp[] = [];
    for await (const account of accounts()) {
      if (ops.push(markOp(account)) === MARKS_PER_BATCH) await store.commit(ops.splice(0));
    }
    await store.commit([...ops, { ns: COORDINATOR_STORE_NAMESPACES.meta, key: KEEPS_MARKS, value: '' }]);
  }

  private schedule(account: string, delayMs: number): void {
    const mark = this.marks.get(account) ?? { dueAt: undefined, isUnderWay: false, failures: 0 };
    this.marks.set(account, mark);
    const dueAt = this.deps.clock.monotonic() + delayMs;
    if (mark.dueAt !== undefined && mark.dueAt <= dueAt) return;
    mark.dueAt = dueAt;
    this.setTimer(account, mark);
  }

  private setTimer(account: string, mark: Mark): void {
    const { clock } = this.deps;
    mark.cancel?.();
    if (mark.isUnderWay || mark.dueAt === undefined || this.background.signal.aborted) return;
    mark.cancel = clock.after(Math.max(0, mark.dueAt - clock.monotonic()), () => {
      mark.isUnderWay = true;
      this.background.retry('forward entries to a home', {
        clock,
        details: { account },
        retryMs: (failures) => getExponentialDelayMs(failures - 1, RETRY),
        attempt: async (signal) => {
          await this.attempt(account, mark, signal);
          mark.isUnderWay = false;
          this.setTimer(account, mark);
        },
      });
    });
  }

  private async attempt(account: string, mark: Mark, signal: AbortSignal): Promise<void> {
    const { store, homeOf, log } = this.deps;
    mark.dueAt = undefined;
    try {
      // Write barrier: batches are saved in order, so the change that marked the account for forwarding is readable
      // after this commit.
      await store.commit([markOp(account)]);
      // Skip an account that is missing from the directory. It is marked for forwarding again when it is restored
      // there.
      const home = await homeOf(account);
      const isDone = home === undefined || (await this.forward(account, home, signal));
      mark.failures = 0;
      if (!isDone || mark.dueAt !== undefined) return;
      await store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.forwarding, key: account, delete: true }]);
      if (mark.dueAt === undefined) this.marks.delete(account);
    } catch (error) {
      if (signal.aborted || !isExpectedFailure(error)) throw error;
      const level = mark.failures === 0 ? 'info' : 'debug';
      log[level](
        { account, reason: describeError(error) },
        'failed to forward log entries to the home node; will retry',
      );
      this.schedule(account, getExponentialDelayMs(mark.failures++, RETRY));
    }
  }

  /**
   * Forwards an account's entries. Returns false if the home is unreachable; the account then waits for it or for a new
   * lease.
   */
  private forward(account: string, home: string, signal: AbortSignal): Promise<boolean> {
    const { clock, offer, isReachable, log } = this.deps;
    return this.homeLocks.take(home, async () => {
      signal.throwIfAborted();
      if (!isReachable(home)) {
        this.parked.set(home, (this.parked.get(home) ?? new Set<string>()).add(account));
        return false;
      }
      const entries = await this.transferLimit.run(() =>
        runWithTimeout(clock, OFFER_MS, signal, (limit) =>
          tolerateFork(offer(home, account, limit), log, { account, peer: home }),
        ),
      );
      if (entries) log.info({ account, home, entries }, 'forwarded log entries to the home node');
      return true;
    });
  }

  private unpark(home: string): void {
    const accounts = this.parked.get(home);
    if (accounts === undefined || !this.deps.isReachable(home)) return;
    this.parked.delete(home);
    for (const account of accounts) if (this.marks.has(account)) this.schedule(account, DELAY_MS.entries);
  }
}

function markOp(account: string): KeyValueWriteOp {
  return { ns: COORDINATOR_STORE_NAMESPACES.forwarding, key: account, value: '' };
}
