/**
 * Decides which members may proxy an account's requests. The proxy, the coordinator and the home all apply these rules.
 */
import { defineErrors } from '../runtime/errors.js';
import type { NodeMembershipList } from '../trust/members.js';
import type { AccountWithOptionalOriginNode, DataPlacementPolicy } from './policy.js';

export const proxyPermissionErrors = defineErrors('entrance', {
  'not-approved': {
    kind: 'unavailable',
    say: '{node} is not an entrance of this network.',
    mend: "Try again. If this persists, the network operator must approve the node as an entrance, or remove it from the network's DNS name.",
  },
  forbidden: {
    kind: 'forbidden',
    say: 'The requests of this account may not pass through {node}: {reason}.',
    mend: 'Send your requests to {address}.',
  },
  'no-coordinator': {
    kind: 'unavailable',
    say: "This request needs the network's coordinator, which this node cannot reach.",
    mend: 'Try again in a minute.',
  },
  moving: {
    kind: 'unavailable',
    say: 'Your account is being moved, or its home node cannot be reached. Nothing was changed.',
    mend: 'Try again in a few seconds.',
  },
  busy: {
    kind: 'too-many',
    say: 'This node has received requests for too many different accounts from your IP address.',
    mend: 'Try again in a few seconds.',
  },
  'interactive-tool': {
    kind: 'forbidden',
    say: "Interactive tools are not served at an entrance's address, because their pages would share its origin.",
    mend: "Open the tool at your home node's own address. That node needs publicUrl, or interactive.publicUrl if it is an entrance.",
  },
});

export interface AccountProxyNodePolicyDeps {
  members: Pick<NodeMembershipList, 'get' | 'list' | 'institutionOf'>;
  placement: Pick<DataPlacementPolicy, 'factsOf' | 'whyNot'>;
}

export class AccountProxyNodePolicy {
  constructor(private readonly deps: AccountProxyNodePolicyDeps) {}

  get hasEntrances(): boolean {
    return this.deps.members.list().some(({ entrance }) => entrance);
  }

  isEntrance(peer: string): boolean {
    return this.deps.members.get(peer)?.credential.entrance === true;
  }

  /**
   * Whether the peer may proxy this account's HTTP requests. An entrance node may do so for all users, and other nodes
   * only for users of their own institution.
   */
  isProxyFor(owner: AccountWithOptionalOriginNode | undefined, peer: string): boolean {
    if (this.isEntrance(peer)) return true;
    const institution = owner === undefined ? undefined : this.deps.placement.factsOf(owner).institution;
    return institution !== undefined && institution === this.deps.members.institutionOf(peer);
  }

  allowsEveryEntrance(owner: AccountWithOptionalOriginNode): boolean {
    const { members, placement } = this.deps;
    return members.list().every(({ entrance, peerId }) => !entrance || placement.whyNot(owner, peerId) === undefined);
  }

  /**
   * Returns an error if placement rules forbid this proxy. A proxy can read the traffic, so the rules for holding a
   * copy apply.
   */
  refusal(owner: AccountWithOptionalOriginNode, peer: string, homeUrl: string | null | undefined): Error | undefined {
    const reason = this.deps.placement.whyNot(owner, peer);
    return reason === undefined
      ? undefined
      : createForbiddenProxyError(this.deps.members.institutionOf(peer), reason, homeUrl);
  }
}

export function createForbiddenProxyError(
  node: string | undefined,
  reason: string,
  homeUrl: string | null | undefined,
): Error {
  const address = homeUrl ?? 'a node of your own institution';
  return proxyPermissionErrors('forbidden', { node: node ?? 'this server', reason, address });
}
