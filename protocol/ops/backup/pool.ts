/** Work of any length, a few pieces at a time: each file waits for its fsync, and a disk does many of those together. */

/** Resolves when the work has begun. Rejects with the first failure of earlier work. */
export type Begin = (work: () => Promise<void>) => Promise<void>;

const AT_ONCE = 8;

/** Nothing runs any more when this has ended, whichever way. */
export async function inPool<T>(signal: AbortSignal, feed: (begin: Begin) => Promise<T>): Promise<T> {
  const running = new Set<Promise<void>>();
  const failures: unknown[] = [];
  const begin: Begin = async (work) => {
    while (running.size >= AT_ONCE) await Promise.race(running);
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
