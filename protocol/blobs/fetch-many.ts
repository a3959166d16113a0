/** Runs the fetches of many blobs side by side, so that their round trips do not add up. */
import { setMaxListeners } from 'node:events';
import { BLOB_BATCHED_AT_ONCE, BLOB_BATCHED_BYTES_MAX } from '../wire/limits.js';
import { Window } from './window.js';

/** One caller takes only a part of the fetcher's places. */
const SMALL_AT_ONCE = BLOB_BATCHED_AT_ONCE / 2;
const LARGE_AT_ONCE = 8;
const BYTES_AT_ONCE = 16 * 2 ** 20;

/** Whether a blob of this size is fetched on a shared stream. */
export function isBatched(size: number | undefined): size is number {
  return size !== undefined && size <= BLOB_BATCHED_BYTES_MAX;
}

/** Starts the fetches in order. The first failure aborts the others, and is thrown once they have ended. */
export async function fetchMany<T extends { blob: string; size?: number | undefined }>(
  files: Iterable<T> | AsyncIterable<T>,
  signal: AbortSignal | undefined,
  fetch: (file: T, signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  signal?.throwIfAborted();
  const window = new Window({ bytesMax: BYTES_AT_ONCE, worksMax: SMALL_AT_ONCE });
  const stop = new AbortController();
  const onAbort = () => stop.abort(signal?.reason);
  const seen = new Set<string>();
  setMaxListeners(0, stop.signal);
  signal?.addEventListener('abort', onAbort);
  try {
    for await (const file of files) {
      if (stop.signal.aborted) break;
      if (seen.has(file.blob)) continue;
      seen.add(file.blob);
      await window.add(isBatched(file.size) ? file.size : BYTES_AT_ONCE / LARGE_AT_ONCE, async () => {
        try {
          if (!stop.signal.aborted) await fetch(file, stop.signal);
        } catch (error) {
          stop.abort(error);
        }
      });
    }
  } finally {
    await window.drained();
    signal?.removeEventListener('abort', onAbort);
  }
  stop.signal.throwIfAborted();
}
