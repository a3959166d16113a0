/**
 * What a request wants of a file (RFC 9110, sections 13 and 14): nothing when its copy is good, one range, or all. Several
 * ranges in one request are answered with the whole.
 */

export type Range = { start: number; end: number };

/** `end` is exclusive. 'unsatisfiable': answer 416. Undefined: send everything. */
export function parseRange(header: string | undefined, size: number): Range | 'unsatisfiable' | undefined {
  if (header === undefined) return undefined;
  const match = /^bytes=(\d*)-(\d*)$/.exec(header.trim());
  if (!match || (match[1] === '' && match[2] === '')) return undefined;
  const [, first = '', last = ''] = match;
  if (first === '') {
    const length = Math.min(Number(last), size);
    return length === 0 ? 'unsatisfiable' : { start: size - length, end: size };
  }
  const start = Number(first);
  const end = last === '' ? size : Math.min(Number(last) + 1, size);
  if (last !== '' && Number(last) < start) return undefined;
  return start >= size ? 'unsatisfiable' : { start, end };
}

/**
 * Whether a caller has what `etag` (a strong one) names. `If-None-Match` may list several, or be `*`; a proxy that
 * compresses makes a tag weak, and for this question that is the same.
 */
export function isKnown(ifNoneMatch: string | undefined, etag: string): boolean {
  if (ifNoneMatch === undefined) return false;
  if (ifNoneMatch.trim() === '*') return true;
  const tags: readonly string[] = ifNoneMatch.match(/"[^"]*"/g) ?? [];
  return tags.includes(etag);
}

/**
 * Whether a range goes with the part that a caller has already. A weak tag or a date does not say that the bytes are the
 * same: a range of another version would be spliced into this one.
 */
export function mayContinue(ifRange: string | undefined, etag: string): boolean {
  return ifRange === undefined || ifRange.trim() === etag;
}
