/**
 * Forwards the log entries of lost nodes. A writer normally sends its entries to the repository itself. If it is lost
 * before that, only its log partners have them, and the account's home may have queried those too early or not reached
 * them. So every holder offers such accounts to the repository, which forwards new entries to the home (decision 030).
 * If the repository does not allow that, the holder offers them to the home itself.
 * No state is stored: after a restart the same nodes are found lost and their accounts are compared again.
 */
import { tolerateFork } from '../../../protocol/log/forks.js';
import { ACCOUNT_LOG_DB_NAMESPACES, parseSegmentKey } from '../../../protocol/log/namespaces.js';
import { accountLogSegmentRowSchema } from '../../../protocol/log/rows.js';
import { type Clock, sleep } from '../../../protocol/runtime/clock.js';
import { isDomainError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../../protocol/runtime/store/store.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { findHolder, isHolderReachable, type ReplicaHolderList } from '../replication/holders.js';
import type { AccountLogTransport } from './log-collector.js';

const OFFER_MS = 60_000;
/**
 * Minimum pause between searches for lost nodes' log entries. Holders can change many times a second, and each search
 * scans all members.
 */
const ROUND_PAUSE_MS = 3000;
const RETRY_MS = 30_000;

export interface LostNodeAccountLogForwarderDeps {
  self: string;
  repository: string;
  store: Pick<KeyValueStore, 'iterate'>;
  holders: ReplicaHolderList;
  /** The members that are dead or revoked. */
  lostNodes(): string[];
  courier: Pick<AccountLogTransport, 'offerAccount'>;
  homeOf(account: string): Promise<string | undefined>;
  isPaused(): boolean;
  clock: Clock;
  logger: Logger;
}

export class LostNodeAccountLogForwarder implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** The accounts that still have to be offered. */
  private readonly pending = new Set<string>();
  private knownLost = new Set<string>();

  constructor(private readonly deps: LostNodeAccountLogForwarderDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  async start(): Promise<void> {
    const { holders, clock } = this.deps;
    this.background.repeat('forward entries of lost nodes', {
      clock,
      wakeOn: [(wake) => holders.onChange(wake)],
      retryMs: ROUND_PAUSE_MS,
      failureMessage: 'failed to forward entries of lost nodes; will retry',
      pass: async (signal) => {
        await this.findAccounts();
        await this.offerPending(signal);
        await sleep(clock, ROUND_PAUSE_MS, signal);
        return this.pending.size === 0 ? 'idle' : RETRY_MS;
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  private async findAccounts(): Promise<void> {
    const lost = this.deps.lostNodes();
    const newlyLost = new Set(lost.filter((peer) => !this.knownLost.has(peer)));
    if (newlyLost.size > 0) {
      for await (const [name, row] of this.deps.store.iterate(ACCOUNT_LOG_DB_NAMESPACES.segment)) {
        const key = parseSegmentKey(name);
        if (key && newlyLost.has(accountLogSegmentRowSchema.parse(parseStoredJson(row)).node))
          this.pending.add(key.account);
      }
    }
    this.knownLost = new Set(lost);
  }

  private async offerPending(signal: AbortSignal): Promise<void> {
    const { repository, isPaused, clock, logger } = this.deps;
    const errors: unknown[] = [];
    for (const account of this.pending) {
      if (signal.aborted || isPaused() || !this.reaches(repository)) break;
      try {
        if (await runWithTimeout(clock, OFFER_MS, signal, (limit) => this.offer(account, limit)))
          this.pending.delete(account);
      } catch (error) {
        // These rejections are permanent, so do not retry.
        if (isDomainError(error, 'log/untrusted') || isDomainError(error, 'placement/forbidden'))
          this.pending.delete(account);
        logger.debug({ account, err: error }, 'failed to forward entries of a lost node');
        errors.push(error);
      }
    }
    throwIfUnexpected(errors);
  }

  /**
   * Sends an account's log to the repository or, if that is not allowed, to its home. Returns false if it must be
   * repeated, because that home is unknown, unreachable or forbidden.
   */
  private async offer(account: string, signal: AbortSignal): Promise<boolean> {
    const { self, repository, courier, homeOf, logger } = this.deps;
    const offerTo = (peer: string) =>
      tolerateFork(courier.offerAccount(peer, account, signal), logger, { account, peer });
    try {
      await offerTo(repository);
    } catch (error) {
      // While the home is up, the repository compares the log only with it and its log partners.
      const isDenied = isDomainError(error, 'exchange/not-allowed');
      if (!isDenied && !isDomainError(error, 'placement/forbidden')) throw error;
      const home = await homeOf(account);
      if (home === undefined) return !isDenied;
      if (home === self) return true;
      if (!this.reaches(home)) return false;
      try {
        await offerTo(home);
      } catch (homeError) {
        // An account does not stay at a home that its rules forbid, so that rejection is temporary.
        if (isDenied && isDomainError(homeError, 'placement/forbidden')) return false;
        throw homeError;
      }
    }
    return true;
  }

  private reaches(peer: string): boolean {
    const holder = findHolder(this.deps.holders, peer);
    return holder !== undefined && isHolderReachable(holder);
  }
}
