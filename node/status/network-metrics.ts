/**
 * Metrics of a node's coordinator connection, peers and replication. A standalone node reports `galaxy_member` as 0 and
 * omits the other series, because its operator has chosen not to replicate.
 */

import type { MemberStatus } from '../../protocol/membership/member-status.js';
import { registerP2pMetrics } from '../../protocol/ops/monitor/host-metrics.js';
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import { booleanToGauge, countByLabel, msToSeconds, toMetricSamples } from '../../protocol/ops/monitor/samples.js';
import type { NetworkClientRef, PeerNetworkStatusReader } from '../network/network-client.js';
import type { PeerNetworkStatusSnapshot } from '../network/network-snapshot.js';
import type { ReplicationDurabilityTracker } from '../network/replication/replication.js';

export interface NetworkMetricSources {
  neighbours: NetworkClientRef<Pick<PeerNetworkStatusReader, 'facts' | 'figures'>>;
  replication: Pick<ReplicationDurabilityTracker, 'recentStatus' | 'lagMs'>;
}

const MEMBER_STATES = ['alive', 'suspect', 'dead', 'away', 'left', 'unknown'] as const;
const MEMBER_STATE_LABELS: Record<MemberStatus, (typeof MEMBER_STATES)[number]> = {
  joined: 'unknown',
  joining: 'alive',
  serving: 'alive',
  draining: 'alive',
  drained: 'left',
  revoked: 'left',
  away: 'away',
  stopped: 'left',
  silent: 'suspect',
  dead: 'dead',
  unknown: 'unknown',
};
/** Maximum age of the replication status that a scrape reuses. Each heartbeat computes that status anyway. */
const STATUS_AGE_MS = 5000;

export function registerNetworkMetrics(metrics: Metrics, { neighbours, replication }: NetworkMetricSources): void {
  const info = metrics.once(() => neighbours.now.facts());
  const stats = metrics.once(() => neighbours.now.figures());
  metrics.gauge('galaxy_member', '1 if the node is a member of a network, 0 if it is standalone.', () =>
    Number(info() !== undefined),
  );
  metrics.gauge('galaxy_coordinator_connected', '1 while the node is registered with the coordinator.', () =>
    booleanToGauge(info()?.registered),
  );
  metrics.gauge('galaxy_coordinator_refusing', '1 while the coordinator refuses the node.', () => {
    const known = info();
    return known && Number(known.problem !== undefined);
  });
  metrics.gauge(
    'galaxy_credential_expiry_timestamp_seconds',
    "When the node's credential for the network expires. The coordinator renews it 60 days before.",
    () => msToSeconds(stats()?.credentialExpiresAt),
  );
  metrics.gauges(
    'galaxy_members',
    `The other nodes as this one sees them. The state is one of ${MEMBER_STATES.join(', ')}.`,
    ['state'],
    () => membersByState(info()),
  );
  metrics.gauge(
    'galaxy_guest_accounts',
    'Failed-over accounts that this node serves as their temporary home.',
    () => info()?.guests,
  );

  const copies = metrics.once(() => info() && replication.recentStatus(STATUS_AGE_MS));
  metrics.gauge(
    'galaxy_copies_wanted',
    'Number of other holders required for data to count as safe (replication.copies).',
    () => copies()?.copies,
  );
  metrics.gauge(
    'galaxy_copies_safe_bytes',
    "Size of this node's files that have enough copies.",
    () => copies()?.safe.bytes,
  );
  metrics.gauge(
    'galaxy_lost_files',
    "Files of this node's users that no holder has. Also reported by a standalone node.",
    () => replication.recentStatus(STATUS_AGE_MS).lost?.objects,
  );
  metrics.gauge('galaxy_copies_at_risk_files', 'Files that have too few copies.', () => copies()?.atRisk.blobs);
  metrics.gauge(
    'galaxy_copies_at_risk_bytes',
    'Size of the files that have too few copies.',
    () => copies()?.atRisk.bytes,
  );
  metrics.gauge(
    'galaxy_copies_local_only_bytes',
    'Size of the local-only files that lack copies because the institution has too few nodes. Not counted as at risk.',
    () => copies() && (copies()?.localOnly?.bytes ?? 0),
  );
  metrics.gauge('galaxy_copies_at_risk_age_seconds', 'Age of the oldest file that has too few copies.', () =>
    msToSeconds(copies()?.atRisk.oldestAgeMs),
  );
  metrics.gauge(
    'galaxy_copies_at_risk_changes',
    'Changes to accounts that have too few copies.',
    () => copies()?.logAtRisk,
  );
  metrics.gauge('galaxy_replication_lag_seconds', 'Age of the oldest file that no other holder has.', () =>
    msToSeconds(info() && replication.lagMs()),
  );
  metrics.gauge('galaxy_replication_paused', '1 while replication.paused is set.', () =>
    booleanToGauge(copies()?.paused),
  );
  metrics.totals(
    'galaxy_replication_sent_bytes_total',
    'Size of the copies that holders have confirmed. The purpose is copy or repair.',
    ['purpose'],
    () => toMetricSamples(stats()?.sent.bytes),
  );
  metrics.total(
    'galaxy_replication_failures_total',
    'Failed attempts to send files to a holder.',
    () => stats()?.sent.failures,
  );
  metrics.gauges(
    'galaxy_repair_bytes',
    'Size of the files that have lost a copy. The state is due (to be repaired) or awaited (the holder may still return).',
    ['state'],
    () => toMetricSamples({ due: info()?.repair?.due.bytes, awaited: info()?.repair?.awaited.bytes }),
  );
  registerP2pMetrics(metrics, () => stats()?.host);
}

function membersByState(info: PeerNetworkStatusSnapshot | undefined) {
  if (info === undefined) return [];
  const nodes = info.holders.filter(({ kind }) => kind === 'node');
  return countByLabel(MEMBER_STATES, nodes, ({ peer }) => MEMBER_STATE_LABELS[info.memberStatusOf(peer)]);
}
