/**
 * Accounts on their way to this node: the whole log is brought, the lease is granted, and what follows from it is done.
 * A take-over that fails is tried again until it is done or somebody else is the home; one that a crash cut in two is
 * finished at the next start.
 */
import type { NamedBlob } from '../../../protocol/account/kind.js';
import { type AccountView, blobsNeededBy } from '../../../protocol/account/records.js';
import type { AccountLog } from '../../../protocol/log/account-log.js';
import { type Clock, nextTurn, sleep } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { Limit } from '../../../protocol/runtime/waiting/limit.js';
import { type Waited, waited } from '../../../protocol/runtime/waiting/waited.js';
import type { HeldLeases } from '../../accounts/held-leases.js';
import type { Gathering } from './gathering.js';
import { homeErrors } from './home-errors.js';
import type { Merges } from './merges.js';

/** What must follow when an account comes or goes. */
export interface HomeFollower {
  /** `from`: the former home, when it handed the account over; undefined after a merge. */
  adopted(account: string, view: AccountView, from: string | undefined): Promise<void>;
  /**
   * This node is answerable for these blobs as well. For those of a whole account it is called when that is served already,
   * and again after a crash.
   */
  answerFor?(account: string, blobs: Iterable<NamedBlob>): Promise<void>;
  released(account: string): Promise<void>;
}

const TAKE_OVERS_AT_ONCE = 32;
const RETRY_MS = 2000;
/** An account that nobody has for minutes may have been lost with its home. Each try asks all holders. */
const QUICK_TRIES = 150;
const SLOW_RETRY_MS = 30_000;

export interface ArrivalsDeps {
  /** Whether a lease is for an account that this node itself claimed. */
  isOwnClaim: (leaseToken: string) => boolean;
  log: AccountLog;
  leases: HeldLeases;
  gathering: Pick<Gathering, 'bring'>;
  merges: Pick<Merges, 'go' | 'forget' | 'settle'>;
  followers: readonly HomeFollower[];
  /** Fetches the log of the account's institution, and rejects while that is not possible. */
  fetchRightsOf?: (account: string) => Promise<void>;
  background: Background;
  clock: Clock;
  logger: Logger;
}

export interface Lease {
  epoch: number;
  token: string;
}

interface Arrival extends Waited {
  lease: Lease;
  /** How the first try ended. */
  tried: Promise<void>;
}

export class Arrivals {
  private readonly takeOvers = new Limit(TAKE_OVERS_AT_ONCE);
  private readonly arriving = new Map<string, Arrival>();
  /** Served, while what follows is still being done: the epoch. */
  private readonly settling = new Map<string, number>();

  constructor(private readonly deps: ArrivalsDeps) {}

  /** Goes on with the take-overs of an earlier start. */
  resume(): void {
    for (const { account, epoch, token } of this.deps.leases.arriving())
      this.arrive(account, undefined, { epoch, token });
  }

  has(account: string): boolean {
    return this.arriving.has(account);
  }

  /** Undefined unless the account is arriving. */
  ended(account: string): Promise<void> | undefined {
    return this.arriving.get(account)?.ended;
  }

  /** As `Homes.adopt`. */
  adopt(account: string, from: string | undefined, lease: Lease): Promise<void> {
    const { leases } = this.deps;
    const before = this.arriving.get(account);
    if (before?.lease.epoch === lease.epoch) return before.tried;
    if (leases.knownEpoch(account) > lease.epoch || (before !== undefined && before.lease.epoch > lease.epoch)) {
      return Promise.reject(homeErrors('superseded', { account, epoch: lease.epoch }));
    }
    const isHere = leases.current(account)?.epoch === lease.epoch;
    if (isHere && (!leases.isArriving(account) || this.settling.get(account) === lease.epoch)) return Promise.resolve();
    return this.arrive(account, from, lease);
  }

  /** Tries until the account is here, or is another's. Returns how the first try ended. */
  private arrive(account: string, from: string | undefined, lease: Lease): Promise<void> {
    const first = outcome();
    const arrival: Arrival = { ...waited(), lease, tried: first.ended };
    this.arriving.set(account, arrival);
    const isOver = () => this.arriving.get(account) !== arrival || this.deps.leases.knownEpoch(account) > lease.epoch;
    const work = async (signal: AbortSignal) => {
      try {
        for (let tries = 1; !signal.aborted && !isOver(); tries++) {
          try {
            await this.takeOvers.run(() => this.takeOver(account, from, lease, signal));
            first.succeed();
            return;
          } catch (error) {
            first.fail(error);
            if (signal.aborted || isOver()) return;
            this.deps.logger.warn({ account, reason: describeError(error) }, 'a take-over failed and is tried again');
            await sleep(this.deps.clock, tries < QUICK_TRIES ? RETRY_MS : SLOW_RETRY_MS, signal).catch(() => {});
          }
        }
      } finally {
        first.fail(homeErrors('superseded', { account, epoch: lease.epoch }));
        if (this.arriving.get(account) === arrival) this.arriving.delete(account);
        arrival.end();
        this.deps.merges.go(account);
      }
    };
    this.deps.background.run('take an account over', work);
    if (this.deps.background.signal.aborted) {
      this.arriving.delete(account);
      first.fail(homeErrors('arriving'));
      arrival.end();
    }
    return first.ended;
  }

  private async takeOver(account: string, from: string | undefined, lease: Lease, signal: AbortSignal): Promise<void> {
    const { log, leases, followers, logger } = this.deps;
    // Granted before and cut in two by a crash: the log was whole when it was granted.
    const wasWhole = leases.knownEpoch(account) === lease.epoch;
    const rights = wasWhole ? undefined : this.deps.fetchRightsOf?.(account);
    const [brought] = await Promise.all([this.deps.gathering.bring(account, from, signal), rights]);
    const isEmpty = Object.keys(await log.vector(account)).length === 0;
    // Claimed by this node and never written: the answer to the claim was lost. Its first sign-in creates it.
    const isNew = isEmpty && from === undefined && brought.repositoryAnswered && this.deps.isOwnClaim(lease.token);
    if (!isNew && (isEmpty || (brought.knowing === 0 && !wasWhole))) throw homeErrors('no-holder', { account });
    // Never a half-empty Galaxy: what is known to exist and can be reached comes first.
    if (!brought.isWhole) throw homeErrors('incomplete', { account });
    if (!(await leases.grant(account, lease.epoch, lease.token, true))) {
      throw homeErrors('superseded', { account, epoch: lease.epoch });
    }
    // An open page asks for what changed since its last look at the former home: everything counts as changed here.
    await log.adopted(account);
    // What comes in from here on is a merge.
    this.deps.merges.forget(account);
    const view = await log.view(account);
    await this.deps.merges.settle(account, new Set(view.historiesWithCollisions()));
    for (const follower of followers) await follower.adopted(account, view, from);
    this.settling.set(account, lease.epoch);
    this.deps.background.run('answer for what an account needs', (ended) => this.settleIn(account, lease.epoch, ended));
    logger.info({ account, epoch: lease.epoch, holders: brought.answered }, 'an account came home');
  }

  private async settleIn(account: string, epoch: number, signal: AbortSignal): Promise<void> {
    const { log, leases, followers, logger, clock } = this.deps;
    const isMine = () => this.settling.get(account) === epoch && leases.current(account)?.epoch === epoch;
    // It begins by sorting all datasets, and who has waited for the account is answered before that.
    await nextTurn();
    while (!signal.aborted && isMine()) {
      try {
        const view = await log.view(account);
        for (const follower of followers) await follower.answerFor?.(account, blobsWhile(isMine, view, signal));
        if (isMine() && !signal.aborted) await leases.arrived(account, epoch);
        break;
      } catch (error) {
        if (signal.aborted) return;
        logger.warn({ account, reason: describeError(error) }, 'blobs of an account could not be noted; tried again');
        await sleep(clock, RETRY_MS, signal).catch(() => {});
      }
    }
    if (this.settling.get(account) === epoch) this.settling.delete(account);
  }
}

/** Until the account has left, or the node stops. */
function* blobsWhile(isMine: () => boolean, view: AccountView, signal: AbortSignal): Iterable<NamedBlob> {
  for (const blob of blobsNeededBy(view)) {
    if (signal.aborted || !isMine()) return;
    yield blob;
  }
}

function outcome(): { ended: Promise<void>; succeed: () => void; fail: (error: unknown) => void } {
  let succeed: () => void = () => {};
  let fail: (error: unknown) => void = () => {};
  const ended = new Promise<void>((resolve, reject) => {
    succeed = resolve;
    fail = reject;
  });
  // Whoever wants to know asks; nobody has to.
  ended.catch(() => {});
  return { ended, succeed, fail };
}
