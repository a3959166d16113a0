/**
 * Pure decision on whether a failed-over account returns to its preferred node. That node must have been healthy for a
 * while, so that accounts do not follow a flapping node.
 */
import type { CoordinatorPeerView } from '../members/peer.js';
import { isOverloaded, toUserRoutingCandidateNode } from '../members/routing.js';

export type AccountFailbackDecision = { go: true; to: string; reason: string } | { go: false; reason: string };

export function decideAccountFailback(
  { home, preferred, nowMs }: { home: string; preferred: CoordinatorPeerView | undefined; nowMs: number },
  { wellMs }: { wellMs: number },
): AccountFailbackDecision {
  if (preferred === undefined) return { go: false, reason: "the user's preferred node is no longer a member" };
  const { peerId, name, state } = preferred.record;
  if (peerId === home) return { go: false, reason: `${name} is already the home node` };
  if (state !== 'serving' || preferred.wellSinceMs === undefined)
    return { go: false, reason: `${name} is not serving` };
  const forMs = nowMs - preferred.wellSinceMs;
  if (forMs < wellMs) return { go: false, reason: `${name} has been serving for only ${Math.floor(forMs / 1000)} s` };
  const node = toUserRoutingCandidateNode(preferred);
  if (isOverloaded(node)) return { go: false, reason: `${name} is overloaded` };
  if (node.isFull) return { go: false, reason: `${name} has no free space` };
  return { go: true, to: peerId, reason: `${name} is the user's preferred node and is serving again` };
}
