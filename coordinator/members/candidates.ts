/** Pure selection of the few nodes to which a new user's browser measures its latency. */
import { LATENCY_PROBE_NODES_MAX } from '../../protocol/runtime/http/timing-page.js';
import type { LatLon } from './location.js';
import { greatCircleKm } from './routing.js';

export interface BrowserLatencyProbeCandidate {
  /** The name of the node's institution. */
  name: string;
  location: LatLon | undefined;
  /** Whether the browser must measure its latency to this node through the gateway instead of directly. */
  isRelayed: boolean;
}

/**
 * Maximum number of nodes measured through the gateway. Browsers open six connections per origin, so a seventh would
 * seem slow.
 */
const RELAYED_MAX = 6;
/**
 * Number of nodes chosen by proximity for a browser's latency test. The remaining slots go first to nodes without a
 * location, which would otherwise never be chosen.
 */
const BY_LOCATION = 5;

/**
 * Chooses the nodes to measure from `ranked`, the eligible nodes in order of estimated cost. `seed` is an integer that
 * varies by user, so that a large network without locations does not offer everyone the same nodes.
 */
export function chooseLatencyProbeNodes<T extends BrowserLatencyProbeCandidate>(
  ranked: readonly T[],
  visitor: { isLocated: boolean; seed: number },
): T[] {
  const byInstitution = new Map<string, T>();
  for (const node of ranked) if (!byInstitution.has(node.name)) byInstitution.set(node.name, node);
  const leaders = [...byInstitution.values()];
  const start = visitor.seed % leaders.length;
  const rotated = [...leaders.slice(start), ...leaders.slice(0, start)];
  const located = visitor.isLocated ? leaders.filter(({ location }) => location) : pickSpreadOut(rotated);
  const unlocated = rotated.filter(({ location }) => !location);
  const order = new Set([...located.slice(0, BY_LOCATION), ...unlocated, ...located, ...ranked]);
  let relayed = 0;
  return [...order].filter(({ isRelayed }) => !isRelayed || ++relayed <= RELAYED_MAX).slice(0, LATENCY_PROBE_NODES_MAX);
}

/** Picks geographically spread nodes for a user of unknown location: each is the farthest from those already picked. */
function pickSpreadOut<T extends BrowserLatencyProbeCandidate>(nodes: readonly T[]): T[] {
  let left = nodes.flatMap((node) => (node.location ? [{ node, at: node.location, km: Infinity }] : []));
  const taken: T[] = [];
  while (left.length > 0 && taken.length < LATENCY_PROBE_NODES_MAX) {
    const next = left.reduce((best, one) => (one.km > best.km ? one : best));
    taken.push(next.node);
    left = left.filter((one) => one !== next);
    for (const one of left) one.km = Math.min(one.km, greatCircleKm(one.at, next.at));
  }
  return taken;
}
