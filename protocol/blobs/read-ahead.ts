/**
 * Starts tasks ahead of demand and yields their results in order, which hides disk latency when reading many small
 * files. Limited by task count and by bytes.
 */
export interface ReadAheadTask<T> {
  bytes: number;
  run(): Promise<T>;
}

/** Returns an it-pipe transform that runs tasks concurrently within the limits and yields their results in order. */
export function readAhead<T>(options: { bytesMax: number; worksMax: number }) {
  return async function* (tasks: Iterable<ReadAheadTask<T>>): AsyncGenerator<T, void, undefined> {
    const running: { bytes: number; result: Promise<T> }[] = [];
    let bytes = 0;
    try {
      for (const task of tasks) {
        while (running.length > 0 && (running.length >= options.worksMax || bytes + task.bytes > options.bytesMax)) {
          const first = running.shift();
          if (first === undefined) break;
          bytes -= first.bytes;
          yield await first.result;
        }
        const result = task.run();
        result.catch(() => {}); // The error is thrown when this result is yielded.
        running.push({ bytes: task.bytes, result });
        bytes += task.bytes;
      }
      for (let first = running.shift(); first; first = running.shift()) yield await first.result;
    } finally {
      await Promise.allSettled(running.map(({ result }) => result));
    }
  };
}
