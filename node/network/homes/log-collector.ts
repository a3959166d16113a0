/**
 * Collects an account's log from all reachable holders, for a takeover or when the home learns that more entries exist.
 */
import type { AccountLog } from '../../../protocol/log/account-log.js';
import type { VersionVector } from '../../../protocol/log/segment.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { isHolderInContact, type ReplicaHolderList } from '../replication/holders.js';
import { rankLikelyHolders } from '../replication/placement.js';

/** Transfers account log entries between nodes. Implemented by the libp2p adapter. */
export interface AccountLogTransport {
  /**
   * Fetches the account's entries that the peer has and this node lacks, and returns their number. `onVector` first
   * receives the peer's version vector.
   */
  pull(peer: string, account: string, signal: AbortSignal, onVector?: (theirs: VersionVector) => void): Promise<number>;
  /** Sends the peer the entries of the account that it lacks. */
  offerAccount(peer: string, account: string, signal: AbortSignal): Promise<unknown>;
}

const TAKE_OVER_MS = 30_000;
/** How long to wait for slow holders once another has delivered the log. Their extra entries are merged later. */
const STRAGGLER_MS = 2000;
/** Maximum number of the former home's likely log partners to query in addition to the connected holders. */
const LIKELY_MAX = 16;

/** The result of collecting an account's log from its holders. */
export interface AccountLogGatherResult {
  /**
   * Number of holders that responded. `knowing` counts the authoritative ones: the repository, the former home, any
   * with entries.
   */
  answered: number;
  knowing: number;
  repositoryAnswered: boolean;
  /** Whether this node now has all entries that the holders announced. */
  isWhole: boolean;
}

export class AccountLogFromHoldersFetcher {
  constructor(
    private readonly deps: {
      log: Pick<AccountLog, 'vector'>;
      courier: Pick<AccountLogTransport, 'pull'>;
      holders: ReplicaHolderList;
      clock: Clock;
      /** The owning service's background tasks, which that service awaits when it stops. */
      background: BackgroundTasks;
    },
  ) {}

  /**
   * Pulls the account's log from all connected or likely holders. Resolves when all pulls finish, or earlier if this
   * node has all announced entries and an authoritative holder has responded (the repository, the former home, or one
   * with entries).
   */
  bring(account: string, from: string | undefined, signal: AbortSignal): Promise<AccountLogGatherResult> {
    const { clock, courier, log, background } = this.deps;
    const allHolders = this.deps.holders.list();
    const likely = from === undefined ? [] : rankLikelyHolders(from, allHolders, LIKELY_MAX);
    // The most promising holders come first, because a lagging node dials only a few at a time.
    const holders = [...likely, ...allHolders.filter(isHolderInContact)];
    const repositories = new Set(holders.filter(({ kind }) => kind === 'repository').map(({ peer }) => peer));
    const peers = new Set([...(from === undefined ? [] : [from]), ...holders.map(({ peer }) => peer)]);
    const limit = startDeadline(clock, TAKE_OVER_MS, signal, background.signal);
    const announced = new Map<string, VersionVector>();
    let answered = 0;
    let knowing = 0;
    const isWhole = async () => {
      const ours = await log.vector(account);
      const all = [...announced.values()].flatMap((vector) => Object.entries(vector));
      return all.every(([segment, { seq }]) => (ours[segment]?.seq ?? 0) >= seq);
    };
    return new Promise((resolve, reject) => {
      const settle = async () => {
        cancel();
        resolve({ answered, knowing, isWhole: await isWhole(), repositoryAnswered });
      };
      let repositoryAnswered = false;
      const pulls = [...peers].map(async (peer) => {
        let pulled = 0;
        try {
          pulled = await courier.pull(peer, account, limit.signal, (theirs) => announced.set(peer, theirs));
        } catch (error) {
          // Invalid entries (a broken hash chain, a wrong lease) will never be accepted, so do not wait for them.
          if (isDomainError(error) && error.code.startsWith('log/')) announced.delete(peer);
          throw error;
        }
        answered += 1;
        const isRepository = repositories.has(peer);
        repositoryAnswered ||= isRepository;
        const hasEntries = pulled > 0 || Object.keys(announced.get(peer) ?? {}).length > 0;
        if (isRepository || peer === from || hasEntries) knowing += 1;
      });
      const all = Promise.allSettled(pulls).then(async () => {
        limit.cancel();
        await settle();
      });
      all.catch(reject);
      const checkComplete = async () => {
        if (knowing > 0 && Object.keys(await log.vector(account)).length > 0 && (await isWhole())) await settle();
        else cancel = clock.after(STRAGGLER_MS, () => void checkComplete().catch(reject));
      };
      let cancel = clock.after(STRAGGLER_MS, () => void checkComplete().catch(reject));
      // Pulls from slow holders continue in the background.
      background.run('finish pulling from slow holders', () => all);
    });
  }
}
