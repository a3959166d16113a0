import { expect, it } from 'vitest';
import { formatBytes, formatDuration, pluralise } from '../../../../protocol/runtime/text/amounts.js';

it('formats sizes in a unit that leaves at most three digits before the decimal point', () => {
  expect([0, 1, 999, 1000, 1500, 999_949, 999_951, 48_507_640, 2e12, 5e15, 5e18].map(formatBytes)).toEqual([
    '0 B',
    '1 B',
    '999 B',
    '1.0 kB',
    '1.5 kB',
    '999.9 kB',
    '1.0 MB',
    '48.5 MB',
    '2.0 TB',
    '5.0 PB',
    '5000.0 PB',
  ]);
});

it('never formats a duration as zero', () => {
  expect([0, 400, 89_000, 120_000, 5_399_000, 5_400_000].map(formatDuration)).toEqual([
    '1 s',
    '1 s',
    '89 s',
    '2 min',
    '90 min',
    '1.5 h',
  ]);
});

it('uses the singular only for a count of one', () => {
  expect([0, 1, 2].map((n) => pluralise(n, 'dataset'))).toEqual(['0 datasets', '1 dataset', '2 datasets']);
  expect([1, 3].map((n) => pluralise(n, 'copy', 'copies'))).toEqual(['1 copy', '3 copies']);
});
