/** The jobs that the dispatcher has taken out of the queue and not let go: prepared, running or ending here. */

import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { TrackedJob } from '../tracked.js';

export class HeldJobs {
  private readonly held = new Map<string, TrackedJob>();
  private readonly less = new Listeners();

  constructor(private readonly onRelease: (item: TrackedJob) => void) {}

  has(job: string): boolean {
    return this.held.has(job);
  }

  /** Whether it is this very one, and not one of the same id that was taken up since. */
  holds(item: TrackedJob): boolean {
    return this.held.get(item.job) === item;
  }

  list(): TrackedJob[] {
    return [...this.held.values()];
  }

  add(item: TrackedJob): void {
    this.held.set(item.job, item);
  }

  release(item: TrackedJob): void {
    if (this.holds(item)) {
      this.held.delete(item.job);
      this.onRelease(item);
    }
    this.less.tell();
  }

  /** Resolves when `isDone`, which is asked each time one job less is held; rejects with the signal's reason before. */
  async until(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    while (!isDone()) await this.less.next(signal);
  }
}
