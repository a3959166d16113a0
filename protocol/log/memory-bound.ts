/** Fits the account cache's memory limit to the heap, and converts it from bytes to a number of records. */
import { getHeapStatistics } from 'node:v8';
import type { Logger } from '../runtime/logging/logger.js';

export const ACCOUNT_CACHE_BYTES_DEFAULT = 1024 ** 3;
export const ACCOUNT_CACHE_BYTES_MIN = 16 * 1024 ** 2;

/** Approximate memory per loaded record, measured with finished jobs and their datasets. */
const RECORD_BYTES = 2560;

export function bytesToCachedRecordCount(memoryBytes: number): number {
  return Math.floor(memoryBytes / RECORD_BYTES);
}

/** Returns the cache's size. The default shrinks to half of a small heap; another size stays, with a warning. */
export function fitAccountCacheToHeap(
  memoryBytes: number,
  logger: Pick<Logger, 'info' | 'warn'>,
  heapBytes = getHeapStatistics().heap_size_limit,
): number {
  const fittingBytes = Math.floor(heapBytes / 2);
  if (memoryBytes <= fittingBytes) return memoryBytes;
  if (memoryBytes === ACCOUNT_CACHE_BYTES_DEFAULT) {
    logger.info({ memoryBytes: fittingBytes, heapBytes }, 'reduced the account cache to half of the heap');
    return fittingBytes;
  }
  logger.warn(
    { memoryBytes, heapBytes },
    'the account cache may exhaust the heap; lower memoryBytes, or set NODE_OPTIONS=--max-old-space-size to twice its size in MiB',
  );
  return memoryBytes;
}
