/** The state of this node, as its pages, its commands and its responses report it. No I/O. */
import type { DrainState } from './drain/drain.js';

/** Why the network no longer admits this node. */
export type NodeExclusion = 'revoked' | 'expired';
/** Why this node is no longer a member, and sends its users to the network's address. */
export type NodeDeparture = NodeExclusion | 'drained';
export type OwnNodeState = DrainState | NodeExclusion | 'away';

export interface OwnNodeStateInputs {
  exclusion: NodeExclusion | undefined;
  drain: DrainState;
  isGoingAway: boolean;
}

/** An exclusion comes first, because neither a drain nor an absence can be announced after it. */
export function getOwnNodeState({ exclusion, drain, isGoingAway }: OwnNodeStateInputs): OwnNodeState {
  return exclusion ?? (isGoingAway ? 'away' : drain);
}

export function toNodeDeparture(state: OwnNodeState): NodeDeparture | undefined {
  return state === 'revoked' || state === 'expired' || state === 'drained' ? state : undefined;
}
