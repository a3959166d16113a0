/** Builds the service that forwards the log entries of lost nodes. Part of the composition root. */
import { OrphanedEntries, type OrphanedEntriesDeps } from '../network/homes/orphaned-entries.js';
import type { HolderWatch } from '../network/replication/holder-watch.js';
import type { Network } from '../peers/network.js';
import type { JoinedDeps } from './member-peers.js';

export function createOrphanedEntries(
  { core, record }: JoinedDeps,
  parts: { network: Network; holders: HolderWatch; isPaused(): boolean },
  homeOf: OrphanedEntriesDeps['homeOf'],
): OrphanedEntries {
  const { members, peers, lanes } = parts.network;
  const { holders } = parts;
  // `HolderWatch` does not report a node that died during its drain as lost.
  const isLost = (peer: string) =>
    holders.isLost(peer) || (peers.liveness(peer) === 'dead' && peers.status(peer)?.state === 'draining');
  return new OrphanedEntries({
    self: core.key.peerId,
    repository: record.coordinator,
    store: core.store,
    holders,
    lostNodes: () =>
      [...members.list().filter(({ peerId }) => isLost(peerId)), ...members.revoked()].map(({ peerId }) => peerId),
    courier: lanes,
    homeOf,
    isPaused: () => parts.isPaused(),
    clock: core.runtime.clock,
    logger: core.runtime.logger,
  });
}
