/** Metrics about the network's nodes: counts by state, and a few series per node. */
import { MEMBER_STATUSES } from '../../protocol/membership/member-status.js';
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import { countByLabel, msToSeconds } from '../../protocol/ops/monitor/samples.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { NetworkCondition } from '../members/conditions.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { getShownStatus, getStopTime } from '../members/shown-status.js';

export interface NetworkNodeMetricsDeps {
  registry: Pick<MemberNodeRegistry, 'list'>;
  directory: Pick<CoordinatorAccountDirectory, 'homes'>;
}

export const NODES_WITH_OWN_METRIC_SERIES_MAX = 1000;
const PRESENCES = ['alive', 'away', 'stopped', 'unroutable', 'dead', 'left'] as const;
/** Per-node labels. Nodes of one institution share a name, so the node number distinguishes them. */
const LABELS = ['node', 'number'];

/** Whether the node should be running: it has started before, and has neither left nor been revoked. */
function isExpected({ record: { state }, presence }: CoordinatorPeerView): boolean {
  return state !== 'revoked' && state !== 'joined' && presence !== 'left';
}

function getPresenceLabel(peer: CoordinatorPeerView): (typeof PRESENCES)[number] {
  const status = getShownStatus(peer);
  if (status === 'stopped' || status === 'dead') return status;
  if (status === 'silent') return 'unroutable';
  return peer.presence === 'alive' || peer.presence === 'left' ? peer.presence : 'away';
}

/** Selects the nodes that get their own series. Nodes that are down come first, so that their alerts always fire. */
function selectReportedNodes(expected: readonly CoordinatorPeerView[]): CoordinatorPeerView[] {
  const rank = ({ presence }: CoordinatorPeerView) => Number(presence === 'alive');
  return [...expected]
    .sort((a, b) => rank(a) - rank(b) || a.record.nodeNumber - b.record.nodeNumber)
    .slice(0, NODES_WITH_OWN_METRIC_SERIES_MAX);
}

export function declareNetworkNodeMetrics(metrics: Metrics, { registry, directory }: NetworkNodeMetricsDeps): void {
  const all = metrics.once(() => registry.list());
  const expected = metrics.once(() => all().filter(isExpected));
  const shown = metrics.once(() => selectReportedNodes(expected()));
  metrics.gauges('galaxy_network_nodes', `Nodes by state: ${MEMBER_STATUSES.join(', ')}.`, ['state'], () =>
    countByLabel(MEMBER_STATUSES, all(), getShownStatus),
  );
  metrics.gauges(
    'galaxy_network_presence',
    `Nodes that are not revoked, by presence: ${PRESENCES.join(', ')}.`,
    ['presence'],
    () =>
      countByLabel(
        PRESENCES,
        all().filter(({ record }) => record.state !== 'revoked'),
        getPresenceLabel,
      ),
  );
  metrics.gauge('galaxy_network_accounts', 'Accounts in the network.', () =>
    all().reduce((sum, { record }) => sum + directory.homes(record.peerId), 0),
  );
  metrics.gauge(
    'galaxy_network_nodes_omitted',
    `Nodes that have no per-node series because the limit of ${NODES_WITH_OWN_METRIC_SERIES_MAX} was reached.`,
    () => expected().length - shown().length,
  );

  const labelsOf = ({ record }: CoordinatorPeerView) => [record.name, String(record.nodeNumber)];
  const perNodeGauge = (name: string, help: string, read: (peer: CoordinatorPeerView) => number | undefined) =>
    metrics.gauges(name, help, LABELS, () => shown().map((peer) => [labelsOf(peer), read(peer)]));
  // The last reported load is stale once a node stops sending heartbeats.
  const loadOf = (peer: CoordinatorPeerView) => (peer.presence === 'alive' ? peer.load : undefined);
  metrics.gauges(
    'galaxy_network_node_info',
    "Always 1. The labels give a node's PeerId and version.",
    [...LABELS, 'peer', 'version'],
    () => shown().map((peer) => [[...labelsOf(peer), peer.record.peerId, peer.record.version], 1]),
  );
  perNodeGauge(
    'galaxy_network_node_up',
    '1 if the coordinator is receiving heartbeats from the node.',
    ({ presence }) => Number(presence === 'alive'),
  );
  perNodeGauge(
    'galaxy_network_node_away_until_timestamp_seconds',
    'When a node that announced its absence is expected back.',
    (peer) => msToSeconds(peer.awayUntil),
  );
  perNodeGauge(
    'galaxy_network_node_stopped_timestamp_seconds',
    'When an orderly stop of the node was reported. Absent after a crash, and once the node is back.',
    ({ record }) => msToSeconds(getStopTime(record)),
  );
  perNodeGauge('galaxy_network_node_accounts', 'Accounts whose home is the node.', ({ record }) =>
    directory.homes(record.peerId),
  );
  perNodeGauge('galaxy_network_node_slots', "The node's job slots.", (peer) => loadOf(peer)?.slots);
  perNodeGauge('galaxy_network_node_running_jobs', 'Jobs running on the node.', (peer) => loadOf(peer)?.running);
  perNodeGauge('galaxy_network_node_queued_jobs', 'Jobs queued on the node.', (peer) => loadOf(peer)?.queued);
  perNodeGauge(
    'galaxy_network_node_volunteers',
    'Volunteers connected to the node. Absent if there are none.',
    (peer) => loadOf(peer)?.volunteers?.connected,
  );
  perNodeGauge(
    'galaxy_network_node_volunteer_cores',
    "Cores that the node's connected volunteers offer. Absent if there are none.",
    (peer) => loadOf(peer)?.volunteers?.cores,
  );
  perNodeGauge(
    'galaxy_network_node_room_bytes',
    "The node's free space for replicas.",
    (peer) => loadOf(peer)?.freeBytes,
  );
  perNodeGauge(
    'galaxy_network_node_at_risk_bytes',
    "Size of the node's files that have too few copies.",
    (peer) => loadOf(peer)?.atRiskBytes,
  );
}

export function declareConditionMetrics(metrics: Metrics, listConditions: () => NetworkCondition[]): void {
  metrics.gauges(
    'galaxy_network_condition',
    'Always 1, for each condition that `galaxy-coordinator status` lists. The node is empty for those of the coordinator.',
    ['code', 'severity', ...LABELS],
    () => {
      const series = listConditions()
        .slice(0, NODES_WITH_OWN_METRIC_SERIES_MAX)
        .map(({ code, severity, node }) => [code, severity, node?.name ?? '', String(node?.nodeNumber ?? '')]);
      // Several conditions of the coordinator can have one code.
      return [...new Map(series.map((labels) => [labels.join(), labels])).values()].map((labels) => [labels, 1]);
    },
  );
}
