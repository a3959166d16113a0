/** Pure check that a node's version is compatible with the coordinator and with every other connected node. */
import { findVersionMismatch, type SupportedPeerVersionRange } from '../../protocol/wire/versions.js';
import type { CoordinatorPeerView } from './peer.js';

export interface MemberNodeVersionRange extends SupportedPeerVersionRange {
  name: string;
}

export interface VersionIncompatibility {
  code: 'protocol-version' | 'coordinator-version' | 'member-version';
  data: { version: string; needed: string; name?: string };
  reason: string;
}

/** Returns the versions of the other connected nodes. Dead and absent nodes are checked when they return. */
export function getOtherNodeVersions(peers: readonly CoordinatorPeerView[], own: string): MemberNodeVersionRange[] {
  return peers
    .filter(({ record, presence }) => record.peerId !== own && (presence === 'alive' || presence === 'unroutable'))
    .map(({ record }) => record);
}

/**
 * Returns why a node's version is incompatible with the coordinator or with one of `members`, or undefined if it is
 * compatible.
 */
export function findVersionIncompatibility(
  node: SupportedPeerVersionRange,
  coordinator: SupportedPeerVersionRange,
  members: readonly MemberNodeVersionRange[] = [],
): VersionIncompatibility | undefined {
  const withCoordinator = findVersionMismatch(node, coordinator);
  if (withCoordinator !== undefined) {
    const { behind, ...data } = withCoordinator;
    return behind === 'own'
      ? { code: 'protocol-version', data, reason: `version ${data.version} is older than ${data.needed}` }
      : { code: 'coordinator-version', data, reason: `it needs a coordinator of version ${data.needed}` };
  }
  for (const member of members) {
    // A member that is refused anyway keeps nobody out.
    if (findVersionMismatch(member, coordinator) !== undefined) continue;
    // Fast path for equal versions: after a coordinator start, every node is compared with every other.
    const mismatch = member.version === node.version ? undefined : findVersionMismatch(node, member);
    if (mismatch === undefined) continue;
    const { behind, ...data } = mismatch;
    const { name } = member;
    return behind === 'own'
      ? { code: 'protocol-version', data, reason: `${name} needs its peers at version ${data.needed}` }
      : { code: 'member-version', data: { ...data, name }, reason: `it needs ${name} at version ${data.needed}` };
  }
  return undefined;
}
