/** A node's client and server of `/galaxy/sharing/1`, which finds the owners of shared items. */
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../protocol/account/kind.js';
import { IMPORTED_SERVERS_INDEX_KEY } from '../../protocol/account/kinds/imported.js';
import { SHAREABLE_ITEM_KINDS } from '../../protocol/account/records.js';
import { SHARING_OWNERS_LISTED_MAX } from '../../protocol/calls/directory.js';
import {
  type ExpectedAccountLogPositions,
  type SharedItemOwnerQuery,
  sharedItemFailoverCalls,
} from '../../protocol/calls/sharing.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { listSharingOwners } from '../../protocol/log/shareable.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';

export class SharedItemLookupRpcEndpoint implements LifecycleService {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'handle' | 'openStream'>;
      coordinator: string;
      accountLog: Pick<AccountLog, 'ownerOf' | 'listedFor'>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async start(): Promise<void> {
    await serveCalls(this.deps, 'sharing', [
      defineRpcHandler(sharedItemFailoverCalls.owners, async (query) => ({
        owners: await this.findLocalOwners(query),
      })),
    ]);
  }

  async owners(peer: string, query: SharedItemOwnerQuery, signal: AbortSignal): Promise<string[]> {
    return (await callPeer(this.deps.host, peer, sharedItemFailoverCalls.owners, query, signal)).owners;
  }

  extent(account: string, signal: AbortSignal): Promise<ExpectedAccountLogPositions> {
    return callPeer(this.deps.host, this.deps.coordinator, sharedItemFailoverCalls.extent, { account }, signal);
  }

  private async findLocalOwners(query: SharedItemOwnerQuery): Promise<string[]> {
    const { accountLog } = this.deps;
    if (query.of === 'shared')
      return listSharingOwners(accountLog, query.with, SHAREABLE_ITEM_KINDS, SHARING_OWNERS_LISTED_MAX);
    if (query.of === 'published')
      return listSharingOwners(
        accountLog,
        PUBLISHED_RECORDS_INDEX_KEY,
        ['library', ...SHAREABLE_ITEM_KINDS],
        SHARING_OWNERS_LISTED_MAX,
      );
    if (query.of === 'imported')
      return listSharingOwners(accountLog, IMPORTED_SERVERS_INDEX_KEY, ['importedServer'], SHARING_OWNERS_LISTED_MAX);
    const owner = await accountLog.ownerOf(query.id);
    return owner === undefined ? [] : [owner];
  }
}
