/**
 * Whether enough other institutions serve for a node to leave: pure. One that fell silent a moment ago is more likely
 * starting again than gone, one that is away for a while has said that it comes back, one that has just registered serves in
 * a moment, and to a coordinator that has just started everybody is silent: then the answer is "not yet", and the leaver asks
 * again. "No" ends its drain.
 */
import type { Peer } from '../members/peer.js';

/** So long after it was lost, or after the coordinator's own start, somebody who served or was about to is waited for. */
export const MAY_RETURN_MS = 60_000;

export interface LeaveQuestion {
  /** Institutions and repositories that serve now, without the leaver's own. */
  present: ReadonlySet<string>;
  /** Members of other institutions. */
  others: readonly Pick<Peer, 'record' | 'lostAtMs' | 'awayUntil'>[];
  copies: number;
  /** Monotonic, as `lostAtMs` is. */
  nowMs: number;
}

export type LeaveAnswer = { may: 'leave' | 'not' } | { may: 'wait'; for: string[] };

export function mayLeave({ present, others, copies, nowMs }: LeaveQuestion): LeaveAnswer {
  if (present.size >= copies) return { may: 'leave' };
  const awaited = others.filter(
    ({ record, lostAtMs, awayUntil }) =>
      (record.state === 'serving' || record.state === 'joining') &&
      !present.has(record.name) &&
      (awayUntil !== undefined || nowMs - (lostAtMs ?? nowMs) < MAY_RETURN_MS),
  );
  const names = [...new Set(awaited.map(({ record }) => record.name))].sort();
  return present.size + names.length >= copies ? { may: 'wait', for: names } : { may: 'not' };
}
