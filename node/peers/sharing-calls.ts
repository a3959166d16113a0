/** A node's side of `/galaxy/sharing/1`. */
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
      answer(sharingCalls.owners, async (question) => ({ owners: await this.ownersHere(question) })),
    ]);
  }

  async owners(peer: string, question: OwnerQuestion, signal: AbortSignal): Promise<string[]> {
    return (await call(this.deps.host, peer, sharingCalls.owners, question, signal)).owners;
  }

  extent(account: string, signal: AbortSignal): Promise<LogExtent> {
    return call(this.deps.host, this.deps.coordinator, sharingCalls.extent, { account }, signal);
  }

  private async ownersHere(question: OwnerQuestion): Promise<string[]> {
    const { accountLog } = this.deps;
    if (question.of === 'shared') return ownersListedFor(accountLog, question.with, SHOWN_KINDS, OWNERS_MAX);
    if (question.of === 'published')
      return ownersListedFor(accountLog, EVERYBODY, ['library', ...SHOWN_KINDS], OWNERS_MAX);
    const owner = await accountLog.ownerOf(question.id);
    return owner === undefined ? [] : [owner];
  }
}
