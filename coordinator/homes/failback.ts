/**
 * Whether an account goes back to the node that its user prefers: pure, with its reason. Who has been taken in elsewhere
 * because her node was away is at home there; her own node must have been well for a while, so that she does not follow one
 * that comes and goes.
 */
import type { Peer } from '../members/peer.js';
import { isOverloaded, routingNodeOf } from '../members/routing.js';

export type Homecoming = { go: true; to: string; reason: string } | { go: false; reason: string };

export function decideHomecoming(
  { home, preferred, nowMs }: { home: string; preferred: Peer | undefined; nowMs: number },
  { wellMs }: { wellMs: number },
): Homecoming {
  if (preferred === undefined) return { go: false, reason: 'the node that its user prefers is no member any more' };
  const { peerId, name, state } = preferred.record;
  if (peerId === home) return { go: false, reason: `${name} is its home` };
  if (state !== 'serving' || preferred.wellSinceMs === undefined)
    return { go: false, reason: `${name} does not serve now` };
  const forMs = nowMs - preferred.wellSinceMs;
  if (forMs < wellMs) return { go: false, reason: `${name} has served for ${Math.floor(forMs / 1000)} s only` };
  const node = routingNodeOf(preferred);
  if (isOverloaded(node)) return { go: false, reason: `${name} is overloaded` };
  if (node.isFull) return { go: false, reason: `${name} has no room` };
  return { go: true, to: peerId, reason: `${name} is the node that its user prefers, and serves again` };
}
