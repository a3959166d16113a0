/** Types that describe a member node's view of its network, for status pages and metrics. */
import type { PeerStatus } from '../../protocol/calls/register.js';
import type { MemberHeartbeat } from '../../protocol/membership/heartbeats.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import type { MemberStatus } from '../../protocol/membership/member-status.js';
import type { CircuitRelayCounters, FastChannelCounters } from '../../protocol/runtime/p2p/host.js';
import type { PeerRouteKind } from '../../protocol/runtime/p2p/routes.js';
import type { BlobRepairBacklogTotals } from './replication/blob-replicator.js';
import type { UnreachableReplicaHolder } from './replication/holder-watch.js';
import type { ReplicaHolder } from './replication/holders.js';

/** A snapshot of the peer adapter's state, in plain values that keep no connection alive. */
export interface PeerNetworkStatusSnapshot {
  name: string;
  /** The network's address for users. */
  url: string;
  /** Whether this node has a working registration with the coordinator. */
  registered: boolean;
  /** Time of the last message from the coordinator, in ms since the Unix epoch; 0 if none since startup. */
  heardAt: number;
  /** The institutions that host the coordinator's machines, excluding the original machine. */
  coordinatorSites?: string[] | undefined;
  /** The reason why the coordinator currently rejects this node's registration, if it does. */
  problem: string | undefined;
  /** The coordinator's version; undefined until this process has registered. */
  coordinatorVersion?: string | undefined;
  /** The result of the coordinator's check that browsers can reach this node's public URL. */
  reachable: { ok: boolean; reason: string } | undefined;
  /** Connection details for `galaxy-node doctor`. */
  diagnosis?: PeerConnectionDiagnostics;
  holders: readonly ReplicaHolder[];
  /** Number of failed-over accounts that this node served as a temporary home and has not handed back yet. */
  guests?: number;
  statuses: readonly PeerStatus[];
  repair?: ReplicaRepairStatus;
  /** Returns a peer's liveness, as reported by the coordinator or, while that is down, by the members. */
  livenessOf?: (peer: string) => Liveness | undefined;
  memberStatusOf: (peer: string) => MemberStatus;
  heartbeatOf: (peer: string) => MemberHeartbeat | undefined;
  routeTo?: (peer: string) => PeerRouteKind | undefined;
  /** What this node relays for other members. Absent unless it has agreed to. */
  relay?: CircuitRelayCounters | undefined;
  /** The changes to restricted accounts that other holders have, and that this node cannot fetch at the moment. */
  unfetched?: { name: string; changes: number; reason: string }[];
}

export interface PeerConnectionDiagnostics {
  /** Why the last registration failed; null while the node is registered. */
  failure: string | null;
  /** How far this machine's clock is ahead of the coordinator's; null until it has been measured. */
  clockAheadMs: number | null;
  /** The validity period of this node's credential. Null if the member list has no credential for this node. */
  credential: { issuedAt: number; expiresAt: number } | null;
  /** Counters of the fast transfer channel. Absent if the channel is disabled. */
  fastLane?: FastChannelCounters | undefined;
}

export interface ReplicaRepairStatus extends BlobRepairBacklogTotals {
  /** Number of safe files that are queued only because the repository lacks them. */
  queuedForRepository: number;
  /** Holders whose copies are not counted because the holder is not responding. */
  missing: UnreachableReplicaHolder[];
  /** Time since a holder's confirmed copies were last checked; null if never. */
  comparedAgoMs: number | null;
}
