/**
 * This folder decides which node serves each account: failover, failback and other moves.
 * This file resolves an account's current home for the gateway and for nodes. Failover is lazy: it happens during such
 * a lookup, when `decideAccountFailover` calls for it.
 */

import { drainAndReceiptErrors } from '../../protocol/calls/handover-errors.js';
import { dataPlacementErrors } from '../../protocol/calls/placement.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { BrowserToNodeLatencies } from '../../protocol/runtime/http/timing-page.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import {
  type AccountDirectoryEntry,
  type CoordinatorAccountDirectory,
  getPreferredHome,
} from '../directory/directory.js';
import type { LatLon } from '../members/location.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import {
  chooseBestNodeForUser,
  chooseNodeForNewcomer,
  estimateJobLoadPerUser,
  findBlockingPlacementRule,
  type MissingToolAndReferenceDataCounts,
  type UserRoutingCandidateNode,
  type UserRoutingResult,
  withMeasuredLatencies,
} from '../members/routing.js';
import { getStopTime } from '../members/shown-status.js';
import type { IndirectNodeProber } from '../members/witnesses.js';
import { HomeNodeChoices } from './choices.js';
import { type AccountFailbackDecision, decideAccountFailback } from './failback.js';
import { chooseInterimHome } from './interim.js';
import type { AccountLogCopier, LogCopyRequest } from './log-copies.js';
import { RecentAnonymousUsersPerNode } from './recent-visitors.js';
import { type AccountFailoverDecisionInput, decideAccountFailover } from './rehome.js';

export interface ResolvedHomeNode {
  account: AccountDirectoryEntry;
  /** The home node, if it is responding. */
  home: CoordinatorPeerView | undefined;
  reasons: string[];
  retryAfterMs: number;
  /** Message for the user while failover is delayed: the reason and the maximum wait. */
  hold?: string;
  /** Set if nodes are available but the placement rules allow none of them. `hold` then names the rule. */
  isForbidden?: true;
}

/** Retry delay for a caller whose request to move the account was rate-limited. */
const MOVE_RETRY_MS = 2000;

/** Returns how many of the tools and reference data that an account needs a node lacks. */
type Fit = (peer: string) => MissingToolAndReferenceDataCounts;

export interface HomeNodeAssignerOptions {
  /** How long a node must have been serving before accounts fail back to it. */
  wellMs: number;
  thresholds: AccountFailoverDecisionInput['thresholds'];
}

export class HomeNodeAssigner {
  readonly choices: HomeNodeChoices;
  private readonly visitors: RecentAnonymousUsersPerNode;

  constructor(
    private readonly deps: {
      directory: CoordinatorAccountDirectory;
      registry: MemberNodeRegistry;
      witnesses: Pick<IndirectNodeProber, 'about'>;
      placement: Pick<DataPlacementPolicy, 'whyNotHome'>;
      /** Returns the number of the account's changes that exist only on unreachable nodes, or undefined if unknown. */
      missing: (account: AccountDirectoryEntry) => Promise<number | undefined>;
      /** Returns the number of entries in the repository's copy of the account log. */
      logEntries: (account: string) => Promise<number>;
      /** Compares the tools and reference data that the account needs with those of each node. */
      fit: (account: string) => Promise<Fit>;
      /** Copies long logs before planned moves. If omitted, the new home fetches the log after the move. */
      copier?: Pick<AccountLogCopier, 'prepare' | 'latest' | 'cancel'>;
      clock: Clock;
      log: Logger;
    },
    private readonly options: HomeNodeAssignerOptions,
  ) {
    this.choices = new HomeNodeChoices(deps.copier);
    this.visitors = new RecentAnonymousUsersPerNode(deps.clock);
  }

  /**
   * Returns the account's home, failing over first if necessary. `mayMove` is a rate limit, checked just before a move.
   */
  async resolve(
    account: AccountDirectoryEntry,
    client?: LatLon,
    mayMove: () => boolean = () => true,
    timings?: BrowserToNodeLatencies,
  ): Promise<ResolvedHomeNode> {
    const { registry } = this.deps;
    const home = registry.get(account.home);
    // Fast path for most requests: the home node is alive and is not leaving.
    const isLeaving =
      home?.record.state === 'drained' || home?.record.state === 'revoked' || home?.awayUntil !== undefined;
    if (home?.presence === 'alive' && !isLeaving) {
      const rule = this.whyMisplaced(account);
      if (rule !== undefined) return this.leaveForbiddenHome(account, rule);
      return { account, home, reasons: [`${home.record.name} is the home node and is responding`], retryAfterMs: 0 };
    }
    const missing = await this.deps.missing(account);
    const logEntries = await this.deps.logEntries(account.account);
    const nodes = this.nodesFor(account, await this.deps.fit(account.account));
    const decision = decideAccountFailover({
      nowMs: this.deps.clock.monotonic(),
      ...(client ? { client } : {}),
      home: {
        peerId: account.home,
        name: home?.record.name ?? 'a former member',
        state: home?.record.state ?? 'revoked',
        presence: home?.presence ?? 'dead',
        isAway: home?.awayUntil !== undefined,
        isStopped: home !== undefined && getStopTime(home.record) !== undefined,
        awaySinceMs: home?.awaySinceMs,
        ...(home?.lostAtMs !== undefined ? { lostAtMs: home.lostAtMs } : {}),
      },
      nodes: withMeasuredLatencies(nodes, timings, client),
      servers: registry
        .list()
        .filter((peer) => peer.record.state === 'serving' || peer.record.state === 'draining')
        .map((peer) => ({
          peerId: peer.record.peerId,
          // A node that announced its absence does not count as lost.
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
      const rule = serves ? undefined : findBlockingPlacementRule(nodes, account.home);
      if (rule !== undefined) return blockedByRule(account, rule);
      const { reasons, retryAfterMs, isHold } = decision;
      const hold = `${reasons[0]}. If it is not back within ${Math.ceil(retryAfterMs / 1000)} s, another node may take over`;
      return { account, home: serves, reasons, retryAfterMs, ...(isHold ? { hold } : {}) };
    }
    if (!mayMove()) return { account, home: undefined, reasons: decision.reasons, retryAfterMs: MOVE_RETRY_MS };
    const moved = await this.assignHome(account, decision.to, nodes, logEntries);
    this.deps.log.info(
      { account: moved.account, from: account.home, to: moved.home, epoch: moved.epoch, reasons: decision.reasons },
      'account moved to a new home node',
    );
    return { account: moved, home: registry.get(moved.home), reasons: decision.reasons, retryAfterMs: 0 };
  }

  /** Returns the reason why the placement rules forbid the account's current home, for example after a rule change. */
  whyMisplaced(account: AccountDirectoryEntry): string | undefined {
    return this.deps.placement.whyNotHome(account, account.home);
  }

  /**
   * Checks that the placement rules allow `peer` as the account's home.
   * @throws `placement/forbidden`
   */
  requireAllowed(account: AccountDirectoryEntry, peer: string): void {
    const reason = this.deps.placement.whyNotHome(account, peer);
    if (reason !== undefined) throw dataPlacementErrors('forbidden', { reason: `for ${account.username}, ${reason}` });
  }

  private async leaveForbiddenHome(account: AccountDirectoryEntry, rule: string): Promise<ResolvedHomeNode> {
    const nodes = await this.candidates(account);
    const home = nodes.find(({ peerId, gap }) => peerId === getPreferredHome(account) && !gap?.open)?.peerId;
    const { node } = chooseBestNodeForUser({ home, exclude: [account.home] }, nodes);
    if (node === undefined) return blockedByRule(account, rule);
    const moved = await this.move(account, node, rule);
    return { account: moved, home: this.deps.registry.get(moved.home), reasons: [rule], retryAfterMs: 0 };
  }

  /** Decides whether an idle user's account can fail back to its preferred node. */
  homecoming(account: AccountDirectoryEntry, wellMs = this.options.wellMs): AccountFailbackDecision {
    const preferred = this.deps.registry.get(getPreferredHome(account) ?? '');
    const rule = preferred && this.deps.placement.whyNotHome(account, preferred.record.peerId);
    if (rule !== undefined) return { go: false, reason: rule };
    const input = { home: account.home, preferred, nowMs: this.deps.clock.monotonic() };
    return decideAccountFailback(input, { wellMs });
  }

  /**
   * Fails an account back to its preferred node.
   * @throws `handover/stays`
   */
  async goHome(account: AccountDirectoryEntry): Promise<{ account: AccountDirectoryEntry; reasons: string[] }> {
    const decision = this.homecoming(account);
    if (!decision.go) throw drainAndReceiptErrors('stays', { account: account.account, reason: decision.reason });
    return { account: await this.move(account, decision.to, decision.reason), reasons: [decision.reason] };
  }

  /** Moves an account from its current home to the node `to`. */
  async move(account: AccountDirectoryEntry, to: string, reason: string): Promise<AccountDirectoryEntry> {
    this.requireAllowed(account, to);
    const moved = await this.deps.directory.rehome(account.account, account.home, to);
    const { account: id, home, epoch } = moved;
    this.deps.log.info(
      { account: id, from: account.home, to: home, epoch, reasons: [reason] },
      'account moved to a new home node',
    );
    return moved;
  }

  /**
   * Chooses and assigns a new home for an account whose home node is leaving.
   * @throws `handover/no-new-home`, `handover/no-allowed-home`
   */
  async handOver(
    account: AccountDirectoryEntry,
  ): Promise<{ account: AccountDirectoryEntry; route: UserRoutingResult }> {
    const logEntries = await this.deps.logEntries(account.account);
    const { to, route, nodes } = this.chooseSuccessor(account, logEntries, await this.deps.fit(account.account));
    return { account: await this.assignHome(account, to, nodes, logEntries), route };
  }

  /** Has the node `to` copy the account's log if that is long. Returns whether the move may proceed. */
  async prepareMove(account: AccountDirectoryEntry, to: string, request: LogCopyRequest = {}): Promise<boolean> {
    return (await this.deps.copier?.prepare(account, to, request)) ?? true;
  }

  /**
   * Like `prepareMove`, for the node that `handOver` would choose.
   * @throws `handover/no-new-home`, `handover/no-allowed-home`
   */
  async prepareHandOver(account: AccountDirectoryEntry, waitMs: number): Promise<boolean> {
    const copy = this.deps.copier?.latest(account);
    // Finish a copy before choosing again, so that changes in load do not start one at every node.
    if (copy?.state === 'copying') return this.prepareMove(account, copy.to, { waitMs });
    const logEntries = await this.deps.logEntries(account.account);
    const { to } = this.chooseSuccessor(account, logEntries, await this.deps.fit(account.account));
    return this.prepareMove(account, to, { waitMs });
  }

  private chooseSuccessor(account: AccountDirectoryEntry, logEntries: number, gapOf: Fit) {
    const home = this.deps.registry.get(account.home);
    const location = home?.location;
    const nodes = this.nodesFor(account, gapOf);
    const route = chooseBestNodeForUser(
      {
        ...(location ? { client: location } : {}),
        institution: home?.record.name,
        exclude: [account.home],
        logEntries,
      },
      nodes,
    );
    const rule = findBlockingPlacementRule(nodes, account.home);
    if (rule !== undefined) throw drainAndReceiptErrors('no-allowed-home', { account: account.account, reason: rule });
    if (route.node === undefined) throw drainAndReceiptErrors('no-new-home', { account: account.account });
    return { to: route.node, route, nodes };
  }

  /** Returns all nodes, annotated with this account's placement rules and missing requirements. */
  async candidates(account: AccountDirectoryEntry): Promise<UserRoutingCandidateNode[]> {
    return this.nodesFor(account, await this.deps.fit(account.account));
  }

  /** Chooses the best node for an anonymous user. */
  nearest(
    client: LatLon | undefined,
    exclude: readonly string[] = [],
    timings?: BrowserToNodeLatencies,
  ): UserRoutingResult {
    return chooseBestNodeForUser(
      { ...(client ? { client } : {}), exclude },
      withMeasuredLatencies(this.nodes(), timings, client),
    );
  }

  /** Chooses the best node for an anonymous user who may register there. */
  nearestForNewcomer(client: LatLon | undefined, timings?: BrowserToNodeLatencies): UserRoutingResult {
    return chooseNodeForNewcomer({ client }, withMeasuredLatencies(this.nodes(), timings, client));
  }

  /** Records that an anonymous user was routed to a node. */
  visitorSent(peer: string): void {
    this.visitors.add(peer);
  }

  /**
   * Moves an account, counting it as load on the new home before any await. Otherwise the users of a dead node, who all
   * reconnect together, would be sent to the same node. An interim home may stand in for the `chosen` node, and
   * then both count the load.
   */
  private async assignHome(
    entry: AccountDirectoryEntry,
    chosen: string,
    nodes: readonly UserRoutingCandidateNode[],
    logEntries: number,
  ): Promise<AccountDirectoryEntry> {
    const { registry, directory } = this.deps;
    const { account, home } = entry;
    // A home asks for a move only if the account prefers another node.
    const isHandedOn = getPreferredHome(entry) !== undefined;
    const interim = isHandedOn ? chooseInterimHome({ home, to: chosen, logEntries }, nodes) : undefined;
    const to = interim ?? chosen;
    const loaded = new Set([to, chosen]);
    for (const peer of loaded) registry.assigned(peer, account, estimateJobLoadPerUser(nodes));
    const moved = await directory.rehome(account, home, to, interim && chosen);
    // A concurrent request has already moved the account to another node.
    if (moved.home !== to) for (const peer of loaded) registry.arrived(peer, account);
    else if (interim !== undefined)
      this.deps.log.info(
        { account, interim, chosen },
        'a log partner serves the account until the chosen node has its log',
      );
    return moved;
  }

  private nodesFor(account: AccountDirectoryEntry, gapOf: Fit): UserRoutingCandidateNode[] {
    const nodes = this.nodes(account.home);
    const copy = this.deps.copier?.latest(account);
    for (const node of nodes) {
      if (copy?.state === 'copied' && copy.to === node.peerId) node.hasLog = true;
      node.forbidden = this.deps.placement.whyNotHome(account, node.peerId);
      node.gap = gapOf(node.peerId);
    }
    return nodes;
  }

  private nodes(partnersOf?: string): UserRoutingCandidateNode[] {
    const { registry, directory } = this.deps;
    const nodes = registry.routingNodes(partnersOf);
    for (const node of nodes) node.users = directory.homes(node.peerId) + this.visitors.at(node.peerId);
    return nodes;
  }
}

function blockedByRule(account: AccountDirectoryEntry, rule: string): ResolvedHomeNode {
  return { account, home: undefined, reasons: [rule], retryAfterMs: MOVE_RETRY_MS, hold: rule, isForbidden: true };
}
