/**
 * Makes the repository complete, and reports how far it is (docs/design/decisions/133-complete-repository.md). Homes
 * send the files that they store, within their own limits. This service fetches what is left once a file's homes are
 * done or down.
 */
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { fetchBlobsConcurrently } from '../../protocol/blobs/fetch-many.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { EventLoopYielder } from '../../protocol/runtime/event-loop-yielder.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { getExponentialDelayMs } from '../../protocol/runtime/waiting/backoff.js';
import { BLOB_HAVE_IDS_MAX } from '../../protocol/wire/limits.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { judgeDelivery, type MemberDelivery, type RepositoryCompleteness } from './completeness.js';
import type { RepositoryGap, RepositoryGapIndex } from './gap-index.js';
import type { MemberFileFetcher } from './member-files.js';
import type { NodeToCoordinatorLogWatermarks } from './reports.js';

export interface RepositoryGapFillerDeps {
  gapIndex: Pick<RepositoryGapIndex, 'isCounted' | 'count' | 'list' | 'isWanted'>;
  repository: { blobs: Pick<BlobStore, 'has' | 'remove'>; accounts: Pick<AccountLog, 'writingNodes'> };
  /** Returns the free space, less what is kept for new data. */
  spareBytes: () => number;
  reports: Pick<NodeToCoordinatorLogWatermarks, 'listDeliveries'>;
  directory: Pick<CoordinatorAccountDirectory, 'homeOf' | 'homes'>;
  registry: Pick<MemberNodeRegistry, 'get' | 'startedAtMs'>;
  memberFiles: Pick<MemberFileFetcher, 'holdersOf' | 'fetch'>;
  /** Whether logs are being recovered, which may show that a file was purged. */
  isRebuilding: () => boolean;
  clock: Clock;
  log: Logger;
}

const POLL_MS = 2000;
/** The time that a home gets to queue a file, before its report that it is done includes that file. */
const QUEUEING_MS = 10_000;
const RETRY = { firstMs: 30_000, mostMs: 3_600_000 };

export class RepositoryGapFiller implements LifecycleService {
  private readonly background: BackgroundTasks;
  /** `sources` names the members that were serving, because another one may have the file. */
  private readonly attempts = new WeakMap<
    RepositoryGap,
    { count: number; retryAt: number; sources: string; isUnavailable: boolean }
  >();
  private unavailableFiles = 0;
  /** An unreachable member stays in here after a failover, because it may still be serving those accounts. */
  private readonly homes = new Set<string>();

  constructor(
    private readonly deps: RepositoryGapFillerDeps,
    private readonly options: { startGraceMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    this.background.repeat("fetch the repository's missing files", {
      clock: this.deps.clock,
      pass: (signal) => this.fill(signal).then(() => POLL_MS),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  status(): RepositoryCompleteness {
    const { gapIndex, spareBytes } = this.deps;
    const members = this.listMembers();
    const known = gapIndex.count();
    const unreported = members.filter(({ logs }) => logs === 'unreported').map(({ name }) => name);
    const missing = gapIndex.isCounted && unreported.length === 0 ? known : null;
    return {
      isComplete: missing?.files === 0 && members.every(({ logs }) => logs === 'delivered'),
      missing,
      known,
      unavailableFiles: Math.min(known.files, this.unavailableFiles),
      unreported: unreported.sort(),
      lacksSpace: known.bytes > spareBytes(),
    };
  }

  private listMembers(): (MemberDelivery & { peerId: string; name: string })[] {
    const { reports, registry, directory } = this.deps;
    return reports.listDeliveries().map(({ peerId, name, delivery }) => {
      const isAlive = registry.get(peerId)?.presence === 'alive';
      if (directory.homes(peerId) > 0) this.homes.add(peerId);
      else if (isAlive) this.homes.delete(peerId);
      const { logs, isDone } = judgeDelivery({ delivery, isAlive, isHome: this.homes.has(peerId) });
      return { peerId, name, logs, isDone };
    });
  }

  private async fill(signal: AbortSignal): Promise<void> {
    const { gapIndex, registry, memberFiles, clock } = this.deps;
    const members = this.listMembers();
    if (gapIndex.count().files === 0) {
      this.unavailableFiles = 0;
      return;
    }
    if (this.deps.isRebuilding() || clock.monotonic() - registry.startedAtMs < this.options.startGraceMs) return;
    const sources = members.flatMap(({ peerId }) => (this.isSource(peerId) ? peerId : [])).join();
    const awaited = members.flatMap(({ peerId, isDone }) => (!isDone && this.isExpected(peerId) ? peerId : []));
    const due = await this.chooseGaps(sources, new Set(awaited));
    if (due.length === 0) return;
    const { holders } = await memberFiles.holdersOf(
      due.map(({ blob }) => blob),
      signal,
    );
    await fetchBlobsConcurrently(due, signal, async (gap, stop) => {
      const count = (this.attempts.get(gap)?.count ?? 0) + 1;
      const retryAt = clock.monotonic() + getExponentialDelayMs(count, RETRY);
      this.attempts.set(gap, { count, retryAt, sources, isUnavailable: !holders.has(gap.blob) });
      const peers = holders.get(gap.blob)?.filter((peer) => this.isSource(peer)) ?? [];
      // The others have copies of their own to send, or are paused or outside their hours.
      const idle = count === 1 ? peers.filter((peer) => !awaited.includes(peer)) : [];
      await this.fetch(gap, idle.length > 0 ? idle : peers, stop);
    });
  }

  /** Chooses a batch of gaps that fit, and that none of the `awaited` members is going to fill. */
  private async chooseGaps(sources: string, awaited: ReadonlySet<string>): Promise<RepositoryGap[]> {
    const now = this.deps.clock.monotonic();
    const gaps = [...this.deps.gapIndex.list()];
    const attempts = gaps.map((gap) => this.attempts.get(gap));
    this.unavailableFiles = attempts.filter((attempt) => attempt?.isUnavailable && attempt.sources === sources).length;
    const awaitedAccounts = new Set<string>();
    const slices = new EventLoopYielder('choosing missing files');
    for (const account of new Set(gaps.flatMap(({ accounts }) => accounts))) {
      if ((await this.listSenders(account)).some((peer) => awaited.has(peer))) awaitedAccounts.add(account);
      if (slices.isDue()) await slices.pause();
    }
    let spareBytes = this.deps.spareBytes();
    const due: RepositoryGap[] = [];
    for (const gap of gaps) {
      const { accounts, noticedAt, size = 0 } = gap;
      const attempt = this.attempts.get(gap);
      if (accounts.length === 0 || now - noticedAt < QUEUEING_MS || size >= spareBytes) continue;
      if (attempt?.sources === sources && now < attempt.retryAt) continue;
      if (accounts.some((account) => awaitedAccounts.has(account))) continue;
      spareBytes -= size;
      if (due.push(gap) === BLOB_HAVE_IDS_MAX) break;
    }
    return due;
  }

  /** An institution's log, which has its libraries, has no home. The nodes that write it send its files. */
  private async listSenders(account: string): Promise<string[]> {
    const home = this.deps.directory.homeOf(account);
    return home === undefined ? ((await this.deps.repository.accounts.writingNodes?.(account)) ?? []) : [home];
  }

  private async fetch({ blob, size = 0 }: RepositoryGap, peers: readonly string[], signal: AbortSignal): Promise<void> {
    const { repository, gapIndex, memberFiles, spareBytes } = this.deps;
    if (peers.length === 0 || repository.blobs.has(blob) || size >= spareBytes()) return;
    if (!(await gapIndex.isWanted(blob))) return;
    await memberFiles.fetch(blob, peers, signal, async () => {
      // An erasure during the fetch found no file to delete.
      const isUnwanted = async () => !(await gapIndex.isWanted(blob));
      if (await isUnwanted()) await repository.blobs.remove(blob, isUnwanted);
    });
  }

  private isExpected(peerId: string): boolean {
    const peer = this.deps.registry.get(peerId);
    return peer?.presence === 'alive' || peer?.awayUntil !== undefined;
  }

  /** A node that drains or stops needs its link for its own copies. */
  private isSource(peerId: string): boolean {
    const peer = this.deps.registry.get(peerId);
    return peer?.presence === 'alive' && peer.record.state === 'serving' && peer.awayUntil === undefined;
  }
}
