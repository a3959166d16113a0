/**
 * Locates blobs that this node is responsible for but does not store, typically after an account takeover. It first
 * queries the holders, because the former home has already placed copies, and fetches only the blobs that are still
 * under-replicated. One query covers thousands of blobs, which is far cheaper than fetching them.
 */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { canBatchBlobFetch } from '../../../protocol/blobs/fetch-many.js';
import { type Clock, yieldToEventLoop } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { getJitteredBackoffMs } from '../../../protocol/runtime/waiting/backoff.js';
import { runWithTimeout } from '../../../protocol/runtime/waiting/deadline.js';
import { Semaphore } from '../../../protocol/runtime/waiting/semaphore.js';
import type { NextPass } from '../../../protocol/runtime/waiting/supervised-loop.js';
import {
  type BlobTransferChannel,
  isHolderReachable,
  listReachableHolders,
  listReachableSiblings,
  type ReplicaHolder,
  type ReplicaHolderList,
} from './holders.js';
import type { ReplicationLedger } from './ledger.js';
import { rankLikelyHolders } from './placement.js';
import type { ReplicationRateLimiter } from './rate-limiter.js';

const QUERY_BATCH_SIZE = 4096;
const QUERY_TIMEOUT_MS = 20_000;
/**
 * Maximum number of holders queried concurrently. If there are no more holders than this, each is queried about every
 * blob.
 */
const HOLDERS_QUERIED_MAX = 32;
/** Number of likely holders queried per blob in a large network, in addition to the repository. */
const LIKELY_MAX = 16;
/** Number of placement hashes (one per holder and blob) to compute before yielding to the event loop. */
const HASHES_PER_TURN = 5000;
const CONCURRENT_FETCHES_MAX = 4;
/** The fraction of a fetch slot that a small blob uses, since small blobs share streams. */
const SMALL_SHARE = 1 / 32;
const WAITING_MAX = 20_000;

export interface MissingBlobHolderFinderDeps {
  blobs: { has(blob: BlobId): boolean };
  ledger: Pick<ReplicationLedger, 'confirmBlobs'>;
  lane: Pick<BlobTransferChannel, 'have' | 'fetch'>;
  holders: ReplicaHolderList;
  clock: Clock;
  random: Random;
  logger: Logger;
  background: BackgroundTasks;
  allowance: Pick<ReplicationRateLimiter, 'fetchInMs' | 'chargeFetch'>;
  /** Whether this node is still responsible for the blob and it is still under-replicated. */
  isWanted: (blob: BlobId) => boolean | Promise<boolean>;
  /** Called with blobs whose query or fetch has finished, so that the replicator checks them again. */
  onFound: (blobs: readonly BlobId[]) => void;
  /** Called with a blob that could not be fetched. */
  onMissed?: ((blob: BlobId) => void) | undefined;
}

export class MissingBlobHolderFinder {
  private readonly toQuery = new Set<BlobId>();
  private isQuerying = false;
  /** The missing blobs about which holders have been queried since the list of holders last changed. */
  private readonly queried = new Set<BlobId>();
  private readonly toFetch = new Map<BlobId, number | undefined>();
  /** The blobs, with their sizes, that wait for the repair bandwidth limit. They use no fetch slot while waiting. */
  private readonly toRepair = new Map<BlobId, number>();
  private readonly fetching = new Set<BlobId>();
  private slotsUsed = 0;
  /** The blobs whose fetch failed, with their backoff state. */
  private readonly backoffs = new Map<BlobId, { failures: number; until: number; repairBytes: number | undefined }>();
  private nextRetryAt = Number.POSITIVE_INFINITY;

  constructor(
    private readonly deps: MissingBlobHolderFinderDeps,
    private readonly options: { fetchDeadlineMs: number },
  ) {}

  /** Whether a query for the blob's holders is pending. */
  isAsking(blob: BlobId): boolean {
    return this.toQuery.has(blob);
  }

  get waiting(): number {
    return this.toQuery.size + this.toFetch.size + this.toRepair.size;
  }

  /** Whether so many blobs are queued that callers should add no more. */
  get isFull(): boolean {
    return this.waiting >= WAITING_MAX;
  }

  ask(blobs: Iterable<BlobId>): void {
    for (const blob of blobs) this.toQuery.add(blob);
  }

  /**
   * Queues a missing blob: first for a holder query, then for fetching. `repairBytes` is its size if the repair limit
   * applies.
   */
  find(blob: BlobId, repairBytes?: number, size?: number): void {
    const backoff = this.backoffs.get(blob);
    if (backoff !== undefined) backoff.repairBytes = repairBytes;
    if (this.fetching.has(blob) || backoff !== undefined) return;
    if (this.queried.has(blob)) this.queue(blob, repairBytes, size);
    else this.toQuery.add(blob);
  }

  /** Clears the query results and fetch queues after the holders have changed. */
  forgetAsked(): void {
    this.queried.clear();
    this.toFetch.clear();
    this.toRepair.clear();
    this.backoffs.clear();
    this.nextRetryAt = Number.POSITIVE_INFINITY;
  }

  /**
   * Starts the holder queries and blob fetches that are due. Returns the delay in ms until the next one, or undefined
   * if none is scheduled.
   */
  step(): number | undefined {
    this.startQueries();
    this.requeueAfterBackoff();
    for (const [blob, size] of this.toFetch) {
      if (this.slotsUsed >= CONCURRENT_FETCHES_MAX) break;
      this.toFetch.delete(blob);
      if (this.deps.blobs.has(blob)) this.deps.onFound([blob]);
      else this.startFetch(blob, size);
    }
    const waitMs = Math.min(this.startRepairFetches(), this.nextRetryAt - this.deps.clock.monotonic());
    return Number.isFinite(waitMs) ? Math.max(0, waitMs) : undefined;
  }

  startQueries(): void {
    if (this.toQuery.size === 0 || this.isQuerying) return;
    this.isQuerying = true;
    const { background, clock } = this.deps;
    background.repeat('ask holders for blobs', { clock, pass: (signal) => this.queryBatch(signal) });
  }

  private queue(blob: BlobId, repairBytes: number | undefined, size?: number): void {
    if (repairBytes === undefined) {
      this.toRepair.delete(blob);
      this.toFetch.set(blob, size);
    } else {
      this.toFetch.delete(blob);
      this.toRepair.set(blob, repairBytes);
    }
  }

  /** Starts the repair fetches that the bandwidth limit allows, and returns the delay in ms until the next one. */
  private startRepairFetches(): number {
    for (const [blob, bytes] of this.toRepair) {
      if (this.slotsUsed >= CONCURRENT_FETCHES_MAX) break;
      const waitMs = this.deps.allowance.fetchInMs();
      if (waitMs > 0) return waitMs;
      this.toRepair.delete(blob);
      if (this.deps.blobs.has(blob)) this.deps.onFound([blob]);
      else this.startFetch(blob, bytes, bytes);
    }
    return Number.POSITIVE_INFINITY;
  }

  private async queryBatch(signal: AbortSignal): Promise<NextPass> {
    const blobs = firstOf(this.toQuery, QUERY_BATCH_SIZE);
    const semaphore = new Semaphore(HOLDERS_QUERIED_MAX);
    const questions = await this.queryPlan(blobs, signal);
    await Promise.all([...questions].map(([peer, batch]) => semaphore.run(() => this.queryOne(peer, batch, signal))));
    for (const blob of blobs) {
      if (!this.deps.blobs.has(blob)) this.queried.add(blob);
      this.toQuery.delete(blob);
    }
    this.deps.onFound(blobs);
    this.isQuerying = this.toQuery.size > 0;
    return this.isQuerying ? 'again' : 'done';
  }

  /** Chooses which blobs to query each holder about. */
  private async queryPlan(blobs: readonly BlobId[], signal: AbortSignal): Promise<Map<string, readonly BlobId[]>> {
    const holders = listReachableHolders(this.deps.holders);
    if (holders.length <= HOLDERS_QUERIED_MAX) return new Map(holders.map(({ peer }) => [peer, blobs]));
    const questions = new Map<string, BlobId[]>();
    const blobsPerTurn = Math.ceil(HASHES_PER_TURN / holders.length);
    for (const [index, blob] of blobs.entries()) {
      if (signal.aborted) break;
      for (const { peer } of chooseHoldersToQuery(blob, holders)) {
        const batch = questions.get(peer) ?? [];
        batch.push(blob);
        questions.set(peer, batch);
      }
      if ((index + 1) % blobsPerTurn === 0) await yieldToEventLoop();
    }
    return questions;
  }

  private async queryOne(peer: string, blobs: readonly BlobId[], signal: AbortSignal): Promise<void> {
    if (signal.aborted) return;
    const { clock, lane, ledger } = this.deps;
    try {
      const { storeId, held } = await runWithTimeout(clock, QUERY_TIMEOUT_MS, signal, (limit) =>
        lane.have(peer, blobs, limit),
      );
      await ledger.confirmBlobs(peer, storeId, held);
    } catch (error) {
      if (!signal.aborted) {
        this.deps.logger.info({ peer, reason: describeError(error) }, 'failed to query a holder for its blobs');
      }
    }
  }

  private startFetch(blob: BlobId, size: number | undefined, repairBytes?: number): void {
    // The ledger records an unknown size as 0.
    const share = canBatchBlobFetch(size || undefined) ? SMALL_SHARE : 1;
    this.slotsUsed += share;
    this.fetching.add(blob);
    const refund = repairBytes === undefined ? undefined : this.deps.allowance.chargeFetch(repairBytes);
    this.deps.background.run('fetch a blob', async (signal) => {
      const { clock, lane, holders, logger } = this.deps;
      const spared = listNonServingPeers(holders);
      try {
        if (await this.deps.isWanted(blob)) {
          await runWithTimeout(clock, this.options.fetchDeadlineMs, signal, (limit) =>
            lane.fetch(blob, limit, undefined, spared),
          );
        } else refund?.();
        this.queried.delete(blob);
        this.backoffs.delete(blob);
      } catch (error) {
        if (signal.aborted) return;
        refund?.();
        this.deps.onMissed?.(blob);
        const failures = (this.backoffs.get(blob)?.failures ?? 0) + 1;
        const until = this.deps.clock.monotonic() + getJitteredBackoffMs(failures, this.deps.random.float());
        this.backoffs.set(blob, { failures, until, repairBytes });
        this.nextRetryAt = Math.min(this.nextRetryAt, until);
        logger[spared.size > 0 ? 'debug' : 'warn'](
          { blob, reason: describeError(error), failures },
          'failed to fetch a blob',
        );
      } finally {
        this.fetching.delete(blob);
        this.slotsUsed -= share;
        this.deps.onFound([blob]);
      }
    });
  }

  private requeueAfterBackoff(): void {
    const now = this.deps.clock.monotonic();
    if (this.nextRetryAt > now) return;
    this.nextRetryAt = Number.POSITIVE_INFINITY;
    for (const [blob, { until, repairBytes }] of this.backoffs) {
      if (until > now) this.nextRetryAt = Math.min(this.nextRetryAt, until);
      else if (!this.fetching.has(blob)) this.queue(blob, repairBytes);
    }
  }
}

/**
 * Returns the reachable peers that are not serving, such as draining nodes. Background fetches avoid them, so as not to
 * bypass their bandwidth limits and hours.
 */
export function listNonServingPeers(holders: ReplicaHolderList): Set<string> {
  const leavers = holders.list().filter((holder) => !holder.serving && isHolderReachable(holder));
  return new Set(leavers.map(({ peer }) => peer));
}

/** Queries the holders and returns whether any has the blob. A holder that does not respond counts as not having it. */
export async function isBlobHeldByAnyPeer(
  { lane, holders, clock }: Pick<MissingBlobHolderFinderDeps, 'lane' | 'holders' | 'clock'>,
  blob: BlobId,
  signal: AbortSignal,
): Promise<boolean> {
  const asked = [...chooseHoldersToQuery(blob, listReachableHolders(holders)), ...listReachableSiblings(holders)];
  for (const { peer } of asked) {
    const response = await runWithTimeout(clock, QUERY_TIMEOUT_MS, signal, (limit) =>
      lane.have(peer, [blob], limit),
    ).catch(() => undefined);
    signal.throwIfAborted();
    if (response?.held.includes(blob)) return true;
  }
  return false;
}

function chooseHoldersToQuery(blob: BlobId, holders: readonly ReplicaHolder[]): readonly ReplicaHolder[] {
  if (holders.length <= HOLDERS_QUERIED_MAX) return holders;
  return [...holders.filter(({ kind }) => kind === 'repository'), ...rankLikelyHolders(blob, holders, LIKELY_MAX)];
}

function firstOf<T>(all: Iterable<T>, count: number): T[] {
  const first: T[] = [];
  for (const one of all) {
    if (first.length >= count) break;
    first.push(one);
  }
  return first;
}
