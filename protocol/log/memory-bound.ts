/** Converts the account cache's memory limit from bytes, as configured, to a number of records. */

export const MEMORY_BYTES = 1024 ** 3;
export const MEMORY_BYTES_MIN = 16 * 1024 ** 2;

/** Approximate memory per loaded record, measured with finished jobs and their datasets. */
const RECORD_BYTES = 2560;

export function viewRecordsIn(memoryBytes: number): number {
  return Math.floor(memoryBytes / RECORD_BYTES);
}
