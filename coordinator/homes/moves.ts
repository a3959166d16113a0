/**
 * Decides whether to move an account off a healthy home node.
 * To prevent oscillation, an account moves to a node other than its preferred one in only two cases: that node can run
 * its next job and the home cannot; or the preferred node is gone, the two are equal on the next job, and that node
 * lacks strictly fewer requirements. In addition, an interim home hands the account on once (interim.ts).
 */
import { AdvertisedToolsAndReferenceData, type ToolOrReferenceFingerprint } from '../../protocol/account/catalog.js';
import { TOOLS_AND_REFERENCES_PER_RPC_MAX } from '../../protocol/calls/catalog.js';
import { drainAndReceiptErrors } from '../../protocol/calls/handover-errors.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { LruCache } from '../../protocol/runtime/lru-cache.js';
import { type AccountDirectoryEntry, getPreferredHome } from '../directory/directory.js';
import type { ToolAndReferenceCatalogsByNode } from '../members/catalogs.js';
import type { LatLon } from '../members/location.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { chooseBestNodeForUser } from '../members/routing.js';
import type { AccountToolAndReferenceNeeds, AccountToolAndReferenceNeedsStore } from './demands.js';
import type { AccountFailbackDecision } from './failback.js';
import { createUnmetRequirementCounter, decideFailbackTiming } from './fit.js';
import type { HomeNodeAssigner } from './homes.js';
import { canMoveOnward, getOnwardHome } from './interim.js';
import { chooseNearerHome } from './nearer-home.js';

/**
 * A decision to move an account. `isUrgent` means that the home lacks a requirement or is an interim home, or that
 * volunteers are idle, so the move does not wait for the user to be idle.
 */
export type AccountMoveDecision = AccountFailbackDecision & { isUrgent: boolean };

export interface AccountMoveDeciderDeps {
  homes: Pick<HomeNodeAssigner, 'homecoming' | 'candidates' | 'move'>;
  registry: Pick<MemberNodeRegistry, 'get'>;
  demands: Pick<AccountToolAndReferenceNeedsStore, 'of' | 'record'>;
  catalogs: Pick<ToolAndReferenceCatalogsByNode, 'of' | 'uniqueTo'>;
  clock: Clock;
}

/**
 * How long a node must have been serving before it receives an account whose home lacks a needed tool or reference
 * data.
 */
const URGENT_HEALTHY_MS = 3000;
/**
 * An account that moved within this time moves again only to a node that has been healthy for the full `wellMs`, so
 * that it does not follow a node that keeps crashing.
 */
const REPEAT_MS = 10 * 60_000;
/**
 * How long an account whose jobs cannot run waits for its offline preferred node before moving elsewhere, so that a
 * restart causes no extra move.
 */
const RESTART_MS = 30_000;
const REMEMBERED_MAX = 100_000;
const NO_BETTER_NODE: AccountMoveDecision = {
  go: false,
  reason: 'no other node has more of the tools and reference data that the unfinished work needs',
  isUrgent: true,
};

export class AccountMoveDecider {
  private readonly movedAt = new LruCache<string, number>(REMEMBERED_MAX);

  constructor(
    private readonly deps: AccountMoveDeciderDeps,
    private readonly options: { wellMs: number; graceMs: number },
  ) {}

  async decide(account: AccountDirectoryEntry): Promise<AccountMoveDecision> {
    const { homes, registry, demands, catalogs, clock } = this.deps;
    const demand = await demands.of(account.account);
    const failback = this.toPreferredNode(account, demand);
    const chosen = failback.go ? undefined : getOnwardHome(account);
    if (chosen !== undefined && canMoveOnward(account.home, chosen, await homes.candidates(account)))
      return { go: true, to: chosen, reason: 'the home node was standing in while the log was copied', isUrgent: true };
    const homeCatalog = catalogs.of(account.home);
    if (homeCatalog === undefined || (failback.go && failback.isUrgent)) return failback;
    const own = registry.get(getPreferredHome(account) ?? account.home);
    const lacks = (needs: ToolOrReferenceFingerprint[]) =>
      AdvertisedToolsAndReferenceData.lacking(needs)(homeCatalog).length > 0;
    if (lacks(demand.open) && this.isGone(own)) return this.toThirdNode(account, demand, true);
    const changedAtMs = own?.wellSinceMs ?? own?.awaySinceMs ?? own?.lostAtMs ?? Number.NEGATIVE_INFINITY;
    const mayReturnSoon = failback.isUrgent && clock.monotonic() - changedAtMs < RESTART_MS;
    if (!lacks(demand.next) || mayReturnSoon) return failback;
    const onward = await this.toThirdNode(account, demand, false);
    return onward.go ? onward : failback;
  }

  /**
   * Returns the move of an account with queued jobs to its preferred node, if that has idle volunteers. Volunteers do
   * not follow accounts, and a user who waits for jobs may not pause for hours.
   */
  async toIdleVolunteers(account: AccountDirectoryEntry): Promise<AccountMoveDecision | undefined> {
    const { homes, registry, demands, catalogs } = this.deps;
    const move = homes.homecoming(account, this.urgentWellMs(account));
    if (!move.go) return undefined;
    if (!registry.get(move.to)?.load?.hasFreeVolunteer) return undefined;
    const demand = await demands.of(account.account);
    if (decideFailbackTiming(demand, { home: account.home, preferred: move.to }, catalogs) === 'after open work')
      return undefined;
    return { ...move, reason: `${move.reason}, with idle volunteers`, isUrgent: true };
  }

  private toPreferredNode(account: AccountDirectoryEntry, demand: AccountToolAndReferenceNeeds): AccountMoveDecision {
    const { homes, catalogs } = this.deps;
    const { home } = account;
    const preferred = getPreferredHome(account) ?? home;
    const time = preferred === home ? 'when idle' : decideFailbackTiming(demand, { home, preferred }, catalogs);
    if (time === 'at once') return { ...homes.homecoming(account, this.urgentWellMs(account)), isUrgent: true };
    if (time === 'when idle') return { ...homes.homecoming(account), isUrgent: false };
    return { go: false, reason: "the user's preferred node cannot run the unfinished work", isUrgent: false };
  }

  /**
   * Whether a change in another node's tools or reference data could justify moving the account immediately. If so, the
   * home node should keep polling for a move.
   */
  async mayBecomeUrgent(account: AccountDirectoryEntry): Promise<boolean> {
    const { registry, demands, catalogs } = this.deps;
    if (!this.isGone(registry.get(getOnwardHome(account) ?? ''))) return true;
    const gap = createUnmetRequirementCounter(await demands.of(account.account), catalogs)(account.home);
    return gap.open > 0 || (gap.recent > 0 && !hasLeft(registry.get(getPreferredHome(account) ?? '')));
  }

  /**
   * Moves an account after its home node has stopped writing to it.
   * @throws `handover/stays`
   */
  async carryOut(account: AccountDirectoryEntry): Promise<{ account: AccountDirectoryEntry; reasons: string[] }> {
    const decided = await this.decide(account);
    const move = decided.go ? decided : ((await this.toIdleVolunteers(account)) ?? decided);
    if (!move.go) throw drainAndReceiptErrors('stays', { account: account.account, reason: move.reason });
    this.movedAt.set(account.account, this.deps.clock.monotonic());
    return { account: await this.deps.homes.move(account, move.to, move.reason), reasons: [move.reason] };
  }

  /**
   * Records tools that the user requested but the home lacks, unless the nodes that it may go to lack them too: its
   * preferred node, and the one for which its home stands in.
   * @returns Whether the account should move now.
   */
  async requested(account: AccountDirectoryEntry, needs: readonly ToolOrReferenceFingerprint[]): Promise<boolean> {
    const onward = getOnwardHome(account);
    const isAt = (peer: string | undefined, need: ToolOrReferenceFingerprint) =>
      peer !== undefined && (this.deps.catalogs.of(peer)?.has(need) ?? true);
    const used = needs.filter((need) => isAt(getPreferredHome(account) ?? account.home, need) || isAt(onward, need));
    if (used.length === 0) return false;
    await this.deps.demands.record({ account: account.account, used });
    const move = await this.decide(account);
    return move.go && move.isUrgent && (move.to !== onward || used.some((need) => isAt(onward, need)));
  }

  /**
   * Returns the tools and reference data that the account would lose if its home left now: undefined if none, or an
   * empty list if no node can accept the account.
   */
  async lossOnLeaving(account: AccountDirectoryEntry): Promise<ToolOrReferenceFingerprint[] | undefined> {
    const { node } = chooseBestNodeForUser({ exclude: [account.home] }, await this.deps.homes.candidates(account));
    if (node === undefined) return [];
    const lost = await this.listLostNeeds(account, node);
    return lost.length > 0 ? lost : undefined;
  }

  /** Returns a clearly nearer node that the account's rules allow, with the requirements that it lacks. */
  async findNearerHome(account: AccountDirectoryEntry, client: LatLon | undefined) {
    const nearer = chooseNearerHome({ client, home: account.home }, await this.deps.homes.candidates(account));
    return nearer && { ...nearer, needs: await this.listLostNeeds(account, nearer.node) };
  }

  /** Lists the requirements of the account's open and recent work that its home meets, and `node` does not. */
  private async listLostNeeds(account: AccountDirectoryEntry, node: string): Promise<ToolOrReferenceFingerprint[]> {
    const { demands, catalogs } = this.deps;
    const { open, recent } = await demands.of(account.account);
    const met = [...open, ...recent]
      .filter((need) => catalogs.of(account.home)?.has(need))
      .slice(0, TOOLS_AND_REFERENCES_PER_RPC_MAX);
    return AdvertisedToolsAndReferenceData.lacking(met)(catalogs.of(node));
  }

  /**
   * Looks for a node to move the account to, other than its home and its preferred node. With `takesPartial`, a node
   * that lacks fewer tools and reference data than the home qualifies even if it cannot run the next job.
   */
  private async toThirdNode(
    account: AccountDirectoryEntry,
    { open, next }: AccountToolAndReferenceNeeds,
    takesPartial: boolean,
  ): Promise<AccountMoveDecision> {
    const { homes, registry, catalogs, clock } = this.deps;
    const lacked = AdvertisedToolsAndReferenceData.lacking(open)(catalogs.of(account.home));
    // Return early if no other node has any tool or reference data that the home lacks. The home may poll for weeks, so
    // avoid ranking the nodes.
    if (catalogs.uniqueTo(account.home, lacked).needs.length === lacked.length) return NO_BETTER_NODE;
    const lacking = AdvertisedToolsAndReferenceData.lacking(next);
    const runsNext = (peer: string) => lacking(catalogs.of(peer)).length === 0;
    const runsAtHome = runsNext(account.home);
    const wellBefore = clock.monotonic() - this.urgentWellMs(account);
    const better = (await homes.candidates(account)).filter(({ peerId, gap, isFull }) => {
      if (gap === undefined || isFull) return false;
      const isBetter = runsNext(peerId) === runsAtHome ? takesPartial && gap.open < lacked.length : !runsAtHome;
      if (!isBetter) return false;
      return (registry.get(peerId)?.wellSinceMs ?? Number.POSITIVE_INFINITY) <= wellBefore;
    });
    const home = registry.get(account.home);
    const [best] = chooseBestNodeForUser({ client: home?.location, institution: home?.record.name }, better).ranked;
    if (best === undefined) return NO_BETTER_NODE;
    return {
      go: true,
      to: best.peerId,
      reason: `${best.name} has the tools or reference data that the unfinished work needs`,
      isUrgent: true,
    };
  }

  private urgentWellMs({ account }: AccountDirectoryEntry): number {
    const sinceMs = this.deps.clock.monotonic() - (this.movedAt.get(account) ?? Number.NEGATIVE_INFINITY);
    return sinceMs < REPEAT_MS ? this.options.wellMs : Math.min(URGENT_HEALTHY_MS, this.options.wellMs);
  }

  /**
   * Whether a node is not expected back: it is draining, has left, or has been unreachable beyond any announced absence
   * and the grace period.
   */
  private isGone(peer: CoordinatorPeerView | undefined): boolean {
    if (peer === undefined || hasLeft(peer) || peer.record.state === 'draining') return true;
    if (peer.awayUntil !== undefined || peer.lostAtMs === undefined) return false;
    return this.deps.clock.monotonic() - peer.lostAtMs >= this.options.graceMs;
  }
}

function hasLeft(peer: CoordinatorPeerView | undefined): boolean {
  return peer === undefined || peer.record.state === 'drained' || peer.record.state === 'revoked';
}
