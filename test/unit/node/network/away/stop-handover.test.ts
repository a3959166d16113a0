import { expect, it, vi } from 'vitest';
import { formatStopRemainder } from '../../../../../node/network/away/command.js';
import { StopHandover } from '../../../../../node/network/away/stop-handover.js';
import { ReplicationRateLimiter } from '../../../../../node/network/replication/rate-limiter.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { ManualClock } from '../../../../support/manual-clock.js';

it('a stop reorders the copies, waits once and patiently, and ends even if its report is rejected', async () => {
  const clock = new ManualClock();
  const allowance = new ReplicationRateLimiter(clock, {});
  const recount = vi.fn(() => allowance.isStopping);
  const flush = vi.fn(async () => true);
  const stopHandover = new StopHandover({
    blobReplicator: { allowance, recount },
    replicators: { flush, findObstacle: () => undefined },
    defaultLimits: { repair: true, busy: true },
    countLocalOnly: () => undefined,
    countWaiting: () => ({ changes: 0, objects: 0, bytes: 0, uploads: 0, unusedUploads: 0, outcomes: 0 }),
    reportStop: () => Promise.reject(new Error('unknown call')),
    clock,
    logger: silentLogger,
  });
  await stopHandover.sendBriefly();
  await stopHandover.sendBriefly();
  await stopHandover.finish();
  expect(recount).toHaveReturnedWith(true);
  expect(flush.mock.calls).toEqual([
    [{ waitMs: 10_000, isPatient: true }],
    [{ waitMs: 3000, onlyChanges: true, isPatient: false }],
  ]);
});

it('names local-only data as such, and gives other advice only if other data remains', () => {
  const localOnly = { blobs: 5, bytes: 5000, accounts: 1, nodes: 1 };
  const format = (objects: number) => {
    const waiting = { changes: 1, objects, bytes: 5000, uploads: 0, unusedUploads: 0, outcomes: 0 };
    return formatStopRemainder({ waiting, cause: 'rejected', localOnly }).join(' ');
  };
  expect(format(5)).toMatch(/local-only accounts \(5 files.*second node\.$/);
  expect(format(6)).toMatch(/local-only accounts \(5 files.*No holder accepts/);
});
