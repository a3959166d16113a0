/**
 * Chooses the peers that a node stays connected to and probes: all in a small network, about fifty in a large one.
 * Each pair of members has a symmetric pseudo-random distance, and each member picks its closest. Most contacts are
 * therefore mutual, the load is even, and the graph is random and so stays connected. A join or leave changes one
 * contact of about fifty members. Ring neighbours or plain XOR distance would form cliques that trap messages.
 */

export const GOSSIP_CONTACT_COUNT = 50;
/** Minimum number of gossip peers in other institutions, so that an institution's outage is noticed from outside. */
const OUTSIDERS = 10;
/**
 * Maximum number of gossip contacts, including unresponsive ones, which are still dialled but do not count towards
 * `GOSSIP_CONTACT_COUNT`.
 */
const TRIED_MAX = 2 * GOSSIP_CONTACT_COUNT;

const INDEX_RANGE = 2 ** 20;

export interface GossipContactCandidate {
  peer: string;
  /** The peer's failure domain, which is its institution. */
  domain: string;
  /** Whether the peer is believed to be serving and reachable. */
  isWell: boolean;
}

/** Returns a node's contacts, closest first. Unhealthy members are included but do not count towards `count`. */
export function chooseGossipContacts(
  self: Pick<GossipContactCandidate, 'peer' | 'domain'>,
  members: readonly GossipContactCandidate[],
  count = GOSSIP_CONTACT_COUNT,
): string[] {
  const others = members.filter(({ peer }) => peer !== self.peer);
  if (others.length <= count) return others.map(({ peer }) => peer);
  const own = pointOf(self.peer);
  // Pack distance and index into one number, because a typed array sorts much faster than objects.
  const ranked = Float64Array.from(others, ({ peer }, at) => mix(own ^ pointOf(peer)) * INDEX_RANGE + at).sort();
  const chosen: string[] = [];
  let healthy = 0;
  let outsiders = 0;
  for (const rank of ranked) {
    const candidate = others[rank % INDEX_RANGE] as GossipContactCandidate;
    const isOutside = candidate.domain !== self.domain;
    const isWanted = healthy < count || (isOutside && outsiders < Math.min(OUTSIDERS, count));
    if (!isWanted) continue;
    chosen.push(candidate.peer);
    if (candidate.isWell) {
      healthy += 1;
      if (isOutside) outsiders += 1;
    }
    if (chosen.length >= TRIED_MAX || (healthy >= count && outsiders >= Math.min(OUTSIDERS, count))) break;
  }
  return chosen;
}

/** FNV-1a over the PeerId, 32 bits. */
function pointOf(peer: string): number {
  let hash = 0x811c9dc5;
  for (let at = 0; at < peer.length; at++) hash = Math.imul(hash ^ peer.charCodeAt(at), 0x01000193);
  return hash;
}

/** The MurmurHash3 finaliser, which maps similar inputs to very different outputs. */
function mix(value: number): number {
  let hash = value;
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  return (hash ^ (hash >>> 16)) >>> 0;
}
