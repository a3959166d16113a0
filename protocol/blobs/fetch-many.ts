/** Fetches many blobs concurrently, so that their round trips overlap. */
import { setMaxListeners } from 'node:events';
import { PIPELINE_ELIGIBLE_BLOB_BYTES_MAX, SMALL_BLOB_FETCH_CONCURRENCY } from '../wire/limits.js';
import { InFlightTaskAndByteLimiter } from './window.js';

/** Maximum concurrent small fetches per caller: half of the fetcher's slots. */
const SMALL_CONCURRENCY = SMALL_BLOB_FETCH_CONCURRENCY / 2;
const LARGE_CONCURRENCY = 8;
const IN_FLIGHT_BYTES_MAX = 16 * 2 ** 20;

/** Whether a blob of this size is fetched on a shared stream. */
export function canBatchBlobFetch(size: number | undefined): size is number {
  return size !== undefined && size <= PIPELINE_ELIGIBLE_BLOB_BYTES_MAX;
}

/**
 * Runs the fetches concurrently, starting them in order. The first failure aborts the rest and is thrown after they
 * finish.
 */
export async function fetchBlobsConcurrently<T extends { blob: string; size?: number | undefined }>(
  files: Iterable<T> | AsyncIterable<T>,
  signal: AbortSignal | undefined,
  fetch: (file: T, signal: AbortSignal) => Promise<unknown>,
): Promise<void> {
  signal?.throwIfAborted();
  const window = new InFlightTaskAndByteLimiter({ bytesMax: IN_FLIGHT_BYTES_MAX, worksMax: SMALL_CONCURRENCY });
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
      await window.add(canBatchBlobFetch(file.size) ? file.size : IN_FLIGHT_BYTES_MAX / LARGE_CONCURRENCY, async () => {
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
