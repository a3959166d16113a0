/**
 * This folder lets users read shared items whose owner's home is another node. This file updates the local copy of the
 * owner's log and checks that it is current. It queries the node that serves the account first. If that does not
 * respond, it merges the copies of the repository and the log partners, and freshness.ts decides whether the result is
 * current.
 */
import type { AccountIdOrLogin, AccountLocationResponse } from '../../../protocol/calls/fallback-routing.js';
import type { ExpectedAccountLogPositions } from '../../../protocol/calls/sharing.js';
import type { VersionVector } from '../../../protocol/log/segment.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import { raceWithAbortSignal, runWithTimeout, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import type { UserDirectory } from '../../accounts/directory.js';
import { type AccountLocationSearchResult, findNewestHome } from '../failover/choose-route.js';
import {
  type AccountLogReplicaReader,
  findWriterOfUnlistedAccount,
  isAccountLogGapFree,
} from '../failover/held-log.js';
import type { AccountLogTransport } from '../homes/log-collector.js';
import { findHolder, isHolderReachable, type ReplicaHolderList } from '../replication/holders.js';
import { rankLikelyHolders } from '../replication/placement.js';
import { isLogCopyCurrent } from './freshness.js';

export interface SharedItemOwnerLogRefresherDeps {
  self: string;
  coordinator: string;
  registration: { readonly registered: boolean };
  directory: Pick<UserDirectory, 'byId'>;
  /** Queries the members for an account's location. */
  search(target: AccountIdOrLogin, signal: AbortSignal): Promise<AccountLocationSearchResult>;
  whereabouts(peer: string, target: AccountIdOrLogin, signal: AbortSignal): Promise<AccountLocationResponse>;
  extent(account: string, signal: AbortSignal): Promise<ExpectedAccountLogPositions>;
  /** Returns the log partners that the account's home last announced as up to date, or undefined if unknown. */
  followersOf(home: string, account: string): readonly string[] | undefined;
  /** Learns a peer's announcements, and returns whether that succeeded. */
  syncAnnouncements: (peer: string) => Promise<boolean>;
  courier: Pick<AccountLogTransport, 'pull'>;
  holders: ReplicaHolderList;
  log: AccountLogReplicaReader;
  clock: Clock;
  logger: Logger;
}

interface Sources {
  home: string;
  /** The nodes that may write the account: its home, or its temporary homes. */
  writers: string[];
  /** Nodes that are known to store at least part of the account's log. */
  holders: string[];
}

/** How long to wait for one source of a log before also querying the next. */
export const NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS = 1500;
/**
 * Time limit for one refresh of the local copy of another node's account log. A long log takes several refreshes, each
 * continuing where the previous one stopped.
 */
const CHECK_MS = 8000;
/**
 * Number of likely log partners to query. A home has two by default, and replaces failed ones with the next in rank.
 */
const LIKELY_PARTNERS = 4;

export class SharedItemOwnerLogRefresher implements LifecycleService {
  private readonly background: BackgroundTasks;

  constructor(private readonly deps: SharedItemOwnerLogRefresherDeps) {
    this.background = new BackgroundTasks({ log: deps.logger });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  async check(account: string): Promise<boolean> {
    const ended = new AbortController();
    const checked = runWithTimeout(this.deps.clock, CHECK_MS, this.background.signal, (limit) =>
      this.checkSources(account, AbortSignal.any([limit, ended.signal])),
    );
    const result = await this.attempt(checked);
    ended.abort(new Error('the check has ended'));
    return result ?? false;
  }

  private async checkSources(account: string, signal: AbortSignal): Promise<boolean> {
    const sources = await this.locate(account, signal);
    if (sources === undefined) return false;
    const theirs = new Map<string, VersionVector>();
    const pull = async (peer: string) => {
      const holder = findHolder(this.deps.holders, peer);
      if (holder === undefined || !isHolderReachable(holder)) return false;
      const pulled = this.deps.courier.pull(peer, account, signal, (vector) => theirs.set(peer, vector));
      return (await this.attempt(pulled)) !== undefined;
    };
    let isConfirmed = false;
    const atWriters = Promise.all(sources.writers.map((peer) => this.checkWriter(peer, account, pull, signal))).then(
      (roles) => {
        // A temporary home has only what the reachable nodes had, which may lack the withdrawal of a share.
        isConfirmed = roles.includes('home') && !roles.includes(undefined);
        return isConfirmed;
      },
    );
    await waitAtMost(this.deps.clock, NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS, atWriters);
    if (isConfirmed) return true;
    const atHolders = this.checkHolders(account, sources, { pull, theirs }, signal);
    return Promise.race([atWriters.then((isYes) => isYes || atHolders), atHolders.then((isYes) => isYes || atWriters)]);
  }

  private async locate(account: string, signal: AbortSignal): Promise<Sources | undefined> {
    const { registration, directory, search, log, clock } = this.deps;
    if (registration.registered) {
      const listed = await this.attempt(
        runWithTimeout(clock, NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS, signal, (limit) =>
          raceWithAbortSignal(directory.byId(account), limit),
        ),
      );
      if (listed !== undefined) return { home: listed.home, writers: [listed.home], holders: [] };
    }
    const { words } = await search({ account }, signal);
    const home = findNewestHome(words)?.home ?? (await findWriterOfUnlistedAccount(log, account));
    if (home === undefined) return undefined;
    const serving = words.filter(({ peer, role }) => role === 'stand-in' || (role === 'home' && peer === home));
    const writers = serving.length > 0 ? serving.map(({ peer }) => peer) : [home];
    return { home, writers, holders: words.map(({ peer }) => peer) };
  }

  /**
   * Pulls the account's log from a peer presumed to serve the account, and returns its role if it really does.
   * The peer may still be fetching the log, or have handed the account over.
   */
  private async checkWriter(peer: string, account: string, pull: Pull, signal: AbortSignal) {
    const query = this.attempt(this.deps.whereabouts(peer, { account }, signal));
    if (!(await pull(peer))) return undefined;
    const role = (await query)?.known?.role;
    return role === 'home' || role === 'stand-in' ? role : undefined;
  }

  private async checkHolders(
    account: string,
    { home, writers, holders }: Sources,
    { pull, theirs }: { pull: Pull; theirs: ReadonlyMap<string, VersionVector> },
    signal: AbortSignal,
  ): Promise<boolean> {
    const { self, coordinator, registration, log, clock, followersOf } = this.deps;
    const likely = this.likelyPartners(home);
    const peers = new Set([coordinator, ...(followersOf(home, account) ?? []), ...likely, ...holders]);
    for (const writer of writers) peers.delete(writer);
    let extent: ExpectedAccountLogPositions | undefined;
    const askCoordinator = async () => {
      if (registration.registered) extent = await this.attempt(this.deps.extent(account, signal));
    };
    // After a partition, only a peer may know that the home has dropped it, or this node, as a follower.
    const unsynced = new Set<string>();
    const askHolder = async (peer: string) => {
      const pulled = pull(peer);
      const holder = findHolder(this.deps.holders, peer);
      if (holder?.kind === 'node' && isHolderReachable(holder)) {
        unsynced.add(peer);
        if (await this.deps.syncAnnouncements(peer)) unsynced.delete(peer);
      }
      await pulled;
    };
    const all = Promise.all([askCoordinator(), ...[...peers].map(askHolder)]);
    const decide = async () => {
      const silent = (extent ? likely : [coordinator, ...likely]).filter((peer) => !theirs.has(peer)).length;
      const ours = await log.vector(account);
      const announced = followersOf(home, account);
      const followers = announced && [...unsynced].some((peer) => theirs.has(peer)) ? [] : announced;
      return isLogCopyCurrent({ self, ours, theirs, extent, followers, silent }) && isAccountLogGapFree(log, account);
    };
    await waitAtMost(clock, NEXT_ACCOUNT_LOG_SOURCE_DELAY_MS, all);
    return (await decide()) || all.then(decide);
  }

  /** Returns the nodes that the home would prefer as log partners, whether or not they are online. */
  private likelyPartners(home: string): string[] {
    const { holders } = this.deps;
    const institution = findHolder(holders, home)?.domain;
    const nodes = holders
      .list()
      .filter(({ kind, serving, domain }) => kind === 'node' && serving && domain !== institution);
    const asIfUp = nodes.map((node) => ({ ...node, reachable: true }));
    return rankLikelyHolders(home, asIfUp, LIKELY_PARTNERS).map(({ peer }) => peer);
  }

  /** Awaits a query to a log holder, resolving to undefined if it fails. Stopping this service waits for the query. */
  private attempt<T>(work: Promise<T>): Promise<T | undefined> {
    const settled = work.catch((error: unknown): undefined => {
      this.deps.logger.debug({ reason: describeError(error) }, "failed to query a holder of a remote account's log");
    });
    this.background.run("checking the copy of another account's log", async () => void (await settled));
    return settled;
  }
}

/** Fetches a peer's entries of the log, and returns whether that succeeded. */
type Pull = (peer: string) => Promise<boolean>;
