/**
 * Allocates slots to the next job in the queue. Nothing overtakes a job that needs several slots, or it would starve.
 * Uploads whose bytes have arrived also have a few slots of their own, so that they never wait for a computation or a
 * download. Transfers (transfer-allowance.ts) and batch jobs use no local slot.
 */

import type { JobExecutor } from '../run-spec.js';
import type { JobStartGate } from './intake.js';
import type { JobQueue } from './queue.js';
import type { TrackedJob } from './tracked.js';

/**
 * The kind of slot that a queued job waits for. `local` and `upload` share this machine's slots. A
 * `remote` job waits for another institution, and only the offloader takes it.
 */
export type JobSlotKind = 'local' | 'upload' | 'transfer' | 'batch' | 'remote';

const LOCAL: readonly JobSlotKind[] = ['local', 'upload'];
const UPLOADS: readonly JobSlotKind[] = ['upload'];
const TRANSFERS: readonly JobSlotKind[] = ['transfer'];
const BATCH: readonly JobSlotKind[] = ['batch'];
/** Maximum number of batch jobs prepared at a time. Commands are rendered on the thread that also serves requests. */
const BATCH_PREPARED_MAX = 8;
/** More than one, so that a large archive does not hold up a class's small files. */
const UPLOAD_ONLY_SLOTS = 2;

export class JobSlotAllocator {
  /** Jobs that are being prepared, whose slots the executor does not count yet. */
  private readonly preparing = new Set<TrackedJob>();
  private readonly inBatch = new Set<TrackedJob>();
  private readonly inUploadSlots = new Set<TrackedJob>();

  constructor(
    private readonly deps: { queue: JobQueue<TrackedJob>; executor: JobExecutor },
    private readonly options: { batchSlots: number },
  ) {}

  /**
   * Dequeues the next job for which slots are free. They are reserved until `prepared` is called, and the job counts
   * against concurrency limits until `release` is called.
   */
  take(takes: JobStartGate['takes']): TrackedJob | undefined {
    if (takes === 'none' || this.deps.queue.size === 0) return undefined;
    const local = this.nextLocal(takes === 'all' ? LOCAL : UPLOADS);
    const item =
      local ?? this.nextInUploadSlot() ?? this.nextTransfer() ?? (takes === 'all' ? this.nextInBatch() : undefined);
    if (item === undefined) return undefined;
    this.deps.queue.takeOut(item);
    if (item.lane === 'upload') Object.assign(item, { cost: local ? 1 : 0 });
    if (item.lane === 'upload' && !local) this.inUploadSlots.add(item);
    this.preparing.add(item);
    this.occupy(item);
    return item;
  }

  /** Keeps the next slots that become free from the queue, until `prepared` is called. */
  reserve(item: TrackedJob): void {
    this.preparing.add(item);
  }

  occupy(item: TrackedJob): void {
    this.deps.queue.occupy(item);
    if (item.lane === 'batch') this.inBatch.add(item);
  }

  prepared(item: TrackedJob): void {
    this.preparing.delete(item);
  }

  release(item: TrackedJob): void {
    this.deps.queue.vacate(item);
    this.inBatch.delete(item);
    this.inUploadSlots.delete(item);
  }

  /** Number of local slots that are neither in use nor reserved. */
  get free(): number {
    let free = this.deps.executor.free();
    for (const { lane, cost = 1 } of this.preparing) if (lane !== 'batch') free -= cost;
    return free;
  }

  get freeInBatch(): number {
    return this.options.batchSlots - this.inBatch.size;
  }

  private nextLocal(lanes: readonly JobSlotKind[]): TrackedJob | undefined {
    const { free } = this;
    const item = free > 0 ? this.deps.queue.peek(lanes) : undefined;
    return item !== undefined && (item.cost ?? 1) <= free ? item : undefined;
  }

  private nextInUploadSlot(): TrackedJob | undefined {
    return this.isReady && this.inUploadSlots.size < UPLOAD_ONLY_SLOTS ? this.deps.queue.peek(UPLOADS) : undefined;
  }

  private nextTransfer(): TrackedJob | undefined {
    return this.isReady ? this.deps.queue.peek(TRANSFERS) : undefined;
  }

  private get isReady(): boolean {
    const { executor } = this.deps;
    return executor.isReady?.() ?? executor.free() > 0;
  }

  private nextInBatch(): TrackedJob | undefined {
    const { queue } = this.deps;
    if (!this.isReady || this.freeInBatch <= 0) return undefined;
    const preparing = [...this.preparing].filter(({ lane }) => lane === 'batch').length;
    return preparing < BATCH_PREPARED_MAX ? queue.peek(BATCH) : undefined;
  }
}
