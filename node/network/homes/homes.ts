/**
 * Accounts coming home and leaving. In a network the coordinator decides who is home; this carries it out on the node:
 *
 *   elsewhere → arriving (the whole log is brought, requests wait) → here → leaving (tail pushed) → elsewhere
 *
 * A drain seals before it asks for the new home, while requests wait; when none can be named, the account is here again.
 *
 * A node that comes back from a crash or from being cut off learns here that accounts went elsewhere meanwhile, seals
 * what it had and hands the new homes what only it has: nothing is discarded, it is merged. That is owed until it is
 * done, however often this node or the new home restarts. Until it knows, an account is `checking` (home-check.ts).
 */
import type { AccountLog, Applied } from '../../../protocol/log/account-log.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { Background, type Part } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { orAborted, startDeadline, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { type Waited, waited } from '../../../protocol/runtime/waiting/waited.js';
import type { HeldLeases } from '../../accounts/held-leases.js';
import type { Holders } from '../replication/holders.js';
import { Arrivals, type HomeFollower, type Lease } from './arrivals.js';
import { Gathering, type LogCourier } from './gathering.js';
import { HomeCheck } from './home-check.js';
import { homeErrors } from './home-errors.js';
import { Merges } from './merges.js';
import { Tails } from './tails.js';
import type { Unmerged } from './unmerged.js';

export type { HomeFollower };

export type HomeStatus =
  | { at: 'here' }
  | { at: 'leaving' }
  | { at: 'arriving' }
  | { at: 'checking' }
  | { at: 'elsewhere'; home: string | undefined };

/** Requests wait this long for an account that is arriving; then 503 with Retry-After. */
export const ARRIVAL_WAIT_MS = 10_000;
/** So long a seal before a hand-over may take, while a user waits; the coordinator compares everything at the end. */
const SEAL_FLUSH_MS = 10_000;
const LEAVE_FLUSH_MS = 60_000;
/** So long a seal waits for large changes. Their user is served meanwhile. */
const CHANGES_WAIT_MS = 30_000;

export interface HomesDeps {
  /** PeerId of this node. */
  self: string;
  /** Whether a lease is for an account that this node itself claimed. */
  isOwnClaim: (leaseToken: string) => boolean;
  log: AccountLog;
  leases: HeldLeases;
  unmerged?: Unmerged;
  /** What is written in slices would be cut in two by a seal. */
  changes?: { whenWritten(account: string): Promise<void> | undefined };
  courier: LogCourier;
  holders: Holders;
  followers: readonly HomeFollower[];
  /** Fetches the log of the account's institution, and rejects while that is not possible. */
  fetchRightsOf?: (account: string) => Promise<void>;
  /** Everything this node wrote is with its log partners (or the deadline passed). */
  flushLog: (signal: AbortSignal) => Promise<void>;
  clock: Clock;
  logger: Logger;
}

export class Homes implements Part {
  private readonly background: Background;
  private readonly arrivals: Arrivals;
  private readonly check: HomeCheck;
  /** Sealed before a hand-over; requests wait for its end. */
  private readonly sealing = new Map<string, Waited>();
  /** Lost, and what follows from it has not all been done: a repeated word does it. */
  private readonly halfGone = new Set<string>();
  private readonly leaving = new Map<string, { epoch: number; left: Promise<void> }>();
  private readonly gathering: Gathering;
  private readonly merges: Merges;
  private readonly tails: Tails;
  private readonly releases: (() => void)[] = [];

  constructor(private readonly deps: HomesDeps) {
    this.background = new Background({ log: deps.logger });
    const { log, leases, courier, followers } = deps;
    this.check = new HomeCheck(leases);
    this.gathering = new Gathering({ ...deps, background: this.background });
    this.merges = new Merges({
      ...deps,
      // Two nodes that both settle numbers would give each other's items new ones: not before the coordinator was heard.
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
    this.arrivals = new Arrivals({ ...deps, background, gathering, merges });
    this.tails = new Tails({
      ...deps,
      offerAccount: (peer, account, signal) => courier.offerAccount(peer, account, signal),
      isBusy: (account) => this.leaving.has(account),
    });
  }

  async start(): Promise<void> {
    const { log, leases } = this.deps;
    this.releases.push(
      log.onApplied((applied) => this.onApplied(applied)),
      // What is granted just now is the coordinator's word of just now.
      leases.onChange((account) => this.confirm(account, leases.current(account)?.epoch)),
    );
    this.beginCheck();
    this.arrivals.resume();
    this.merges.resume(log);
    await this.tails.start();
  }

  async stop(): Promise<void> {
    for (const release of this.releases.splice(0)) release();
    await this.background.stop();
    await this.merges.stop();
    await this.tails.stop();
  }

  status(account: string): HomeStatus {
    if (this.arrivals.has(account)) return { at: 'arriving' };
    if (this.deps.leases.current(account) !== undefined) {
      if (this.sealing.has(account)) return { at: 'leaving' };
      return { at: this.check.isUnchecked(account) ? 'checking' : 'here' };
    }
    return { at: 'elsewhere', home: this.deps.leases.movedTo(account)?.home };
  }

  /** Resolves when the account is here. Errors: `homes/moved`; `homes/arriving`, `…/leaving`, `…/checking` after 10 s. */
  async whenHere(account: string): Promise<void> {
    const { clock } = this.deps;
    const end = clock.monotonic() + ARRIVAL_WAIT_MS;
    // One wait may be followed by another: checked, it turns out to be arriving.
    for (let leftMs = ARRIVAL_WAIT_MS; leftMs > 0; leftMs = end - clock.monotonic()) {
      const change = this.nextChange(account);
      if (change === undefined) break;
      await waitAtMost(clock, leftMs, change);
    }
    const { at } = this.status(account);
    if (at === 'arriving') throw homeErrors('arriving');
    if (at === 'leaving') throw homeErrors('leaving');
    if (at === 'checking') throw homeErrors('checking');
    if (at === 'elsewhere') throw homeErrors('moved');
  }

  /**
   * The coordinator's word: this node is the home from now on. Resolves when the account is served here, rejects when the
   * first try failed; it is tried again. Errors: `homes/no-holder`, `homes/superseded`, and what a follower throws.
   */
  adopt(account: string, from: string | undefined, lease: Lease): Promise<void> {
    return this.arrivals.adopt(account, from, lease);
  }

  /** The coordinator's word: `home` is the home from `epoch` on. Resolves when the tail is there, as far as they answer. */
  leave(account: string, epoch: number, home: string): Promise<void> {
    // The coordinator may say so on two ways at once: as the answer to a hand-over, and as a command.
    const before = this.leaving.get(account);
    if (before !== undefined && before.epoch >= epoch) return before.left;
    const left = (before?.left ?? Promise.resolve())
      .catch(() => {})
      .then(() => this.giveUp(account, epoch, home))
      .finally(() => {
        if (this.leaving.get(account)?.left === left) this.leaving.delete(account);
        this.tails.wake();
      });
    this.leaving.set(account, { epoch, left });
    return left;
  }

  /**
   * Before a hand-over: nothing more is written here, and requests wait. Resolves when everything accepted is fsynced
   * and with the log partners, as far as they answer. Followed by `leave`, or by `unseal`.
   */
  async seal(account: string, signal: AbortSignal): Promise<void> {
    const written = this.deps.changes?.whenWritten(account);
    if (written) await waitAtMost(this.deps.clock, CHANGES_WAIT_MS, orAborted(written, signal));
    if (this.deps.leases.current(account) === undefined) return;
    if (!this.sealing.has(account)) this.sealing.set(account, waited());
    await this.deps.log.seal(account);
    await this.flush(account, SEAL_FLUSH_MS, signal);
  }

  /** The hand-over did not come about: the account goes on here. */
  unseal(account: string): void {
    if (this.deps.leases.current(account) !== undefined) this.deps.log.unseal(account);
    this.endSealing(account);
    this.merges.go(account);
  }

  /** From now on an account is served only when the coordinator has confirmed it. */
  beginCheck(): void {
    this.check.begin();
  }

  /** The coordinator's word: this node is its home under that epoch. */
  confirm(account: string, epoch: number | undefined): void {
    if (this.check.confirm(account, epoch)) this.merges.go(account);
  }

  /** Everything was asked; or the coordinator is away, and what this node has is what counts. */
  endCheck(): void {
    this.check.end();
    this.merges.goAll();
  }

  /** Resolves when accounts were checked for the first time since the start. */
  whenChecked(): Promise<void> {
    return this.check.firstEnded;
  }

  /**
   * After a time away: `held` are this node's leases by the coordinator's own word. What is missing there went elsewhere.
   * Resolves when nothing is written any more that belongs elsewhere; handing over and taking over go on behind it.
   */
  async reconcile(
    held: ReadonlyMap<string, Lease>,
    homeOf: (account: string) => Promise<{ home: string; epoch: number } | undefined>,
  ): Promise<void> {
    for (const account of this.deps.leases.accounts()) {
      if (held.has(account)) continue;
      const now = await homeOf(account);
      // It came back meanwhile: the command to adopt it is on its way, or the next page of leases names it.
      if (now?.home === this.deps.self) continue;
      if (now !== undefined) await this.letGo(account, now.epoch, now.home);
      this.check.lookAgain(account);
    }
    this.tails.wake();
    for (const [account, lease] of held) {
      this.adopt(account, undefined, lease).catch((error: unknown) =>
        this.deps.logger.warn({ account, reason: describeError(error) }, 'an account could not be taken over yet'),
      );
    }
    this.endCheck();
  }

  /** Holders have more of an account that is at home here: it is brought, and merged. */
  async catchUp(account: string): Promise<void> {
    if (this.deps.leases.current(account) === undefined || this.arrivals.has(account)) return;
    await this.gathering.bring(account, undefined, this.background.signal);
  }

  /** Undefined when there is nothing to wait for. */
  private nextChange(account: string): Promise<void> | undefined {
    if (this.status(account).at === 'checking') return this.check.next(account);
    return this.arrivals.ended(account) ?? this.sealing.get(account)?.ended;
  }

  /** Lost: nothing more is written, requests go elsewhere. False when that was known and everything was done. */
  private async letGo(account: string, epoch: number, home: string): Promise<boolean> {
    try {
      if (await this.deps.leases.lose(account, epoch, home)) this.halfGone.add(account);
      // It may have come back meanwhile; then an old word undoes nothing.
      else if (this.deps.leases.current(account) !== undefined) this.halfGone.delete(account);
      if (!this.halfGone.has(account)) return false;
      await this.deps.log.seal(account);
    } finally {
      this.endSealing(account);
    }
    for (const follower of this.deps.followers) await follower.released(account);
    this.halfGone.delete(account);
    return true;
  }

  private async giveUp(account: string, epoch: number, home: string): Promise<void> {
    if (!(await this.letGo(account, epoch, home))) return;
    // Side by side: a log partner that hangs must not keep the new home from what it lacks.
    await Promise.all([this.flush(account, LEAVE_FLUSH_MS), this.tails.give(account, epoch, home)]);
  }

  private endSealing(account: string): void {
    this.sealing.get(account)?.end();
    this.sealing.delete(account);
  }

  /** A partner that does not answer in time gets it later; what matters is checked where it is counted. */
  private async flush(account: string, ms: number, signal?: AbortSignal): Promise<void> {
    const limit = startDeadline(this.deps.clock, ms, this.background.signal, signal);
    try {
      await this.deps.flushLog(limit.signal);
    } catch (error) {
      const reason = describeError(error);
      this.deps.logger.info({ account, reason }, 'a log partner has not confirmed the tail yet');
    } finally {
      limit.cancel();
    }
  }

  private onApplied({ account, entries, own }: Applied): void {
    if (own) return;
    const { leases } = this.deps;
    if (leases.current(account) === undefined && !this.arrivals.has(account)) {
      // Older than its present home: it may have come here because this node was thought to be the home still.
      const moved = leases.movedTo(account);
      if (moved !== undefined && entries.some(({ epoch }) => epoch < moved.epoch)) this.tails.owe(account, moved.epoch);
      return;
    }
    this.merges.cameIn(account, entries);
  }
}
