/**
 * Runs any number of tasks with limited concurrency. Each file waits for an fsync, and disks handle several of those at
 * once.
 */

/** Submits a task to the pool. Resolves when the task has started, and rejects if an earlier task has failed. */
export type SubmitPoolTask = (work: () => Promise<void>) => Promise<void>;

const CONCURRENCY = 8;

/** Runs the tasks that `feed` submits. Settles only after all of them have finished, even on failure. */
export async function withTaskPool<T>(signal: AbortSignal, feed: (begin: SubmitPoolTask) => Promise<T>): Promise<T> {
  const running = new Set<Promise<void>>();
  const failures: unknown[] = [];
  const begin: SubmitPoolTask = async (work) => {
    while (running.size >= CONCURRENCY) await Promise.race(running);
    signal.throwIfAborted();
    if (failures.length > 0) throw failures[0];
    const one: Promise<void> = work()
      .catch((error: unknown) => void failures.push(error))
      .finally(() => running.delete(one));
    running.add(one);
  };
  const result = await feed(begin).finally(() => Promise.all(running));
  if (failures.length > 0) throw failures[0];
  return result;
}
