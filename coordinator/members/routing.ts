/**
 * Pure, deterministic choice of a node for a user, with reasons. There is no random tie-breaking, so every decision can
 * be explained.
 * A node's cost is the estimated round trip in milliseconds plus a load penalty. Users routed to a node who have not
 * arrived yet count as load; otherwise all users of a dead node would go to its nearest neighbour.
 * For an account, suitability comes before cost: first the node's version, then the requirements of unfinished work,
 * then those of recent work.
 * Nodes with the same name belong to one institution. An account that must move prefers a node of its home's
 * institution. Within an institution the number of users also counts, since idle nodes would otherwise cost the same.
 */

import { type BrowserToNodeLatencies, getLatencyCookieKey } from '../../protocol/runtime/http/timing-page.js';
import type { LatLon } from './location.js';
import type { CoordinatorPeerView, PeerLoad, PeerState } from './peer.js';

/** How many of an account's required tools and reference data a node lacks. */
export interface MissingToolAndReferenceDataCounts {
  open: number;
  recent: number;
}

export interface UserRoutingCandidateNode {
  peerId: string;
  name: string;
  state: PeerState;
  /** Whether the coordinator can currently reach the node; see registry.ts. */
  routable: boolean;
  /** Whether the node has announced a temporary absence. */
  isAway?: boolean;
  /** Whether the node has too little free space to accept an upload. */
  isFull?: boolean;
  /** The reason why the placement rules forbid this node as the account's home. */
  forbidden?: string | undefined;
  location?: LatLon;
  slots: number;
  queued: number;
  running: number;
  /** Load from users who were routed to the node but have not arrived, as a number of queued jobs. */
  assigned: number;
  /** Number of accounts on the node plus recent anonymous users. Compared only within an institution. */
  users?: number;
  /** The round trip from this visitor's browser; see `withMeasuredLatencies`. */
  measuredRttMs?: number;
  /** Whether the node already replicates the account log, and so need not fetch it. */
  hasLog?: boolean | undefined;
  /** Whether the node has announced that it takes no registrations. */
  isClosed?: boolean;
  /** The account's requirements that the node lacks. Set only when choosing a home. */
  gap?: MissingToolAndReferenceDataCounts;
}

/** Converts a peer to routing input. `partners` are the PeerIds of the current home's log partners. */
export function toUserRoutingCandidateNode(
  peer: CoordinatorPeerView,
  partners?: readonly string[],
): UserRoutingCandidateNode {
  const { peerId, name, state, signUp } = peer.record;
  return {
    peerId,
    name,
    state,
    routable: peer.routable,
    isAway: peer.awayUntil !== undefined,
    ...(signUp && !signUp.takesPasswords && !signUp.hasOwnSignIn ? { isClosed: true } : {}),
    ...(isNodeFull(peer.load) ? { isFull: true } : {}),
    ...(peer.location ? { location: peer.location } : {}),
    slots: peer.load?.slots ?? 1,
    queued: peer.load?.queued ?? 0,
    running: peer.load?.slotsUsed ?? peer.load?.running ?? 0,
    assigned: peer.assigned,
    ...(partners ? { hasLog: partners.includes(peerId) } : {}),
  };
}

export interface UserRoutingRequest {
  client?: LatLon | undefined;
  /** The account's home node, which is chosen whenever it can serve the user. */
  home?: string;
  /** The institution of the home that the account is leaving. Its other nodes are preferred. */
  institution?: string | undefined;
  /** PeerIds of nodes that must not be chosen. */
  exclude?: readonly string[];
  /**
   * Number of entries in the account's log. A node without a replica must fetch them before it can serve the account.
   */
  logEntries?: number;
}

export interface RankedUserRoutingNode {
  peerId: string;
  name: string;
  costMs: number;
  why: string;
}

export interface UserRoutingResult {
  node: string | undefined;
  reasons: string[];
  /** The eligible nodes, best first. */
  ranked: RankedUserRoutingNode[];
}

/**
 * Round-trip time per kilometre: light in fibre covers 200 km per millisecond, and cables are about 1.5 times the
 * great-circle distance.
 */
const RTT_MS_PER_KM = (2 * 1.5) / 200;
const RTT_BASE_MS = 2;
/** Round-trip time assumed for a node of unknown location. */
const RTT_UNKNOWN_MS = 75;
/**
 * Round-trip time assumed for a node that the browser could not reach. It exceeds the load penalty of any node that is
 * not overloaded.
 */
const RTT_NO_ANSWER_MS = 5000;
/** Routing penalty for a node whose job slots are all busy, equivalent to 2000 km of distance. */
const PENALTY_BUSY_MS = 30;
/** Routing penalty, multiplied by the node's queued jobs and expected users divided by its job slots. */
const PENALTY_WAITING_MS = 60;
/**
 * Base routing penalty for a node that must fetch the account log first, which takes about a second per few thousand
 * entries. Each second of that one-time wait adds about 30 ms of penalty.
 */
const PENALTY_NO_LOG_MS = 40;
const ENTRIES_PER_PENALTY_MS = 100;
/**
 * Routing penalty for the node with the most users per slot within its institution. Kept small, so that queued jobs
 * outweigh users who may be idle.
 */
const PENALTY_USERS_MS = 30;
/** A node with less free space than this counts as full. */
const FREE_BYTES_MIN = 2 ** 20;
/** Number of queued jobs per slot above which a node counts as overloaded. */
export const OVERLOAD_QUEUED_JOBS_PER_SLOT = 50;

export function greatCircleKm(a: LatLon, b: LatLon): number {
  const radians = (degrees: number) => (degrees * Math.PI) / 180;
  const dLat = radians(b.lat - a.lat);
  const dLon = radians(b.lon - a.lon);
  const h = Math.sin(dLat / 2) ** 2 + Math.cos(radians(a.lat)) * Math.cos(radians(b.lat)) * Math.sin(dLon / 2) ** 2;
  return 2 * 6371 * Math.asin(Math.min(1, Math.sqrt(h)));
}

export function estimatedRttMs(a: LatLon, b: LatLon): number {
  return RTT_BASE_MS + greatCircleKm(a, b) * RTT_MS_PER_KM;
}

/**
 * Adds a browser's latency measurements. They affect only costs, so forged ones cannot bypass the rules. An unmeasured
 * node gets the latency of another node of its institution, or else ranks behind the slowest node that responded.
 */
export function withMeasuredLatencies(
  nodes: UserRoutingCandidateNode[],
  timings: BrowserToNodeLatencies | undefined,
  client?: LatLon,
): UserRoutingCandidateNode[] {
  if (!timings?.size) return nodes;
  const timed = (node: UserRoutingCandidateNode) => timings.get(getLatencyCookieKey(node.peerId));
  const byName = new Map(nodes.map((node) => [node.name, timed(node)] as const).filter(([, ms]) => ms !== undefined));
  if (byName.size === 0) return nodes;
  const slowestMs = Math.max(...[...timings.values()].filter(Number.isFinite));
  return nodes.map((node) => {
    const rttMs = timed(node) ?? byName.get(node.name) ?? Math.max(slowestMs + 1, roundTrip(client, node).rttMs);
    return { ...node, measuredRttMs: Math.min(rttMs, RTT_NO_ANSWER_MS) };
  });
}

export function isNodeFull(load: PeerLoad | undefined): boolean {
  return (load?.roomBytes ?? FREE_BYTES_MIN) < FREE_BYTES_MIN;
}

export function isOverloaded(node: Pick<UserRoutingCandidateNode, 'slots' | 'queued' | 'assigned'>): boolean {
  return node.queued + node.assigned > Math.max(1, node.slots) * OVERLOAD_QUEUED_JOBS_PER_SLOT;
}

export function computeNodeLoadPenaltyMs(
  node: Pick<UserRoutingCandidateNode, 'slots' | 'queued' | 'running' | 'assigned'>,
): number {
  const slots = Math.max(1, node.slots);
  return (
    PENALTY_BUSY_MS * Math.min(1, node.running / slots) + (PENALTY_WAITING_MS * (node.queued + node.assigned)) / slots
  );
}

/** Estimates the load that a moved user adds to the new home: one plus the average number of queued jobs per user. */
export function estimateJobLoadPerUser(nodes: readonly Pick<UserRoutingCandidateNode, 'queued' | 'users'>[]): number {
  const users = nodes.reduce((sum, node) => sum + (node.users ?? 0), 0);
  return 1 + Math.floor(nodes.reduce((sum, node) => sum + node.queued, 0) / Math.max(1, users));
}

export function chooseBestNodeForUser(
  request: UserRoutingRequest,
  nodes: readonly UserRoutingCandidateNode[],
): UserRoutingResult {
  const reasons: string[] = [];
  const usable: UserRoutingCandidateNode[] = [];
  for (const node of nodes) {
    const exclusion = getExclusionReason(node, request);
    if (exclusion === undefined) usable.push(node);
    else reasons.push(`${node.name}: ${exclusion}`);
  }
  const home = usable.find((node) => node.peerId === request.home);
  const withSpace = usable.filter((node) => !node.isFull);
  // Prefer nodes with free space, even overloaded ones, but use a full node rather than none.
  const eligible = withSpace.length > 0 ? withSpace : usable;
  const able = bestFitting(eligible, 'open', reasons);
  for (const node of usable) if (node.isFull) reasons.push(`${node.name}: its disk is full`);
  const free = able.filter((node) => !isOverloaded(node));
  if (request.home !== undefined && home !== undefined && !isOverloaded(home)) {
    return {
      node: home.peerId,
      reasons: [`${home.name} is the account's home node and is serving`, ...reasons],
      ranked: rank(request, free),
    };
  }
  if (home !== undefined) reasons.push(`${home.name}: it is the home node, but it is overloaded`);
  // If every node is overloaded, choose the best of them anyway.
  const candidates = bestFitting(free.length > 0 ? free : able, 'recent', reasons);
  const ranked = rankByInstitution(request, candidates);
  const best = ranked[0];
  if (best === undefined) return { node: undefined, reasons: ['no node is serving', ...reasons], ranked };
  if (free.length === 0) reasons.push('every node is overloaded');
  const { institution, exclude } = request;
  const isFitDecisive = eligible.some((node) => node.name === institution && !isOverloaded(node));
  if (best.name === institution)
    reasons.unshift(`${best.peerId} is preferred because it belongs to the same institution`);
  else if (
    nodes.some(({ name, state, peerId }) => name === institution && state === 'serving' && !exclude?.includes(peerId))
  ) {
    reasons.unshift(
      `no other node of ${institution} is responding with free space and spare capacity${isFitDecisive ? ' and meets the same requirements' : ''}`,
    );
  }
  return { node: best.peerId, reasons: [`${best.name}: ${best.why}`, ...reasons], ranked };
}

/**
 * Chooses a node for somebody who may register there. Load decides only among one institution's nodes, because a queue
 * passes, while an account keeps its institution.
 */
export function chooseNodeForNewcomer(
  request: UserRoutingRequest,
  nodes: readonly UserRoutingCandidateNode[],
): UserRoutingResult {
  const idle = nodes.map((node) => ({ ...node, queued: 0, running: 0, assigned: 0 }));
  const byDistance = chooseBestNodeForUser(request, idle);
  const institution = byDistance.ranked[0]?.name;
  if (institution === undefined) return byDistance;
  const siblings = nodes.filter(({ name }) => name === institution);
  const open = chooseBestNodeForUser(
    request,
    siblings.filter(({ isClosed }) => !isClosed),
  );
  const own = open.node === undefined ? chooseBestNodeForUser(request, siblings) : open;
  const others = byDistance.ranked.filter(({ peerId }) => !own.ranked.some((one) => one.peerId === peerId));
  const reasons = [...own.reasons.slice(0, 1), ...byDistance.reasons.slice(1)];
  return { node: own.node, reasons, ranked: [...own.ranked, ...others] };
}

const GAP_REASONS: Record<keyof MissingToolAndReferenceDataCounts, string> = {
  open: 'it lacks tools or reference data that unfinished work needs',
  recent: 'it lacks tools or reference data that recent work needed',
};

/** Keeps the nodes that best meet one kind of requirement, and records a reason for excluding each of the others. */
function bestFitting(
  nodes: UserRoutingCandidateNode[],
  respect: keyof MissingToolAndReferenceDataCounts,
  reasons: string[],
): UserRoutingCandidateNode[] {
  const gapOf = (node: UserRoutingCandidateNode) => node.gap?.[respect] ?? 0;
  const smallest = Math.min(...nodes.map(gapOf));
  for (const node of nodes) if (gapOf(node) > smallest) reasons.push(`${node.name}: ${GAP_REASONS[respect]}`);
  return nodes.filter((node) => gapOf(node) === smallest);
}

/**
 * Ranks one institution's nodes first: the account's own, or else that of the cheapest node. User counts reorder only
 * those nodes, so they never push a user to another institution.
 */
function rankByInstitution(
  request: UserRoutingRequest,
  nodes: readonly UserRoutingCandidateNode[],
): RankedUserRoutingNode[] {
  const ranked = rank(request, nodes);
  const institution = nodes.some(({ name }) => name === request.institution) ? request.institution : ranked[0]?.name;
  const siblings = new Map(nodes.filter(({ name }) => name === institution).map((node) => [node.peerId, node]));
  const others = ranked.filter(({ peerId }) => !siblings.has(peerId));
  const own = ranked.filter(({ peerId }) => siblings.has(peerId));
  if (own.length < 2) return [...own, ...others];
  const perSlot = (node: UserRoutingCandidateNode | undefined) => (node?.users ?? 0) / Math.max(1, node?.slots ?? 1);
  const most = Math.max(...[...siblings.values()].map(perSlot));
  const weighed = own.map((one) => {
    const node = siblings.get(one.peerId);
    const usersMs = most === 0 ? 0 : (PENALTY_USERS_MS * perSlot(node)) / most;
    const users = `${usersMs.toFixed(0)} ms for its users (${node?.users ?? 0}) as one of ${own.length} nodes of its institution`;
    return { ...one, costMs: one.costMs + usersMs, why: `${one.why}, ${users}` };
  });
  return [...weighed.sort(byCost), ...others];
}

function byCost(a: RankedUserRoutingNode, b: RankedUserRoutingNode): number {
  return a.costMs - b.costMs || (a.peerId < b.peerId ? -1 : 1);
}

/** If only placement rules leave an account without a home, returns one of those rules. */
export function findBlockingPlacementRule(
  nodes: readonly UserRoutingCandidateNode[],
  home: string,
): string | undefined {
  const serving = nodes.filter(
    (node) => getExclusionReason({ ...node, forbidden: undefined }, { exclude: [home] }) === undefined,
  );
  return serving.every(({ forbidden }) => forbidden !== undefined) ? serving[0]?.forbidden : undefined;
}

function getExclusionReason(node: UserRoutingCandidateNode, request: UserRoutingRequest): string | undefined {
  if (node.state !== 'serving') return `it is ${node.state}`;
  if (node.isAway) return 'it is temporarily away';
  if (!node.routable) return 'it is not responding';
  if (request.exclude?.includes(node.peerId)) return 'it is excluded';
  return node.forbidden;
}

function rank(request: UserRoutingRequest, nodes: readonly UserRoutingCandidateNode[]): RankedUserRoutingNode[] {
  return nodes
    .map((node) => {
      const { rttMs, how } = roundTrip(request.client, node);
      const loadMs = computeNodeLoadPenaltyMs(node);
      const fetchMs = PENALTY_NO_LOG_MS + Math.round((request.logEntries ?? 0) / ENTRIES_PER_PENALTY_MS);
      const logMs = node.hasLog === false ? fetchMs : 0;
      const costMs = rttMs + loadMs + logMs;
      const log = logMs > 0 ? `, ${logMs} ms for fetching the log` : '';
      const why = `${how}, ${loadMs.toFixed(0)} ms for its load${log}`;
      return { peerId: node.peerId, name: node.name, costMs, why };
    })
    .sort(byCost);
}

/**
 * Returns the measured or estimated round trip to a node. It is 0 for a client of unknown location, so that only load
 * decides.
 */
function roundTrip(client: LatLon | undefined, node: UserRoutingCandidateNode): { rttMs: number; how: string } {
  if (node.measuredRttMs !== undefined) {
    return { rttMs: node.measuredRttMs, how: `${node.measuredRttMs.toFixed(0)} ms away as measured` };
  }
  if (client === undefined) return { rttMs: 0, how: "the user's location is unknown" };
  if (node.location === undefined) return { rttMs: RTT_UNKNOWN_MS, how: 'its location is unknown' };
  const rttMs = estimatedRttMs(client, node.location);
  return { rttMs, how: `about ${rttMs.toFixed(0)} ms away (${greatCircleKm(client, node.location).toFixed(0)} km)` };
}
