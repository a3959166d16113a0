/**
 * Schedules outgoing blob pushes. Each holder has a queue and one push at a time, which can carry many small blobs. The
 * repository always has a slot; nodes share a few slots in rotation. A failed holder is retried with backoff. The
 * replicator uses two instances, so that new data never queues behind a slow repair.
 */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import { SMALL_BLOB_BYTES_MAX } from '../../../protocol/blobs/blob-index.js';
import { PushAllowance } from '../../../protocol/log/push-allowance.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { BackgroundTasks } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { getJitteredBackoffMs } from '../../../protocol/runtime/waiting/backoff.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { BLOB_OFFER_ITEMS_MAX } from '../../../protocol/wire/limits.js';
import type { BlobTransferChannel, ReplicaHolder, TransferRateLimiter } from './holders.js';
import type { ReplicationLedger } from './ledger.js';
import { type BlobPushBatchSizeLimits, BlobPushQueue } from './push-queue.js';

/**
 * Maximum number of blobs per push: as many as one protocol message can list, because each push costs the same round
 * trips regardless of its size.
 */
export const BLOBS_PER_PUSH = BLOB_OFFER_ITEMS_MAX;
export const BLOB_BYTES_PER_PUSH = 64 * 2 ** 20;
const PUSH: BlobPushBatchSizeLimits = { blobsMax: BLOBS_PER_PUSH, bytesMax: BLOB_BYTES_PER_PUSH };
/**
 * Maximum number of nodes pushed to concurrently. Each may need a dial, and enough bandwidth under a limit not to
 * appear stalled.
 */
const CONCURRENT_NODES_MAX = 7;
/** Number of consecutive failures after which placement skips a holder during its backoff. */
const FAILURES_BEFORE_SKIP = 3;
/**
 * The error code for a blob that the holder is already receiving from another peer. It is not treated as a rejection.
 */
const BUSY = 'blobs/busy';
const BUSY_MS = 2000;
/** Minimum size of a push that is used to measure the transfer rate. Smaller ones mostly measure latency. */
const MEASURED_BYTES_MIN = 2 ** 20;
/** Number of queued blobs that justify a push of their own, even if none is urgent. */
const BATCHED_BLOBS_MAX = 32;

export interface BlobPushSchedulerDeps {
  lane: Pick<BlobTransferChannel, 'send'>;
  ledger: Pick<ReplicationLedger, 'confirmBlobs'>;
  clock: Clock;
  random: Random;
  logger: Logger;
  background: BackgroundTasks;
  pacer: () => TransferRateLimiter | undefined;
  /**
   * Filters out the blobs that need no push any more, because another holder confirmed them or they were quarantined.
   */
  stillWanted: (blobs: readonly BlobId[]) => Promise<BlobId[]>;
  onRefused: (peer: string, blob: BlobId, reason: string) => void;
  /** Called with blobs that are no longer queued or in transfer, whether or not their push succeeded. */
  onEnded: (blobs: readonly BlobId[]) => void;
}

export class BlobPushScheduler {
  /** The bytes that holders have confirmed and the number of failed pushes, since startup. */
  readonly sent = { bytes: 0, failures: 0 };
  private readonly queues = new Map<string, BlobPushQueue>();
  /** The blobs that are queued or in transfer, each with its size and target holders. */
  private readonly placed = new Map<BlobId, { size: number; peers: Set<string> }>();
  private readonly running = new Map<string, AbortController>();
  private readonly allowances = new Map<string, PushAllowance>();
  private repository: string | undefined;
  /** The backoff state of each holder whose last push failed or found it busy. */
  private readonly backoffs = new Map<string, { failures: number; until: number }>();
  /** The totals from which the transfer rate is computed. Time in which pushes overlap counts once. */
  private readonly measured = { bytes: 0, ms: 0, untilMs: 0 };

  constructor(
    private readonly deps: BlobPushSchedulerDeps,
    private readonly options: { pushDeadlineMs: number },
  ) {}

  /** Number of blobs that are queued or in transfer. */
  get size(): number {
    return this.placed.size;
  }

  peersOf(blob: BlobId): string[] {
    return [...(this.placed.get(blob)?.peers ?? [])];
  }

  queuedFor(peer: string): number {
    return this.queues.get(peer)?.size ?? 0;
  }

  isFailing(peer: string): boolean {
    const backoff = this.backoffs.get(peer);
    return (
      backoff !== undefined && backoff.failures >= FAILURES_BEFORE_SKIP && backoff.until > this.deps.clock.monotonic()
    );
  }

  forgetFailures(): void {
    this.backoffs.clear();
  }

  /** Returns the combined transfer rate to all holders, or undefined until enough data has been sent. */
  bytesPerSecond(): number | undefined {
    const { bytes, ms } = this.measured;
    return ms > 0 ? Math.round((bytes * 1000) / ms) : undefined;
  }

  /** Queues a blob. With `canWait`, a small one may be held back briefly, to share a push with later ones. */
  add(
    { peer, kind }: Pick<ReplicaHolder, 'peer' | 'kind'>,
    blob: BlobId,
    size: number,
    isRarest: boolean,
    canWait = false,
  ): void {
    if (kind === 'repository') this.repository = peer;
    const queue = this.queues.get(peer) ?? new BlobPushQueue();
    queue.add(blob, isRarest);
    queue.isUrgent ||= !canWait || size > SMALL_BLOB_BYTES_MAX || queue.size >= BATCHED_BLOBS_MAX;
    this.queues.set(peer, queue);
    const placed = this.placed.get(blob) ?? { size, peers: new Set() };
    placed.peers.add(peer);
    this.placed.set(blob, placed);
  }

  /** Empties the queues. Pushes in progress continue. */
  clear(): void {
    for (const peer of [...this.queues.keys()]) this.unqueue(peer);
  }

  /** Aborts the pushes in progress. Holders retain the chunks they have received, so little is sent twice. */
  interrupt(): void {
    for (const controller of this.running.values()) controller.abort();
  }

  /** Removes a blob from all queues, and aborts the pushes that contain it. */
  withdraw(blob: BlobId): void {
    for (const peer of this.peersOf(blob)) {
      if (this.queues.get(peer)?.delete(blob)) this.unplace(blob, peer);
      else this.running.get(peer)?.abort();
    }
  }

  /** Starts a push to each holder that is ready. Returns the delay in ms until the next holder is. */
  step(): number {
    const now = this.deps.clock.monotonic();
    let next = Number.POSITIVE_INFINITY;
    for (const [peer, queue] of this.queues) {
      if (this.running.has(peer) || !this.hasSlotFor(peer)) continue;
      const allowance = this.allowances.get(peer) ?? new PushAllowance();
      const until = Math.max(this.backoffs.get(peer)?.until ?? 0, queue.isUrgent ? 0 : now + allowance.delayMs(now));
      if (until > now) {
        next = Math.min(next, until - now);
        continue;
      }
      const { blobs } = queue.take(PUSH, (blob) => this.placed.get(blob)?.size);
      // Move the holder's remaining queue to the end, so that holders are served in rotation.
      this.queues.delete(peer);
      if (queue.size > 0) this.queues.set(peer, queue);
      if (blobs.length === 0) continue;
      allowance.spend(now);
      this.allowances.set(peer, allowance);
      const controller = new AbortController();
      this.running.set(peer, controller);
      this.deps.background.run('push blobs', (signal) => this.push(peer, blobs, [signal, controller.signal]));
    }
    return next;
  }

  private hasSlotFor(peer: string): boolean {
    const { repository, running } = this;
    const toNodes = running.size - Number(repository !== undefined && running.has(repository));
    return peer === repository || toNodes < CONCURRENT_NODES_MAX;
  }

  private async push(peer: string, blobs: BlobId[], signals: AbortSignal[]): Promise<void> {
    const { lane, ledger, clock, logger } = this.deps;
    const begun = clock.monotonic();
    const limit = startDeadline(clock, this.options.pushDeadlineMs, ...signals);
    try {
      const wanted = await this.deps.stillWanted(blobs);
      if (wanted.length === 0) return;
      const { storeId, confirmed, had = [], refused } = await lane.send(peer, wanted, limit.signal, this.deps.pacer());
      await ledger.confirmBlobs(peer, storeId, confirmed);
      this.measure(this.bytesOf(confirmed) - this.bytesOf(had), begun);
      this.backoffs.delete(peer);
      for (const { blob, code, reason } of refused) {
        if (code === BUSY) this.backoffs.set(peer, { failures: 0, until: clock.monotonic() + BUSY_MS });
        else this.deps.onRefused(peer, blob, reason);
      }
    } catch (error) {
      if (signals.some(({ aborted }) => aborted)) return;
      this.sent.failures += 1;
      const failures = (this.backoffs.get(peer)?.failures ?? 0) + 1;
      this.backoffs.set(peer, {
        failures,
        until: clock.monotonic() + getJitteredBackoffMs(failures, this.deps.random.float()),
      });
      if (failures >= FAILURES_BEFORE_SKIP) this.deps.onEnded(this.unqueue(peer));
      logger.warn({ peer, reason: describeError(error), failures }, 'failed to push blobs to a holder');
    } finally {
      limit.cancel();
      this.running.delete(peer);
      for (const blob of blobs) this.unplace(blob, peer);
      this.deps.onEnded(blobs);
    }
  }

  private measure(bytes: number, begunMs: number): void {
    this.sent.bytes += bytes;
    if (bytes < MEASURED_BYTES_MIN) return;
    const { measured } = this;
    const now = this.deps.clock.monotonic();
    measured.bytes += bytes;
    measured.ms += now - Math.max(begunMs, measured.untilMs);
    measured.untilMs = now;
  }

  private bytesOf(blobs: readonly BlobId[]): number {
    return blobs.reduce((sum, blob) => sum + (this.placed.get(blob)?.size ?? 0), 0);
  }

  private unplace(blob: BlobId, peer: string): void {
    const placed = this.placed.get(blob);
    placed?.peers.delete(peer);
    if (placed?.peers.size === 0) this.placed.delete(blob);
  }

  /** Empties a holder's queue and returns the blobs that were in it. */
  private unqueue(peer: string): BlobId[] {
    const blobs = [...(this.queues.get(peer) ?? [])];
    for (const blob of blobs) this.unplace(blob, peer);
    this.queues.delete(peer);
    return blobs;
  }
}
