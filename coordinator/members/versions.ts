/** Whether a node's version fits the network: the coordinator's, and that of every node that it would meet. Pure. */
import { mismatchOf, type VersionRange } from '../../protocol/wire/versions.js';
import type { Peer } from './peer.js';

export interface MemberVersion extends VersionRange {
  name: string;
}

export interface VersionRefusal {
  code: 'protocol-version' | 'coordinator-version' | 'member-version';
  data: { version: string; needed: string; name?: string };
  reason: string;
}

/** One that is dead or away holds nobody up: it is compared with the others when it comes back. */
export function othersThere(peers: readonly Peer[], own: string): MemberVersion[] {
  return peers
    .filter(({ record, presence }) => record.peerId !== own && (presence === 'alive' || presence === 'unroutable'))
    .map(({ record }) => record);
}

/** `members`: the other nodes that are there. Undefined: it fits. */
export function versionRefusal(
  node: VersionRange,
  coordinator: VersionRange,
  members: readonly MemberVersion[] = [],
): VersionRefusal | undefined {
  const withCoordinator = mismatchOf(node, coordinator);
  if (withCoordinator !== undefined) {
    const { behind, ...data } = withCoordinator;
    return behind === 'own'
      ? { code: 'protocol-version', data, reason: `version ${data.version} is older than ${data.needed}` }
      : { code: 'coordinator-version', data, reason: `it needs a coordinator of version ${data.needed}` };
  }
  for (const member of members) {
    // Nearly all have the same version, and each of a thousand is compared with all others when the coordinator starts.
    const mismatch = member.version === node.version ? undefined : mismatchOf(node, member);
    if (mismatch === undefined) continue;
    const { behind, ...data } = mismatch;
    const { name } = member;
    return behind === 'own'
      ? { code: 'protocol-version', data, reason: `${name} needs its peers at version ${data.needed}` }
      : { code: 'member-version', data: { ...data, name }, reason: `it needs ${name} at version ${data.needed}` };
  }
  return undefined;
}
