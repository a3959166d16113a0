/** Splits long lists into parts that each fit in one log entry. */

export const LIST_IN_ACCOUNT_LOG_ENTRY_BYTES_MAX = 48 * 1024;

/** Splits items, in order, into parts of at most `itemsMax` items and `bytesMax` bytes of JSON. */
export function splitToFitLogEntries<T>(
  items: readonly T[],
  itemsMax: number,
  bytesMax = LIST_IN_ACCOUNT_LOG_ENTRY_BYTES_MAX,
): T[][] {
  const parts: T[][] = [];
  let bytes = 0;
  for (const item of items) {
    const size = Buffer.byteLength(JSON.stringify(item)) + 1;
    const current = parts.at(-1);
    if (current === undefined || current.length >= itemsMax || bytes + size > bytesMax) {
      parts.push([item]);
      bytes = size;
    } else {
      current.push(item);
      bytes += size;
    }
  }
  return parts;
}
