/**
 * This folder moves accounts to and from this node, as the coordinator decides. This file manages each account's state:
 * elsewhere → arriving (the log is fetched; requests wait) → here → leaving (last entries are pushed) → elsewhere
 * A drain seals an account before it requests a new home. If none is available, the account returns to `here`.
 * After a crash or a partition, an account is `checking` (home-check.ts) until the node knows whether it has moved. If
 * it has, the node seals it and sends the new home the entries that only it has, to be merged. That transfer is retried
 * until it succeeds, across restarts of either node.
 */
import type { AccountLog, AccountLogEntriesAppliedEvent } from '../../../protocol/log/account-log.js';
import { countVectorEntries } from '../../../protocol/log/segment.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal, startDeadline, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { createDeferred, type Deferred } from '../../../protocol/runtime/waiting/deferred.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import type { ReplicaHolderList } from '../replication/holders.js';
import { type HomeLeaseGrant, type HomeNodeChangeListener, IncomingAccountMoves } from './arrivals.js';
import { HomeLeaseConfirmationGate } from './home-check.js';
import { accountHomeErrors } from './home-errors.js';
import { AccountLogFromHoldersFetcher, type AccountLogTransport } from './log-collector.js';
import { RemoteLogEntryMerger } from './merges.js';
import { MovedAccountLogForwarder } from './moved-account-forwarder.js';
import type { UnmergedAccountLogEntryTracker } from './unmerged.js';

export type { HomeNodeChangeListener };

export type AccountHomeStatus =
  | { at: 'here' }
  | { at: 'leaving' }
  | { at: 'arriving' }
  | { at: 'checking' }
  | { at: 'elsewhere'; home: string | undefined };

/** How long a request waits for an arriving account before it gets 503 with Retry-After. */
export const ACCOUNT_ARRIVAL_WAIT_MS = 10_000;
/**
 * Time limit for flushing the log before a handover, while the user waits. A drain verifies all copies at the end
 * anyway.
 */
const SEAL_FLUSH_MS = 10_000;
const LEAVE_FLUSH_MS = 60_000;
/** How long a handover waits for the account's bulk changes before sealing. The user is still served meanwhile. */
const CHANGES_WAIT_MS = 30_000;

export interface AccountHomeManagerDeps {
  /** PeerId of this node. */
  self: string;
  /** Whether a lease is for an account that this node itself registered in the directory. */
  isOwnClaim: (leaseToken: string) => boolean;
  log: AccountLog;
  leases: HeldAccountLeases;
  unmerged: UnmergedAccountLogEntryTracker;
  /** The bulk changes in progress. They are written in batches, which sealing the account would interrupt. */
  changes: { whenWritten(account: string): Promise<void> | undefined };
  courier: AccountLogTransport;
  holders: ReplicaHolderList;
  followers: readonly HomeNodeChangeListener[];
  /** Fetches the log of the account's institution, and rejects while that is not possible. */
  fetchRightsOf: (account: string) => Promise<void>;
  /** Waits until the log partners have everything that this node wrote, or until `signal` aborts. */
  flushLog: (signal: AbortSignal) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

export class AccountHomeManager implements LifecycleService {
  private readonly background: BackgroundTasks;
  private readonly arrivals: IncomingAccountMoves;
  private readonly check: HomeLeaseConfirmationGate;
  /** The accounts whose writes are blocked for a handover. Their requests wait until the handover finishes. */
  private readonly sealing = new Map<string, Deferred>();
  /** The accounts whose lease was lost but whose cleanup is unfinished. A repeated command completes it. */
  private readonly partlyReleased = new Set<string>();
  private readonly leaving = new Map<string, { epoch: number; left: Promise<void> }>();
  private readonly gathering: AccountLogFromHoldersFetcher;
  private readonly merges: RemoteLogEntryMerger;
  private readonly forwarder: MovedAccountLogForwarder;
  private readonly followers: HomeNodeChangeListener[];
  private readonly releases: (() => void)[] = [];

  constructor(private readonly deps: AccountHomeManagerDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
    const { log, leases, courier } = deps;
    const followers = [...deps.followers];
    this.followers = followers;
    this.check = new HomeLeaseConfirmationGate(leases);
    this.gathering = new AccountLogFromHoldersFetcher({ ...deps, background: this.background });
    this.merges = new RemoteLogEntryMerger({
      ...deps,
      // Merge only after the coordinator confirms the lease, or two nodes could renumber each other's history items.
      isHere: (account) =>
        leases.current(account) !== undefined && !this.arrivals.has(account) && !this.check.isUnchecked(account),
      onMerged: async (account, blobs) => {
        const view = await log.view(account);
        for (const follower of followers) {
          await follower.answerFor?.(account, blobs);
          await follower.adopted(account, view, undefined);
        }
      },
    });
    const { background, gathering, merges } = this;
    this.arrivals = new IncomingAccountMoves({ ...deps, followers, background, gathering, merges });
    this.forwarder = new MovedAccountLogForwarder({
      ...deps,
      offerAccount: (peer, account, signal) => courier.offerAccount(peer, account, signal),
      isBusy: (account) => this.leaving.has(account),
    });
  }

  /** Adds listeners that are themselves built on this manager. Call it before `start`. */
  addFollowers(...followers: HomeNodeChangeListener[]): void {
    this.followers.push(...followers);
  }

  async start(): Promise<void> {
    const { log, leases } = this.deps;
    this.releases.push(
      log.onApplied((applied) => this.onApplied(applied)),
      // A newly granted lease counts as the coordinator's confirmation.
      leases.onChange((account) => this.confirm(account, leases.current(account)?.epoch)),
    );
    this.beginCheck();
    this.arrivals.resume();
    this.merges.resume(log);
    await this.forwarder.start();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
    await this.merges.stop();
    await this.forwarder.stop();
  }

  status(account: string): AccountHomeStatus {
    if (this.arrivals.has(account)) return { at: 'arriving' };
    if (this.deps.leases.current(account) !== undefined) {
      if (this.sealing.has(account)) return { at: 'leaving' };
      return { at: this.check.isUnchecked(account) ? 'checking' : 'here' };
    }
    return { at: 'elsewhere', home: this.deps.leases.movedTo(account)?.home };
  }

  /**
   * Resolves when this node serves the account.
   * @throws `homes/moved`; `homes/arriving`, `homes/leaving` or `homes/checking` after 10 s
   */
  async whenHere(account: string): Promise<void> {
    const { clock } = this.deps;
    const end = clock.monotonic() + ACCOUNT_ARRIVAL_WAIT_MS;
    // Several waits may be needed, for example when a checked account turns out to be arriving.
    for (let leftMs = ACCOUNT_ARRIVAL_WAIT_MS; leftMs > 0; leftMs = end - clock.monotonic()) {
      const change = this.nextChange(account);
      if (change === undefined) break;
      await waitAtMost(clock, leftMs, change);
    }
    const { at } = this.status(account);
    if (at === 'arriving') throw accountHomeErrors('arriving');
    if (at === 'leaving') throw accountHomeErrors('leaving');
    if (at === 'checking') throw accountHomeErrors('checking');
    if (at === 'elsewhere') throw accountHomeErrors('moved');
  }

  /**
   * Makes this node the account's home, as the coordinator ordered. Resolves when the account is served. Rejects if the
   * first attempt fails, but keeps retrying.
   * @throws `homes/no-holder`, `homes/superseded`, and the errors of the listeners
   */
  adopt(account: string, from: string | undefined, lease: HomeLeaseGrant): Promise<void> {
    return this.arrivals.adopt(account, from, lease);
  }

  /** Releases the account to `home`, which owns it from `epoch` on. Resolves after trying to send the last entries. */
  leave(account: string, epoch: number, home: string): Promise<void> {
    // The same move can be reported twice at once: in the response to a handover, and as a command.
    const before = this.leaving.get(account);
    if (before !== undefined && before.epoch >= epoch) return before.left;
    const left = (before?.left ?? Promise.resolve())
      .catch(() => {})
      .then(() => this.releaseAndForward(account, epoch, home))
      .finally(() => {
        if (this.leaving.get(account)?.left === left) this.leaving.delete(account);
        this.forwarder.wake();
      });
    this.leaving.set(account, { epoch, left });
    return left;
  }

  /**
   * Stops writes to an account before a handover and makes its requests wait. Resolves when its entries are fsynced and
   * the responding log partners have them. Must be followed by `leave` or `unseal`.
   */
  async seal(account: string, signal: AbortSignal): Promise<void> {
    const written = this.deps.changes.whenWritten(account);
    if (written) await waitAtMost(this.deps.clock, CHANGES_WAIT_MS, raceWithAbortSignal(written, signal));
    if (this.deps.leases.current(account) === undefined) return;
    if (!this.sealing.has(account)) this.sealing.set(account, createDeferred());
    await this.deps.log.seal(account);
    await this.flush(account, SEAL_FLUSH_MS, signal);
  }

  isChanging(account: string): boolean {
    return this.deps.changes.whenWritten(account) !== undefined;
  }

  /** Resumes serving a sealed account after a handover that did not happen. */
  unseal(account: string): void {
    if (this.deps.leases.current(account) !== undefined) this.deps.log.unseal(account);
    this.endSealing(account);
    this.merges.go(account);
  }

  /** Makes each account's requests wait until the coordinator has confirmed that this node still holds its lease. */
  beginCheck(): void {
    this.check.begin();
  }

  /** Records the coordinator's confirmation that this node is the account's home under `epoch`. */
  confirm(account: string, epoch: number | undefined): void {
    if (this.check.confirm(account, epoch)) this.merges.go(account);
  }

  /**
   * Finishes the lease check, because all accounts are checked or the coordinator is down. The local leases then apply.
   */
  endCheck(): void {
    this.check.end();
    this.merges.goAll();
  }

  /** Resolves when the first lease check since startup has finished. */
  whenChecked(): Promise<void> {
    return this.check.firstEnded;
  }

  /**
   * Reconciles the local leases with `held`, the coordinator's list for this node; accounts missing from it have moved.
   * Resolves when writes to moved accounts have stopped. Transfers and takeovers continue in the background.
   */
  async reconcile(
    held: ReadonlyMap<string, HomeLeaseGrant>,
    homeOf: (account: string) => Promise<{ home: string; epoch: number } | undefined>,
  ): Promise<void> {
    for (const account of this.deps.leases.accounts()) {
      if (held.has(account)) continue;
      const now = await homeOf(account);
      // The account has just been reassigned to this node; an adopt command or the next page of leases will cover it.
      if (now?.home === this.deps.self) continue;
      if (now !== undefined) await this.dropLease(account, now.epoch, now.home);
      this.check.lookAgain(account);
    }
    this.forwarder.wake();
    for (const [account, lease] of held) {
      this.adopt(account, undefined, lease).catch((error: unknown) =>
        this.deps.logger.warn({ account, reason: describeError(error) }, 'failed to take over an account; will retry'),
      );
    }
    this.endCheck();
  }

  /** Fetches and merges the entries that other holders have of an account whose home is this node. */
  async catchUp(account: string): Promise<void> {
    await this.gatherLog(account);
  }

  /** Like `catchUp`, and returns whether this node now has every entry that a holder has announced. */
  async gatherLog(account: string): Promise<boolean> {
    if (this.deps.leases.current(account) === undefined || this.arrivals.has(account)) return false;
    return (await this.gathering.bring(account, undefined, this.background.signal)).isWhole;
  }

  /** Fetches the log of an account that is about to move here from `home`. The account is not served or written. */
  async copyLog(account: string, home: string, signal: AbortSignal): Promise<{ fetched: number; isWhole: boolean }> {
    const count = async () => countVectorEntries(await this.deps.log.vector(account));
    const before = await count();
    const { knowing, isWhole } = await this.gathering.bring(account, home, signal);
    return { fetched: Math.max(0, (await count()) - before), isWhole: isWhole && knowing > 0 };
  }

  /**
   * Returns a promise that settles when the account's lease check, arrival or handover progresses. Undefined if none is
   * pending.
   */
  private nextChange(account: string): Promise<void> | undefined {
    if (this.status(account).at === 'checking') return this.check.next(account);
    return this.arrivals.ended(account) ?? this.sealing.get(account)?.ended;
  }

  /**
   * Drops an account's lease, seals its log and notifies the listeners. Returns false if there was nothing left to do.
   */
  private async dropLease(account: string, epoch: number, home: string): Promise<boolean> {
    try {
      if (await this.deps.leases.lose(account, epoch, home)) this.partlyReleased.add(account);
      // If the account has returned to this node meanwhile, ignore the outdated command.
      else if (this.deps.leases.current(account) !== undefined) this.partlyReleased.delete(account);
      if (!this.partlyReleased.has(account)) return false;
      await this.deps.log.seal(account);
    } finally {
      this.endSealing(account);
    }
    for (const follower of this.followers) await follower.released(account);
    this.partlyReleased.delete(account);
    return true;
  }

  private async releaseAndForward(account: string, epoch: number, home: string): Promise<void> {
    if (!(await this.dropLease(account, epoch, home))) return;
    // Send the last entries to the log partners and the new home in parallel, so that a hung partner does not delay the
    // new home.
    await Promise.all([this.flush(account, LEAVE_FLUSH_MS), this.forwarder.give(account, epoch, home)]);
  }

  private endSealing(account: string): void {
    this.sealing.get(account)?.end();
    this.sealing.delete(account);
  }

  /**
   * Waits up to `ms` for the log partners. A timeout is only logged, because replication continues in the background.
   */
  private async flush(account: string, ms: number, signal?: AbortSignal): Promise<void> {
    const limit = startDeadline(this.deps.clock, ms, this.background.signal, signal);
    try {
      await this.deps.flushLog(limit.signal);
    } catch (error) {
      const reason = describeError(error);
      this.deps.logger.info({ account, reason }, 'a log partner has not confirmed the latest entries yet');
    } finally {
      limit.cancel();
    }
  }

  private onApplied({ account, entries, own }: AccountLogEntriesAppliedEvent): void {
    if (own) return;
    const { leases } = this.deps;
    if (leases.current(account) === undefined && !this.arrivals.has(account)) {
      // A peer that still took this node for the account's home may have sent it entries written before the account
      // moved. Forward those to the new home.
      const moved = leases.movedTo(account);
      if (moved !== undefined && entries.some(({ epoch }) => epoch < moved.epoch))
        this.forwarder.owe(account, moved.epoch);
      return;
    }
    this.merges.cameIn(account, entries);
  }
}
