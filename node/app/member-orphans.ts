/** Builds the service that forwards the log entries of lost nodes. Part of the composition root. */
import {
  LostNodeAccountLogForwarder,
  type LostNodeAccountLogForwarderDeps,
} from '../network/homes/orphaned-entries.js';
import type { HolderAbsenceMonitor } from '../network/replication/holder-watch.js';
import type { Replicators } from '../network/replication/replicators.js';
import type { NodePeerNetwork } from '../peers/network.js';
import type { JoinedNodeServicesDeps } from './member-peers.js';

export function createLostNodeAccountLogForwarder(
  { core, record }: JoinedNodeServicesDeps,
  parts: { network: NodePeerNetwork; holders: HolderAbsenceMonitor; replicators: Replicators },
  homeOf: LostNodeAccountLogForwarderDeps['homeOf'],
): LostNodeAccountLogForwarder {
  const { members, peers, lanes } = parts.network;
  const { holders } = parts;
  // Also count nodes that died during their drain, which `HolderAbsenceMonitor` does not report as lost.
  const isLost = (peer: string) =>
    holders.isLost(peer) || (peers.liveness(peer) === 'dead' && peers.status(peer)?.state === 'draining');
  return new LostNodeAccountLogForwarder({
    self: core.key.peerId,
    repository: record.coordinator,
    store: core.store,
    holders,
    lostNodes: () =>
      [...members.list().filter(({ peerId }) => isLost(peerId)), ...members.revoked()].map(({ peerId }) => peerId),
    courier: lanes,
    homeOf,
    isPaused: () => parts.replicators.isPaused(),
    clock: core.runtime.clock,
    logger: core.runtime.logger,
  });
}
