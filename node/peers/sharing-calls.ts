/** A node's client and server of `/galaxy/sharing/1`, which finds the owners of shared items. */
import { PUBLISHED_RECORDS_INDEX_KEY } from '../../protocol/account/kind.js';
import { IMPORT_INDEX_SECTIONS } from '../../protocol/account/kinds/imported.js';
import { SHARING_OWNERS_LISTED_MAX } from '../../protocol/calls/directory.js';
import {
  type ExpectedAccountLogPositions,
  type PeekQuery,
  type SharedItemOwnerQuery,
  sharedItemFailoverCalls,
} from '../../protocol/calls/sharing.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { listSharingSections, type OwnerPage, readOwnerPage } from '../../protocol/log/owner-pages.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { callPeer, defineRpcHandler, serveCalls } from '../../protocol/wire/rpc.js';
import { computeLogDigest, type LogDigest } from '../network/sharing/unchanged-logs.js';

export class SharedItemLookupRpcEndpoint implements LifecycleService {
  constructor(
    private readonly deps: {
      host: Pick<P2pHost, 'handle' | 'openStream'>;
      coordinator: string;
      accountLog: Pick<AccountLog, 'ownerOf' | 'listedFor' | 'vector'>;
      /** Whether this node is the account's home, and has no doubt about that. */
      isServing(account: string): boolean;
      computePeeks(peer: string, queries: readonly PeekQuery[]): Promise<(string | null)[]>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async start(): Promise<void> {
    await serveCalls(this.deps, 'sharing', [
      defineRpcHandler(sharedItemFailoverCalls.owners, (query) => this.findLocalOwners(query)),
      defineRpcHandler(sharedItemFailoverCalls.unchanged, async ({ logs }) => {
        const { accountLog, isServing } = this.deps;
        const served = logs.filter(({ account }) => isServing(account));
        const digests = await Promise.all(served.map(({ account }) => computeLogDigest(accountLog, account)));
        return {
          accounts: served.filter(({ digest }, index) => digest === digests[index]).map(({ account }) => account),
        };
      }),
      defineRpcHandler(sharedItemFailoverCalls.peeks, async ({ files }, { peer }) => ({
        peeks: await this.deps.computePeeks(peer, files),
      })),
    ]);
  }

  owners(peer: string, query: SharedItemOwnerQuery, signal: AbortSignal): Promise<OwnerPage> {
    return callPeer(this.deps.host, peer, sharedItemFailoverCalls.owners, query, signal);
  }

  async unchanged(peer: string, logs: LogDigest[], signal: AbortSignal): Promise<string[]> {
    return (await callPeer(this.deps.host, peer, sharedItemFailoverCalls.unchanged, { logs }, signal)).accounts;
  }

  async peeks(peer: string, files: PeekQuery[], signal: AbortSignal): Promise<(string | null)[]> {
    return (await callPeer(this.deps.host, peer, sharedItemFailoverCalls.peeks, { files }, signal)).peeks;
  }

  extent(account: string, signal: AbortSignal): Promise<ExpectedAccountLogPositions> {
    return callPeer(this.deps.host, this.deps.coordinator, sharedItemFailoverCalls.extent, { account }, signal);
  }

  private async findLocalOwners(query: SharedItemOwnerQuery): Promise<OwnerPage> {
    const { accountLog } = this.deps;
    if (query.of === 'item') {
      const owner = await accountLog.ownerOf(query.id);
      return { owners: owner === undefined ? [] : [owner], next: null };
    }
    const sections =
      query.of === 'imported'
        ? IMPORT_INDEX_SECTIONS
        : listSharingSections(query.of === 'shared' ? query.with : PUBLISHED_RECORDS_INDEX_KEY, query.kind);
    return readOwnerPage(accountLog, sections, SHARING_OWNERS_LISTED_MAX, query.after);
  }
}
