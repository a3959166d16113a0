/**
 * Relays membership gossip, so that nodes that cannot dial each other still learn each other's state. The coordinator
 * bases no decision on gossip; it uses the registration streams.
 */

import {
  decodeMembershipGossip,
  membershipGossipTopic,
  verifyMemberAnnouncement,
} from '../../protocol/membership/announcement.js';
import { type GossipHeartbeat, heartbeatTopic, validateHeartbeat } from '../../protocol/membership/heartbeat.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';

export function relayMembershipChanges(
  deps: { host: Pick<P2pHost, 'subscribe'>; members: Pick<NodeMembershipList, 'admits' | 'get'>; clock: Clock },
  { network }: { network: string },
): void {
  const { host, members, clock } = deps;
  host.subscribe(
    membershipGossipTopic(network),
    (from, bytes) => {
      if (!members.admits(from, clock.now())) return 'ignore';
      try {
        const change = decodeMembershipGossip(bytes);
        const about =
          'accusation' in change ? change.accusation : verifyMemberAnnouncement(change.announcement, network);
        return members.get(about.peer) === undefined ? 'ignore' : 'accept';
      } catch {
        return 'reject';
      }
    },
    () => {},
  );
}

/** Relays the heartbeats of older nodes, which do not gossip membership changes. */
export function relayHeartbeats(
  deps: {
    host: Pick<P2pHost, 'subscribe'>;
    members: Pick<NodeMembershipList, 'admits' | 'onChange' | 'get'>;
    clock: Clock;
  },
  options: { network: string },
): void {
  // The last heartbeat of each member. Non-members are ignored earlier, so the map cannot grow without limit.
  const last = new Map<string, Pick<GossipHeartbeat, 'boot' | 'sequence'>>();
  deps.members.onChange(({ peers }) => {
    for (const peer of peers) if (deps.members.get(peer) === undefined) last.delete(peer);
  });
  deps.host.subscribe(
    heartbeatTopic(options.network),
    (from, bytes) => {
      const now = deps.clock.now();
      const admits = (peer: string) => deps.members.admits(peer, now);
      const validation = validateHeartbeat(from, bytes, { admits, last: (peer) => last.get(peer), now });
      if (validation.verdict === 'accept')
        last.set(from, { boot: validation.digest.boot, sequence: validation.digest.sequence });
      return validation.verdict;
    },
    () => {},
  );
}
