/** Converts the account cache's memory limit from bytes, as configured, to a number of records. */

export const ACCOUNT_CACHE_BYTES_DEFAULT = 1024 ** 3;
export const ACCOUNT_CACHE_BYTES_MIN = 16 * 1024 ** 2;

/** Approximate memory per loaded record, measured with finished jobs and their datasets. */
const RECORD_BYTES = 2560;

export function bytesToCachedRecordCount(memoryBytes: number): number {
  return Math.floor(memoryBytes / RECORD_BYTES);
}
