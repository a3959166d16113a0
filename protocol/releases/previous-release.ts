/**
 * Finds the version of a peer that does not serve `/galaxy/release/1`, which 0.6.0 and its predecessors lack. The next
 * release can refuse all such peers, and delete this file.
 */
import { toolAndReferenceCatalogCalls } from '../calls/catalog.js';
import { issueMembershipAnnouncement, verifyMemberAnnouncement } from '../membership/announcement.js';
import { NODE_ANNOUNCEMENT_SYNC_BUCKETS, syncNodeAnnouncementsCall } from '../membership/announcement-store.js';
import { isDomainError } from '../runtime/errors.js';
import type { P2pHost } from '../runtime/p2p/host.js';
import { packageVersion } from '../runtime/package.js';
import { NodeKey } from '../trust/identity.js';
import { callPeer } from '../wire/rpc.js';

export type PeerRole = 'coordinator' | 'standby' | 'member';
type Connection = Pick<P2pHost, 'openStream' | 'clock'>;

const PREVIOUS_RELEASE = '0.6.0';

/** Returns the version, or undefined for a host that is no member's, such as that of a node which is joining. */
export async function probeVersion(
  connection: Connection,
  { peer, role, network }: { peer: string; role: PeerRole; network: string },
  signal: AbortSignal,
): Promise<string | undefined> {
  // A standby serves no call that tells these releases apart.
  if (role === 'standby') return `${PREVIOUS_RELEASE} or earlier`;
  return role === 'member'
    ? probeMember(connection, peer, network, signal)
    : probeCoordinator(connection, peer, signal);
}

/** A coordinator states its version only to a node that it has registered, so this tries a call that is new in 0.6.0. */
async function probeCoordinator(connection: Connection, peer: string, signal: AbortSignal): Promise<string> {
  try {
    await callPeer(connection, peer, toolAndReferenceCatalogCalls.freeSlots, {}, signal);
  } catch (error) {
    const isUnknown = isDomainError(error, 'wire/unknown-method') || isDomainError(error, 'host/not-supported');
    if (isUnknown) return '0.5.0 or earlier';
    // A refusal of the caller also shows that the call is known.
    if (!isDomainError(error) || /^(wire|host|stream)\//.test(error.code)) throw error;
  }
  return PREVIOUS_RELEASE;
}

/**
 * A member responds to any announcement with its own. It gets a stranger's, which it ignores, so that it learns nothing
 * before it is admitted.
 */
async function probeMember(connection: Connection, peer: string, network: string, signal: AbortSignal) {
  const announcement = issueMembershipAnnouncement(await NodeKey.generate(), {
    network,
    boot: 0,
    refutation: 0,
    sequence: 0,
    state: 'joining',
    publicUrl: null,
    addresses: [],
    capacityBytes: 0,
    freeBytes: 0,
    version: packageVersion(),
  });
  const request = { announcement, accusations: [], groups: Array<string>(NODE_ANNOUNCEMENT_SYNC_BUCKETS).fill('') };
  try {
    const { announcements } = await callPeer(connection, peer, syncNodeAnnouncementsCall, request, signal);
    const own = verifyMemberAnnouncement(announcements[0] ?? '', network);
    return own.peer === peer ? own.version : undefined;
  } catch (error) {
    if (isDomainError(error, 'wire/unknown-method')) return '0.1.0';
    if (isDomainError(error, 'host/not-supported')) return undefined;
    throw error;
  }
}
