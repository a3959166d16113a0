/** Chooses the few nodes that a new visitor's browser times. Pure. */
import { CANDIDATES_MAX } from '../../protocol/runtime/http/timing-page.js';
import type { LatLon } from './location.js';
import { greatCircleKm } from './routing.js';

export interface Candidate {
  /** The institution. */
  name: string;
  location: LatLon | undefined;
  /** The browser times it through the network's address. */
  isRelayed: boolean;
}

/** Browsers open six connections to one origin. A seventh request would wait, and its node would seem far away. */
const RELAYED_MAX = 6;
/** The remaining places go first to nodes without a location, which no estimate would ever favour. */
const BY_LOCATION = 5;

/**
 * `ranked` has the nodes that may take the visitor, best estimate first. `seed` is any whole number that differs between visitors,
 * so that a large network without locations does not offer the same nodes to everybody.
 */
export function chooseCandidates<T extends Candidate>(
  ranked: readonly T[],
  visitor: { isLocated: boolean; seed: number },
): T[] {
  const byInstitution = new Map<string, T>();
  for (const node of ranked) if (!byInstitution.has(node.name)) byInstitution.set(node.name, node);
  const leaders = [...byInstitution.values()];
  const start = visitor.seed % leaders.length;
  const rotated = [...leaders.slice(start), ...leaders.slice(0, start)];
  const located = visitor.isLocated ? leaders.filter(({ location }) => location) : farApart(rotated);
  const unlocated = rotated.filter(({ location }) => !location);
  const order = new Set([...located.slice(0, BY_LOCATION), ...unlocated, ...located, ...ranked]);
  let relayed = 0;
  return [...order].filter(({ isRelayed }) => !isRelayed || ++relayed <= RELAYED_MAX).slice(0, CANDIDATES_MAX);
}

/** Covers the map for a visitor who could be anywhere: each next node is the farthest from those already taken. */
function farApart<T extends Candidate>(nodes: readonly T[]): T[] {
  let left = nodes.flatMap((node) => (node.location ? [{ node, at: node.location, km: Infinity }] : []));
  const taken: T[] = [];
  while (left.length > 0 && taken.length < CANDIDATES_MAX) {
    const next = left.reduce((best, one) => (one.km > best.km ? one : best));
    taken.push(next.node);
    left = left.filter((one) => one !== next);
    for (const one of left) one.km = Math.min(one.km, greatCircleKm(one.at, next.at));
  }
  return taken;
}
