/**
 * The coordinator's handler for `/galaxy/sharing/1`. While an account's home is down, it tells a reader how complete
 * its copy of the log must be.
 */
import { accountDirectoryErrors } from '../../protocol/calls/directory-errors.js';
import { sharedItemFailoverCalls } from '../../protocol/calls/sharing.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import type { IndirectNodeProber } from '../members/witnesses.js';
import type { NodeAccountLogPositionTracker } from '../repository/heads.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';

export interface CoordinatorItemSharingRpcDeps {
  host: Pick<P2pHost, 'handle'>;
  directory: Pick<CoordinatorAccountDirectory, 'byId'>;
  registry: Pick<MemberNodeRegistry, 'get'>;
  witnesses: Pick<IndirectNodeProber, 'about'>;
  heads: Pick<NodeAccountLogPositionTracker, 'announcedBy'>;
  repository: Pick<CoordinatorDataRepository, 'accounts'>;
  clock: Clock;
  log: Logger;
}

export async function serveCoordinatorItemSharingRpc(deps: CoordinatorItemSharingRpcDeps): Promise<void> {
  const { directory, registry, witnesses, heads, repository } = deps;
  const extent = defineRpcHandler(sharedItemFailoverCalls.extent, async ({ account }) => {
    const home = (await directory.byId(account))?.home;
    if (home === undefined) throw accountDirectoryErrors('not-found');
    const held = Object.entries(await repository.accounts.vector(account));
    const segments = heads.announcedBy(home, account);
    for (const [segment, { seq }] of held) segments[segment] = Math.max(seq, segments[segment] ?? 0);
    const peer = registry.get(home);
    // A home that other nodes can still reach may have written entries that the coordinator does not know of.
    const wasHeardLast = peer?.lastHeardAt !== undefined && (peer.routable || witnesses.about(home).reach.length === 0);
    return { segments, isComplete: wasHeardLast && held.length > 0 };
  });
  await serveCalls(deps, 'sharing', [extent]);
}
