import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { matchesIfNoneMatch, matchesIfRange, parseRange } from '../../../../node/api/http/ranges.js';

it('parses byte ranges as RFC 9110 specifies', () => {
  expect(parseRange('bytes=0-0', 10)).toEqual({ start: 0, end: 1 });
  expect(parseRange('bytes=5-', 10)).toEqual({ start: 5, end: 10 });
  expect(parseRange('bytes=-4', 10)).toEqual({ start: 6, end: 10 });
  expect(parseRange('bytes=-40', 10)).toEqual({ start: 0, end: 10 });
  expect(parseRange('bytes=5-99', 10)).toEqual({ start: 5, end: 10 });
  expect(parseRange('bytes=10-', 10)).toBe('unsatisfiable');
  expect(parseRange('bytes=-0', 10)).toBe('unsatisfiable');
  expect(parseRange('bytes=0-', 0)).toBe('unsatisfiable');
});

it('ignores several ranges and other units, and rejects an invalid range', () => {
  for (const header of [undefined, 'lines=1-2', 'bytes=1-2, 4-5']) expect(parseRange(header, 10)).toBeUndefined();
  for (const header of ['bytes=', 'bytes=-', 'bytes=5-2', 'bytes=a-b', '1-2']) {
    expect(parseRange(header, 10)).toBe('unsatisfiable');
  }
});

it('If-None-Match matches any listed ETag, including weak ones, and no others', () => {
  for (const header of ['"a"', 'W/"a"', '"b", "a"', '"b,c" , W/"a","d"', ' * '])
    expect(matchesIfNoneMatch(header, '"a"')).toBe(true);
  for (const header of [undefined, '', 'a', '"b"', '"A"', '"b,a"', 'W/"aa"', '"*"']) {
    expect(matchesIfNoneMatch(header, '"a"')).toBe(false);
  }
});

it('If-Range matches only the identical strong ETag', () => {
  expect([undefined, '"a"', ' "a" '].map((header) => matchesIfRange(header, '"a"'))).toEqual([true, true, true]);
  for (const header of ['W/"a"', '"b"', '*', '"a", "b"', 'Fri, 18 Dec 2020 04:00:00 GMT', '']) {
    expect(matchesIfRange(header, '"a"')).toBe(false);
  }
});

it('a parsed range never extends beyond the file', async () => {
  await fc.assert(
    fc.property(fc.string(), fc.nat(), fc.nat(), fc.nat(100), (noise, a, b, size) => {
      for (const header of [noise, `bytes=${a}-${b}`, `bytes=-${a}`, `bytes=${a}-`]) {
        const range = parseRange(header, size);
        if (range === undefined || range === 'unsatisfiable') continue;
        expect(range.start >= 0 && range.start < range.end && range.end <= size).toBe(true);
      }
    }),
  );
});
