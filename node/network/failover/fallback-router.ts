/**
 * This folder proxies requests to other nodes and keeps users served while the coordinator is down. This file
 * implements fallback routing: the node that receives a request finds the node that serves the account (search.ts,
 * choose-route.ts). That is its home, or a temporary home if the members report the home as dead (temporary-home.ts).
 * Failed-over accounts are handed back automatically when their home returns or the coordinator assigns a new one. The
 * adapters also ask this class whether an account is served on this node. Except for failed-over accounts,
 * `AccountHomeManager` decides that.
 */

import type { AccountIdOrLogin, AccountLocationResponse } from '../../../protocol/calls/fallback-routing.js';
import { sleep } from '../../../protocol/runtime/clock.js';
import { describeError, throwIfUnexpected } from '../../../protocol/runtime/errors.js';
import type { ChangeWaitPlaces } from '../../../protocol/runtime/http/change-waits.js';
import { BackgroundTasks, type LifecycleService } from '../../../protocol/runtime/lifecycle.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { raceWithAbortSignal, runWithTimeout, waitAtMost } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import { WakeupSignal } from '../../../protocol/runtime/waiting/wakeup.js';
import { checkLease } from '../../../protocol/trust/lease.js';
import type { HttpProxyDeps } from '../../../protocol/wire/http-proxy.js';
import { PeerRateLimiter } from '../../../protocol/wire/quota.js';
import type { HeldAccountLeases } from '../../accounts/held-leases.js';
import { accountHomeErrors } from '../homes/home-errors.js';
import type { AccountServedHereGate } from '../homes/home-gate.js';
import { ACCOUNT_ARRIVAL_WAIT_MS, type AccountHomeManager, type AccountHomeStatus } from '../homes/homes.js';
import { type BusyReport, decideBusyReport } from './busy-reports.js';
import {
  type AccountLocationSearchResult,
  type AccountProxyTargetNode,
  chooseServingNodeDuringOutage,
  findServingHome,
  type OutageServingNodeDecision,
  type OutageServingNodeDecisionInput,
} from './choose-route.js';
import { fallbackUserRoutingErrors } from './errors.js';
import { findNewestLeaseToken } from './held-log.js';
import { SupersededOwnLeaseDetector } from './own-leases.js';
import type { AccountProxyTargetSelector } from './proxy-routes.js';
import { type AccountLocationSearchDeps, searchMembersForAccount } from './search.js';
import { TemporaryHomeNodeService, type TemporaryHomeNodeServiceDeps } from './temporary-home.js';

/** The services that the HTTP server needs to proxy requests to other nodes. */
export interface NodeToNodeHttpProxyServices {
  guide: CoordinatorOutageHomeFinder;
  /** Chooses proxy routes in normal operation. If absent, requests are proxied only while the coordinator is down. */
  routes?: AccountProxyTargetSelector;
  tunnel: HttpProxyDeps & { waits: ChangeWaitPlaces };
  nameOf(peer: string): string;
  /**
   * Returns public URLs of other nodes, which an open page can use if both this node and the network's address are
   * down.
   */
  entrances(): string[];
  /** Returns the name of the account's real home node, if this node is serving as its temporary home. */
  standsInFor(account: string): string | undefined;
}

export interface CoordinatorOutageHomeFinder {
  /** Whether the coordinator is unreachable, so that this node must use fallback routing. */
  readonly isNeeded: boolean;
  /**
   * Returns the other node that serves the account, or undefined if this node should handle the request. `client` is
   * the caller's IP address.
   * @throws `detour/no-way`, `detour/busy`
   */
  wayTo(target: AccountIdOrLogin, client: string): Promise<string | undefined>;
  /** Invalidates the cached route for an account, after the chosen node failed to accept a request. */
  forget(target: AccountIdOrLogin): void;
}

export interface CoordinatorOutageUserRouterDeps extends AccountLocationSearchDeps, TemporaryHomeNodeServiceDeps {
  homes: AccountServedHereGate & Pick<AccountHomeManager, 'leave'>;
  leases: Pick<HeldAccountLeases, 'current' | 'movedTo' | 'onChange'>;
  /** Finds an account by login name, among the account logs stored on this node. */
  accountNamed(login: string): Promise<string | undefined>;
  registration: { readonly registered: boolean; readonly refusal: unknown };
  /** Asks the coordinator for the account's home node. The coordinator assigns a new one if necessary. */
  locate(account: string): Promise<{ home: string; serves: boolean }>;
  livenessOf: OutageServingNodeDecisionInput['livenessOf'];
  /** Whether other nodes should be preferred to this one as temporary homes, because of its load. */
  isBusy(): boolean;
  /** Returns the reason why placement rules forbid this node to serve the account, if they do. */
  whyNotHosted(account: string): Promise<string | undefined>;
}

type ResolvedRoute = OutageServingNodeDecision & { destination?: AccountProxyTargetNode };

interface CachedRoute {
  found: Promise<ResolvedRoute>;
  /** When the cached route expires, on the monotonic clock. */
  until: number;
}

const ROUTE_CACHE_MS = 60_000;
/** Maximum time that a request waits for a route. The search continues afterwards, for the next request. */
const ROUTE_WAIT_MS = ACCOUNT_ARRIVAL_WAIT_MS + 5000;
const CACHED_ROUTES_MAX = 10_000;
const POLL_MS = 1000;
/** While a failed-over account's home stays dead, the members are searched for a newer home once in this many polls. */
const POLLS_PER_SEARCH = 60;
const CONCURRENT_SEARCHES_MAX = 16;
const SEARCHES_WAITING_MAX = 1000;
/**
 * Rate limit, per IP address, of searches for an account's node. Allows a classroom behind one address, but shields the
 * members from a flood of invented login names.
 */
const SEARCHES_PER_CLIENT_MINUTE = 600;
/** How long fallback routing stays valid after the coordinator returns, so that open pages can switch back. */
const FALLBACK_GRACE_MS = 10 * 60_000;

export class CoordinatorOutageUserRouter
  implements CoordinatorOutageHomeFinder, AccountServedHereGate, LifecycleService
{
  readonly standIn: TemporaryHomeNodeService;
  readonly ownLeases: SupersededOwnLeaseDetector;
  private readonly background: BackgroundTasks;
  private readonly wakeup: WakeupSignal;
  private readonly routeCache = new LruCache<string, CachedRoute>(CACHED_ROUTES_MAX);
  private readonly busyReports = new LruCache<string, BusyReport>(CACHED_ROUTES_MAX);
  private readonly searches = new Semaphore(CONCURRENT_SEARCHES_MAX, {
    max: SEARCHES_WAITING_MAX,
    full: () => fallbackUserRoutingErrors('busy'),
  });
  private readonly quota = new PeerRateLimiter({ perMinute: SEARCHES_PER_CLIENT_MINUTE });
  private missedAt = Number.NEGATIVE_INFINITY;

  constructor(private readonly deps: CoordinatorOutageUserRouterDeps) {
    this.standIn = new TemporaryHomeNodeService(deps);
    this.ownLeases = new SupersededOwnLeaseDetector({ ...deps, search: (account) => this.search({ account }) });
    this.background = new BackgroundTasks({ log: deps.logger });
    this.wakeup = new WakeupSignal(deps.clock);
  }

  async start(): Promise<void> {
    const { guests, clock } = this.deps;
    let polls = 0;
    this.background.repeat('hand back failed-over accounts', {
      clock,
      wakeup: this.wakeup,
      // One account that keeps failing must not delay the others.
      retryMs: () => POLL_MS,
      pass: async (signal) => {
        if (guests.owed.size === 0) return 'idle';
        await sleep(clock, POLL_MS, signal);
        await this.handBackDue(polls++ % POLLS_PER_SEARCH === 0, signal);
        return 'again';
      },
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Records that a registration attempt could not reach the coordinator. */
  missCoordinator(): void {
    this.missedAt = this.deps.clock.monotonic();
  }

  /** Whether the coordinator is unreachable. False if it is reachable but rejects this node. */
  get isNeeded(): boolean {
    const { registered, refusal } = this.deps.registration;
    return !registered && refusal === undefined;
  }

  /**
   * Whether the coordinator is or recently was down. Only then may any member proxy requests, or sign users in as a
   * temporary home.
   */
  get isRecent(): boolean {
    return this.isNeeded || this.deps.clock.monotonic() - this.missedAt < FALLBACK_GRACE_MS;
  }

  status(account: string): AccountHomeStatus {
    const status = this.deps.homes.status(account);
    return status.at === 'elsewhere' && this.deps.guests.isOpen(account) ? { at: 'here' } : status;
  }

  async whenHere(account: string): Promise<void> {
    const { guests, homes, clock } = this.deps;
    if (!guests.owed.has(account)) return homes.whenHere(account);
    await waitAtMost(clock, ACCOUNT_ARRIVAL_WAIT_MS, this.standIn.settled(account));
    if (homes.status(account).at !== 'elsewhere') return homes.whenHere(account);
    if (!guests.isOpen(account)) throw accountHomeErrors('moved');
  }

  /** Whether the coordinator or a member confirms a lease that this node held before it started. */
  async verifyLease(account: string): Promise<boolean> {
    const { homes, registration } = this.deps;
    // The status below tells how the wait for the coordinator ended.
    await homes.whenHere(account).catch(() => {});
    if (!registration.registered) await this.ownLeases.check(account);
    return homes.status(account).at === 'here' && (registration.registered || !this.ownLeases.isInDoubt(account));
  }

  async wayTo(target: AccountIdOrLogin, client: string): Promise<string | undefined> {
    const destination = await this.destinationOf(target, client);
    return destination?.isCoordinatorHeard ? undefined : destination?.peer;
  }

  /** Opens a connection to a home node in the background, by querying it about an account. */
  connectTo(home: string, account: string): void {
    this.background.run('connect to a home', async (signal) => {
      await this.deps.ask(home, { account }, signal).catch((error: unknown) => {
        this.deps.logger.debug({ peer: home, err: error }, 'failed to connect directly to a home node');
      });
    });
  }

  destinationOf(target: AccountIdOrLogin, client: string): Promise<AccountProxyTargetNode | undefined> {
    const late = () =>
      fallbackUserRoutingErrors('no-way', { reason: 'the account is still being located or moved to another node' });
    return runWithTimeout(this.deps.clock, ROUTE_WAIT_MS, undefined, (limit) =>
      raceWithAbortSignal(this.seek(target, client), limit, late),
    );
  }

  private async seek(target: AccountIdOrLogin, client: string): Promise<AccountProxyTargetNode | undefined> {
    const { clock } = this.deps;
    const end = clock.monotonic() + ACCOUNT_ARRIVAL_WAIT_MS;
    for (;;) {
      if (!this.isNeeded || (await this.isServedHere(target))) return undefined;
      const route = await this.find(target, client);
      if (route.to === 'network' || 'peer' in route) return route.destination;
      const rule = route.to === 'nobody' && 'account' in target && (await this.deps.whyNotHosted(target.account));
      if (rule)
        throw fallbackUserRoutingErrors('no-way', {
          reason: `no node that may host the account is responding, and ${rule}`,
        });
      if (route.to === 'nobody' || clock.monotonic() >= end)
        throw fallbackUserRoutingErrors('no-way', { reason: route.reason });
      await sleep(clock, POLL_MS, this.background.signal);
    }
  }

  forget(target: AccountIdOrLogin): void {
    const cached = this.routeCache.get(JSON.stringify(target));
    if (cached !== undefined) cached.until = 0;
  }

  /** Queries the members for the home node that currently serves the account. */
  async homeOf(account: string): Promise<string | undefined> {
    return findServingHome((await this.search({ account })).words);
  }

  /** Returns what this node knows about an account's location, in response to a member's search. */
  async whereabouts(target: AccountIdOrLogin): Promise<AccountLocationResponse> {
    const { leases, guests, log, coordinator, registration } = this.deps;
    const hearsCoordinator = registration.registered;
    const account = await this.accountOf(target);
    if (account === undefined) return { hearsCoordinator };
    const held = leases.current(account);
    if (held !== undefined) return { hearsCoordinator, known: { role: 'home', lease: held.token } };
    const lease = await findNewestLeaseToken(log, account, coordinator);
    if (lease === undefined) return { hearsCoordinator };
    const mayHost = (await this.deps.whyNotHosted(account)) === undefined;
    const idle = mayHost && this.isNeeded && !this.deps.isLeaving() ? 'ready' : 'holder';
    const role = guests.isOpen(account) ? 'stand-in' : idle;
    const movedTo = leases.movedTo(account);
    const isBusy =
      role === 'ready' && this.reportBusy(account, movedTo?.home ?? checkLease(lease, { coordinator }).node);
    return { hearsCoordinator, known: { role, lease, movedTo, ...(isBusy && { isBusy }) } };
  }

  private reportBusy(account: string, home: string): boolean {
    const { clock, livenessOf, isBusy } = this.deps;
    const current = { isBusy: isBusy(), isHomeAlive: livenessOf(home) === 'alive' };
    const report = decideBusyReport(this.busyReports.get(account), current, clock.monotonic());
    this.busyReports.set(account, report);
    return report.isBusy;
  }

  private async accountOf(target: AccountIdOrLogin): Promise<string | undefined> {
    return 'account' in target ? target.account : this.deps.accountNamed(target.login);
  }

  private async isServedHere(target: AccountIdOrLogin): Promise<boolean> {
    const { guests, clock } = this.deps;
    const account = await this.accountOf(target);
    if (account === undefined) return false;
    await this.ownLeases.check(account);
    if (guests.owed.has(account)) await waitAtMost(clock, ACCOUNT_ARRIVAL_WAIT_MS, this.standIn.settled(account));
    return this.status(account).at !== 'elsewhere';
  }

  /** Finds the route for an account. Concurrent requests share one search, and the result is cached. */
  private async find(target: AccountIdOrLogin, client: string): Promise<ResolvedRoute> {
    const { clock, self } = this.deps;
    const key = JSON.stringify(target);
    const known = this.routeCache.get(key);
    if (known !== undefined && clock.monotonic() < known.until) {
      const route = await known.found;
      if (!('peer' in route) || !this.isGone(route.peer)) return route;
    }
    if (!this.quota.take(client, clock.monotonic())) throw fallbackUserRoutingErrors('busy');
    const cached = {
      found: this.search(target).then((result) => this.follow(result)),
      until: Number.POSITIVE_INFINITY,
    };
    this.routeCache.set(key, cached);
    let cacheMs = POLL_MS;
    try {
      const route = await cached.found;
      if ('peer' in route) cacheMs = route.peer === self ? 0 : ROUTE_CACHE_MS;
      return route;
    } finally {
      cached.until = clock.monotonic() + cacheMs;
    }
  }

  private search(target: AccountIdOrLogin): Promise<AccountLocationSearchResult> {
    return this.searches.run(() => searchMembersForAccount(this.deps, target, this.background.signal));
  }

  /** Chooses a route from the search result, and becomes the temporary home if this node is chosen. */
  private async follow(result: AccountLocationSearchResult): Promise<ResolvedRoute> {
    const { livenessOf, self } = this.deps;
    const route = chooseServingNodeDuringOutage(result, { livenessOf });
    const account = result.words[0]?.lease.account;
    if (route.to === 'stand-in' && route.peer === self && account !== undefined) {
      await this.standIn.open(account, result.words, this.background.signal).finally(() => this.wakeup.wake());
    }
    const peer = 'peer' in route ? route.peer : findServingHome(result.words);
    if (peer === undefined || peer === self || account === undefined) return route;
    const owner = { account, origin: result.words.find(({ lease }) => lease.origin)?.lease.origin };
    return { ...route, destination: { peer, owner, isCoordinatorHeard: result.isCoordinatorHeard } };
  }

  private isGone(peer: string): boolean {
    const liveness = this.deps.livenessOf(peer);
    return liveness === 'dead' || liveness === 'left';
  }

  private async handBackDue(isRound: boolean, signal: AbortSignal): Promise<void> {
    const { guests, logger } = this.deps;
    const semaphore = new Semaphore(CONCURRENT_SEARCHES_MAX / 2);
    const due = [...guests.owed].filter(([, home]) => isRound || !this.isNeeded || !this.isGone(home));
    const errors: unknown[] = [];
    const attempt = (account: string) =>
      this.tryHandBack(account, signal).catch((error: unknown) => {
        errors.push(error);
        logger[isRound ? 'info' : 'debug'](
          { account, reason: describeError(error) },
          'cannot hand a failed-over account back to its home yet',
        );
      });
    await Promise.all(due.map(([account]) => semaphore.run(() => attempt(account))));
    throwIfUnexpected(errors);
  }

  private async tryHandBack(account: string, signal: AbortSignal): Promise<void> {
    const { leases, registration, self } = this.deps;
    signal.throwIfAborted();
    if (leases.current(account) !== undefined) return this.standIn.handBack(account, self, signal);
    if (registration.registered) {
      const { home, serves } = await this.deps.locate(account);
      // If this node is the new home, it stays the temporary home until the lease arrives.
      if (serves && home !== self) await this.standIn.handBack(account, home, signal);
      return;
    }
    const result = await this.search({ account });
    const home = findServingHome(result.words);
    if (home !== undefined) await this.standIn.handBack(account, home, signal);
    else await this.follow(result);
  }
}
