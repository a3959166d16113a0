import { describe, expect, it } from 'vitest';
import { formatProbeTable, toJobTimingProbes } from '../../bench/probes.js';
import { BenchResults, formatResultTable, percentile } from '../../bench/rows.js';

describe('benchmark results', () => {
  it('are the medians of all runs, in insertion order', () => {
    const figures = new BenchResults();
    for (const value of [300.4, 100, 200.2]) figures.add({ case: 'ours', metric: 'large', value, unit: 'MB/s' });
    figures.add({ case: 'ours', metric: 'rss', value: 7.2749, unit: 'MB' });
    expect(figures.medians()).toEqual([
      { case: 'ours', metric: 'large', value: 200, unit: 'MB/s' },
      { case: 'ours', metric: 'rss', value: 7.27, unit: 'MB' },
    ]);
  });

  it('print as one row per case and one column per metric, with a dash for missing values', () => {
    const rows = [
      { case: 'ours', metric: 'large', value: 200, unit: 'MB/s' },
      { case: 'ours', metric: 'small', value: 1500, unit: 'files/s' },
      { case: 'rsync', metric: 'large', value: 7, unit: 'MB/s' },
    ];
    expect(formatResultTable(rows)).toEqual([
      '       large (MB/s)  small (files/s)',
      'ours            200             1500',
      'rsync             7                –',
    ]);
  });

  it('print job probe times relative to the first submission, with the difference of the rounded values', () => {
    const times = [
      { submitted: 5000, pickedUp: 5900.5 },
      { submitted: 6200.04, pickedUp: 6204.26 },
    ];
    expect(formatProbeTable(toJobTimingProbes('ours', times))).toEqual([
      '      job  probe 1 (s)  probe 2 (s)  difference (s)',
      'ours    1       0.0000       0.9005          0.9005',
      'ours    2       1.2000       1.2043          0.0043',
    ]);
  });

  it('compute a percentile of any number of values', () => {
    const values = Array.from({ length: 100 }, (_, index) => 99 - index);
    expect([percentile(values, 0.5), percentile(values, 0.99), percentile([3], 0.99)]).toEqual([50, 99, 3]);
    expect(percentile([], 0.5)).toBe(0);
  });
});
