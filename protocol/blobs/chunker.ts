/** Splits a byte stream into 1 MiB chunks. */
import { BLOB_CHUNK_BYTES } from '../wire/limits.js';

const FIRST_BUFFER_BYTES = 16 * 1024;

/**
 * Splits a stream into 1 MiB chunks. All chunks share a buffer, so consume each before requesting the next. The buffer
 * starts small, because many small files may be stored concurrently.
 */
export async function* splitIntoChunks(source: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array, void, undefined> {
  let buffer = new Uint8Array(FIRST_BUFFER_BYTES);
  let filled = 0;
  for await (const part of source) {
    let taken = 0;
    while (taken < part.length) {
      const step = Math.min(part.length - taken, BLOB_CHUNK_BYTES - filled);
      buffer = ensureCapacity(buffer, filled, filled + step);
      buffer.set(part.subarray(taken, taken + step), filled);
      filled += step;
      taken += step;
      if (filled === BLOB_CHUNK_BYTES) {
        yield buffer;
        filled = 0;
      }
    }
  }
  if (filled > 0) yield buffer.subarray(0, filled);
}

function ensureCapacity(buffer: Uint8Array<ArrayBuffer>, filled: number, needed: number): Uint8Array<ArrayBuffer> {
  if (needed <= buffer.length) return buffer;
  const larger = new Uint8Array(Math.min(BLOB_CHUNK_BYTES, Math.max(needed, buffer.length * 2)));
  larger.set(buffer.subarray(0, filled));
  return larger;
}

/** Wraps an iterable so that it throws the signal's reason on abort, even while waiting for an item. */
export async function* makeIterableAbortable<T>(
  source: AsyncIterable<T>,
  signal: AbortSignal,
): AsyncGenerator<T, void, undefined> {
  const iterator = source[Symbol.asyncIterator]();
  let ended = false;
  try {
    while (true) {
      const next = await nextOrAbort(iterator, signal);
      if (next.done) {
        ended = true;
        return;
      }
      yield next.value;
    }
  } finally {
    // Not awaited, because a source that hangs in `next()` would also hang in `return()`.
    if (!ended) iterator.return?.().then(undefined, () => {});
  }
}

/**
 * Awaits the next item or the abort. Uses one listener per item, since racing a long-lived promise would leak memory.
 */
function nextOrAbort<T>(iterator: AsyncIterator<T>, signal: AbortSignal): Promise<IteratorResult<T>> {
  if (signal.aborted) return Promise.reject(signal.reason);
  return new Promise((resolve, reject) => {
    const onAbort = () => reject(signal.reason);
    signal.addEventListener('abort', onAbort, { once: true });
    const off = () => signal.removeEventListener('abort', onAbort);
    iterator.next().then(
      (result) => {
        off();
        resolve(result);
      },
      (error: unknown) => {
        off();
        reject(error);
      },
    );
  });
}
