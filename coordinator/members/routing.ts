/**
 * Which node takes a visitor or an account: pure and deterministic, with its reasons.
 *
 * The cost of a node is an estimate of the round trip in milliseconds plus a penalty for its load. Users who were sent
 * there and have not shown up in its digest yet count as load: without that, all users of a dead node would be sent to
 * the one nearest neighbour within a second. Rejected: drawing among the best few by chance, because then the same
 * question has two answers and nobody can explain either.
 *
 * For an account, fit comes before cost: first the version, then what her open work needs, then what her recent work needed.
 *
 * Nodes with the same name are siblings: machines of one institution. Who has to leave her home goes to a sibling of it before
 * any other node. Among siblings the number of their users counts too, since idle ones would otherwise all cost the same.
 */

import { type Timings, timingKey } from '../../protocol/runtime/http/timing-page.js';
import type { LatLon } from './location.js';
import type { Peer, PeerState } from './peer.js';

/** How many of an account's needs a node does not meet. */
export interface Gap {
  /** The node runs a version before 0.3.0, which ignores the tool versions and reference data that work was accepted with. */
  isOld: boolean;
  open: number;
  recent: number;
}

export interface RoutingNode {
  peerId: string;
  name: string;
  state: PeerState;
  /** False while the coordinator cannot reach it; see registry.ts. */
  routable: boolean;
  /** It goes away for a while. */
  isAway?: boolean;
  /** It would refuse her next upload. */
  isFull?: boolean;
  /** Why placement rules do not let it be this account's home. */
  forbidden?: string | undefined;
  location?: LatLon;
  slots: number;
  queued: number;
  running: number;
  /** Users sent there whose arrival the node has not reported, as so many waiting jobs. */
  assigned: number;
  /** Accounts at home there, and visitors who were sent there lately. Weighed between siblings only. */
  users?: number;
  /** The round trip from this visitor's browser; see `withTimings`. */
  measuredRttMs?: number;
  /** This node follows the account's log and so need not fetch it first. */
  hasLog?: boolean;
  /** Set when a home is chosen for an account. */
  gap?: Gap;
}

/** `partners`: of the home in question, by PeerId, when it matters who follows its logs. */
export function routingNodeOf(peer: Peer, partners?: readonly string[]): RoutingNode {
  const { peerId, name, state } = peer.record;
  return {
    peerId,
    name,
    state,
    routable: peer.routable,
    isAway: peer.awayUntil !== undefined,
    ...((peer.load?.roomBytes ?? ROOM_MIN_BYTES) < ROOM_MIN_BYTES ? { isFull: true } : {}),
    ...(peer.location ? { location: peer.location } : {}),
    slots: peer.load?.slots ?? 1,
    queued: peer.load?.queued ?? 0,
    running: peer.load?.running ?? 0,
    assigned: peer.assigned,
    ...(partners ? { hasLog: partners.includes(peerId) } : {}),
  };
}

export interface RoutingQuestion {
  client?: LatLon | undefined;
  /** The account's home: first choice while it can take her. */
  home?: string;
  /** The name of the home that she has to leave: its siblings come first. */
  institution?: string | undefined;
  /** Never one of these. */
  exclude?: readonly string[];
  /** The length of the account's log, which a node that does not follow it has to fetch first. */
  logEntries?: number;
}

export interface Ranked {
  peerId: string;
  name: string;
  costMs: number;
  why: string;
}

export interface Route {
  node: string | undefined;
  reasons: string[];
  /** The nodes that could take her, best first. */
  ranked: Ranked[];
}

/** Light in fibre goes 200 km in a millisecond; cables are about half as long again as the great circle. */
const RTT_MS_PER_KM = (2 * 1.5) / 200;
const RTT_BASE_MS = 2;
/** Somebody whose place is unknown is taken to be this far away. */
const RTT_UNKNOWN_MS = 75;
/** A node that the browser could not reach costs more than the longest queue that still takes visitors. */
const RTT_NO_ANSWER_MS = 5000;
/** A machine with all slots busy is as unattractive as one 2000 km further away. */
const PENALTY_BUSY_MS = 30;
/** A waiting job or an expected user, per slot. */
const PENALTY_WAITING_MS = 60;
/**
 * For who has to fetch an account's log first, which takes a second for some thousand entries. She waits for it once: a second of
 * that counts like 30 ms at each of her requests.
 */
const PENALTY_NO_LOG_MS = 40;
const ENTRIES_PER_PENALTY_MS = 100;
/** For the sibling with the most users per slot, as much as for busy slots: jobs that wait soon outweigh users who may be asleep. */
const PENALTY_USERS_MS = 30;
/** Older nodes do not say how much room they have, and count as having it. */
const ROOM_MIN_BYTES = 2 ** 20;
/** Jobs waiting per slot at which a node takes nobody new. */
export const OVERLOAD_WAITING_PER_SLOT = 50;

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
 * Adds a browser's timings. They change only costs, so false ones cannot lead to a node that the rules exclude. A node that was
 * not timed is as far away as its sibling, or else no nearer than the slowest node that answered.
 */
export function withTimings(nodes: RoutingNode[], timings: Timings | undefined, client?: LatLon): RoutingNode[] {
  if (!timings?.size) return nodes;
  const timed = (node: RoutingNode) => timings.get(timingKey(node.peerId));
  const byName = new Map(nodes.map((node) => [node.name, timed(node)] as const).filter(([, ms]) => ms !== undefined));
  if (byName.size === 0) return nodes;
  const slowestMs = Math.max(...[...timings.values()].filter(Number.isFinite));
  return nodes.map((node) => {
    const rttMs = timed(node) ?? byName.get(node.name) ?? Math.max(slowestMs + 1, roundTrip(client, node).rttMs);
    return { ...node, measuredRttMs: Math.min(rttMs, RTT_NO_ANSWER_MS) };
  });
}

export function isOverloaded(node: Pick<RoutingNode, 'slots' | 'queued' | 'assigned'>): boolean {
  return node.queued + node.assigned > Math.max(1, node.slots) * OVERLOAD_WAITING_PER_SLOT;
}

export function loadPenaltyMs(node: Pick<RoutingNode, 'slots' | 'queued' | 'running' | 'assigned'>): number {
  const slots = Math.max(1, node.slots);
  return (
    PENALTY_BUSY_MS * Math.min(1, node.running / slots) + (PENALTY_WAITING_MS * (node.queued + node.assigned)) / slots
  );
}

/** What somebody who changes her home counts for until she has come: herself, and the jobs that wait of an average user. */
export function weightOfUser(nodes: readonly Pick<RoutingNode, 'queued' | 'users'>[]): number {
  const users = nodes.reduce((sum, node) => sum + (node.users ?? 0), 0);
  return 1 + Math.floor(nodes.reduce((sum, node) => sum + node.queued, 0) / Math.max(1, users));
}

export function nearest(question: RoutingQuestion, nodes: readonly RoutingNode[]): Route {
  const reasons: string[] = [];
  const usable: RoutingNode[] = [];
  for (const node of nodes) {
    const refusal = refusalOf(node, question);
    if (refusal === undefined) usable.push(node);
    else reasons.push(`${node.name}: ${refusal}`);
  }
  const home = usable.find((node) => node.peerId === question.home);
  const withRoom = usable.filter((node) => !node.isFull);
  // A long queue is better than a full disk, and that is better than no Galaxy at all.
  const roomy = withRoom.length > 0 ? withRoom : usable;
  const current = bestFitting(roomy, 'isOld', reasons);
  const able = bestFitting(current, 'open', reasons);
  for (const node of usable) if (node.isFull) reasons.push(`${node.name}: its disk is full`);
  const free = able.filter((node) => !isOverloaded(node));
  if (question.home !== undefined && home !== undefined && !isOverloaded(home)) {
    return {
      node: home.peerId,
      reasons: [`${home.name} is the home of this account and serves`, ...reasons],
      ranked: rank(question, free),
    };
  }
  if (home !== undefined) reasons.push(`${home.name}: the home, and overloaded`);
  // Nobody has room: the least bad one is still better than no Galaxy at all.
  const candidates = bestFitting(free.length > 0 ? free : able, 'recent', reasons);
  const ranked = siblingsFirst(question, candidates);
  const best = ranked[0];
  if (best === undefined) return { node: undefined, reasons: ['no node serves', ...reasons], ranked };
  if (free.length === 0) reasons.push('every node is overloaded');
  const { institution, exclude } = question;
  const isFitDecisive = roomy.some((node) => node.name === institution && !isOverloaded(node));
  if (best.name === institution) reasons.unshift(`${best.peerId} is a node of the same institution, which comes first`);
  else if (
    nodes.some(({ name, state, peerId }) => name === institution && state === 'serving' && !exclude?.includes(peerId))
  ) {
    reasons.unshift(
      `no other node of ${institution} answers, has room and is not overloaded${isFitDecisive ? ', and fits as well' : ''}`,
    );
  }
  return { node: best.peerId, reasons: [`${best.name}: ${best.why}`, ...reasons], ranked };
}

const GAP_REASONS: Record<keyof Gap, string> = {
  isOld: 'it runs an older version',
  open: 'it lacks tools or reference data that open work needs',
  recent: 'it lacks tools or reference data that recent work needed',
};

/** Keeps the nodes with the smallest gap in one respect, and adds a reason for each of the others. */
function bestFitting(nodes: RoutingNode[], respect: keyof Gap, reasons: string[]): RoutingNode[] {
  const gapOf = (node: RoutingNode) => Number(node.gap?.[respect] ?? 0);
  const smallest = Math.min(...nodes.map(gapOf));
  for (const node of nodes) if (gapOf(node) > smallest) reasons.push(`${node.name}: ${GAP_REASONS[respect]}`);
  return nodes.filter((node) => gapOf(node) === smallest);
}

/**
 * The institution is chosen first: her own, or that of the cheapest node. Then its nodes are weighed against each other, so that
 * their users never send anybody to another institution.
 */
function siblingsFirst(question: RoutingQuestion, nodes: readonly RoutingNode[]): Ranked[] {
  const ranked = rank(question, nodes);
  const institution = nodes.some(({ name }) => name === question.institution) ? question.institution : ranked[0]?.name;
  const siblings = new Map(nodes.filter(({ name }) => name === institution).map((node) => [node.peerId, node]));
  const others = ranked.filter(({ peerId }) => !siblings.has(peerId));
  const own = ranked.filter(({ peerId }) => siblings.has(peerId));
  if (own.length < 2) return [...own, ...others];
  const perSlot = (node: RoutingNode | undefined) => (node?.users ?? 0) / Math.max(1, node?.slots ?? 1);
  const most = Math.max(...[...siblings.values()].map(perSlot));
  const weighed = own.map((one) => {
    const node = siblings.get(one.peerId);
    const usersMs = most === 0 ? 0 : (PENALTY_USERS_MS * perSlot(node)) / most;
    const users = `${usersMs.toFixed(0)} ms for its users (${node?.users ?? 0}) as one of ${own.length} nodes of its institution`;
    return { ...one, costMs: one.costMs + usersMs, why: `${one.why}, ${users}` };
  });
  return [...weighed.sort(byCost), ...others];
}

function byCost(a: Ranked, b: Ranked): number {
  return a.costMs - b.costMs || (a.peerId < b.peerId ? -1 : 1);
}

/** If only placement rules leave an account without a home, returns one of those rules. */
export function ruleInTheWay(nodes: readonly RoutingNode[], home: string): string | undefined {
  const serving = nodes.filter(
    (node) => refusalOf({ ...node, forbidden: undefined }, { exclude: [home] }) === undefined,
  );
  return serving.every(({ forbidden }) => forbidden !== undefined) ? serving[0]?.forbidden : undefined;
}

function refusalOf(node: RoutingNode, question: RoutingQuestion): string | undefined {
  if (node.state !== 'serving') return `it is ${node.state}`;
  if (node.isAway) return 'it is away for a while';
  if (!node.routable) return 'it does not answer';
  if (question.exclude?.includes(node.peerId)) return 'it is excluded';
  return node.forbidden;
}

function rank(question: RoutingQuestion, nodes: readonly RoutingNode[]): Ranked[] {
  return nodes
    .map((node) => {
      const { rttMs, how } = roundTrip(question.client, node);
      const loadMs = loadPenaltyMs(node);
      const fetchMs = PENALTY_NO_LOG_MS + Math.round((question.logEntries ?? 0) / ENTRIES_PER_PENALTY_MS);
      const logMs = node.hasLog === false ? fetchMs : 0;
      const costMs = rttMs + loadMs + logMs;
      const log = logMs > 0 ? `, ${logMs} ms for fetching the log` : '';
      const why = `${how}, ${loadMs.toFixed(0)} ms for its load${log}`;
      return { peerId: node.peerId, name: node.name, costMs, why };
    })
    .sort(byCost);
}

/** A client of unknown place is as far from every node, so only load decides. */
function roundTrip(client: LatLon | undefined, node: RoutingNode): { rttMs: number; how: string } {
  if (node.measuredRttMs !== undefined) {
    return { rttMs: node.measuredRttMs, how: `${node.measuredRttMs.toFixed(0)} ms away as measured` };
  }
  if (client === undefined) return { rttMs: 0, how: 'the place of the visitor is unknown' };
  if (node.location === undefined) return { rttMs: RTT_UNKNOWN_MS, how: 'its place is unknown' };
  const rttMs = estimatedRttMs(client, node.location);
  return { rttMs, how: `about ${rttMs.toFixed(0)} ms away (${greatCircleKm(client, node.location).toFixed(0)} km)` };
}
