/** Determines whether a user signed up at this node's institution, regardless of the current home node. */
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { getNodeNumberFromId } from '../../protocol/wire/ids.js';

export interface OwnInstitutionUserCheckInput {
  /** This node's name and number in its network. Undefined on a standalone node. */
  self: { name: string; nodeNumber: number } | undefined;
  /**
   * Whether this node created the account before joining the network. The node number in such an account id is random,
   * so it does not identify this node.
   */
  isFromBeforeJoining: boolean;
  /** PeerId of the node that registered the account, if a lease of the coordinator has named it. */
  origin: string | undefined;
  /** The network's member list. Undefined until the network client has started. */
  members: Pick<NodeMembershipList, 'list' | 'institutionOf'> | undefined;
}

/** Whether the user signed up at this node's institution (any node with the same name). False if unknown. */
export function isOwnInstitutionUser(
  account: string,
  { self, isFromBeforeJoining, origin, members }: OwnInstitutionUserCheckInput,
): boolean {
  if (self === undefined || isFromBeforeJoining) return true;
  if (origin !== undefined && members !== undefined) return members.institutionOf(origin) === self.name;
  const number = getNodeNumberFromId(account);
  return [self, ...(members?.list() ?? [])].some(({ nodeNumber, name }) => nodeNumber === number && name === self.name);
}
