/**
 * This folder garbage-collects blobs, on nodes and in the repository. This file runs the periodic pass: it evaluates
 * all blobs in batches and rechecks each deletable one under the deletion lock (protocol/blobs/deletion-lock.ts). The
 * pass also computes the status: how much awaits deletion, and which nodes block it.
 * A deletion queue updated at each purge was rejected. It would miss blobs that no entry ever referenced (a failed
 * import, a superseded run), and offline holders would need to be notified again. A pass costs one index lookup per
 * blob.
 */
import type { BlobRefWithLastKeptTime, BlobStore } from '../blobs/blob.js';
import { DELETION_CHECK_BLOBS_MAX } from '../calls/deletion.js';
import { type Clock, yieldToEventLoop } from '../runtime/clock.js';
import { describeError, isExpectedFailure } from '../runtime/errors.js';
import { BackgroundTasks, type LifecycleService } from '../runtime/lifecycle.js';
import type { Logger } from '../runtime/logging/logger.js';
import { getExponentialDelayMs } from '../runtime/waiting/backoff.js';
import { Listeners } from '../runtime/waiting/listeners.js';
import type { BlobDeletionDecision } from './decision.js';
import type { StoreResidueRemover } from './store-residue.js';

const SCAN_FAILED = 'failed to scan for unreferenced blobs; will retry';
const COMPACTION_FAILED = 'failed to compact the store; the next sweep will retry';
const FIRST_MS = 60_000;
const INTERVAL_MS_MIN = 10 * 60_000;
const INTERVAL_MS_MAX = 24 * 3_600_000;
/** Base delay of the exponential back-off after a blob garbage collection that failed or found blocked deletions. */
const RETRY_BASE_MS = 2 * 60_000;
/** Maximum number of nodes that are listed as blocking deletions. */
const BLOCKING_NODES_MAX = 1000;

export interface BlobDeletionPolicy {
  /**
   * Decides for each blob, in order, whether it may be deleted. If the promise rejects, garbage collection is retried
   * later.
   */
  judge(blobs: readonly BlobRefWithLastKeptTime[], signal: AbortSignal): Promise<BlobDeletionDecision[]>;
  /** Rechecks, under the deletion lock, whether the blob can still be deleted. */
  mayGo(blob: BlobRefWithLastKeptTime): Promise<boolean>;
  /** Whether a log that references the blob may still be on its way. It is then not shown as awaiting deletion. */
  awaitsReference?(blob: BlobRefWithLastKeptTime): Promise<boolean>;
  /** Called before each blob garbage collection. */
  prepare?(signal: AbortSignal): Promise<void>;
}

export interface BlobCountAndTotalBytes {
  objects: number;
  bytes: number;
}

export interface BlobGarbageCollectionStatus {
  /** Unreferenced blobs that were still stored at the last garbage collection. */
  waiting: BlobCountAndTotalBytes;
  /** Blobs past their grace period whose deletion waits for reports from the nodes in `by`, largest share first. */
  heldUp: BlobCountAndTotalBytes & { by: ({ name: string } & BlobCountAndTotalBytes)[] };
  /** Blobs deleted since startup. */
  deleted: BlobCountAndTotalBytes;
  /** When the last blob garbage collection finished, in Unix milliseconds. Null if none has since startup. */
  lookedAt: number | null;
  /** Why the last blob garbage collection failed, or null if it succeeded. */
  problem: string | null;
}

export interface BlobGarbageCollectorDeps {
  blobs: Pick<BlobStore, 'list' | 'remove' | 'removeStalePartials'>;
  judges: BlobDeletionPolicy;
  residue: Pick<StoreResidueRemover, 'noteDeletion' | 'removeIfDue'>;
  clock: Clock;
  log: Logger;
  /** Whether deletion is suspended, as it is while a draining node's inventory is verified. */
  isPaused: (() => boolean) | undefined;
}

export class BlobGarbageCollector implements LifecycleService {
  private readonly background: BackgroundTasks;
  private found: Pick<BlobGarbageCollectionStatus, 'waiting' | 'heldUp'> = createEmptyCounts();
  private readonly deleted: BlobCountAndTotalBytes = { objects: 0, bytes: 0 };
  private lookedAt: number | null = null;
  private problem: string | null = null;
  private readonly sweeps = new Listeners();

  constructor(
    private readonly deps: BlobGarbageCollectorDeps,
    private readonly options: { graceMs: number },
  ) {
    this.background = new BackgroundTasks({ log: deps.log });
  }

  async start(): Promise<void> {
    const intervalMs = Math.min(INTERVAL_MS_MAX, Math.max(INTERVAL_MS_MIN, this.options.graceMs / 4));
    let retries = 0;
    this.background.repeat('delete unreferenced blobs', {
      clock: this.deps.clock,
      firstDelayMs: FIRST_MS,
      retryMs: RETRY_BASE_MS,
      failureMessage: SCAN_FAILED,
      pass: async (signal) => {
        const isDone = (await this.scan(signal, isExpectedFailure)) && this.found.heldUp.objects === 0;
        // Retry soon, since nodes that have just started will report shortly, but back off for nodes that stay offline.
        retries = isDone ? 0 : retries + 1;
        return isDone ? intervalMs : getExponentialDelayMs(retries, { firstMs: RETRY_BASE_MS, mostMs: intervalMs });
      },
    });
  }

  async stop(): Promise<void> {
    await this.background.stop();
  }

  status(): BlobGarbageCollectionStatus {
    return { ...this.found, deleted: { ...this.deleted }, lookedAt: this.lookedAt, problem: this.problem };
  }

  onSwept(listener: () => void): () => void {
    return this.sweeps.add(listener);
  }

  /** Accounts for waiting blobs that an operator has deleted early. */
  noteDeleted({ objects, bytes }: BlobCountAndTotalBytes): void {
    const { waiting } = this.found;
    this.deleted.objects += objects;
    this.deleted.bytes += bytes;
    const left = { objects: Math.max(0, waiting.objects - objects), bytes: Math.max(0, waiting.bytes - bytes) };
    this.found = { ...this.found, waiting: left };
  }

  /**
   * Runs one garbage collection over all blobs. Returns false, and retains the previous statistics, if it could not
   * finish.
   */
  look(signal: AbortSignal = this.background.signal): Promise<boolean> {
    return this.scan(signal, () => true);
  }

  private async scan(signal: AbortSignal, isTolerated: (error: unknown) => boolean): Promise<boolean> {
    const { blobs, judges, residue, clock, log } = this.deps;
    if (this.deps.isPaused?.()) return false;
    const found = createEmptyCounts();
    const by = new Map<string, BlobCountAndTotalBytes>();
    const before = { ...this.deleted };
    try {
      await judges.prepare?.(signal);
      for await (const batch of batchBlobs(blobs.list())) {
        signal.throwIfAborted();
        const decisions = await judges.judge(batch, signal);
        for (const [index, blob] of batch.entries()) {
          const decision = decisions[index];
          if (decision === undefined) throw new Error('missing deletion decision for a blob');
          if (decision.may === 'go') {
            await residue.noteDeletion(blob);
            if (await blobs.remove(blob.blob, (now) => this.isStillDeletable(blob, now))) add(this.deleted, blob.size);
          } else if (decision.because !== 'needed') {
            if (decision.because === 'grace' && (await judges.awaitsReference?.(blob))) continue;
            add(found.waiting, blob.size);
            if (decision.because !== 'reports') continue;
            add(found.heldUp, blob.size);
            for (const name of decision.of) add(getCounter(by, name), blob.size);
          }
        }
        await yieldToEventLoop();
      }
      await blobs.removeStalePartials?.(clock.now());
      found.heldUp.by = [...by].map(([name, amount]) => ({ name, ...amount })).sort((a, b) => b.bytes - a.bytes);
      signal.throwIfAborted();
      // A backup or a full disk can prevent this, which is no reason to judge all blobs again soon.
      await residue.removeIfDue(signal).catch((error: unknown) => {
        signal.throwIfAborted();
        log.warn({ reason: describeError(error) }, COMPACTION_FAILED);
      });
      this.found = found;
      this.lookedAt = clock.now();
      this.problem = null;
      this.sweeps.tell();
      return true;
    } catch (error) {
      if (signal.aborted) return false;
      this.problem = describeError(error);
      if (!isTolerated(error)) throw error;
      log.warn({ reason: this.problem }, SCAN_FAILED);
      return false;
    } finally {
      const objects = this.deleted.objects - before.objects;
      if (objects > 0) log.info({ objects, bytes: this.deleted.bytes - before.bytes }, 'deleted unreferenced blobs');
    }
  }

  private async isStillDeletable(evaluated: BlobRefWithLastKeptTime, now: BlobRefWithLastKeptTime): Promise<boolean> {
    return now.keptAt === evaluated.keptAt && (await this.deps.judges.mayGo(now)) && !this.deps.isPaused?.();
  }
}

function createEmptyCounts(): Pick<BlobGarbageCollectionStatus, 'waiting' | 'heldUp'> {
  return { waiting: { objects: 0, bytes: 0 }, heldUp: { objects: 0, bytes: 0, by: [] } };
}

function add(amount: BlobCountAndTotalBytes, bytes: number): void {
  amount.objects += 1;
  amount.bytes += bytes;
}

/**
 * Returns the counter of the blobs whose deletion the named node blocks. At most `BLOCKING_NODES_MAX` counters are
 * stored.
 */
function getCounter(by: Map<string, BlobCountAndTotalBytes>, name: string): BlobCountAndTotalBytes {
  const known = by.get(name) ?? { objects: 0, bytes: 0 };
  if (by.size < BLOCKING_NODES_MAX) by.set(name, known);
  return known;
}

export async function* batchBlobs(
  blobs: AsyncIterable<BlobRefWithLastKeptTime>,
): AsyncGenerator<BlobRefWithLastKeptTime[], void, undefined> {
  let part: BlobRefWithLastKeptTime[] = [];
  for await (const blob of blobs) {
    part.push(blob);
    if (part.length < DELETION_CHECK_BLOBS_MAX) continue;
    yield part;
    part = [];
  }
  if (part.length > 0) yield part;
}
