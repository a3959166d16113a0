/** Tests an export job whose input goes missing. test/e2e/exports.test.ts runs the tool on real nodes. */
import { expect, it, onTestFinished } from 'vitest';
import { ExportJobs, type ExportJobsDeps } from '../../../../node/jobs/dispatch/export-jobs.js';
import type { TrackedJob } from '../../../../node/jobs/queue/tracked.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';

it('waits for an input that is lost during the transfer, instead of failing', async () => {
  const background = new BackgroundTasks({ log: silentLogger });
  onTestFinished(() => background.stop());
  let isIntact = true;
  const loseDisk = async () => {
    isIntact = false;
    throw new Error('ENOENT');
  };
  const next = await new Promise<string>((resolve) => {
    const deps = {
      ...{ background, clock: systemClock, logger: silentLogger },
      exportTransfers: { run: loseDisk },
      keeper: { move() {}, wake: () => resolve('waits'), verifyInputs: async () => isIntact },
      log: { view: async () => ({ get: () => ({ id: 'j', params: {} }) }) },
      blobs: { put: async () => resolve('stores its report') },
    } as unknown as ExportJobsDeps;
    new ExportJobs(deps, { executor: 'node' }).begin({ job: 'j', account: 'a' } as TrackedJob, true);
  });
  expect([next, isIntact]).toEqual(['waits', false]);
});
