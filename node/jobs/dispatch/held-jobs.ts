/** The jobs that the dispatcher has taken from the queue and is preparing, running or finishing. */

import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { TrackedJob } from '../queue/tracked.js';

export class DispatchedJobs {
  private readonly held = new Map<string, { item: TrackedJob }>();
  private readonly releaseListeners = new Listeners();

  constructor(private readonly onRelease: (item: TrackedJob) => void) {}

  has(job: string): boolean {
    return this.held.has(job);
  }

  /**
   * Whether the dispatcher is handling this exact `TrackedJob` object, rather than a later one with the same job id.
   */
  holds(item: TrackedJob): boolean {
    return this.held.get(item.job)?.item === item;
  }

  /** Returns a check that is true until the job is released, and stays false if the job is dispatched again. */
  trackHold({ job }: TrackedJob): () => boolean {
    const hold = this.held.get(job);
    return () => this.held.get(job) === hold;
  }

  list(): TrackedJob[] {
    return Array.from(this.held.values(), ({ item }) => item);
  }

  add(item: TrackedJob): void {
    if (!this.holds(item)) this.held.set(item.job, { item });
  }

  release(item: TrackedJob): void {
    if (this.holds(item)) {
      this.held.delete(item.job);
      this.onRelease(item);
    }
    this.releaseListeners.tell();
  }

  /** Waits until `isDone` returns true, re-checking whenever a job is released. Rejects if the signal aborts. */
  async until(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    while (!isDone()) await this.releaseListeners.next(signal);
  }
}
