/**
 * A node in its network: the coordinator, the other members, and the copies of its data. A node that stands alone has
 * `galaxy_member` at 0 and none of the other series, because all its data is at risk by its operator's choice.
 */
import { declareHost } from '../../protocol/ops/monitor/host-metrics.js';
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import { asFlag, countBy, inSeconds, samplesOf } from '../../protocol/ops/monitor/samples.js';
import type { Current, NetworkStatus } from '../network/neighbours.js';
import type { NetworkFacts } from '../network/network-facts.js';
import type { Replication } from '../network/replication/replication.js';

export interface NetworkSources {
  neighbours: Current<Pick<NetworkStatus, 'facts' | 'figures'>>;
  replication: Pick<Replication, 'recentStatus' | 'lagMs'>;
}

const MEMBER_STATES = ['alive', 'suspect', 'dead', 'away', 'left', 'unknown'];
/** Each heartbeat counts what is at risk anyway, and a scrape takes that count while it is this fresh. */
const STATUS_AGE_MS = 5000;

export function declareNetwork(metrics: Metrics, { neighbours, replication }: NetworkSources): void {
  const facts = metrics.once(() => neighbours.now.facts());
  const figures = metrics.once(() => neighbours.now.figures());
  metrics.gauge('galaxy_member', '1 in a network, and 0 while the node stands alone.', () =>
    Number(facts() !== undefined),
  );
  metrics.gauge('galaxy_coordinator_connected', '1 while the node is registered with the coordinator.', () =>
    asFlag(facts()?.registered),
  );
  metrics.gauge('galaxy_coordinator_refusing', '1 while the coordinator refuses the node.', () => {
    const known = facts();
    return known && Number(known.problem !== undefined);
  });
  metrics.gauge(
    'galaxy_credential_expiry_timestamp_seconds',
    "When the node's credential for the network expires. The coordinator renews it 60 days before.",
    () => inSeconds(figures()?.credentialExpiresAt),
  );
  metrics.gauges(
    'galaxy_members',
    `The other nodes as this one sees them. The state is one of ${MEMBER_STATES.join(', ')}.`,
    ['state'],
    () => membersByState(facts()),
  );
  metrics.gauge(
    'galaxy_guest_accounts',
    'Accounts that are served here in place of their home.',
    () => facts()?.guests,
  );

  const copies = metrics.once(() => facts() && replication.recentStatus(STATUS_AGE_MS));
  metrics.gauge(
    'galaxy_copies_wanted',
    'Other holders that make data safe (replication.copies).',
    () => copies()?.copies,
  );
  metrics.gauge(
    'galaxy_copies_safe_bytes',
    "Size of this node's files that have enough copies.",
    () => copies()?.safe.bytes,
  );
  metrics.gauge('galaxy_copies_at_risk_files', 'Files that have too few copies.', () => copies()?.atRisk.blobs);
  metrics.gauge(
    'galaxy_copies_at_risk_bytes',
    'Size of the files that have too few copies.',
    () => copies()?.atRisk.bytes,
  );
  metrics.gauge('galaxy_copies_at_risk_age_seconds', 'Age of the oldest file that has too few copies.', () =>
    inSeconds(copies()?.atRisk.oldestAgeMs),
  );
  metrics.gauge(
    'galaxy_copies_at_risk_changes',
    'Changes to accounts that have too few copies.',
    () => copies()?.logAtRisk,
  );
  metrics.gauge('galaxy_replication_lag_seconds', 'Age of the oldest file that no other holder has.', () =>
    inSeconds(facts() && replication.lagMs()),
  );
  metrics.gauge('galaxy_replication_paused', '1 while replication.paused is set.', () => asFlag(copies()?.paused));
  metrics.totals(
    'galaxy_replication_sent_bytes_total',
    'Size of the copies that holders have confirmed. The purpose is copy or repair.',
    ['purpose'],
    () => samplesOf(figures()?.sent.bytes),
  );
  metrics.total(
    'galaxy_replication_failures_total',
    'Tries to send files to a holder that failed.',
    () => figures()?.sent.failures,
  );
  metrics.gauges(
    'galaxy_repair_bytes',
    'Size of the files that have lost a copy. The state is due, or awaited while its holder may come back.',
    ['state'],
    () => samplesOf({ due: facts()?.repair?.due.bytes, awaited: facts()?.repair?.awaited.bytes }),
  );
  declareHost(metrics, () => figures()?.host);
}

function membersByState(facts: NetworkFacts | undefined) {
  if (facts === undefined) return [];
  const away = new Set(facts.statuses.filter(({ awayUntil }) => awayUntil !== undefined).map(({ peerId }) => peerId));
  const nodes = facts.holders.filter(({ kind }) => kind === 'node');
  return countBy(MEMBER_STATES, nodes, ({ peer }) =>
    away.has(peer) ? 'away' : (facts.livenessOf?.(peer) ?? 'unknown'),
  );
}
