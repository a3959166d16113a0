import { describe, expect, it } from 'vitest';
import {
  describeWait,
  expectedWaitMs,
  RunDurationStats,
  type WaitEstimateInput,
} from '../../../../node/jobs/queue/estimate.js';

const MINUTE = 60_000;

function seen(runs: Record<string, number[]>): RunDurationStats {
  const times = new RunDurationStats();
  for (const [tool, lengths] of Object.entries(runs)) for (const ms of lengths) times.record(tool, ms);
  return times;
}

function wait(facts: Partial<WaitEstimateInput>, times = seen({ sort: [100] })): number | undefined {
  return expectedWaitMs({ ahead: { jobs: 0, cost: 0 }, running: [], slots: 1, cost: 1, ...facts }, times);
}

const run = (ranMs: number, cost = 1, tool = 'sort') => ({ tool, ranMs, cost });

describe('the lengths of runs', () => {
  it('takes the median for a tool and the mean for all, and leaves out what is no length', () => {
    const times = seen({ sort: [10, 900, 20, -5, Number.NaN], cut: [70] });
    expect([times.expectedMs('sort'), times.expectedMs('bwa'), times.usualMs]).toEqual([20, undefined, 250]);
    expect(new RunDurationStats().usualMs).toBeUndefined();
  });

  it('forgets old runs, and the tools that ran longest ago', () => {
    const times = seen({ sort: [...Array(500).fill(9), ...Array(200).fill(1)] });
    expect([times.expectedMs('sort'), times.usualMs]).toEqual([1, 1]);
    for (let tool = 0; tool < 2000; tool++) {
      times.record(`tool${tool}`, 5);
      times.record('sort', 1);
    }
    expect([times.expectedMs('tool0'), times.expectedMs('sort')]).toEqual([undefined, 1]);
  });
});

describe('the expected wait', () => {
  it('is unknown before any run was seen, unless there is room, and for a job that never fits', () => {
    expect(wait({ running: [run(5)] }, new RunDurationStats())).toBeUndefined();
    expect(wait({ running: [run(5)], slots: 2 }, new RunDurationStats())).toBe(0);
    expect(wait({ slots: 0 })).toBeUndefined();
    expect(wait({ cost: 2 })).toBeUndefined();
  });

  it('is what is left of the runs, and then a round for those ahead', () => {
    const running = [run(70), run(20)];
    const waits = [0, 1, 2, 3, 20_000].map((jobs) => wait({ running, slots: 2, ahead: { jobs, cost: jobs } }));
    expect(waits).toEqual([30, 80, 130, 180, 1_000_030]);
  });

  it('judges a run by those of its tool that lasted as long, and gives one that outlasts all as long again', () => {
    const times = seen({ sort: [10, 10, 10, 1000], cut: [1] });
    expect([5, 400, 5000].map((ms) => wait({ running: [run(ms)] }, times))).toEqual([5, 600, 5000]);
    expect(wait({ running: [run(400, 1, 'new')] }, times)).toBe(600);
  });

  it('lets a wide job wait for all its cores at once', () => {
    const times = seen({ bwa: [10_000], sort: Array(99).fill(10) });
    expect(wait({ running: [run(0, 1, 'bwa'), run(0)], slots: 2, cost: 2 }, times)).toBe(10_000);
  });

  it('knows that wide jobs leave cores idle, and that an overfull node frees nothing at first', () => {
    expect(wait({ ahead: { jobs: 10, cost: 30 }, slots: 4, cost: 3 })).toBe(1000);
    expect(wait({ running: [run(90), run(40)] })).toBe(60);
  });

  it('is said in round figures', () => {
    expect([0, 0.99, 1.2, 6, 27, 58, 170, 1500, 20_000].map((minutes) => describeWait(minutes * MINUTE))).toEqual([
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
