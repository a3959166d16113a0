/** Conditional and range requests (RFC 9110, sections 13 and 14). A request for several ranges gets the whole file. */

export type HttpByteRange = { start: number; end: number };

const SEVERAL_RANGES_OR_OTHER_UNIT = /^bytes=[\d\s-]*,[\d\s,-]*$|^(?!bytes=)[\w-]+=/;

/**
 * Parses a Range header; `end` is exclusive. Returns 'unsatisfiable' for a 416, or undefined to send the whole file.
 * An invalid range is rejected, because its sender would take the whole file for the requested part.
 */
export function parseRange(header: string | undefined, size: number): HttpByteRange | 'unsatisfiable' | undefined {
  if (!header || SEVERAL_RANGES_OR_OTHER_UNIT.test(header)) return undefined;
  const match = /^bytes=(\d*)-(\d*)$/.exec(header.trim());
  if (!match || (match[1] === '' && match[2] === '')) return 'unsatisfiable';
  const [, first = '', last = ''] = match;
  if (first === '') {
    const length = Math.min(Number(last), size);
    return length === 0 ? 'unsatisfiable' : { start: size - length, end: size };
  }
  const start = Number(first);
  const end = last === '' ? size : Math.min(Number(last) + 1, size);
  return start >= end ? 'unsatisfiable' : { start, end };
}

/** Whether `If-None-Match` matches the strong `etag`. Weak tags match too, because compressing proxies weaken tags. */
export function matchesIfNoneMatch(ifNoneMatch: string | undefined, etag: string): boolean {
  if (ifNoneMatch === undefined) return false;
  if (ifNoneMatch.trim() === '*') return true;
  const tags: readonly string[] = ifNoneMatch.match(/"[^"]*"/g) ?? [];
  return tags.includes(etag);
}

/** Whether `If-Range` allows a partial response. Weak tags and dates do not, as they cannot prove identical content. */
export function matchesIfRange(ifRange: string | undefined, etag: string): boolean {
  return ifRange === undefined || ifRange.trim() === etag;
}
