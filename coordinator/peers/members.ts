/**
 * The coordinator's handler for `/galaxy/members/1`. It serves the member list and accepts no updates, since the
 * coordinator signs the list.
 */

import { fetchMemberListCall, MEMBER_NODE_LIST_PAGE_CHARS_MAX } from '../../protocol/calls/members.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import type { NodeMembershipList } from '../../protocol/trust/members.js';
import { defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';

export async function serveMemberListRpc(deps: {
  host: Pick<P2pHost, 'handle'>;
  members: NodeMembershipList;
  clock: Clock;
  log: Logger;
}): Promise<void> {
  const members = defineRpcHandler(fetchMemberListCall, async ({ version, after }) => {
    const mine = deps.members.version();
    if (after === undefined && version.digest === mine.digest) return { version: mine, tokens: [] };
    const { tokens, next } = deps.members.page(after, MEMBER_NODE_LIST_PAGE_CHARS_MAX);
    return { version: mine, tokens, ...(next !== undefined ? { next } : {}) };
  });
  await serveCalls(deps, 'members', [members]);
}
