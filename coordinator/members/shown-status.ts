/** What the coordinator says about a member. Routing and failover use the presence itself (presence.ts). No I/O. */
import { getMemberStatus, type MemberObservation, type MemberStatus } from '../../protocol/membership/member-status.js';
import type { CoordinatorPeerView, PeerRecord } from './peer.js';

/** How a member's process has ended, as another member has seen it. */
export interface MemberEnd {
  boot: number;
  isOrderly: boolean;
}

export function getShownStatus(peer: CoordinatorPeerView): MemberStatus {
  const { record, awayUntil } = peer;
  return getMemberStatus({
    state: record.state,
    contact: getContact(peer),
    isAway: awayUntil !== undefined,
    isStopped: getStopTime(record) !== undefined,
  });
}

function getContact({ presence, record, isOverdue, isResuming }: CoordinatorPeerView): MemberObservation['contact'] {
  // The presence of a drained node that has started again is still that of its previous process.
  if (presence === 'alive' || (isResuming && record.end === undefined)) return 'alive';
  if (presence === 'unroutable') return 'silent';
  if (presence === 'dead' || record.end !== undefined) return 'dead';
  // A node that has not registered since the coordinator started may have stopped in order before.
  return isOverdue ? 'silent' : 'unknown';
}

/** Returns when the coordinator learnt that the member's latest process has shut down in order, if it has. */
export function getStopTime({ stop, end }: PeerRecord): number | undefined {
  return stop?.at ?? (end?.isOrderly ? end.at : undefined);
}

/** Returns why the member has its status, as a clause. */
export function getShownReason(peer: CoordinatorPeerView): string {
  const { presence, presenceReason } = peer;
  const { state, stop, end } = peer.record;
  if (peer.isResuming && end === undefined) return 'it has started again after its drain, and has not registered yet';
  if (end === undefined || stop !== undefined || state === 'drained') return presenceReason;
  if (end.isOrderly) return 'it was stopped while it had no connection to the coordinator';
  return presence === 'away' ? `${presenceReason}, and other nodes saw it fail` : presenceReason;
}

/** Returns the record with a reported end, or the same object if the report says nothing new. */
export function applyEndToRecord(record: PeerRecord, { boot, isOrderly }: MemberEnd, now: number): PeerRecord {
  const { state, last, end } = record;
  if (last === undefined || state === 'drained' || state === 'revoked') return record;
  const knownBoot = Math.max(last.boot, end?.boot ?? 0);
  const isKnown = getStopTime(record) !== undefined || (end !== undefined && !isOrderly);
  if (boot < knownBoot || (boot === knownBoot && isKnown)) return record;
  // The node has run again since it announced these.
  const outdated = boot > last.boot && { stop: undefined, awayUntil: undefined };
  return { ...record, ...outdated, end: { boot, isOrderly, at: now } };
}
