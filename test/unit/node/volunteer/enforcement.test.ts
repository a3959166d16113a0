import { expect, it } from 'vitest';
import { decideRunHandling } from '../../../../node/volunteer/conditions.js';
import { planEnforcement } from '../../../../node/volunteer/enforcement.js';
import { parseAllowedCores } from '../../../../node/volunteer/process-usage.js';
import { selectRunsOverMemory } from '../../../../node/volunteer/resources.js';

const MEANS = {
  ...{ hasControlGroups: false, canBindCores: true, isFolderInMemory: false, usesDocker: false },
  allowedCores: parseAllowedCores('Cpus_allowed_list:\t0-2,6,8\n'),
};

it('binds jobs to as many cores as the owner allows, unless control groups limit them', () => {
  expect(planEnforcement(MEANS, 2, 0).cores).toEqual([0, 1]);
  expect(planEnforcement(MEANS, 2, 0.99).cores).toEqual([2, 6]);
  expect(planEnforcement(MEANS, 5, 0).cores).toBeUndefined();
  expect(planEnforcement({ ...MEANS, hasControlGroups: true }, 2, 0)).toEqual({ cores: undefined, gaps: [] });
});

it('names what cannot be enforced', () => {
  expect(planEnforcement({ ...MEANS, canBindCores: false }, 2, 0)).toEqual({
    cores: undefined,
    gaps: [expect.stringContaining('only measured'), expect.stringContaining('install taskset')],
  });
});

it.each([
  [[1000], []],
  [[1001], [1001]],
  [[700, 300], []],
  [[500, 400, 200], [400]],
  [[900, 200], [900]],
  [[1200, 600], [1200]],
])('of jobs that use %j of 1000 MB, with shares of 250, it returns %j', (used, expected) => {
  const runs = used.map((usedMb) => ({ memory: { usedMb, reservedMb: 250, limitMb: 1000 } }));
  expect(selectRunsOverMemory(runs, 1000).map(({ memory }) => memory.usedMb)).toEqual(expected);
});

it.each([
  [0, 29_999, false, 'run'],
  [0, 30_000, false, 'return'],
  [60_000, 59_999, false, 'pause'],
  [60_000, 60_000, false, 'return'],
  [60_000, 0, true, 'return'],
])('with pauses of %d ms, after %d ms (urgent: %s), jobs %s', (pauseMs, now, isUrgent, expected) => {
  expect(decideRunHandling({ since: 0, isUrgent }, pauseMs, now)).toBe(expected);
});
