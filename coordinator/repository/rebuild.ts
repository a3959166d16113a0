/**
 * Rebuilds the repository from the members after it has lost data. Its new store id invalidates all its confirmations,
 * so home nodes push their accounts again. This service fetches the rest:
 * - logs of accounts whose home is down, by asking every member, however late it reconnects;
 * - directory entries for such accounts, derived from their logs;
 * - files that only such accounts need, and damaged files. Each chunk is verified before it is written.
 * When idle, it does one cheap check every few seconds. Fetches are rate-limited to give home nodes priority.
 */

import { z } from 'zod';
import type { BlobStore } from '../../protocol/blobs/blob.js';
import { fetchBlobsConcurrently } from '../../protocol/blobs/fetch-many.js';
import type { AccountLog } from '../../protocol/log/account-log.js';
import type { Clock } from '../../protocol/runtime/clock.js';
import { describeError, isDomainError } from '../../protocol/runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, parseStoredJson } from '../../protocol/runtime/store/store.js';
import type { CoordinatorAccountDirectory } from '../directory/directory.js';
import type { CoordinatorRestoreDetector } from '../directory/terms.js';
import type { CoordinatorPeerView } from '../members/peer.js';
import type { MemberNodeRegistry } from '../members/registry.js';
import { COORDINATOR_STORE_NAMESPACES } from '../namespaces.js';
import type { AccountDirectoryRecovery } from './directory-recovery.js';
import { RepositoryLostBlobTracker, type RepositoryLostBlobTrackerDeps } from './losses.js';
import { MemberFileFetcher, type MemberFileSources } from './member-files.js';

/** Access to the members' copies of the data that the repository lacks. */
export interface CoordinatorStorageRebuildSources extends MemberFileSources {
  /** Lists the accounts whose logs the peer has. */
  accounts(peer: string, signal: AbortSignal): AsyncIterable<string>;
  /** Fetches the account's log entries that the repository lacks, and returns their number. */
  pull(peer: string, account: string, signal: AbortSignal): Promise<number>;
}

export interface CoordinatorStorageRebuilderDeps extends Pick<RepositoryLostBlobTrackerDeps, 'onRenewed'> {
  store: Pick<KeyValueStore, 'get' | 'iterate' | 'commit'>;
  repository: {
    blobs: Pick<BlobStore, 'has' | 'remove' | 'damaged' | 'listDamaged' | 'comparison'>;
    accounts: Pick<AccountLog, 'needs'>;
  };
  terms: Pick<CoordinatorRestoreDetector, 'storeId' | 'renewStore' | 'notice'>;
  directory: Pick<CoordinatorAccountDirectory, 'homeOf'>;
  registry: Pick<MemberNodeRegistry, 'list' | 'get' | 'startedAtMs'>;
  reminders: Pick<AccountDirectoryRecovery, 'fromLog'>;
  sources: CoordinatorStorageRebuildSources;
  clock: Clock;
  log: Logger;
}

export interface CoordinatorStorageRebuilderOptions {
  /** How long to wait after startup for home nodes to reconnect. */
  startGraceMs: number;
  bytesPerSecond: number;
}

/** Rebuild progress for operators: what has been recovered since `since`, and how many files remain. */
export interface CoordinatorStorageRebuildStatus {
  since: number;
  logs: number;
  files: number;
  bytes: number;
  filesLeft: number;
  /** Number of remaining files that no connected member has. */
  filesNowhere: number;
  /** Set if a recent takeover caused the rebuild, in which case data was not necessarily lost. */
  isTakeover?: true;
}

const KEY = 'rebuild';
const POLL_INTERVAL_MS = 2000;
/** Delay before the repository's rebuild retries a failed fetch from the members. */
const RETRY_MS = 60_000;
const QUERY_BATCH_SIZE = 4096;
/** With more files to fetch than this, they are listed a second time instead of being kept in memory. */
const WANTED_FILES_MAX = 200_000;

const stored = z.object({
  storeId: z.string(),
  since: z.number(),
  /**
   * Members that have supplied their logs for the repository's rebuild. If this is empty and `isOver` is set, no
   * rebuild was ever needed.
   */
  asked: z.array(z.string()),
  isOver: z.boolean(),
});
type Stored = z.output<typeof stored>;

/** The result of the last search for missing files. */
interface Search {
  /**
   * Members that were disconnected during the search for missing files, and may have files that no other member had.
   */
  absent: string[];
  /**
   * Monotonic time at which to search the members for missing files again after a failure. Undefined if nothing failed.
   */
  againAtMs: number | undefined;
}

export class CoordinatorStorageRebuilder implements LifecycleService {
  readonly memberFiles: MemberFileFetcher;
  private readonly losses: RepositoryLostBlobTracker;
  private search: Search | undefined;
  private wasComparing = false;
  /** Member → when it is asked again after a failure. */
  private readonly failed = new Map<string, number>();
  private readonly background: BackgroundTasks;
  private state: Stored | undefined;
  private readonly recovered = { logs: 0, files: 0, bytes: 0 };
  private left = 0;
  private nowhere = 0;

  constructor(
    private readonly deps: CoordinatorStorageRebuilderDeps,
    private readonly options: CoordinatorStorageRebuilderOptions,
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
    this.memberFiles = new MemberFileFetcher({ ...deps, members: () => this.members() }, options);
    this.losses = new RepositoryLostBlobTracker(deps);
  }

  /** Detects losses and starts the rebuild. Must run before members register, since they are told the store id. */
  async start(): Promise<void> {
    const { store, terms, clock } = this.deps;
    const before = stored.optional().parse(parseStoredJson(await store.get(COORDINATOR_STORE_NAMESPACES.meta, KEY)));
    // Without saved state, the data folder is new or from an older version, so assume that nothing was lost.
    await this.save(before ?? { storeId: terms.storeId, since: clock.now(), asked: [], isOver: true });
    await this.losses.start();
    await this.noticeNewStore();
    const loop = { clock, retryMs: () => RETRY_MS, failureMessage: 'repository rebuild step failed; will retry' };
    this.background.repeat('rebuild the repository', {
      ...loop,
      pass: (signal) => this.step(signal).then(() => POLL_INTERVAL_MS),
    });
    this.background.repeat('look for lost files', {
      ...loop,
      pass: () => this.losses.look().then(() => POLL_INTERVAL_MS),
    });
  }

  stop(): Promise<void> {
    return this.background.stop();
  }

  /** Whether the member may have logs that the repository lost and has not got back. */
  awaitsLogsOf(peer: string): boolean {
    const { state } = this;
    if (state?.storeId !== this.deps.terms.storeId) return true;
    return (!state.isOver || state.asked.length > 0) && !state.asked.includes(peer);
  }

  /** Whether a reachable member may have logs that the repository lost. */
  get isRecoveringLogs(): boolean {
    return this.members().some((peer) => this.awaitsLogsOf(peer));
  }

  /** Whether a rebuild is actively running, rather than only waiting for absent members. */
  get isBusy(): boolean {
    return this.state?.isOver === false && (this.search === undefined || this.search.againAtMs !== undefined);
  }

  /** Returns the rebuild's progress, or null if there is nothing to recover. */
  status(): CoordinatorStorageRebuildStatus | null {
    if (this.state === undefined || this.state.isOver) return null;
    const cause = this.deps.terms.notice()?.isTakeover ? ({ isTakeover: true } as const) : {};
    return { since: this.state.since, ...cause, ...this.recovered, filesLeft: this.left, filesNowhere: this.nowhere };
  }

  /** Fetches a single damaged file from the members. */
  async bring(blob: string, signal: AbortSignal): Promise<void> {
    const { holders } = await this.memberFiles.holdersOf([blob], signal);
    await this.deps.sources.fetch(blob, holders.get(blob) ?? [], signal);
  }

  /** Whether any connected member reports having the blob. */
  async isElsewhere(blob: string, signal: AbortSignal): Promise<boolean> {
    return (await this.memberFiles.holdersOf([blob], signal)).holders.has(blob);
  }

  private async step(signal: AbortSignal): Promise<void> {
    const { clock, registry, log } = this.deps;
    await this.noticeNewStore();
    if (this.state?.isOver && this.state.asked.length === 0) return;
    if (clock.monotonic() - registry.startedAtMs < this.options.startGraceMs) return;
    await this.askMembers(signal);
    const { state } = this;
    if (state === undefined || state.isOver) return;
    // The comparison of the files may find further losses, so the last search must begin after its end.
    const isComparing = this.deps.repository.blobs.comparison?.().isUnderWay === true;
    if (this.wasComparing && !isComparing) this.search = undefined;
    this.wasComparing = isComparing;
    if (this.search === undefined || this.isOutdated(this.search)) {
      this.search = undefined;
      this.search = await this.fetchFiles(signal);
    }
    const { absent, againAtMs } = this.search;
    const isAsked = state.asked.length > 0 && !this.isRecoveringLogs;
    if (!isAsked || isComparing || (this.left > 0 && (againAtMs !== undefined || absent.length > 0))) return;
    await this.save({ ...state, isOver: true });
    if (this.left > 0) log.error({ files: this.left }, 'some lost repository files were not found on any member');
    log.info(this.recovered, 'repository rebuild finished');
  }

  /**
   * Whether searching the members for missing files again could give a different result. A search scans all needed
   * files, so it is expensive.
   */
  private isOutdated({ absent, againAtMs }: Search): boolean {
    if (againAtMs !== undefined && this.deps.clock.monotonic() >= againAtMs) return true;
    const stillAbsent = new Set(this.absent());
    return this.left > 0 && absent.some((peer) => !stillAbsent.has(peer));
  }

  /** Starts a rebuild if the store id has changed, because of a new term or lost files. */
  private async noticeNewStore(): Promise<void> {
    const { terms, clock } = this.deps;
    const { storeId } = terms;
    if (this.state === undefined || this.state.storeId === storeId) return;
    await this.save({ ...this.state, storeId, since: clock.now(), asked: [], isOver: false });
    this.search = undefined;
  }

  private async save(state: Stored): Promise<void> {
    // After a downgrade, 0.6.0 cannot start without `damaged`, although it ignores the value.
    const value = JSON.stringify({ ...state, damaged: 0 });
    await this.deps.store.commit([{ ns: COORDINATOR_STORE_NAMESPACES.meta, key: KEY, value }]);
    this.state = state;
  }

  /** Fetches logs from each member that has not supplied them yet. A failing member does not block the others. */
  private async askMembers(signal: AbortSignal): Promise<void> {
    const { clock, log } = this.deps;
    const asked = new Set(this.state?.asked);
    for (const peer of this.members()) {
      if (asked.has(peer) || clock.monotonic() < (this.failed.get(peer) ?? 0)) continue;
      try {
        await this.fetchLogs(peer, signal);
      } catch (error) {
        signal.throwIfAborted();
        log.warn({ peer, reason: describeError(error) }, 'failed to fetch account logs from a member');
        // Do not retry members that reject the call.
        if (!isDomainError(error, 'exchange/not-allowed')) {
          this.failed.set(peer, clock.monotonic() + RETRY_MS);
          continue;
        }
      }
      this.failed.delete(peer);
      if (this.state !== undefined) await this.save({ ...this.state, asked: [...this.state.asked, peer] });
      this.search = undefined;
    }
  }

  /** Fetches as many logs as possible from a member, and then rejects if any failure was transient. */
  private async fetchLogs(peer: string, signal: AbortSignal): Promise<void> {
    const { sources, registry, log } = this.deps;
    let failure: unknown;
    for await (const account of sources.accounts(peer, signal)) {
      if (this.hasHome(account)) continue;
      // A late member's logs may reference more files. Reopen the rebuild first, so that the search survives a crash.
      if (this.state?.isOver) await this.save({ ...this.state, isOver: false });
      try {
        await this.fetchLog(peer, account, signal);
      } catch (error) {
        signal.throwIfAborted();
        if (registry.get(peer)?.presence !== 'alive') throw error;
        if (isTransient(error)) failure ??= error;
        log.warn({ peer, account, reason: describeError(error) }, 'failed to recover a complete account log');
      }
    }
    if (failure !== undefined) throw failure;
  }

  private async fetchLog(peer: string, account: string, signal: AbortSignal): Promise<void> {
    const { sources, reminders } = this.deps;
    try {
      if ((await sources.pull(peer, account, signal)) > 0) {
        this.recovered.logs += 1;
        this.search = undefined;
      }
    } catch (error) {
      // If one segment is permanently rejected, still restore the account from the others.
      if (!isTransient(error)) await reminders.fromLog(account);
      throw error;
    }
    await reminders.fromLog(account);
  }

  private async fetchFiles(signal: AbortSignal): Promise<Search> {
    const absent = this.absent();
    let isAnswered = true;
    let expected = 0;
    const batches: string[][] = [];
    for await (const some of this.listWanted(signal)) {
      expected += some.length;
      if (expected <= WANTED_FILES_MAX) batches.push(some);
    }
    this.left = expected;
    this.nowhere = 0;
    let listed = 0;
    for await (const some of expected <= WANTED_FILES_MAX ? batches : this.listWanted(signal)) {
      listed += some.length;
      this.left += Math.max(0, listed - expected);
      expected = Math.max(expected, listed);
      const available = this.members();
      const { holders, answers } = await this.memberFiles.holdersOf(some, signal);
      isAnswered &&= answers === available.length;
      const files = some.map((blob) => ({ blob }));
      await fetchBlobsConcurrently(files, signal, async ({ blob }, stop) => {
        const peers = holders.get(blob);
        if (peers === undefined) this.nowhere += 1;
        // The home node may have pushed the file meanwhile.
        else if (this.deps.repository.blobs.has(blob)) this.left -= 1;
        else await this.memberFiles.fetch(blob, peers, stop, (bytes) => this.countRecovered(bytes));
      });
    }
    // Files that arrived since they were counted were not listed again.
    this.left -= expected - listed;
    const hasFailed = !isAnswered || this.left > this.nowhere;
    return {
      absent: [...new Set([...absent, ...this.absent()])],
      againAtMs: hasFailed ? this.deps.clock.monotonic() + RETRY_MS : undefined,
    };
  }

  /** Lists the files to fetch: damaged ones, and missing ones that no live home node will push. */
  private async *listWanted(signal: AbortSignal): AsyncIterable<string[]> {
    const { blobs, accounts } = this.deps.repository;
    const damaged = new Set(blobs.damaged().map(({ id }) => id));
    const batch: string[] = [];
    for await (const { id } of blobs.listDamaged?.(undefined, signal) ?? blobs.damaged()) {
      signal.throwIfAborted();
      if (await this.forgetIfPurged(id)) continue;
      if (batch.push(id) === QUERY_BATCH_SIZE) yield batch.splice(0);
    }
    for await (const { blob, neededBy } of accounts.needs.all()) {
      signal.throwIfAborted();
      if (damaged.has(blob) || [...neededBy].some((account) => this.hasHome(account)) || blobs.has(blob)) continue;
      if (batch.push(blob) === QUERY_BATCH_SIZE) yield batch.splice(0);
    }
    if (batch.length > 0) yield batch;
  }

  private countRecovered(bytes: number): void {
    this.left -= 1;
    this.recovered.files += 1;
    this.recovered.bytes += bytes;
  }

  /** Forgets a lost file that was purged, instead of fetching it again for the rest of its grace period. */
  private async forgetIfPurged(blob: string): Promise<boolean> {
    const { blobs, accounts } = this.deps.repository;
    const isPurged = async () => {
      const { neededBy, endedAt } = await accounts.needs.of(blob);
      return neededBy.size === 0 && endedAt !== undefined && !blobs.has(blob);
    };
    return (await isPurged()) && blobs.remove(blob, isPurged);
  }

  private hasHome(account: string): boolean {
    const home = this.deps.directory.homeOf(account);
    return home !== undefined && this.deps.registry.get(home)?.presence === 'alive';
  }

  private members(): string[] {
    return this.deps.registry
      .list()
      .filter(isAvailable)
      .map(({ record }) => record.peerId);
  }

  private absent(): string[] {
    return this.deps.registry
      .list()
      .filter((peer) => !isAvailable(peer) && peer.record.state !== 'revoked' && peer.record.state !== 'drained')
      .map(({ record }) => record.peerId);
  }
}

function isAvailable({ presence, record }: CoordinatorPeerView): boolean {
  return presence === 'alive' && (record.state === 'serving' || record.state === 'draining');
}

/** Whether an error is transient, such as a connection failure, rather than a fault in the log. */
function isTransient(error: unknown): boolean {
  if (!isDomainError(error) || error.code.startsWith('host/')) return true;
  return ['unavailable', 'timeout', 'too-many', 'internal'].includes(error.kind);
}
