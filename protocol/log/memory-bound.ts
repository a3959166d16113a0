/** The memory for accounts, as operators give it in bytes and as the log counts it in records. */

export const MEMORY_BYTES = 1024 ** 3;
export const MEMORY_BYTES_MIN = 16 * 1024 ** 2;

/** What a record takes once it has been shown, as measured with ended jobs and their datasets. */
const RECORD_BYTES = 2560;

export function viewRecordsIn(memoryBytes: number): number {
  return Math.floor(memoryBytes / RECORD_BYTES);
}
