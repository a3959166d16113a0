import { describe, expect, it } from 'vitest';
import {
  expectedWaitMs,
  formatEstimatedJobWait,
  type JobWaitEstimateInput,
  RecentJobDurationStats,
} from '../../../../node/jobs/queue/estimate.js';

const MINUTE = 60_000;

function buildStats(runs: Record<string, number[]>): RecentJobDurationStats {
  const times = new RecentJobDurationStats();
  for (const [tool, durations] of Object.entries(runs)) for (const ms of durations) times.record(tool, ms);
  return times;
}

function wait(input: Partial<JobWaitEstimateInput>, times = buildStats({ sort: [100] })): number | undefined {
  return expectedWaitMs({ ahead: { jobs: 0, cost: 0 }, running: [], slots: 1, cost: 1, ...input }, times);
}

const run = (ranMs: number, cost = 1, tool = 'sort') => ({ tool, ranMs, cost });

describe('RecentJobDurationStats', () => {
  it('uses the median per tool and the overall mean, ignoring invalid durations', () => {
    const times = buildStats({ sort: [10, 900, 20, -5, Number.NaN], cut: [70] });
    expect([times.expectedMs('sort'), times.expectedMs('bwa'), times.usualMs]).toEqual([20, undefined, 250]);
    expect(new RecentJobDurationStats().usualMs).toBeUndefined();
  });

  it('evicts old runs and the least recently used tools', () => {
    const times = buildStats({ sort: [...Array(500).fill(9), ...Array(200).fill(1)] });
    expect([times.expectedMs('sort'), times.usualMs]).toEqual([1, 1]);
    for (let tool = 0; tool < 2000; tool++) {
      times.record(`tool${tool}`, 5);
      times.record('sort', 1);
    }
    expect([times.expectedMs('tool0'), times.expectedMs('sort')]).toEqual([undefined, 1]);
  });
});

describe('the expected wait', () => {
  it('is unknown with no recorded runs and no free slot, or for a job that can never fit', () => {
    expect(wait({ running: [run(5)] }, new RecentJobDurationStats())).toBeUndefined();
    expect(wait({ running: [run(5)], slots: 2 }, new RecentJobDurationStats())).toBe(0);
    expect(wait({ slots: 0 })).toBeUndefined();
    expect(wait({ cost: 2 })).toBeUndefined();
  });

  it('is the remaining time of running jobs plus the time of the jobs ahead', () => {
    const running = [run(70), run(20)];
    const waits = [0, 1, 2, 3, 20_000].map((jobs) => wait({ running, slots: 2, ahead: { jobs, cost: jobs } }));
    expect(waits).toEqual([30, 80, 130, 180, 1_000_030]);
  });

  it('estimates a running job from longer runs of its tool, or doubles its elapsed time if there are none', () => {
    const times = buildStats({ sort: [10, 10, 10, 1000], cut: [1] });
    expect([5, 400, 5000].map((ms) => wait({ running: [run(ms)] }, times))).toEqual([5, 600, 5000]);
    expect(wait({ running: [run(400, 1, 'new')] }, times)).toBe(600);
  });

  it('for a multi-core job lasts until all its cores are free', () => {
    const times = buildStats({ bwa: [10_000], sort: Array(99).fill(10) });
    expect(wait({ running: [run(0, 1, 'bwa'), run(0)], slots: 2, cost: 2 }, times)).toBe(10_000);
  });

  it('accounts for cores left idle by multi-core jobs, and for an oversubscribed node', () => {
    expect(wait({ ahead: { jobs: 10, cost: 30 }, slots: 4, cost: 3 })).toBe(1000);
    expect(wait({ running: [run(90), run(40)] })).toBe(60);
  });

  it('is formatted in round numbers', () => {
    expect(
      [0, 0.99, 1.2, 6, 27, 58, 170, 1500, 20_000].map((minutes) => formatEstimatedJobWait(minutes * MINUTE)),
    ).toEqual([
      'in less than a minute',
      'in less than a minute',
      'in about 1 minute',
      'in about 5 minutes',
      'in about 30 minutes',
      'in about 1 hour',
      'in about 3 hours',
      'in about 1 day',
      'in more than a week',
    ]);
  });
});
