/**
 * The one decision of what every screen, log and metric says about a member. A member's state is what it last announced,
 * which outlives its process, so that state counts only while the member responds. The dashboard compiles against this
 * file, so it imports nothing.
 * - joined: has a credential, but has never registered
 * - joining, serving, draining: responds, and is in that state
 * - away: announced an absence that has not ended
 * - stopped: shut down in order
 * - silent: does not respond, and nobody has seen how it ended, or whether it has
 * - dead: stopped responding without a shutdown
 * - unknown: the observer has had no chance to hear of it
 * - drained, revoked: is no longer a member
 */

export const MEMBER_STATUSES = [
  ...(['joined', 'joining', 'serving', 'draining', 'drained', 'revoked'] as const),
  ...(['away', 'stopped', 'silent', 'dead', 'unknown'] as const),
] as const;
export type MemberStatus = (typeof MEMBER_STATUSES)[number];

export interface MemberObservation {
  /** The state that the member last announced, or that the coordinator gave it. */
  state: 'joined' | 'joining' | 'serving' | 'draining' | 'drained' | 'revoked' | undefined;
  contact: 'alive' | 'silent' | 'dead' | 'unknown';
  /** Whether the member's latest process announced an absence that has not ended. */
  isAway: boolean;
  /** Whether the member's latest process announced its shutdown. */
  isStopped: boolean;
}

export function getMemberStatus({ state, contact, isAway, isStopped }: MemberObservation): MemberStatus {
  if (state === 'revoked' || state === 'drained' || state === 'joined') return state;
  if (isAway) return 'away';
  if (isStopped) return 'stopped';
  return contact === 'alive' ? (state ?? 'unknown') : contact;
}

/** Returns the words for a status in a table or a sentence. */
export function describeMemberStatus(status: MemberStatus): string {
  return status === 'silent' ? 'not responding' : status;
}
