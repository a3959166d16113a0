/** The nodes of the network as metrics: how many are in which state, and a few series for each. */
import type { Metrics } from '../../protocol/ops/monitor/metrics.js';
import { countBy, inSeconds } from '../../protocol/ops/monitor/samples.js';
import type { Directory } from '../directory/directory.js';
import { PEER_STATES, type Peer } from '../members/peer.js';
import type { Presence } from '../members/presence.js';
import type { Registry } from '../members/registry.js';

export interface NodeSources {
  registry: Pick<Registry, 'list'>;
  directory: Pick<Directory, 'homes'>;
}

export const NODES_WITH_SERIES_MAX = 1000;
const PRESENCES: readonly Presence[] = ['alive', 'away', 'unroutable', 'dead', 'left'];
/** The nodes of one institution share its name, and differ by their number. */
const LABELS = ['node', 'number'];

/** A node that has left, was revoked or has never started is not missed by anybody. */
function isExpected({ record: { state }, presence }: Peer): boolean {
  return state !== 'revoked' && state !== 'joined' && presence !== 'left';
}

/** Nodes that are down come first, so that their alerts fire in a network of every size. */
function withSeries(expected: readonly Peer[]): Peer[] {
  const rank = ({ presence }: Peer) => Number(presence === 'alive');
  return [...expected]
    .sort((a, b) => rank(a) - rank(b) || a.record.nodeNumber - b.record.nodeNumber)
    .slice(0, NODES_WITH_SERIES_MAX);
}

export function declareNodes(metrics: Metrics, { registry, directory }: NodeSources): void {
  const all = metrics.once(() => registry.list());
  const expected = metrics.once(() => all().filter(isExpected));
  const shown = metrics.once(() => withSeries(expected()));
  metrics.gauges('galaxy_network_nodes', `Nodes by state: ${PEER_STATES.join(', ')}.`, ['state'], () =>
    countBy(PEER_STATES, all(), ({ record }) => record.state),
  );
  metrics.gauges(
    'galaxy_network_presence',
    `Nodes that are not revoked, by presence: ${PRESENCES.join(', ')}.`,
    ['presence'],
    () =>
      countBy(
        PRESENCES,
        all().filter(({ record }) => record.state !== 'revoked'),
        ({ presence }) => presence,
      ),
  );
  metrics.gauge('galaxy_network_accounts', 'Accounts in the network.', () =>
    all().reduce((sum, { record }) => sum + directory.homes(record.peerId), 0),
  );
  metrics.gauge(
    'galaxy_network_nodes_omitted',
    `Nodes beyond the ${NODES_WITH_SERIES_MAX} that have series of their own.`,
    () => expected().length - shown().length,
  );

  const labelsOf = ({ record }: Peer) => [record.name, String(record.nodeNumber)];
  const each = (name: string, help: string, read: (peer: Peer) => number | undefined) =>
    metrics.gauges(name, help, LABELS, () => shown().map((peer) => [labelsOf(peer), read(peer)]));
  // What a node said last is not true of it once it is silent.
  const loadOf = (peer: Peer) => (peer.presence === 'alive' ? peer.load : undefined);
  metrics.gauges(
    'galaxy_network_node_info',
    "Always 1. The labels give a node's PeerId and version.",
    [...LABELS, 'peer', 'version'],
    () => shown().map((peer) => [[...labelsOf(peer), peer.record.peerId, peer.record.version], 1]),
  );
  each('galaxy_network_node_up', '1 while the coordinator hears the node.', ({ presence }) =>
    Number(presence === 'alive'),
  );
  each(
    'galaxy_network_node_away_until_timestamp_seconds',
    'When a node that announced its absence is expected back.',
    (peer) => inSeconds(peer.awayUntil),
  );
  each('galaxy_network_node_accounts', 'Accounts that are at home on the node.', ({ record }) =>
    directory.homes(record.peerId),
  );
  each('galaxy_network_node_slots', "The node's job slots.", (peer) => loadOf(peer)?.slots);
  each('galaxy_network_node_running_jobs', 'Jobs that run on the node.', (peer) => loadOf(peer)?.running);
  each('galaxy_network_node_queued_jobs', 'Jobs that wait on the node.', (peer) => loadOf(peer)?.queued);
  each('galaxy_network_node_room_bytes', "The node's room for copies.", (peer) => loadOf(peer)?.freeBytes);
  each(
    'galaxy_network_node_at_risk_bytes',
    "Size of the node's files that have too few copies.",
    (peer) => loadOf(peer)?.atRiskBytes,
  );
}
