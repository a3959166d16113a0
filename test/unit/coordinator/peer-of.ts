/** A member as the registry shows it: serving and heard, unless it is said otherwise. */
import { newRecord, type Peer, type PeerRecord, unchecked } from '../../../coordinator/members/peer.js';

export function peerOf(name: string, record: Partial<PeerRecord> = {}, lostAtMs?: number): Peer {
  return {
    record: { ...newRecord(name, 0), name, state: 'serving', ...record },
    location: undefined,
    presence: lostAtMs === undefined ? 'alive' : 'dead',
    presenceReason: '',
    lostAtMs,
    wellSinceMs: undefined,
    lastHeardAt: undefined,
    load: undefined,
    url: unchecked(null),
    routable: lostAtMs === undefined,
    logPartners: [],
    assigned: 0,
  };
}
