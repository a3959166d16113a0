/** The jobs that the dispatcher has taken from the queue and is preparing, running or finishing. */

import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import type { TrackedJob } from '../queue/tracked.js';

export class DispatchedJobs {
  private readonly held = new Map<string, TrackedJob>();
  private readonly releaseListeners = new Listeners();

  constructor(private readonly onRelease: (item: TrackedJob) => void) {}

  has(job: string): boolean {
    return this.held.has(job);
  }

  /**
   * Whether the dispatcher is handling this exact `TrackedJob` object, rather than a later one with the same job id.
   */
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
    this.releaseListeners.tell();
  }

  /** Waits until `isDone` returns true, re-checking whenever a job is released. Rejects if the signal aborts. */
  async until(isDone: () => boolean, signal: AbortSignal): Promise<void> {
    while (!isDone()) await this.releaseListeners.next(signal);
  }
}
