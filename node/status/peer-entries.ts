/** The rows of the other members in a node's status. Pure. */

import type { PeerStatus } from '../../protocol/calls/register.js';
import type { MemberHeartbeat } from '../../protocol/membership/heartbeats.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import type { MemberStatus } from '../../protocol/membership/member-status.js';
import type { PeerRouteKind } from '../../protocol/runtime/p2p/routes.js';
import type { PeerNetworkStatusSnapshot } from '../network/network-snapshot.js';

const PEERS_MAX = 1000;

export interface NodeStatusPeerEntry {
  name: string;
  kind: 'node' | 'repository';
  /** What the peer does at present. */
  status: MemberStatus;
  /** The state that the peer last announced, which it keeps while it is down. */
  state: PeerStatus['state'] | 'unknown';
  connected: boolean;
  /** How the peer is connected, unless by plain TCP. */
  route?: Exclude<PeerRouteKind, 'tcp'>;
  /**
   * The peer's liveness according to the coordinator, or to the members while the coordinator is down. Null if unknown.
   */
  liveness: Liveness | null;
  /** Whether the peer is disconnected but reachable, and is dialled only when needed. */
  onDemand: boolean;
  /** When a temporarily absent peer is expected back, in ms since 1970. */
  awayUntil?: number;
  /** The node's last gossiped heartbeat, or null if there is none. Included only for administrators. */
  heartbeat?: MemberHeartbeat | null;
  /** The peer's identity, capacity and load. Included only for administrators. */
  details?: {
    peerId: string;
    publicUrl: string | null;
    capacityBytes: number;
    freeBytes: number;
    slots: number;
    queued: number;
    running: number;
  };
}

/** Combines each holder with its status from the coordinator. Lists the repository first, then nodes by name. */
export function buildNodeStatusPeerEntries(
  {
    holders,
    statuses,
    livenessOf,
    memberStatusOf,
    heartbeatOf,
    routeTo,
  }: Pick<
    PeerNetworkStatusSnapshot,
    'holders' | 'statuses' | 'livenessOf' | 'memberStatusOf' | 'heartbeatOf' | 'routeTo'
  >,
  admin: boolean,
): NodeStatusPeerEntry[] {
  const byId = new Map(statuses.map((status) => [status.peerId, status]));
  return [...holders]
    .sort((a, b) => Number(b.kind === 'repository') - Number(a.kind === 'repository') || (a.domain < b.domain ? -1 : 1))
    .slice(0, PEERS_MAX)
    .map(({ peer, domain, kind, connected, reachable, capacityBytes, freeBytes }) => {
      const status = byId.get(peer);
      const repositoryStatus = connected ? 'serving' : 'silent';
      const shown = kind === 'repository' ? repositoryStatus : memberStatusOf(peer);
      const route = routeTo?.(peer) ?? 'tcp';
      const details = {
        peerId: peer,
        publicUrl: status?.publicUrl ?? null,
        capacityBytes,
        freeBytes,
        slots: status?.slots ?? 0,
        queued: status?.queued ?? 0,
        running: status?.running ?? 0,
      };
      return {
        name: domain,
        kind,
        status: shown,
        state: kind === 'repository' ? ('serving' as const) : (status?.state ?? ('unknown' as const)),
        connected,
        ...(route !== 'tcp' && { route }),
        liveness: kind === 'repository' ? (connected ? 'alive' : null) : toShownLiveness(livenessOf?.(peer), shown),
        onDemand: !connected && reachable === true,
        ...(shown === 'away' && status?.awayUntil !== undefined && { awayUntil: status.awayUntil }),
        ...(admin && kind === 'node' ? { heartbeat: heartbeatOf(peer) ?? null, details } : {}),
      };
    });
}

/** A node that has missed a peer's shutdown acts as if the peer had failed, but the coordinator knows better. */
function toShownLiveness(liveness: Liveness | undefined, status: MemberStatus): Liveness | null {
  return liveness === 'dead' && (status === 'stopped' || status === 'away') ? 'left' : (liveness ?? null);
}
