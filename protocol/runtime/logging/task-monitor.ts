/**
 * Counts the failures of a program's background tasks, for `status`, the dashboard and the metrics. The monitor is
 * attached to the logger, which every service already has, so no wiring can leave a task unreported.
 */
import { formatUtcDateTime } from '../text/amounts.js';

/** A single error is usually gone at the next attempt, and is only logged. */
const REPORTED_FAILURES_MIN = 3;

export interface FailingTask {
  name: string;
  /** The number of attempts in a row that have failed. */
  failures: number;
  /** When the first of them failed, in milliseconds since 1970. */
  since: number;
  /** The latest error, without secrets. It may name files and accounts, so it is only for operators and administrators. */
  reason: string;
}

export interface TrackedTask {
  beginPass(): void;
  recordFailure(failure: { reason: string; at: number }): void;
  recordSuccess(): void;
  end(): void;
}

export class TaskMonitor {
  private readonly failing = new Map<TrackedTask, FailingTask>();
  private readonly totals = new Map<string, number>();

  /** The simulator throws from `onPass` to inject an error into a task. */
  constructor(private readonly deps: { onPass?: (name: string) => void } = {}) {}

  /** The number of errors of each task since the program started. */
  get failureTotals(): ReadonlyMap<string, number> {
    return this.totals;
  }

  track(name: string): TrackedTask {
    const task: TrackedTask = {
      beginPass: () => this.deps.onPass?.(name),
      recordFailure: ({ reason, at }) => {
        const { failures = 0, since = at } = this.failing.get(task) ?? {};
        this.failing.set(task, { name, failures: failures + 1, since, reason });
        this.countFailure(name);
      },
      recordSuccess: () => void this.failing.delete(task),
      end: () => void this.failing.delete(task),
    };
    return task;
  }

  countFailure(name: string): void {
    this.totals.set(name, (this.totals.get(name) ?? 0) + 1);
  }

  /** Lists the tasks that keep failing, worst first. Of several loops with one name, the worst stands for all. */
  listFailing(): FailingTask[] {
    const worst = new Map<string, FailingTask>();
    for (const task of [...this.failing.values()].sort((a, b) => b.failures - a.failures))
      if (task.failures >= REPORTED_FAILURES_MIN && !worst.has(task.name)) worst.set(task.name, task);
    return [...worst.values()];
  }
}

export function formatFailingTask({ name, failures, since, reason }: FailingTask): string {
  return `The background task "${name}" has failed ${failures} times in a row since ${formatUtcDateTime(since)}: ${reason}`;
}
