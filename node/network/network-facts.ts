/** What a member node knows about its network, as input for status pages and metrics. */
import type { PeerStatus } from '../../protocol/calls/register.js';
import type { Liveness } from '../../protocol/membership/liveness.js';
import type { LaneCounts } from '../../protocol/runtime/p2p/host.js';
import type { RepairCount } from './replication/blob-replicator.js';
import type { MissingHolder } from './replication/holder-watch.js';
import type { Holder } from './replication/holders.js';

/** A snapshot of the peer adapter's state, in plain values that keep no connection alive. */
export interface NetworkFacts {
  name: string;
  /** The network's address for users. */
  url: string;
  /** Whether this node has a working registration with the coordinator. */
  registered: boolean;
  /** When the coordinator was last heard, ms since 1970; 0: never since the start. */
  heardAt: number;
  /** The institutions of the coordinator's machines, except that of the first one. */
  coordinatorSites?: string[] | undefined;
  /** Why the coordinator refuses this node, while it does. */
  problem: string | undefined;
  /** The coordinator's version; undefined until this process has registered. */
  coordinatorVersion?: string | undefined;
  /** Whether browsers reach this node's own address, by the coordinator's trial. */
  reachable: { ok: boolean; reason: string } | undefined;
  /** For `galaxy-node doctor`. */
  diagnosis?: Diagnosis;
  holders: readonly Holder[];
  /** Accounts that were served in place of their home, and are not handed back yet. */
  guests?: number;
  statuses: readonly PeerStatus[];
  repair?: RepairStatus;
  /** As reported by the coordinator, or by the members while the coordinator is down. */
  livenessOf?: (peer: string) => Liveness | undefined;
  /** Changes of an account at home here that only another node has, as far as it is known. */
  waitingFor?: (account: string) => readonly WaitingElsewhere[];
}

export interface Diagnosis {
  /** Why the last registration failed; null while the node is registered. */
  failure: string | null;
  /** How far this machine's clock is ahead of the coordinator's; null before that was heard. */
  clockAheadMs: number | null;
  /** Null: the member list has no credential of this node. */
  credential: { issuedAt: number; expiresAt: number } | null;
  /** Missing when it is switched off. */
  fastLane?: LaneCounts | undefined;
}

export interface RepairStatus extends RepairCount {
  /** Holders whose copies do not count, because they do not answer. */
  missing: MissingHolder[];
  /** Time since a holder's confirmed copies were last checked; null if never. Older versions omit the field. */
  comparedAgoMs?: number | null;
}

export interface WaitingElsewhere {
  /** The name of the node that holds the changes. */
  name: string;
  changes: number;
  /** For people: "2 datasets and 1 history". */
  what: string;
}
