/** Takes the members' reports of how another member's process has ended (node/peers/ended-peers.ts). */
import { verifyMemberAnnouncement } from '../../protocol/membership/announcement.js';
import { describeError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { MemberNodeRegistry } from './registry.js';

export interface EndedMembersDeps {
  registry: Pick<MemberNodeRegistry, 'ended'>;
  members: { readonly network: string };
  log: Logger;
}

/** Only a member itself can sign that it has shut down. A false report of a crash changes only what is displayed. */
export function hearEndedMembers(deps: EndedMembersDeps, reporter: string, announcements: readonly string[]): void {
  for (const token of announcements) {
    try {
      const { peer, boot, leaves = false } = verifyMemberAnnouncement(token, deps.members.network);
      deps.registry.ended(peer, { boot, isOrderly: leaves });
    } catch (error) {
      deps.log.debug({ peer: reporter, reason: describeError(error) }, 'member reported an invalid announcement');
    }
  }
}
