/**
 * Schedules outgoing blob pushes. Each holder has a queue for each class of copies (copy-order.ts), and each queue one
 * push at a time, which can carry many small blobs. link-arbiter.ts decides which pushes may use the link. The
 * repository always has a slot; nodes share a few slots in rotation. A failed holder is retried with backoff.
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
import { type CopyRank, compareCopies, getSizeClass, isFirstCopy, isRepairCopy } from './copy-order.js';
import type { BlobTransferChannel, ReplicaHolder, TransferRateLimiter } from './holders.js';
import type { ReplicationLedger } from './ledger.js';
import { LinkArbiter, type LinkClaim, type LinkTransfer } from './link-arbiter.js';
import { BlobPushQueue } from './push-queue.js';

/**
 * Maximum number of blobs per push: as many as one protocol message can list, because each push costs the same round
 * trips regardless of its size.
 */
export const BLOBS_PER_PUSH = BLOB_OFFER_ITEMS_MAX;
export const BLOB_BYTES_PER_PUSH = 64 * 2 ** 20;
/**
 * Maximum number of nodes that get copies of one class concurrently. Each may need a dial, and enough bandwidth under a
 * limit not to appear stalled.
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
/** Maximum number of pushes to one holder, paused ones included. First copies may add as many again. */
const PUSHES_PER_HOLDER_MAX = 6;
/** A push that is paused for longer returns to its queue, because its holder cannot fetch a blob that it is receiving. */
const PAUSE_MS_MAX = 10_000;
/** How often the order is reviewed while a push is under way or waits for the link. */
const REVIEW_MS = 250;

export interface BlobPushSchedulerDeps {
  lane: Pick<BlobTransferChannel, 'send'>;
  ledger: Pick<ReplicationLedger, 'confirmBlobs'>;
  clock: Clock;
  random: Random;
  logger: Logger;
  background: BackgroundTasks;
  pacer: (isRepair: boolean) => TransferRateLimiter | undefined;
  /** Whether the node is stopping or draining. */
  isDeparting: () => boolean;
  /**
   * Filters out the blobs that need no push any more, because another holder confirmed them or they were quarantined.
   */
  stillWanted: (blobs: readonly BlobId[], peer: string) => Promise<BlobId[]>;
  onRefused: (peer: string, blob: BlobId, reason: string, isRefill: boolean) => void;
  /** Called with the first copies that wait for a holder which has stopped responding. */
  onStalled: (blobs: readonly BlobId[]) => void;
  /** Called with blobs that are no longer queued or in transfer, whether or not their push succeeded. */
  onEnded: (blobs: readonly BlobId[]) => void;
}

interface ClassQueue extends LinkClaim {
  blobs: BlobPushQueue;
}

interface RunningPush {
  blobs: ReadonlySet<BlobId>;
  transfer: LinkTransfer;
  controller: AbortController;
  isStalled: boolean;
  isSuspended: boolean;
  /** Whether one of its blobs has changed its rank. A push has the rank of its most urgent blob. */
  isReranked: boolean;
}

export class BlobPushScheduler {
  /** The bytes that holders have confirmed, the repairs among them, and the number of failed pushes, since startup. */
  readonly sent = { bytes: 0, repairBytes: 0, failures: 0 };
  private readonly arbiter: LinkArbiter;
  private readonly queues = new Map<string, ClassQueue>();
  /** The blobs that are queued or in transfer, each with its size and its rank at each target holder. */
  private readonly placed = new Map<BlobId, { size: number; ranks: Map<string, CopyRank> }>();
  private readonly countsByRank = new Map<CopyRank, number>();
  private readonly countsByPeer = new Map<string, number>();
  private readonly running = new Set<RunningPush>();
  /** Until when each queue waits, whose holder was receiving one of its blobs from another peer. */
  private readonly busyUntil = new Map<string, number>();
  private readonly allowances = new Map<string, PushAllowance>();
  private repository: string | undefined;
  /** The backoff state of each holder whose last push failed. */
  private readonly backoffs = new Map<string, { failures: number; until: number }>();
  /** The totals from which the transfer rate is computed. Time in which pushes overlap counts once. */
  private readonly measured = { bytes: 0, ms: 0, untilMs: 0 };

  constructor(
    private readonly deps: BlobPushSchedulerDeps,
    private readonly options: { pushDeadlineMs: number },
  ) {
    this.arbiter = new LinkArbiter(this.deps);
  }

  /** Number of blobs that are queued or in transfer. */
  get size(): number {
    return this.placed.size;
  }

  get isLedByFirstCopy(): boolean {
    return this.arbiter.isLedByFirstCopy;
  }

  peersOf(blob: BlobId): string[] {
    return [...(this.placed.get(blob)?.ranks.keys() ?? [])];
  }

  rankAt(peer: string, blob: BlobId): CopyRank | undefined {
    return this.placed.get(blob)?.ranks.get(peer);
  }

  /** Counts the copies of these ranks that are queued or in transfer. */
  countRanked(ranks: readonly CopyRank[]): number {
    return ranks.reduce((sum, rank) => sum + (this.countsByRank.get(rank) ?? 0), 0);
  }

  /** Counts the copies for a holder that are queued or in transfer. */
  countFor(peer: string): number {
    return this.countsByPeer.get(peer) ?? 0;
  }

  /** Whether the holder's last push failed, or a current one makes no progress. */
  isStalled(peer: string): boolean {
    return this.backoffs.has(peer) || this.runningTo(peer).some(({ isStalled }) => isStalled);
  }

  isFailing(peer: string): boolean {
    const backoff = this.backoffs.get(peer);
    return (
      backoff !== undefined && backoff.failures >= FAILURES_BEFORE_SKIP && backoff.until > this.deps.clock.monotonic()
    );
  }

  forgetFailures(): void {
    this.backoffs.clear();
    this.busyUntil.clear();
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
    rank: CopyRank = 'further',
  ): void {
    if (kind === 'repository') this.repository = peer;
    this.setRank(peer, blob, size, rank);
    const queue = this.openQueue({ peer, rank, sizeClass: getSizeClass(size) });
    queue.add(blob, isRarest);
    queue.isUrgent ||= !canWait || size > SMALL_BLOB_BYTES_MAX || queue.size >= BATCHED_BLOBS_MAX;
  }

  /** Changes the rank of a copy that is queued or in transfer. */
  rerank(peer: string, blob: BlobId, rank: CopyRank): void {
    const placed = this.placed.get(blob);
    if (placed === undefined || placed.ranks.get(peer) === rank) return;
    const push = this.findPush(peer, blob);
    if (push === undefined) {
      this.dequeue(peer, blob);
      this.add({ peer, kind: 'node' }, blob, placed.size, false, false, rank);
    } else {
      this.setRank(peer, blob, placed.size, rank);
      push.isReranked = true;
    }
  }

  /** Empties the queues. Pushes in progress continue. */
  clear(): void {
    this.unqueue(() => true);
  }

  /** Aborts the pushes in progress. Holders retain the chunks they have received, so little is sent twice. */
  interrupt(): void {
    for (const { controller } of this.running) controller.abort();
  }

  /** Removes a blob from all queues, and aborts the pushes that contain it. */
  withdraw(blob: BlobId): void {
    for (const peer of this.peersOf(blob)) {
      const push = this.findPush(peer, blob);
      if (push === undefined) this.dequeue(peer, blob);
      else push.controller.abort();
    }
  }

  /** Makes the copies of files wait while this push of log entries is slow. `bytes` is undefined if it is not known. */
  async yieldToLog<T>(peer: string, push: Promise<T>, bytes: number | undefined): Promise<T> {
    // A small push is slow because of its holder, which pausing the files does not change.
    if (bytes !== undefined && bytes <= SMALL_BLOB_BYTES_MAX) return push;
    const transfer = this.arbiter.begin({ peer, rank: 'log', sizeClass: 0 }, 0);
    this.arbiter.noteSent(transfer, bytes ?? 0);
    try {
      return await push;
    } finally {
      this.arbiter.end(transfer);
    }
  }

  /** Resumes the pushes that are due, and starts new ones unless paused. Returns the delay in ms until the next step. */
  step(isPaused = false): number {
    const now = this.deps.clock.monotonic();
    for (const push of this.running) this.reviewPush(push, now);
    let next = Number.POSITIVE_INFINITY;
    const ready: ClassQueue[] = [];
    for (const queue of isPaused ? [] : this.queues.values()) {
      if (!this.hasSlotFor(queue)) continue;
      const delayMs = this.delayOf(queue, now);
      if (delayMs === 0) ready.push(queue);
      next = Math.min(next, delayMs || REVIEW_MS);
    }
    this.arbiter.review(ready);
    ready.sort((a, b) => compareCopies(a, b, this.deps.isDeparting()));
    for (const queue of ready) if (this.hasSlotFor(queue)) this.startPush(queue, now);
    this.arbiter.resume();
    return this.running.size > 0 ? Math.min(next, REVIEW_MS) : next;
  }

  private reviewPush(push: RunningPush, now: number): void {
    const { transfer, blobs } = push;
    const { peer } = transfer;
    if (push.isReranked) {
      const classes = Array.from(blobs, (blob) => ({ rank: this.rankAt(peer, blob) ?? transfer.rank, sizeClass: 0 }));
      transfer.rank = classes.reduce((a, b) => (compareCopies(a, b, this.deps.isDeparting()) <= 0 ? a : b)).rank;
      push.isReranked = false;
    }
    if (now - (transfer.waitingSince ?? now) >= PAUSE_MS_MAX && !push.controller.signal.aborted) {
      push.isSuspended = true;
      push.controller.abort();
    }
    const wasStalled = push.isStalled;
    push.isStalled = this.arbiter.isStalled(transfer);
    if (wasStalled || !push.isStalled) return;
    this.deps.onStalled([...this.placed.keys()].filter((blob) => isFirstCopy(this.rankAt(peer, blob) ?? 'further')));
  }

  private delayOf(queue: ClassQueue, now: number): number {
    const until = Math.max(this.backoffs.get(queue.peer)?.until ?? 0, this.busyUntil.get(toQueueKey(queue)) ?? 0);
    return Math.max(until - now, queue.blobs.isUrgent ? 0 : (this.allowances.get(queue.peer)?.delayMs(now) ?? 0));
  }

  private hasSlotFor({ peer, rank, sizeClass }: LinkClaim): boolean {
    const nodes = new Set<string>();
    let toPeer = 0;
    for (const { transfer } of this.running) {
      if (transfer.peer === peer) toPeer += 1;
      if (transfer.rank !== rank || transfer.sizeClass !== sizeClass) continue;
      if (transfer.peer === peer) return false;
      if (transfer.peer !== this.repository) nodes.add(transfer.peer);
    }
    if (toPeer >= PUSHES_PER_HOLDER_MAX * (isFirstCopy(rank) ? 2 : 1)) return false;
    return peer === this.repository || nodes.size < CONCURRENT_NODES_MAX;
  }

  private startPush(queue: ClassQueue, now: number): void {
    const sizeOf = (blob: BlobId) => this.placed.get(blob)?.size;
    const allowedBytes = this.arbiter.allowBytes(queue);
    const [oldest = ''] = queue.blobs;
    if (allowedBytes <= (sizeOf(oldest) ?? 0)) return;
    const limits = { blobsMax: BLOBS_PER_PUSH, bytesMax: Math.min(allowedBytes, BLOB_BYTES_PER_PUSH) };
    const { blobs, bytes } = queue.blobs.take(limits, sizeOf);
    // Move the remaining queue to the end, so that holders are served in rotation.
    const key = toQueueKey(queue);
    this.queues.delete(key);
    if (queue.blobs.size > 0) this.queues.set(key, queue);
    this.busyUntil.delete(key);
    const allowance = this.allowances.get(queue.peer) ?? new PushAllowance();
    allowance.spend(now);
    this.allowances.set(queue.peer, allowance);
    const push: RunningPush = {
      blobs: new Set(blobs),
      transfer: this.arbiter.begin(queue, bytes),
      controller: new AbortController(),
      isStalled: false,
      isSuspended: false,
      isReranked: false,
    };
    this.running.add(push);
    this.deps.background.run('push blobs', (signal) => this.send(push, blobs, [signal, push.controller.signal]));
  }

  private async send(push: RunningPush, blobs: BlobId[], signals: AbortSignal[]): Promise<void> {
    const { lane, ledger, clock, logger } = this.deps;
    const { transfer } = push;
    const { peer } = transfer;
    const begun = clock.monotonic();
    const limit = startDeadline(clock, this.options.pushDeadlineMs, ...signals);
    // The limit is looked up for each packet, because the push may change its rank.
    const pace = this.arbiter.pace(
      transfer,
      (...packet) => this.deps.pacer(isRepairCopy(transfer.rank))?.(...packet),
      limit.signal,
    );
    try {
      const wanted = await this.deps.stillWanted(blobs, peer);
      if (wanted.length === 0) return;
      const isRefill = transfer.rank === 'refill';
      const { storeId, confirmed, had = [], refused } = await lane.send(peer, wanted, limit.signal, pace, isRefill);
      await ledger.confirmBlobs(peer, storeId, confirmed);
      const bytes = this.bytesOf(confirmed) - this.bytesOf(had);
      this.sent.bytes += bytes;
      if (isRepairCopy(transfer.rank)) this.sent.repairBytes += bytes;
      else this.measure(bytes, begun);
      this.backoffs.delete(peer);
      for (const { blob, code, reason } of refused) {
        if (code === BUSY) this.busyUntil.set(toQueueKey(transfer), clock.monotonic() + BUSY_MS);
        else this.deps.onRefused(peer, blob, reason, isRefill);
      }
    } catch (error) {
      if (signals.some(({ aborted }) => aborted)) return;
      this.sent.failures += 1;
      const failures = (this.backoffs.get(peer)?.failures ?? 0) + 1;
      this.backoffs.set(peer, {
        failures,
        until: clock.monotonic() + getJitteredBackoffMs(failures, this.deps.random.float()),
      });
      if (failures >= FAILURES_BEFORE_SKIP) this.deps.onEnded(this.unqueue((queue) => queue.peer === peer));
      logger.warn({ peer, reason: describeError(error), failures }, 'failed to push blobs to a holder');
    } finally {
      limit.cancel();
      this.running.delete(push);
      this.arbiter.end(transfer);
      for (const blob of blobs) {
        const rank = this.rankAt(peer, blob) ?? transfer.rank;
        if (push.isSuspended) this.openQueue({ peer, rank, sizeClass: transfer.sizeClass }).putBack(blob);
        else this.unplace(blob, peer);
      }
      this.deps.onEnded(blobs);
    }
  }

  private measure(bytes: number, begunMs: number): void {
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

  private runningTo(peer: string): RunningPush[] {
    return [...this.running].filter(({ transfer }) => transfer.peer === peer);
  }

  private findPush(peer: string, blob: BlobId): RunningPush | undefined {
    return this.runningTo(peer).find(({ blobs }) => blobs.has(blob));
  }

  private openQueue(claim: LinkClaim): BlobPushQueue {
    const key = toQueueKey(claim);
    const queue = this.queues.get(key) ?? { ...claim, blobs: new BlobPushQueue() };
    this.queues.set(key, queue);
    return queue.blobs;
  }

  private setRank(peer: string, blob: BlobId, size: number, rank: CopyRank): void {
    this.unplace(blob, peer);
    const placed = this.placed.get(blob) ?? { size, ranks: new Map() };
    placed.ranks.set(peer, rank);
    this.placed.set(blob, placed);
    this.addToCounts(peer, rank, 1);
  }

  private unplace(blob: BlobId, peer: string): void {
    const ranks = this.placed.get(blob)?.ranks;
    const rank = ranks?.get(peer);
    if (ranks === undefined || rank === undefined) return;
    ranks.delete(peer);
    if (ranks.size === 0) this.placed.delete(blob);
    this.addToCounts(peer, rank, -1);
  }

  private addToCounts(peer: string, rank: CopyRank, copies: number): void {
    this.countsByPeer.set(peer, this.countFor(peer) + copies);
    this.countsByRank.set(rank, this.countRanked([rank]) + copies);
  }

  private dequeue(peer: string, blob: BlobId): void {
    const rank = this.rankAt(peer, blob);
    if (rank === undefined) return;
    const key = toQueueKey({ peer, rank, sizeClass: getSizeClass(this.bytesOf([blob])) });
    const queue = this.queues.get(key)?.blobs;
    queue?.delete(blob);
    if (queue?.size === 0) this.queues.delete(key);
    this.unplace(blob, peer);
  }

  /** Empties the chosen queues, and returns the blobs that were in them. */
  private unqueue(isChosen: (queue: ClassQueue) => boolean): BlobId[] {
    return [...this.queues.values()].filter(isChosen).flatMap((queue) => {
      for (const blob of queue.blobs) this.unplace(blob, queue.peer);
      this.queues.delete(toQueueKey(queue));
      return [...queue.blobs];
    });
  }
}

function toQueueKey({ peer, rank, sizeClass }: LinkClaim): string {
  return `${rank}/${sizeClass}/${peer}`;
}
