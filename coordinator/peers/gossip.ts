/**
 * The coordinator in the members' gossip: it hands on what they say of themselves and each other, so that nodes which cannot
 * dial each other hear of each other through it. It decides nothing by that; its own view comes from the registration streams.
 */

import { changesTopic, decodeChange, openAnnouncement } from '../../protocol/membership/announcement.js';
import { type Digest, heartbeatTopic, judgeDigest } from '../../protocol/membership/heartbeat.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import type { MemberList } from '../../protocol/trust/members.js';

export function relayChanges(
  deps: { host: Pick<Host, 'subscribe'>; members: Pick<MemberList, 'admits' | 'get'>; clock: Clock },
  { network }: { network: string },
): void {
  const { host, members, clock } = deps;
  host.subscribe(
    changesTopic(network),
    (from, bytes) => {
      if (!members.admits(from, clock.now())) return 'ignore';
      try {
        const change = decodeChange(bytes);
        const about = 'accusation' in change ? change.accusation : openAnnouncement(change.announcement, network);
        return members.get(about.peer) === undefined ? 'ignore' : 'accept';
      } catch {
        return 'reject';
      }
    },
    () => {},
  );
}

/** Of versions that announce no changes. */
export function relayHeartbeats(
  deps: { host: Pick<Host, 'subscribe'>; members: Pick<MemberList, 'admits' | 'onChange' | 'get'>; clock: Clock },
  options: { network: string },
): void {
  // Holds members only: whoever is not one is ignored before it is looked up.
  const last = new Map<string, Pick<Digest, 'boot' | 'sequence'>>();
  deps.members.onChange(({ peers }) => {
    for (const peer of peers) if (deps.members.get(peer) === undefined) last.delete(peer);
  });
  deps.host.subscribe(
    heartbeatTopic(options.network),
    (from, bytes) => {
      const now = deps.clock.now();
      const admits = (peer: string) => deps.members.admits(peer, now);
      const judged = judgeDigest(from, bytes, { admits, last: (peer) => last.get(peer), now });
      if (judged.verdict === 'accept') last.set(from, { boot: judged.digest.boot, sequence: judged.digest.sequence });
      return judged.verdict;
    },
    () => {},
  );
}
