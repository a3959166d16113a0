/** Asks the coordinator's standby for files, through the active coordinator. */
import { recallStandbyFilesCall, splitIntoStandbySyncPages } from '../../protocol/calls/standby.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { getStandbyCoordinatorEntry, type SignedCoordinatorList } from '../../protocol/trust/coordinator-list.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import type { StandbyFileSource } from '../network/replication/file-search.js';

export function findStandbyFileSource(
  host: Pick<P2pHost, 'openStream'>,
  coordinator: string,
  roster: SignedCoordinatorList | undefined,
): StandbyFileSource | undefined {
  const standby = getStandbyCoordinatorEntry(roster);
  if (standby === undefined) return undefined;
  return {
    name: standby.institution ? `the standby at ${standby.institution}` : "the coordinator's standby",
    async recall(all, signal) {
      for await (const blobs of splitIntoStandbySyncPages(all)) {
        const { isAnswered } = await callPeer(host, coordinator, recallStandbyFilesCall, { blobs }, signal);
        if (!isAnswered) return false;
      }
      return true;
    },
  };
}
