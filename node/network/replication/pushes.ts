/**
 * Blobs on their way out: a queue for each holder, one push at a time to it, many small blobs to a push. The repository never
 * waits; nodes take turns, a few at a time. A holder that failed rests for a while.
 *
 * The replicator has two of these, so that new data never stands behind a slow repair.
 */
import type { BlobId } from '../../../protocol/blobs/blob.js';
import type { Clock } from '../../../protocol/runtime/clock.js';
import { describeError } from '../../../protocol/runtime/errors.js';
import type { Background } from '../../../protocol/runtime/lifecycle.js';
import type { Logger } from '../../../protocol/runtime/logging/logger.js';
import type { Random } from '../../../protocol/runtime/random.js';
import { backoffMs } from '../../../protocol/runtime/waiting/backoff.js';
import { startDeadline } from '../../../protocol/runtime/waiting/deadline.js';
import { BLOB_OFFER_ITEMS_MAX } from '../../../protocol/wire/limits.js';
import type { BlobLane, Holder, Pacer } from './holders.js';
import type { Ledger } from './ledger.js';
import { type PushLimits, PushQueue } from './push-queue.js';

/** One full offer: a push costs its round trips however few blobs it has. */
export const BLOBS_PER_PUSH = BLOB_OFFER_ITEMS_MAX;
export const BYTES_PER_PUSH = 64 * 2 ** 20;
const PUSH: PushLimits = { blobsMax: BLOBS_PER_PUSH, bytesMax: BYTES_PER_PUSH };
/** Each may be a dial, and under a cap each must get its bytes often enough not to count as stalled. */
const NODES_AT_ONCE = 7;
/** A holder that failed so often in a row is passed over while it rests. */
const FAILURES_PATIENCE = 3;
/** It is coming to the holder from somebody else: no refusal, soon to be seen as held. */
const BUSY = 'blobs/busy';
const BUSY_MS = 2000;
/** A smaller push measures the round trip, not the line. */
const MEASURED_BYTES_MIN = 2 ** 20;

export interface PushesDeps {
  lane: Pick<BlobLane, 'send'>;
  ledger: Pick<Ledger, 'confirmBlobs'>;
  clock: Clock;
  random: Random;
  logger: Logger;
  background: Background;
  pacer: () => Pacer | undefined;
  /** Those of them that are still to be sent: another holder may have confirmed one, or it was moved aside as damaged. */
  stillWanted: (blobs: readonly BlobId[]) => Promise<BlobId[]>;
  onRefused: (peer: string, blob: BlobId, reason: string) => void;
  /** These are on their way no more, whatever became of them. */
  onEnded: (blobs: readonly BlobId[]) => void;
}

export class Pushes {
  /** Since the start: the bytes that holders have confirmed, and the pushes that failed. */
  readonly sent = { bytes: 0, failures: 0 };
  private readonly queues = new Map<string, PushQueue>();
  /** With the holders that each is queued for or on its way to. */
  private readonly placed = new Map<BlobId, { size: number; peers: Set<string> }>();
  private readonly running = new Map<string, AbortController>();
  private repository: string | undefined;
  /** Holders that failed; no more than there are holders. */
  private readonly resting = new Map<string, { failures: number; until: number }>();
  /** Time in which pushes ran side by side counts once. */
  private readonly measured = { bytes: 0, ms: 0, untilMs: 0 };

  constructor(
    private readonly deps: PushesDeps,
    private readonly options: { pushDeadlineMs: number },
  ) {}

  /** Blobs that are queued or on their way. */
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
    const rest = this.resting.get(peer);
    return rest !== undefined && rest.failures >= FAILURES_PATIENCE && rest.until > this.deps.clock.monotonic();
  }

  forgetFailures(): void {
    this.resting.clear();
  }

  /** What went to all holders together; undefined before enough was sent to tell. */
  bytesPerSecond(): number | undefined {
    const { bytes, ms } = this.measured;
    return ms > 0 ? Math.round((bytes * 1000) / ms) : undefined;
  }

  add({ peer, kind }: Pick<Holder, 'peer' | 'kind'>, blob: BlobId, size: number, isRarest: boolean): void {
    if (kind === 'repository') this.repository = peer;
    const queue = this.queues.get(peer) ?? new PushQueue();
    queue.add(blob, isRarest);
    this.queues.set(peer, queue);
    const placed = this.placed.get(blob) ?? { size, peers: new Set() };
    placed.peers.add(peer);
    this.placed.set(blob, placed);
  }

  /** Empties the queues; pushes under way go on. */
  clear(): void {
    for (const peer of [...this.queues.keys()]) this.unqueue(peer);
  }

  /** Ends the pushes under way. Holders keep the chunks that they have, so little is sent twice. */
  interrupt(): void {
    for (const controller of this.running.values()) controller.abort();
  }

  /** Takes a blob out of its queues, and interrupts the pushes that carry it. */
  withdraw(blob: BlobId): void {
    for (const peer of this.peersOf(blob)) {
      if (this.queues.get(peer)?.delete(blob)) this.unplace(blob, peer);
      else this.running.get(peer)?.abort();
    }
  }

  /** Begins a push to each holder whose turn it is. Milliseconds until the next one has rested. */
  step(): number {
    const now = this.deps.clock.monotonic();
    let next = Number.POSITIVE_INFINITY;
    for (const [peer, queue] of this.queues) {
      if (this.running.has(peer) || !this.hasPlaceFor(peer)) continue;
      const until = this.resting.get(peer)?.until ?? 0;
      if (until > now) {
        next = Math.min(next, until - now);
        continue;
      }
      const { blobs } = queue.take(PUSH, (blob) => this.placed.get(blob)?.size);
      // What is left of its queue goes behind the others.
      this.queues.delete(peer);
      if (queue.size > 0) this.queues.set(peer, queue);
      if (blobs.length === 0) continue;
      const controller = new AbortController();
      this.running.set(peer, controller);
      this.deps.background.run(`blobs to ${peer}`, (signal) => this.push(peer, blobs, [signal, controller.signal]));
    }
    return next;
  }

  private hasPlaceFor(peer: string): boolean {
    const { repository, running } = this;
    const toNodes = running.size - Number(repository !== undefined && running.has(repository));
    return peer === repository || toNodes < NODES_AT_ONCE;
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
      this.resting.delete(peer);
      for (const { blob, code, reason } of refused) {
        if (code === BUSY) this.resting.set(peer, { failures: 0, until: clock.monotonic() + BUSY_MS });
        else this.deps.onRefused(peer, blob, reason);
      }
    } catch (error) {
      if (signals.some(({ aborted }) => aborted)) return;
      this.sent.failures += 1;
      const failures = (this.resting.get(peer)?.failures ?? 0) + 1;
      this.resting.set(peer, { failures, until: clock.monotonic() + backoffMs(failures, this.deps.random.float()) });
      if (failures >= FAILURES_PATIENCE) this.deps.onEnded(this.unqueue(peer));
      logger.warn({ peer, reason: describeError(error), failures }, 'blobs could not be sent');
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

  /** Returns what was queued for the holder. */
  private unqueue(peer: string): BlobId[] {
    const blobs = [...(this.queues.get(peer) ?? [])];
    for (const blob of blobs) this.unplace(blob, peer);
    this.queues.delete(peer);
    return blobs;
  }
}
