/**
 * Chooses where this node sends a request for an account that it does not serve. While the coordinator is there, its directory
 * names the home. Whenever that home cannot take the request directly, the request is relayed to the coordinator's gateway,
 * which waits for moves and replaces dead homes. While the coordinator is away, `Detours` asks the members.
 */
import type { Whom } from '../../../protocol/calls/detour.js';
import type { BlobOwner } from '../../../protocol/calls/placement.js';
import type { PeerStatus } from '../../../protocol/calls/register.js';
import { entranceErrors, type ProxyRules } from '../../../protocol/placement/proxies.js';
import { clientOf } from '../../../protocol/runtime/addresses.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { isDomainError } from '../../../protocol/runtime/errors.js';
import { Recent } from '../../../protocol/runtime/recent.js';
import { orAborted, within } from '../../../protocol/runtime/waiting/deadline.js';
import { Quota } from '../../../protocol/wire/quota.js';
import { isUpgradedVersion } from '../../../protocol/wire/versions.js';
import type { Directory } from '../../accounts/directory.js';
import { awaitArrival, type HomeGate } from '../homes/home-gate.js';
import { ARRIVAL_WAIT_MS } from '../homes/homes.js';
import type { Destination } from './way.js';

export type ProxyRoute =
  /** This node answers: it serves the account, knows no such account, or may not proxy for it. */
  | { to: 'here'; homeUrl?: string | undefined }
  /** `peer` is the node that serves the account, or the coordinator. */
  | { to: 'peer'; peer: string; homeUrl?: string | undefined }
  | { to: 'forbidden'; error: Error; homeUrl: string | undefined };

export interface RouteQuery {
  whom: Whom;
  /** The address that asks. */
  client: string;
  /** False for a request that is proxied only while the coordinator is away. */
  isAlwaysProxied: boolean;
  /** The home did not take the request at an earlier attempt. */
  prefersRelay: boolean;
}

export interface ProxyRoutesDeps {
  self: string;
  coordinator: string;
  rules: ProxyRules;
  /** See `Detours`. */
  guide: HomeGate & {
    readonly isNeeded: boolean;
    readonly isRecent: boolean;
    destinationOf(whom: Whom, client: string): Promise<Destination | undefined>;
    forget(whom: Whom): void;
    connectTo(home: string, account: string): void;
  };
  directory: Pick<Directory, 'byId' | 'find'> & { locate(account: string): Promise<{ home: string }> };
  registration: { readonly registered: boolean; readonly coordinatorVersion: string | undefined };
  /** Among the logs that are here. */
  accountNamed(login: string): Promise<string | undefined>;
  statusOf(peer: string): PeerStatus | undefined;
  isConnected(peer: string): boolean;
  /** Whether this node has its receipt, and is about to exit. */
  isDrained(): boolean;
  /** This node's public URL, if the coordinator has verified it and the node is not leaving. */
  lastingUrl(): string | undefined;
  clock: Clock;
}

type Homed = BlobOwner & { home: string };

const HOME_KEPT_MS = 10_000;
const HOMES_MAX = 10_000;
const LOOKUP_MS = 2000;
/** Enough for 500 active accounts behind one address, and a twentieth of what the directory allows a node. */
const LOOKUPS_PER_CLIENT_MINUTE = 3000;

export class ProxyRoutes {
  /** On the monotonic clock. A drained node stays a little longer for these clients. */
  lastProxiedAt: number | undefined;
  private readonly homes = new Recent<string, { homed: Homed; until: number }>(HOMES_MAX);
  private readonly lookups = new Map<string, Promise<Homed | undefined>>();
  private readonly quota = new Quota({ perMinute: LOOKUPS_PER_CLIENT_MINUTE });

  constructor(private readonly deps: ProxyRoutesDeps) {}

  get isEntrance(): boolean {
    return this.deps.rules.isEntrance(this.deps.self);
  }

  get hasEntrances(): boolean {
    return this.deps.rules.hasEntrances;
  }

  get coordinator(): string {
    return this.deps.coordinator;
  }

  /** A coordinator before 0.3.0 takes no relayed requests. */
  get canRelay(): boolean {
    const { registered, coordinatorVersion } = this.deps.registration;
    return registered && isUpgradedVersion(coordinatorVersion);
  }

  /** Where clients can reach this node without a proxy. */
  get directUrl(): string | undefined {
    return this.deps.lastingUrl()?.replace(/\/$/, '');
  }

  /** The home's check of a request that `peer` has proxied. It proves nothing about the caller. */
  async accepts(peer: string, whom: Whom | undefined): Promise<boolean> {
    const { coordinator, guide, rules } = this.deps;
    if (peer === coordinator || guide.isRecent || rules.isEntrance(peer)) return true;
    return rules.isProxyFor(whom && (await this.heldAccount(whom)), peer);
  }

  /** Errors: `entrance/busy`, those of `Detours.wayTo`, and those of an account that takes too long to arrive or leave. */
  async choose(query: RouteQuery): Promise<ProxyRoute> {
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
    let homed: Homed | undefined;
    try {
      homed = await this.homeOf(whom, client);
    } catch (error) {
      if (!isDomainError(error) || error.kind !== 'unavailable') throw error;
      if (!this.mayRelay(whom)) throw error;
      // The coordinator may just have died. If so, the relay fails, and a later attempt takes a detour.
      return { to: 'peer', peer: coordinator };
    }
    if (homed === undefined) return { to: 'here' };
    // The address of a drained node is about to disappear, so its scripts must learn the network's.
    if (!rules.isProxyFor(homed, self) || (!this.isEntrance && this.deps.isDrained())) {
      return { to: 'here', homeUrl: this.urlOf(homed.home) };
    }
    const direct = this.routeTo(homed.home, homed);
    if (direct.to !== 'peer' || (!query.prefersRelay && this.takesRequests(homed.home))) return direct;
    if (this.mayRelay({ account: homed.account })) return { ...direct, peer: coordinator };
    // This call replaces a dead home, as the gateway would.
    const { home } = await this.deps.directory.locate(homed.account);
    if (home !== self) return this.routeTo(home, { ...homed, home });
    if (await awaitArrival({ homes: guide, clock: this.deps.clock }, homed.account, ARRIVAL_WAIT_MS))
      return { to: 'here' };
    throw entranceErrors('moving');
  }

  /** The requests of a local-only account must not pass through the coordinator. */
  mayRelay(whom: Whom): boolean {
    const { rules, self, coordinator } = this.deps;
    const isForbidden = (peer: string) => 'account' in whom && rules.refusal(whom.account, peer, null) !== undefined;
    return this.canRelay && !isForbidden(self) && !isForbidden(coordinator);
  }

  /** Whether placement rules allow every machine that the network's name may lead to. */
  mayUseNetworkName(account: string): boolean {
    const { rules, coordinator } = this.deps;
    return rules.refusal(account, coordinator, null) === undefined && rules.allowsEveryEntrance(account);
  }

  /** The next request for the account asks the directory again. */
  refresh(whom: Whom): void {
    const known = 'account' in whom ? this.homes.get(whom.account) : undefined;
    if (known !== undefined) known.until = 0;
  }

  /** The chosen peer did not take a request. */
  forget(whom: Whom): void {
    this.refresh(whom);
    this.deps.guide.forget(whom);
  }

  private routeTo(peer: string, homed: Homed): ProxyRoute {
    const { rules, self } = this.deps;
    const homeUrl = this.urlOf(homed.home);
    const error = rules.refusal(homed, self, homeUrl);
    if (error !== undefined) return { to: 'forbidden', error, homeUrl };
    this.lastProxiedAt = this.deps.clock.monotonic();
    return { to: 'peer', peer, homeUrl };
  }

  private urlOf(peer: string): string | undefined {
    const status = peer === this.deps.self ? undefined : this.deps.statusOf(peer);
    return status?.routable ? status.publicUrl?.replace(/\/$/, '') : undefined;
  }

  /** A home that the coordinator does not hear may have lost the account without knowing it. */
  private takesRequests(home: string): boolean {
    const status = this.deps.statusOf(home);
    return status?.routable === true && isUpgradedVersion(status.version) && this.deps.isConnected(home);
  }

  private async heldAccount(whom: Whom): Promise<string | undefined> {
    return 'account' in whom ? whom.account : this.deps.accountNamed(whom.login);
  }

  /** Waits for an account that is arriving or leaving, because the request's body is still unread now. */
  private async isServedHere(whom: Whom): Promise<boolean> {
    const account = await this.heldAccount(whom);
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

  /** Names are not cached, because they can pass to another account. */
  private async homeOf(whom: Whom, client: string): Promise<Homed | undefined> {
    const { clock } = this.deps;
    const known = 'account' in whom ? this.homes.get(whom.account) : undefined;
    if (known !== undefined && clock.monotonic() < known.until) return known.homed;
    const key = JSON.stringify(whom);
    const running = this.lookups.get(key);
    if (running === undefined && !this.quota.take(clientOf(client), clock.monotonic())) throw entranceErrors('busy');
    const lookup = running ?? this.lookUp(whom).finally(() => this.lookups.delete(key));
    this.lookups.set(key, lookup);
    const late = () => entranceErrors('no-coordinator');
    try {
      return await within(clock, LOOKUP_MS, undefined, (limit) => orAborted(lookup, limit, late));
    } catch (error) {
      if (known === undefined) throw error;
      return known.homed;
    }
  }

  private async lookUp(whom: Whom): Promise<Homed | undefined> {
    const { directory, clock, rules, self, guide } = this.deps;
    const found = await ('account' in whom ? directory.byId(whom.account) : directory.find(whom.login));
    if (found === undefined) return undefined;
    const { account, origin, home } = found;
    const homed = { account, origin, home };
    this.homes.set(account, { homed, until: clock.monotonic() + HOME_KEPT_MS });
    // No request waits for the dial, which never succeeds between two nodes behind firewalls.
    if (home !== self && !this.deps.isConnected(home) && rules.isProxyFor(homed, self)) guide.connectTo(home, account);
    return homed;
  }
}
