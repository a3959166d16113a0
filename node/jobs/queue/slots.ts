/**
 * Which job of the queue may start: the one whose turn it is, when there is room for it. A job that needs several slots is not
 * passed by narrower ones, or it would never get them; but uploads, which are short, use what is free meanwhile. Jobs of a batch system take no slot of this machine.
 */

import type { Lane } from '../dispatch/router.js';
import type { Executor } from '../run-spec.js';
import type { TrackedJob } from '../tracked.js';
import type { Intake } from './intake.js';
import type { JobQueue } from './queue.js';

const HERE: readonly Lane[] = ['local', 'upload'];
const UPLOADS: readonly Lane[] = ['upload'];
const BATCH: readonly Lane[] = ['batch'];
/** Commands are rendered on the node's own thread, which answers users in between. */
const BATCH_PREPARED_MAX = 8;

export class Slots {
  /** Jobs that are on their way to a handler, which does not count them yet. */
  private readonly preparing = new Set<TrackedJob>();
  private readonly inBatch = new Set<TrackedJob>();

  constructor(
    private readonly deps: { queue: JobQueue<TrackedJob>; executor: Executor },
    private readonly options: { batchSlots: number },
  ) {}

  /** Takes it out of the queue. It has its slots until `prepared`, and counts against its limits until `release`. */
  take(takes: Intake['takes']): TrackedJob | undefined {
    if (takes === 'none' || this.deps.queue.size === 0) return undefined;
    const item = this.nextHere(takes === 'all' ? HERE : UPLOADS) ?? (takes === 'all' ? this.nextInBatch() : undefined);
    if (item === undefined) return undefined;
    this.deps.queue.takeOut(item);
    this.preparing.add(item);
    this.occupy(item);
    return item;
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
  }

  /** Slots of this machine that no job has, or is on its way to. */
  get free(): number {
    let free = this.deps.executor.free();
    for (const { lane, cost = 1 } of this.preparing) if (lane !== 'batch') free -= cost;
    return free;
  }

  private nextHere(lanes: readonly Lane[]): TrackedJob | undefined {
    const { free } = this;
    const item = free > 0 ? this.deps.queue.peek(lanes) : undefined;
    if (item === undefined) return undefined;
    return (item.cost ?? 1) <= free ? item : this.deps.queue.peek(UPLOADS);
  }

  private nextInBatch(): TrackedJob | undefined {
    const { queue, executor } = this.deps;
    const isReady = executor.isReady?.() ?? executor.free() > 0;
    if (!isReady || this.inBatch.size >= this.options.batchSlots) return undefined;
    const preparing = [...this.preparing].filter(({ lane }) => lane === 'batch').length;
    return preparing < BATCH_PREPARED_MAX ? queue.peek(BATCH) : undefined;
  }
}
