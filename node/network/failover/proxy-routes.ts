/**
 * Chooses where this node sends a request for an account that it does not serve. Normally the directory names the home.
 * If that home cannot accept the request directly, it is relayed to the coordinator's gateway, which waits for moves
 * and replaces dead homes. While the coordinator is down, `CoordinatorOutageUserRouter` queries the members.
 */
import type { AccountIdOrLogin } from '../../../protocol/calls/fallback-routing.js';
import type { BlobOwnerAccount } from '../../../protocol/calls/placement.js';
import type { PeerStatus } from '../../../protocol/calls/register.js';
import { type AccountProxyNodePolicy, proxyPermissionErrors } from '../../../protocol/placement/proxies.js';
import { getClientIpOrSubnet } from '../../../protocol/runtime/addresses.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { LruCache } from '../../../protocol/runtime/lru-cache.js';
import { raceWithAbortSignal, runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { PeerRateLimiter } from '../../../protocol/wire/quota.js';
import { getApiKeyHashFromLogin } from '../../accounts/auth/api-keys.js';
import type { UserDirectory, UserDirectoryAccount } from '../../accounts/directory.js';
import { type AccountServedHereGate, waitForAccountArrival } from '../homes/home-gate.js';
import { ACCOUNT_ARRIVAL_WAIT_MS } from '../homes/homes.js';
import type { AccountProxyTargetNode } from './choose-route.js';

export type AccountProxyDecision =
  /** Handle the request on this node, which serves the account, does not know it, or may not proxy for it. */
  | { to: 'here'; homeUrl?: string | undefined }
  /** Proxy the request to `peer`: the node that serves the account, or the coordinator. */
  | { to: 'peer'; peer: string; homeUrl?: string | undefined }
  | { to: 'forbidden'; error: Error; homeUrl: string | undefined };

export interface AccountProxyTargetQuery {
  whom: AccountIdOrLogin;
  /** The IP address of the caller. */
  client: string;
  /** Whether the request is proxied in normal operation too, rather than only while the coordinator is down. */
  isAlwaysProxied: boolean;
  /** Whether to relay through the coordinator, because an earlier direct attempt at the home node failed. */
  prefersRelay: boolean;
}

export interface AccountProxyTargetSelectorDeps {
  self: string;
  coordinator: string;
  rules: AccountProxyNodePolicy;
  /** The fallback router (`CoordinatorOutageUserRouter`), used while the coordinator is down. */
  guide: AccountServedHereGate & {
    readonly isNeeded: boolean;
    readonly isRecent: boolean;
    destinationOf(target: AccountIdOrLogin, client: string): Promise<AccountProxyTargetNode | undefined>;
    forget(target: AccountIdOrLogin): void;
    connectTo(home: string, account: string): void;
  };
  directory: Pick<UserDirectory, 'byId' | 'find' | 'byKeyHash'> & {
    locate(account: string): Promise<{ home: string }>;
  };
  registration: { readonly registered: boolean };
  /** Finds an account by login name, among the account logs stored on this node. */
  accountNamed(login: string): Promise<string | undefined>;
  statusOf(peer: string): PeerStatus | undefined;
  isConnected(peer: string): boolean;
  /** Whether this node has finished its drain and is about to exit. */
  isDrained(): boolean;
  /** This node's public URL, if the coordinator has verified it and the node is not leaving. */
  lastingUrl(): string | undefined;
  clock: Clock;
}

type LocatedAccount = BlobOwnerAccount & { home: string };

const HOME_CACHE_MS = 10_000;
const HOMES_MAX = 10_000;
const LOOKUP_MS = 2000;
/**
 * Rate limit of directory lookups per IP address. Enough for 500 active accounts, and 5 % of the directory's limit per
 * node.
 */
const LOOKUPS_PER_CLIENT_MINUTE = 3000;

export class AccountProxyTargetSelector {
  /** Monotonic time of the last proxied request. A drained node delays its exit while such requests arrive. */
  lastProxiedAt: number | undefined;
  private readonly homes = new LruCache<string, { homed: LocatedAccount; until: number }>(HOMES_MAX);
  private readonly keyOwners = new LruCache<string, string>(HOMES_MAX);
  private readonly lookups = new Map<string, Promise<LocatedAccount | undefined>>();
  private readonly quota = new PeerRateLimiter({ perMinute: LOOKUPS_PER_CLIENT_MINUTE });

  constructor(private readonly deps: AccountProxyTargetSelectorDeps) {}

  get isEntrance(): boolean {
    return this.deps.rules.isEntrance(this.deps.self);
  }

  get hasEntrances(): boolean {
    return this.deps.rules.hasEntrances;
  }

  get coordinator(): string {
    return this.deps.coordinator;
  }

  /** Whether requests can be relayed through the coordinator, which must be connected. */
  get canRelay(): boolean {
    return this.deps.registration.registered;
  }

  /** The URL at which clients can reach this node without a proxy. */
  get directUrl(): string | undefined {
    return this.deps.lastingUrl()?.replace(/\/$/, '');
  }

  /** Whether this home node lets `peer` proxy requests for the account. Does not authenticate the user. */
  async accepts(peer: string, target: AccountIdOrLogin | undefined): Promise<boolean> {
    const { coordinator, guide, rules } = this.deps;
    if (peer === coordinator || guide.isRecent || rules.isEntrance(peer)) return true;
    return rules.isProxyFor(target && (await this.heldAccount(target)), peer);
  }

  /**
   * Chooses the route for a request.
   * @throws `entrance/busy`, the errors of `CoordinatorOutageUserRouter.wayTo`, or a timeout if the account is still
   * arriving or leaving
   */
  async choose(query: AccountProxyTargetQuery): Promise<AccountProxyDecision> {
    const { guide, rules, self, coordinator } = this.deps;
    const { whom, client, isAlwaysProxied } = query;
    if (guide.isNeeded) {
      const found = await guide.destinationOf(whom, client);
      if (found !== undefined) {
        const mayProxy = !found.isCoordinatorHeard || (isAlwaysProxied && rules.isProxyFor(found.owner, self));
        return mayProxy ? this.routeTo(found.peer, { ...found.owner, home: found.peer }) : { to: 'here' };
      }
    }
    if (!isAlwaysProxied || !this.canRelay || (await this.isServedHere(whom))) return { to: 'here' };
    let located: LocatedAccount | undefined;
    try {
      located = await this.homeOf(whom, client);
    } catch (error) {
      if (!isDomainError(error) || error.kind !== 'unavailable') throw error;
      if (!this.mayRelay(whom)) throw error;
      // The directory lookup failed, so relay through the coordinator. If it has just died, the relay fails too, and a
      // later attempt is routed without it.
      return { to: 'peer', peer: coordinator };
    }
    if (located === undefined) return { to: 'here' };
    if (!this.proxiesFor(located)) return { to: 'here', homeUrl: this.urlOf(located.home) };
    const direct = this.routeTo(located.home, located);
    if (direct.to !== 'peer' || (!query.prefersRelay && this.acceptsDirectRequests(located.home))) return direct;
    if (this.mayRelay({ account: located.account })) return { ...direct, peer: coordinator };
    // If the account's home is dead, this query makes the coordinator assign a new one, as a gateway request would.
    const { home } = await this.deps.directory.locate(located.account);
    if (home !== self) return this.routeTo(home, { ...located, home });
    if (await waitForAccountArrival({ homes: guide, clock: this.deps.clock }, located.account, ACCOUNT_ARRIVAL_WAIT_MS))
      return { to: 'here' };
    throw proxyPermissionErrors('moving');
  }

  /** While the coordinator is down, asks the members for the account, unless this node serves it. */
  async searchOwner(target: AccountIdOrLogin, client: string): Promise<BlobOwnerAccount | undefined> {
    const { guide } = this.deps;
    return guide.isNeeded ? (await guide.destinationOf(target, client))?.owner : undefined;
  }

  /** Whether the account's requests may be relayed through the coordinator. Those of a local-only account must not. */
  mayRelay(target: AccountIdOrLogin): boolean {
    const { rules, self, coordinator } = this.deps;
    const account = 'account' in target ? target.account : this.cachedHomeOf(target)?.homed.account;
    // The unknown account of an imported key may be local-only.
    if (account === undefined && 'login' in target && getApiKeyHashFromLogin(target.login)) return false;
    const isForbidden = (peer: string) => account !== undefined && rules.refusal(account, peer, null) !== undefined;
    return this.canRelay && !isForbidden(self) && !isForbidden(coordinator);
  }

  /** Whether the account's placement rules allow every machine that the network's DNS name may point to. */
  mayUseNetworkName(account: string): boolean {
    const { rules, coordinator } = this.deps;
    return rules.refusal(account, coordinator, null) === undefined && rules.allowsEveryEntrance(account);
  }

  /** Expires the account's cached home, so that the next request queries the directory again. */
  refresh(target: AccountIdOrLogin): void {
    const known = this.cachedHomeOf(target);
    if (known !== undefined) known.until = 0;
  }

  /** Invalidates all cached routes for the account, after the chosen peer failed to accept a request. */
  forget(target: AccountIdOrLogin): void {
    this.refresh(target);
    this.deps.guide.forget(target);
  }

  /** Whether this node proxies for the account. A drained node stops, so that scripts learn the network's address. */
  private proxiesFor(located: LocatedAccount): boolean {
    const { rules, self } = this.deps;
    return rules.isProxyFor(located, self) && (this.isEntrance || !this.deps.isDrained());
  }

  private routeTo(peer: string, located: LocatedAccount): AccountProxyDecision {
    const { rules, self } = this.deps;
    const homeUrl = this.urlOf(located.home);
    const error = rules.refusal(located, self, homeUrl);
    if (error !== undefined) return { to: 'forbidden', error, homeUrl };
    this.lastProxiedAt = this.deps.clock.monotonic();
    return { to: 'peer', peer, homeUrl };
  }

  private urlOf(peer: string): string | undefined {
    const status = peer === this.deps.self ? undefined : this.deps.statusOf(peer);
    return status?.routable ? status.publicUrl?.replace(/\/$/, '') : undefined;
  }

  /**
   * Whether requests can go directly to the home node. One that is cut off from the coordinator may have lost the
   * account without knowing.
   */
  private acceptsDirectRequests(home: string): boolean {
    const status = this.deps.statusOf(home);
    return status?.routable === true && this.deps.isConnected(home);
  }

  private async heldAccount(target: AccountIdOrLogin): Promise<string | undefined> {
    return 'account' in target ? target.account : this.deps.accountNamed(target.login);
  }

  /**
   * Whether this node serves the account. Waits for a move in progress now, while the request's body is still unread.
   */
  private async isServedHere(target: AccountIdOrLogin): Promise<boolean> {
    const account = await this.heldAccount(target);
    if (account === undefined) return false;
    const { at } = this.deps.guide.status(account);
    if (at === 'here' || at === 'elsewhere') return at === 'here';
    try {
      await this.deps.guide.whenHere(account);
      return true;
    } catch (error) {
      if (isDomainError(error, 'homes/moved')) return false;
      throw error;
    }
  }

  /** Login names are not cached, because they can pass to another account. An API key cannot. */
  private cachedHomeOf(target: AccountIdOrLogin) {
    const account = 'account' in target ? target.account : this.keyOwners.get(target.login);
    return account === undefined ? undefined : this.homes.get(account);
  }

  /** Looks up an account's home, with caching. */
  private async homeOf(target: AccountIdOrLogin, client: string): Promise<LocatedAccount | undefined> {
    const { clock } = this.deps;
    const known = this.cachedHomeOf(target);
    // Use the cached home only for accounts that this node proxies, where a failed request reveals a stale entry. For
    // other accounts, nothing would.
    if (known !== undefined && clock.monotonic() < known.until && this.proxiesFor(known.homed)) return known.homed;
    const key = JSON.stringify(target);
    const running = this.lookups.get(key);
    if (running === undefined && !this.quota.take(getClientIpOrSubnet(client), clock.monotonic()))
      throw proxyPermissionErrors('busy');
    const lookup = running ?? this.lookUp(target).finally(() => this.lookups.delete(key));
    this.lookups.set(key, lookup);
    const late = () => proxyPermissionErrors('no-coordinator');
    try {
      return await runWithTimeout(clock, LOOKUP_MS, undefined, (limit) => raceWithAbortSignal(lookup, limit, late));
    } catch (error) {
      if (known === undefined) throw error;
      return known.homed;
    }
  }

  private async lookUp(target: AccountIdOrLogin): Promise<LocatedAccount | undefined> {
    const { directory, clock, rules, self, guide } = this.deps;
    const found = await ('account' in target ? directory.byId(target.account) : this.findByLogin(target.login));
    if (found === undefined) return undefined;
    const { account, origin, home } = found;
    const located = { account, origin, home };
    this.homes.set(account, { homed: located, until: clock.monotonic() + HOME_CACHE_MS });
    // Dial in the background, because the dial never succeeds between two nodes behind firewalls.
    if (home !== self && !this.deps.isConnected(home) && rules.isProxyFor(located, self))
      guide.connectTo(home, account);
    return located;
  }

  private async findByLogin(login: string): Promise<UserDirectoryAccount | undefined> {
    const hash = getApiKeyHashFromLogin(login);
    if (hash === undefined) return this.deps.directory.find(login);
    const owner = await this.deps.directory.byKeyHash(hash);
    if (owner === undefined || owner === 'revoked') return undefined;
    this.keyOwners.set(login, owner.account);
    return owner;
  }
}
