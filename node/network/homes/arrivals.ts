/**
 * Takes over accounts that are assigned to this node: fetches the whole log, stores the lease, and notifies the
 * listeners. A failed takeover is retried until it succeeds or another node becomes the home. One interrupted by a
 * crash resumes at the next start.
 */
import type { BlobReferencedByLogEntry } from '../../../protocol/account/kind.js';
import { type AccountView, listNeededBlobs } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { createDeferred, type Deferred } from '../../../protocol/runtime/waiting/deferred.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import { giveFirstPageHeadStart } from './head-start.js';
import { accountHomeErrors } from './home-errors.js';
import type { AccountLogFromHoldersFetcher } from './log-collector.js';
import type { RemoteLogEntryMerger } from './merges.js';

/** A service that reacts when an account's home moves to or from this node. */
export interface HomeNodeChangeListener {
  /**
   * Called after an account is taken over or merged. `from` is the former home, if known; it is undefined after a
   * merge.
   */
  adopted(account: string, view: AccountView, from: string | undefined): Promise<void>;
  /**
   * Makes this node responsible for replicating the blobs. After a takeover, it is called once the account is served,
   * and again after a crash.
   */
  answerFor?(account: string, blobs: Iterable<BlobReferencedByLogEntry>): Promise<void>;
  released(account: string): Promise<void>;
}

const CONCURRENT_TAKEOVERS_MAX = 32;
const RETRY_MS = 2000;
/**
 * Number of quick takeover attempts before slowing down. Each queries all holders, and the account may be lost with its
 * home.
 */
const QUICK_ATTEMPTS = 150;
const SLOW_RETRY_MS = 30_000;

export interface IncomingAccountMovesDeps {
  /** Whether a lease is for an account that this node itself registered in the directory. */
  isOwnClaim: (leaseToken: string) => boolean;
  log: AccountLog;
  leases: HeldAccountLeases;
  gathering: Pick<AccountLogFromHoldersFetcher, 'bring'>;
  merges: Pick<RemoteLogEntryMerger, 'go' | 'forget' | 'settle'>;
  followers: readonly HomeNodeChangeListener[];
  /** Fetches the log of the account's institution, and rejects while that is not possible. */
  fetchRightsOf: (account: string) => Promise<void>;
  background: BackgroundTasks;
  clock: Clock;
  logger: Logger;
}

export interface HomeLeaseGrant {
  epoch: number;
  token: string;
}

interface Arrival extends Deferred {
  lease: HomeLeaseGrant;
  /** The result of the first takeover attempt. */
  tried: Promise<void>;
}

export class IncomingAccountMoves {
  private readonly takeOvers = new Semaphore(CONCURRENT_TAKEOVERS_MAX);
  private readonly arriving = new Map<string, Arrival>();
  /**
   * The accounts that are already served while their blobs are still being added to the ledger, each with its epoch.
   */
  private readonly settling = new Map<string, number>();

  constructor(private readonly deps: IncomingAccountMovesDeps) {}

  /** Resumes the takeovers that a previous run left unfinished. */
  resume(): void {
    for (const { account, epoch, token } of this.deps.leases.arriving())
      this.arrive(account, undefined, { epoch, token });
  }

  has(account: string): boolean {
    return this.arriving.has(account);
  }

  /** Returns a promise for the end of the account's takeover, or undefined if none is in progress. */
  ended(account: string): Promise<void> | undefined {
    return this.arriving.get(account)?.ended;
  }

  /**
   * Takes over an account under `lease`, and returns the result of the first attempt. See `AccountHomeManager.adopt`.
   */
  adopt(account: string, from: string | undefined, lease: HomeLeaseGrant): Promise<void> {
    const { leases } = this.deps;
    const before = this.arriving.get(account);
    if (before?.lease.epoch === lease.epoch) return before.tried;
    if (leases.knownEpoch(account) > lease.epoch || (before !== undefined && before.lease.epoch > lease.epoch)) {
      return Promise.reject(accountHomeErrors('superseded', { account, epoch: lease.epoch }));
    }
    const isHere = leases.current(account)?.epoch === lease.epoch;
    if (isHere && (!leases.isArriving(account) || this.settling.get(account) === lease.epoch)) return Promise.resolve();
    return this.arrive(account, from, lease);
  }

  /** Retries the takeover until it succeeds or is superseded. Returns the result of the first attempt. */
  private arrive(account: string, from: string | undefined, lease: HomeLeaseGrant): Promise<void> {
    const first = createCompletion();
    const arrival: Arrival = { ...createDeferred(), lease, tried: first.ended };
    this.arriving.set(account, arrival);
    const isOver = () => this.arriving.get(account) !== arrival || this.deps.leases.knownEpoch(account) > lease.epoch;
    this.deps.background.retry('take an account over', {
      clock: this.deps.clock,
      retryMs: (failures) => (failures < QUICK_ATTEMPTS ? RETRY_MS : SLOW_RETRY_MS),
      failureMessage: 'account takeover failed; will retry',
      details: { account },
      attempt: async (signal) => {
        if (isOver()) return;
        try {
          await this.takeOvers.run(() => this.takeOver(account, from, lease, signal));
          first.succeed();
        } catch (error) {
          first.fail(error);
          if (!isOver()) throw error;
        }
      },
      onEnd: () => {
        first.fail(accountHomeErrors('superseded', { account, epoch: lease.epoch }));
        if (this.arriving.get(account) === arrival) this.arriving.delete(account);
        arrival.end();
        this.deps.merges.go(account);
      },
    });
    if (this.deps.background.signal.aborted) {
      this.arriving.delete(account);
      first.fail(accountHomeErrors('arriving'));
      arrival.end();
    }
    return first.ended;
  }

  private async takeOver(
    account: string,
    from: string | undefined,
    lease: HomeLeaseGrant,
    signal: AbortSignal,
  ): Promise<void> {
    const { log, leases, followers, logger } = this.deps;
    // If the lease was stored before a crash interrupted the takeover, the log was already complete.
    const wasComplete = leases.knownEpoch(account) === lease.epoch;
    const rights = wasComplete ? undefined : this.deps.fetchRightsOf(account);
    const [collected] = await Promise.all([this.deps.gathering.bring(account, from, signal), rights]);
    const isEmpty = Object.keys(await log.vector(account)).length === 0;
    // This node registered the account in the directory but wrote no log entry, because the coordinator's response was
    // lost. The first sign-in creates the account.
    const isNew = isEmpty && from === undefined && collected.repositoryAnswered && this.deps.isOwnClaim(lease.token);
    if (!isNew && (isEmpty || (collected.knowing === 0 && !wasComplete)))
      throw accountHomeErrors('no-holder', { account });
    // Do not serve a partial account: first fetch all entries that reachable holders have announced.
    if (!collected.isWhole) throw accountHomeErrors('incomplete', { account });
    if (!(await leases.grant(account, lease.epoch, lease.token, true))) {
      throw accountHomeErrors('superseded', { account, epoch: lease.epoch });
    }
    // Mark everything as changed, because open pages request only the changes since their last poll of the former home.
    await log.adopted(account);
    // The takeover checks the whole account for conflicts, so drop its pending merge. Only log entries that arrive
    // later need another merge.
    this.deps.merges.forget(account);
    const view = await log.view(account);
    await this.deps.merges.settle(account, new Set(view.historiesWithCollisions()));
    for (const follower of followers) await follower.adopted(account, view, from);
    this.settling.set(account, lease.epoch);
    this.deps.background.retry('track the blobs of an adopted account', {
      clock: this.deps.clock,
      retryMs: () => RETRY_MS,
      failureMessage: 'failed to track the blobs of an adopted account; will retry',
      details: { account },
      attempt: (ended) => this.trackBlobs(account, lease.epoch, ended),
    });
    logger.info({ account, epoch: lease.epoch, holders: collected.answered }, 'account takeover completed');
  }

  private async trackBlobs(account: string, epoch: number, signal: AbortSignal): Promise<void> {
    const { log, leases, followers, clock } = this.deps;
    const isMine = () => this.settling.get(account) === epoch && leases.current(account)?.epoch === epoch;
    // Yield first, so that requests waiting for the account are answered before all its datasets are sorted.
    await yieldToEventLoop();
    if (!signal.aborted && isMine()) {
      const view = await log.view(account);
      await giveFirstPageHeadStart(view, clock, signal);
      for (const follower of followers) await follower.answerFor?.(account, blobsWhile(isMine, view, signal));
      if (isMine() && !signal.aborted) await leases.arrived(account, epoch);
    }
    if (this.settling.get(account) === epoch) this.settling.delete(account);
  }
}

/** Yields the blobs that the account needs, stopping early if the account moves away or the node stops. */
function* blobsWhile(
  isMine: () => boolean,
  view: AccountView,
  signal: AbortSignal,
): Iterable<BlobReferencedByLogEntry> {
  for (const blob of listNeededBlobs(view)) {
    if (signal.aborted || !isMine()) return;
    yield blob;
  }
}

function createCompletion(): { ended: Promise<void>; succeed: () => void; fail: (error: unknown) => void } {
  let succeed: () => void = () => {};
  let fail: (error: unknown) => void = () => {};
  const ended = new Promise<void>((resolve, reject) => {
    succeed = resolve;
    fail = reject;
  });
  // Avoid an unhandled rejection, since callers need not await the result.
  ended.catch(() => {});
  return { ended, succeed, fail };
}
