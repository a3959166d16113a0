/** Decides what this node says about another member, from the coordinator's reports and the members' gossip. No I/O. */
import type { PeerStatus } from '../../protocol/calls/register.js';
import type { MemberNodeAnnouncement } from '../../protocol/membership/announcement.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import { getMemberStatus, type MemberObservation, type MemberStatus } from '../../protocol/membership/member-status.js';

export interface PeerEvidence {
  /** The coordinator's last report, which may be from before its outage or this node's restart. */
  reported: Pick<PeerStatus, 'boot' | 'awayUntil' | 'isStopped'> | undefined;
  /** What the members' failure detector knows. */
  detected: { liveness: Liveness; announcement: Pick<MemberNodeAnnouncement, 'boot'> | undefined } | undefined;
  /** The state and the liveness on which this node acts. */
  state: PeerStatus['state'] | undefined;
  liveness: Liveness | undefined;
  /** Whether the coordinator, a contact or the member itself tells this node at present that the member runs. */
  isConfirmed: boolean;
  now: number;
}

export function getPeerStatus(evidence: PeerEvidence): MemberStatus {
  const { reported, detected, state, liveness, now } = evidence;
  const isOfLatestStart = (detected?.announcement?.boot ?? 0) <= (reported?.boot ?? 0);
  const latest = isOfLatestStart ? reported : undefined;
  // The coordinator's report is then still about the previous process.
  const isRegistering = !isOfLatestStart && liveness === 'suspect' && detected?.liveness === 'alive';
  return getMemberStatus({
    state: isRegistering ? 'joining' : state,
    contact: isRegistering ? 'alive' : getContact(evidence),
    isAway: (latest?.awayUntil ?? 0) > now,
    isStopped: liveness === 'left' || latest?.isStopped === true,
  });
}

/** A node acts on an assumption where it has no evidence, but must not show that assumption as a fact. */
function getContact({ liveness, detected, isConfirmed }: PeerEvidence): MemberObservation['contact'] {
  if (liveness === undefined) return 'unknown';
  if (liveness === 'alive') return isConfirmed ? 'alive' : 'unknown';
  return liveness === 'dead' && detected?.liveness === 'dead' ? 'dead' : 'silent';
}
