/** Creates a registry entry for a member, which is serving and alive by default. */
import {
  type CoordinatorPeerView,
  createInitialPublicUrlCheck,
  createPeerRecord,
  type PeerRecord,
} from '../../../coordinator/members/peer.js';

export function createRegistryPeer(
  name: string,
  record: Partial<PeerRecord> = {},
  lostAtMs?: number,
): CoordinatorPeerView {
  return {
    record: { ...createPeerRecord(name, 0), name, state: 'serving', ...record },
    location: undefined,
    presence: lostAtMs === undefined ? 'alive' : 'dead',
    presenceReason: '',
    lostAtMs,
    wellSinceMs: undefined,
    lastHeardAt: undefined,
    load: undefined,
    url: createInitialPublicUrlCheck(null),
    routable: lostAtMs === undefined,
    logPartners: [],
    assigned: 0,
  };
}
