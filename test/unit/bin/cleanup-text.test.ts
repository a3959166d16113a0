import { expect, it } from 'vitest';
import { formatDryRun } from '../../../bin/node-commands/cleanup-commands.js';
import type { CleanupDryRun } from '../../../node/commands/cleanup.js';

it.each([
  ['expire-unused', true],
  ['purge-deleted', false],
])('a dry run of %s says that an expiry waits for its owner: %s', (rule, isSaid) => {
  const total = { histories: 1, datasets: 0, freedBytes: 0, idleBytes: 0 };
  const none = { ...total, histories: 0 };
  const item = { rule, kind: 'history', id: '1', user: 'ada', name: 'old', bytes: 0, lastUsedAt: 0, remainingDays: 1 };
  const report = {
    ...{ totals: { 'expire-unused': none, 'purge-deleted': none, [rule]: total }, items: [item], itemCount: 1 },
    ...{ exempt: {}, hiddenElements: { datasets: 0, bytes: 0 }, isComplete: true },
  };
  expect(
    formatDryRun(report as CleanupDryRun)
      .join()
      .includes('until its owner has been told'),
  ).toBe(isSaid);
});
