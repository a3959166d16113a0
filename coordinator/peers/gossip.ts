/**
 * Relays membership gossip, so that nodes that cannot dial each other still learn each other's state. The coordinator
 * bases no decision on gossip; it uses the registration streams.
 */

import {
  decodeMembershipGossip,
  membershipGossipTopic,
  verifyMemberAnnouncement,
} from '../../protocol/membership/announcement.js';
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
