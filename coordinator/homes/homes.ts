/**
 * Where an account is at home right now, for whoever asks on a user's behalf: a request at the gateway, a node that
 * cannot serve her. Re-homes when `decideRehome` says so, which it does only because somebody asks.
 */

import { handoverErrors } from '../../protocol/calls/handover-errors.js';
import { placementErrors } from '../../protocol/calls/placement.js';
import type { PlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Timings } from '../../protocol/runtime/http/timing-page.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type Account, type Directory, preferredHome } from '../directory/directory.js';
import type { LatLon } from '../members/location.js';
import type { Peer } from '../members/peer.js';
import type { Registry } from '../members/registry.js';
import {
  type Gap,
  nearest,
  type Route,
  type RoutingNode,
  ruleInTheWay,
  weightOfUser,
  withTimings,
} from '../members/routing.js';
import type { Witnesses } from '../members/witnesses.js';
import type { Demand } from './demands.js';
import { decideHomecoming, type Homecoming } from './failback.js';
import { needsChecks } from './fit.js';
import { RecentVisitors } from './recent-visitors.js';
import { decideRehome, type RehomeQuestion } from './rehome.js';

export interface Resolved {
  account: Account;
  /** Present when the home answers. */
  home: Peer | undefined;
  reasons: string[];
  retryAfterMs: number;
  /** For the user, while her home is waited for: why, and how long at most. */
  hold?: string;
  /** Nodes serve, but placement rules allow none of them. `hold` names the rule. */
  isForbidden?: true;
}

/** Somebody who may not have it moved now asks again after this. */
const MOVE_AGAIN_MS = 2000;

const UNCHECKED =
  'the account has unfinished work that reads reference data, and a node before version 0.3.0 could use other data for it (upgrade a node, or let that work end or cancel it)';

/** How the nodes fit one account. */
interface Fit {
  gapOf(peer: string): Gap;
  demand: Demand;
}

export interface HomesOptions {
  /** So long a node must have served before accounts go back to it. */
  wellMs: number;
  thresholds: RehomeQuestion['thresholds'];
}

export class Homes {
  private readonly visitors: RecentVisitors;

  constructor(
    private readonly deps: {
      directory: Directory;
      registry: Registry;
      witnesses: Pick<Witnesses, 'about'>;
      placement?: Pick<PlacementPolicy, 'whyNotHome'>;
      /** Changes of an account that are only at nodes out of reach; undefined while that cannot be known. */
      missing: (account: Account) => Promise<number | undefined>;
      /** The length of its log, as far as the repository has it. */
      logEntries: (account: string) => Promise<number>;
      /** Counts what nodes lack of the account's needs. Without it, all nodes fit alike. */
      fit?: (account: string) => Promise<Fit>;
      clock: Clock;
      log: Logger;
    },
    private readonly options: HomesOptions,
  ) {
    this.visitors = new RecentVisitors(deps.clock);
  }

  /** `mayMove` is asked when everything else says that the account has to move: whoever asks may ask too often. */
  async resolve(
    account: Account,
    client?: LatLon,
    mayMove: () => boolean = () => true,
    timings?: Timings,
  ): Promise<Resolved> {
    const { registry } = this.deps;
    const home = registry.get(account.home);
    // The common case, for every request: nothing has to be weighed.
    const isLeaving =
      home?.record.state === 'drained' || home?.record.state === 'revoked' || home?.awayUntil !== undefined;
    if (home?.presence === 'alive' && !isLeaving) {
      const rule = this.whyMisplaced(account);
      if (rule !== undefined) return this.leaveForbiddenHome(account, rule);
      return { account, home, reasons: [`${home.record.name} is the home and answers`], retryAfterMs: 0 };
    }
    const missing = await this.deps.missing(account);
    const logEntries = await this.deps.logEntries(account.account);
    const nodes = this.nodesFor(account, await this.deps.fit?.(account.account));
    const decision = decideRehome({
      nowMs: this.deps.clock.monotonic(),
      ...(client ? { client } : {}),
      home: {
        peerId: account.home,
        name: home?.record.name ?? 'a former member',
        state: home?.record.state ?? 'revoked',
        presence: home?.presence ?? 'dead',
        isAway: home?.awayUntil !== undefined,
        awaySinceMs: home?.awaySinceMs,
        ...(home?.lostAtMs !== undefined ? { lostAtMs: home.lostAtMs } : {}),
      },
      nodes: withTimings(nodes, timings, client),
      servers: registry
        .list()
        .filter((peer) => peer.record.state === 'serving' || peer.record.state === 'draining')
        .map((peer) => ({
          peerId: peer.record.peerId,
          // Who said that it goes has not fallen silent.
          ...(peer.lostAtMs !== undefined && peer.awayUntil === undefined ? { lostAtMs: peer.lostAtMs } : {}),
        })),
      witnesses: this.deps.witnesses.about(account.home),
      missing,
      logEntries,
      self: { startedAtMs: registry.startedAtMs, loopLateMs: registry.loopLateMs },
      thresholds: this.options.thresholds,
    });
    if (!decision.rehome) {
      const serves = decision.homeServes ? home : undefined;
      const rule = serves ? undefined : ruleInTheWay(nodes, account.home);
      if (rule !== undefined) return waitingFor(account, rule);
      const { reasons, retryAfterMs, isHold } = decision;
      const hold = `${reasons[0]}. It is waited for ${Math.ceil(retryAfterMs / 1000)} s more at most, then another node may take over`;
      return { account, home: serves, reasons, retryAfterMs, ...(isHold ? { hold } : {}) };
    }
    if (!mayMove()) return { account, home: undefined, reasons: decision.reasons, retryAfterMs: MOVE_AGAIN_MS };
    const moved = await this.send(account, decision.to, nodes);
    this.deps.log.info(
      { account: moved.account, from: account.home, to: moved.home, epoch: moved.epoch, reasons: decision.reasons },
      'an account has a new home',
    );
    return { account: moved, home: registry.get(moved.home), reasons: decision.reasons, retryAfterMs: 0 };
  }

  /** Why the account's present home is not allowed, as after a change of the rules. */
  whyMisplaced(account: Account): string | undefined {
    return this.deps.placement?.whyNotHome(account, account.home);
  }

  /** Error: `placement/forbidden`. */
  requireAllowed(account: Account, peer: string): void {
    const reason = this.deps.placement?.whyNotHome(account, peer);
    if (reason !== undefined) throw placementErrors('forbidden', { reason: `for ${account.username}, ${reason}` });
  }

  /** As `requireAllowed`, and also refuses a node that would not check the reference data of open work. */
  async requireSafe(account: Account, peer: string): Promise<void> {
    this.requireAllowed(account, peer);
    const fit = peer === account.home ? undefined : await this.deps.fit?.(account.account);
    if (fit?.gapOf(peer).isOld && needsChecks(fit.demand, peer === preferredHome(account))) {
      throw placementErrors('forbidden', { reason: `for ${account.username}, ${UNCHECKED}` });
    }
  }

  private async leaveForbiddenHome(account: Account, rule: string): Promise<Resolved> {
    const nodes = await this.candidates(account);
    const home = nodes.find(({ peerId, gap }) => peerId === preferredHome(account) && !gap?.open)?.peerId;
    const { node } = nearest({ home, exclude: [account.home] }, nodes);
    if (node === undefined) return waitingFor(account, rule);
    const moved = await this.move(account, node, rule);
    return { account: moved, home: this.deps.registry.get(moved.home), reasons: [rule], retryAfterMs: 0 };
  }

  /** For an account whose home is about to let it go back, because its user is not at work. */
  homecoming(account: Account, wellMs = this.options.wellMs): Homecoming {
    const preferred = this.deps.registry.get(preferredHome(account) ?? '');
    const rule = preferred && this.deps.placement?.whyNotHome(account, preferred.record.peerId);
    if (rule !== undefined) return { go: false, reason: rule };
    const question = { home: account.home, preferred, nowMs: this.deps.clock.monotonic() };
    return decideHomecoming(question, { wellMs });
  }

  /** Error: `handover/stays`. */
  async goHome(account: Account): Promise<{ account: Account; reasons: string[] }> {
    const decision = this.homecoming(account);
    if (!decision.go) throw handoverErrors('stays', { account: account.account, reason: decision.reason });
    return { account: await this.move(account, decision.to, decision.reason), reasons: [decision.reason] };
  }

  /** From its present home to that node. */
  async move(account: Account, to: string, reason: string): Promise<Account> {
    this.requireAllowed(account, to);
    const moved = await this.deps.directory.rehome(account.account, account.home, to);
    const { account: id, home, epoch } = moved;
    this.deps.log.info(
      { account: id, from: account.home, to: home, epoch, reasons: [reason] },
      'an account has a new home',
    );
    return moved;
  }

  /** A drain: the home itself gives the account up. Error: `handover/no-new-home`. */
  async handOver(account: Account): Promise<{ account: Account; route: Route }> {
    const home = this.deps.registry.get(account.home);
    const location = home?.location;
    const logEntries = await this.deps.logEntries(account.account);
    const nodes = this.nodesFor(account, await this.deps.fit?.(account.account));
    const route = nearest(
      {
        ...(location ? { client: location } : {}),
        institution: home?.record.name,
        exclude: [account.home],
        logEntries,
      },
      nodes,
    );
    const rule = ruleInTheWay(nodes, account.home);
    if (rule !== undefined) throw handoverErrors('no-allowed-home', { account: account.account, reason: rule });
    if (route.node === undefined) throw handoverErrors('no-new-home', { account: account.account });
    return { account: await this.send(account, route.node, nodes), route };
  }

  /** All nodes, as the choice of a home for this account sees them. */
  async candidates(account: Account): Promise<RoutingNode[]> {
    return this.nodesFor(account, await this.deps.fit?.(account.account));
  }

  /** For somebody without an account. */
  nearest(client: LatLon | undefined, exclude: readonly string[] = [], timings?: Timings): Route {
    return nearest({ ...(client ? { client } : {}), exclude }, withTimings(this.nodes(), timings, client));
  }

  /** Somebody without an account was sent to that node. */
  visitorSent(peer: string): void {
    this.visitors.add(peer);
  }

  /**
   * She counts at her new home from the moment of the choice, with no wait in between: the users of a dead node all ask at once,
   * and would else all find the same node the best.
   */
  private async send({ account, home }: Account, to: string, nodes: readonly RoutingNode[]): Promise<Account> {
    const { registry, directory } = this.deps;
    registry.assigned(to, account, weightOfUser(nodes));
    const moved = await directory.rehome(account, home, to);
    // Another request of hers was first.
    if (moved.home !== to) registry.arrived(to, account);
    return moved;
  }

  private nodesFor(account: Account, fit: Fit | undefined): RoutingNode[] {
    const nodes = this.nodes(account.home);
    for (const node of nodes) {
      node.forbidden = this.deps.placement?.whyNotHome(account, node.peerId);
      if (fit === undefined) continue;
      node.gap = fit.gapOf(node.peerId);
      if (node.gap.isOld && needsChecks(fit.demand, node.peerId === preferredHome(account)))
        node.forbidden ??= UNCHECKED;
    }
    return nodes;
  }

  private nodes(partnersOf?: string): RoutingNode[] {
    const { registry, directory } = this.deps;
    const nodes = registry.routingNodes(partnersOf);
    for (const node of nodes) node.users = directory.homes(node.peerId) + this.visitors.at(node.peerId);
    return nodes;
  }
}

function waitingFor(account: Account, rule: string): Resolved {
  return { account, home: undefined, reasons: [rule], retryAfterMs: MOVE_AGAIN_MS, hold: rule, isForbidden: true };
}
