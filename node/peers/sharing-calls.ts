/** A node's client and server of `/galaxy/sharing/1`, which finds the owners of shared items. */
import { EVERYBODY } from '../../protocol/account/kind.js';
import { SHOWN_KINDS } from '../../protocol/account/records.js';
import { OWNERS_MAX } from '../../protocol/calls/directory.js';
import { type LogExtent, type OwnerQuestion, sharingCalls } from '../../protocol/calls/sharing.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import { ownersListedFor } from '../../protocol/log/shareable.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import type { Part } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { Host } from '../../protocol/runtime/p2p/host.js';
import { answer, call, serveCalls } from '../../protocol/wire/rpc.js';

export class SharingCalls implements Part {
  constructor(
    private readonly deps: {
      host: Pick<Host, 'handle' | 'openStream'>;
      coordinator: string;
      accountLog: Pick<AccountLog, 'ownerOf' | 'listedFor'>;
      clock: Clock;
      log: Logger;
    },
  ) {}

  async start(): Promise<void> {
    await serveCalls(this.deps, 'sharing', [
      answer(sharingCalls.owners, async (query) => ({ owners: await this.findLocalOwners(query) })),
    ]);
  }

  async owners(peer: string, query: OwnerQuestion, signal: AbortSignal): Promise<string[]> {
    return (await call(this.deps.host, peer, sharingCalls.owners, query, signal)).owners;
  }

  extent(account: string, signal: AbortSignal): Promise<LogExtent> {
    return call(this.deps.host, this.deps.coordinator, sharingCalls.extent, { account }, signal);
  }

  private async findLocalOwners(query: OwnerQuestion): Promise<string[]> {
    const { accountLog } = this.deps;
    if (query.of === 'shared') return ownersListedFor(accountLog, query.with, SHOWN_KINDS, OWNERS_MAX);
    if (query.of === 'published')
      return ownersListedFor(accountLog, EVERYBODY, ['library', ...SHOWN_KINDS], OWNERS_MAX);
    const owner = await accountLog.ownerOf(query.id);
    return owner === undefined ? [] : [owner];
  }
}
