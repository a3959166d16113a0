/**
 * Pure decisions about an account's erasure: which institution may order it, and which erasure state is shown for each
 * member.
 */
import type { HolderAccountErasureStatus } from '../../protocol/calls/erasure.js';
import type { PeerState } from '../members/peer.js';

interface Member {
  name: string;
  state: PeerState;
}

export function hasMemberLeft({ state }: Pick<Member, 'state'>): boolean {
  return state === 'drained' || state === 'revoked';
}

/**
 * Returns the institution that may erase an account: the user's own or, if all nodes of the user's institution have
 * left, the home node's institution.
 */
export function getInstitutionAllowedToErase(
  own: string,
  home: string | undefined,
  members: readonly Member[],
): string {
  return members.some((member) => member.name === own && !hasMemberLeft(member)) ? own : (home ?? own);
}

export function getHolderErasureState(
  member: Member,
  confirmed: 'records-erased' | 'erased' | undefined,
  isReachable: boolean,
): HolderAccountErasureStatus['state'] {
  if (confirmed === 'erased') return confirmed;
  if (hasMemberLeft(member)) return 'left';
  return isReachable ? (confirmed ?? 'pending') : 'unreachable';
}
