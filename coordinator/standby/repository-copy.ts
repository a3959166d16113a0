/**
 * Synchronises the standby's logs and files with the repository in both directions, since a former coordinator may have
 * the only copy of some. Only files referenced by a local log are fetched, so they follow the same placement rules.
 */
import { hash } from 'node:crypto';
import { ChunkPacker } from '../../protocol/blobs/chunk-packer.js';
import type { FastTransferChannel } from '../../protocol/blobs/fast-channel.js';
import type { BlobPushOutcome } from '../../protocol/blobs/push.js';
import { pushBlobs } from '../../protocol/blobs/push.js';
import type { ChangedAccountLogOrBlobRef, StandbyFeedCursor } from '../../protocol/calls/standby.js';
import { splitIntoStandbySyncPages, standbyReplicationCalls } from '../../protocol/calls/standby.js';
import type { AccountTombstoneStore } from '../../protocol/erasure/tombstones.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { LocalOnlyDataEvictor } from '../../protocol/placement/eviction.js';
import type { DataPlacementPolicy } from '../../protocol/placement/policy.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import type { P2pHost } from '../../protocol/runtime/p2p/host.js';
import { Semaphore } from '../../protocol/runtime/waiting/semaphore.js';
import type { Signer } from '../../protocol/trust/identity.js';
import { callPeer } from '../../protocol/wire/rpc.js';
import type { CoordinatorStorageRebuildSources } from '../repository/rebuild.js';
import type { CoordinatorDataRepository } from '../repository/repository.js';

const TRANSFER_CONCURRENCY = 16;

export async function computeAccountLogDigest(log: Pick<AccountLog, 'vector'>, account: string): Promise<string> {
  const segments = Object.entries(await log.vector(account)).map(([name, { seq }]) => `${name} ${seq}`);
  return hash('sha256', segments.sort().join());
}

export interface StandbyAccountLogAndBlobSyncDeps {
  host: Pick<P2pHost, 'openStream' | 'roundTripMs'>;
  fastLane: Pick<FastTransferChannel, 'open'>;
  key: Pick<Signer, 'peerId'>;
  repository: Pick<CoordinatorDataRepository, 'accounts' | 'blobs'>;
  sources: CoordinatorStorageRebuildSources & {
    offer(peer: string, account: string, signal: AbortSignal): Promise<number>;
  };
  tombstones: Pick<AccountTombstoneStore, 'has'>;
  placement: Pick<DataPlacementPolicy, 'isLocalOnly'>;
  eviction: Pick<LocalOnlyDataEvictor, 'follow'>;
  clock: Clock;
  log: Logger;
}

export class StandbyAccountLogAndBlobSync {
  private cursor: StandbyFeedCursor | undefined;
  /**
   * Files to copy for the current page of changes. Retained after a failure, because the page's entries will not arrive
   * again.
   */
  private readonly files = new Set<string>();

  constructor(private readonly deps: StandbyAccountLogAndBlobSyncDeps) {}

  /**
   * Acknowledges the repository changes that this standby has stored, long-polls the coordinator for new ones and
   * copies them.
   */
  async advance(signal: AbortSignal): Promise<void> {
    const { host, key } = this.deps;
    const { items, next } = await callPeer(
      host,
      key.peerId,
      standbyReplicationCalls.repository,
      { after: this.cursor, isStored: true },
      signal,
    );
    await (items === null ? this.compareAll(signal) : this.copyChanges(items, signal));
    this.files.clear();
    this.cursor = next;
  }

  private async compareAll(signal: AbortSignal): Promise<void> {
    const { repository, sources, key } = this.deps;
    await this.copyLogs(repository.accounts.accounts(), signal);
    await this.copyLogs(sources.accounts(key.peerId, signal), signal);
    for await (const page of splitIntoStandbySyncPages(repository.accounts.needs.all())) {
      await this.copyFiles(
        page.map(({ blob }) => blob),
        signal,
      );
    }
  }

  private async copyChanges(items: readonly ChangedAccountLogOrBlobRef[], signal: AbortSignal): Promise<void> {
    const logs = new Set<string>();
    for (const { kind, id } of items) (kind === 'log' ? logs : this.files).add(id);
    const release = this.deps.repository.accounts.needs.onNeeded((blobs) => {
      for (const blob of blobs) this.files.add(blob);
    });
    await this.copyLogs(logs, signal).finally(release);
    for await (const page of splitIntoStandbySyncPages(this.files)) await this.copyFiles(page, signal);
  }

  private async copyLogs(accounts: AsyncIterable<string> | Iterable<string>, signal: AbortSignal): Promise<void> {
    const { host, key, repository, sources, eviction, tombstones } = this.deps;
    for await (const page of splitIntoStandbySyncPages(accounts)) {
      const logs = [];
      for (const account of page)
        logs.push({ account, digest: await computeAccountLogDigest(repository.accounts, account) });
      const { states } = await callPeer(host, key.peerId, standbyReplicationCalls.logs, { logs }, signal);
      for (const account of page.filter((_, index) => states[index] === 'evicted')) await eviction.follow(account);
      await forEach(page, async (account, index) => {
        if (states[index] === 'same' || states[index] === 'evicted' || tombstones.has(account)) return;
        if (states[index] === 'different') await this.unlessRefused(account, sources.pull(key.peerId, account, signal));
        if (this.mayCopy(account)) await this.unlessRefused(account, sources.offer(key.peerId, account, signal));
      });
    }
  }

  /**
   * Awaits a log transfer, but only logs a permanent rejection, so that one bad segment does not block other accounts.
   */
  private async unlessRefused(account: string, transfer: Promise<unknown>): Promise<void> {
    try {
      await transfer;
    } catch (error) {
      if (!isDomainError(error, 'log/untrusted') && !isDomainError(error, 'log/chain-broken')) throw error;
      this.deps.log.error(
        { account, reason: describeError(error) },
        'a log differs between the coordinator and its standby',
      );
    }
  }

  private async copyFiles(blobs: string[], signal: AbortSignal): Promise<void> {
    const { host, key, repository, sources } = this.deps;
    const { states } = await callPeer(host, key.peerId, standbyReplicationCalls.files, { blobs }, signal);
    await repository.blobs.checkFiles?.(blobs);
    const onlyHere: string[] = [];
    await forEach(blobs, async (blob, index) => {
      const isHere = repository.blobs.has(blob);
      if (states[index] !== (isHere ? 'missing' : 'held')) return;
      const { neededBy } = await repository.accounts.needs.of(blob);
      if (![...neededBy].some((account) => this.mayCopy(account))) return;
      if (isHere) onlyHere.push(blob);
      else await sources.fetch(blob, [key.peerId], signal);
    });
    let rejection: Error | undefined;
    const onOutcome = (outcome: BlobPushOutcome) => {
      if (!outcome.held) rejection ??= new Error(`the repository rejected a file: ${outcome.reason}`);
    };
    const request = { peer: key.peerId, ids: onlyHere, packer: new ChunkPacker(this.deps), onOutcome };
    await pushBlobs({ ...this.deps, blobs: repository.blobs }, request, signal);
    if (rejection !== undefined) throw rejection;
  }

  private mayCopy(account: string): boolean {
    return !this.deps.tombstones.has(account) && !this.deps.placement.isLocalOnly(account);
  }
}

/**
 * Runs `work` on the items concurrently. Rejects only after all have settled, so that none overlaps the next attempt.
 */
async function forEach<T>(items: readonly T[], work: (item: T, index: number) => Promise<void>): Promise<void> {
  const limit = new Semaphore(TRANSFER_CONCURRENCY);
  for (const result of await Promise.allSettled(items.map((item, index) => limit.run(() => work(item, index))))) {
    if (result.status === 'rejected') throw result.reason;
  }
}
