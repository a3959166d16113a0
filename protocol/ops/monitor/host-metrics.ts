/**
 * Metrics of connections, fast transfer channels, gossip and the DHT. A standalone node has no libp2p host and omits
 * them.
 */
import type { P2pHostStats } from '../../runtime/p2p/host.js';
import type { MetricSample, Metrics } from './metrics.js';
import { toMetricSamples } from './samples.js';

export function registerP2pMetrics(metrics: Metrics, read: () => P2pHostStats | undefined): void {
  const host = metrics.once(read);
  const topics = () => Object.entries(host()?.topics ?? {});
  metrics.gauge('galaxy_p2p_peers', 'Peers with an open connection.', () => host()?.peers);
  metrics.gauge('galaxy_p2p_streams', 'Open streams to and from peers.', () => host()?.streams);
  metrics.gauge('galaxy_fast_lanes', 'Open fast transfer channels for large files.', () => host()?.lanes?.open);
  metrics.totals(
    'galaxy_fast_lanes_total',
    'Fast transfer channels by result: dialled, accepted, missed (could not be opened, or broke) or refused (the caller had no key).',
    ['result'],
    () => {
      const lanes = host()?.lanes;
      return toMetricSamples(lanes && { ...lanes.opened, missed: lanes.missed, refused: lanes.refused });
    },
  );
  metrics.totals(
    'galaxy_fast_lane_bytes_total',
    'Bytes on fast transfer channels. The direction is sent or received.',
    ['direction'],
    () => toMetricSamples(host()?.lanes?.bytes),
  );
  metrics.gauges('galaxy_gossip_subscribers', 'Connected peers that subscribe to a gossip topic.', ['topic'], () =>
    topics().map(([topic, { subscribers }]) => [[topic], subscribers]),
  );
  metrics.totals('galaxy_gossip_published_total', 'Gossip messages published by this process.', ['topic'], () =>
    topics().map(([topic, { published }]) => [[topic], published]),
  );
  metrics.totals(
    'galaxy_gossip_received_total',
    'Gossip messages received from peers. The verdict is accept, ignore or reject.',
    ['topic', 'verdict'],
    () =>
      topics().flatMap(([topic, { received }]) =>
        Object.entries(received).map(([verdict, count]): MetricSample => [[topic, verdict], count]),
      ),
  );
  metrics.gauge('galaxy_dht_routing_table_peers', 'Peers in the routing table of the DHT.', () => host()?.dht?.peers);
  metrics.totals('galaxy_dht_provides_total', 'Announcements to the DHT. The result is ok or failed.', ['result'], () =>
    toMetricSamples(host()?.dht?.provides),
  );
  metrics.totals('galaxy_dht_lookups_total', 'Searches in the DHT. The result is found or none.', ['result'], () =>
    toMetricSamples(host()?.dht?.lookups),
  );
}
