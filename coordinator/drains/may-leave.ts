/**
 * Pure decision on whether enough other institutions are serving for a node to drain. Nodes that were lost moments ago,
 * announced an absence or have just registered will probably serve soon, as will all nodes just after a coordinator
 * start. If they would suffice, the result is `wait` and the node retries. `not` aborts the drain.
 */
import type { CoordinatorPeerView } from '../members/peer.js';

/** How long a drain waits for a lost node to return, counted from its loss or from the coordinator's start. */
export const DRAIN_WAIT_FOR_LOST_NODE_MS = 60_000;

export interface NodeDrainApprovalInput {
  /** The failure domains that are serving now, excluding that of the leaving node. */
  present: ReadonlySet<string>;
  /** Members of other institutions. */
  others: readonly Pick<CoordinatorPeerView, 'record' | 'lostAtMs' | 'awayUntil'>[];
  copies: number;
  /** The current monotonic time, comparable with `lostAtMs`. */
  nowMs: number;
}

export type NodeDrainApprovalDecision = { may: 'leave' | 'not' } | { may: 'wait'; for: string[] };

export function decideWhetherNodeMayDrain({
  present,
  others,
  copies,
  nowMs,
}: NodeDrainApprovalInput): NodeDrainApprovalDecision {
  if (present.size >= copies) return { may: 'leave' };
  const awaited = others.filter(
    ({ record, lostAtMs, awayUntil }) =>
      (record.state === 'serving' || record.state === 'joining') &&
      !present.has(record.name) &&
      (awayUntil !== undefined || nowMs - (lostAtMs ?? nowMs) < DRAIN_WAIT_FOR_LOST_NODE_MS),
  );
  const names = [...new Set(awaited.map(({ record }) => record.name))].sort();
  return present.size + names.length >= copies ? { may: 'wait', for: names } : { may: 'not' };
}
