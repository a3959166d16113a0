import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, vi } from 'vitest';
import { JobIsolation, type JobIsolationOptions } from '../../../../node/jobs/isolation/job-isolation.js';
import { JobSlotLender } from '../../../../node/jobs/lending/lender.js';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import { getSharedJobsFolder } from '../../../../node/jobs/run-folder/shared-run.js';
import { buildSbatchArguments, SlurmBatchSystem } from '../../../../node/jobs/runners/slurm.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import type { JobOutcome } from '../../../../protocol/account/entries.js';
import { lentJobAccountDataSchema } from '../../../../protocol/calls/lending.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { compileEntry } from '../../../fixtures/compile.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  type JobManagerFixture,
  nextId,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { waitForPidExit } from '../../../fixtures/node/jobs/processes.js';
import { canRunSlurm, OneMachineSlurm } from '../../../support/slurm.js';
import { HandlerPoolFixture, pollForValue } from './handler-pool-fixture.js';
import { skipsSlurm, useSlurmSite } from './slurm-site.js';

describe.skipIf(skipsSlurm)('a job in Slurm whose cluster cannot write to the shared folder', () => {
  let node: HandlerPoolFixture;
  let fixture: JobManagerFixture;
  const { at, createNode, isolate, start, borrow } = useSlurmSite((created) => {
 [node, fixture] = [created, created.fixture];
});

    function useReadOnlyFolder(): void {
      fixture.blobFolder = mkdtempSync(at('read-only/node-'));
      fixture.options.sharedJobsFolder = getSharedJobsFolder(at('read-only'), 'node-a');
    }

    it('runs isolated in the data folder, where later jobs go at once', async () => {
      useReadOnlyFolder();
      isolate('required');
      await start('--partition=main');
      const hidden = [node.file('key'), at('read-only/private')];
      for (const file of hidden) writeFileSync(file, 'secret');
      const first = await fixture.submit('echo given > $out_out');
      expect(await fixture.ended(first.job)).toMatchObject({ state: 'ok', attempt: 2 });
      const { job, output } = await fixture.submit(`{ cat $in ${hidden.join(' ')}; pwd; } > $out_out 2>/dev/null`, {
        input: first.output,
      });
      expect(await fixture.ended(job)).toMatchObject({ state: 'ok', attempt: 1 });
      expect(await node.text(output)).toBe(`given\n${node.file('jobs')}/${job}-1/working\n`);
    });

    it('runs if it is borrowed', async () => {
      useReadOnlyFolder();
      expect(await borrow('echo x > $out_out')).toMatchObject({ state: 'ok' });
    });

    it('fails with the remedy if the cluster lacks the data folder too', async () => {
      await createNode('node-only');
      useReadOnlyFolder();
      await start('--partition=main');
      const { job } = await fixture.submit('true');
      expect(await fixture.ended(job)).toMatchObject({
        state: 'error',
        message: expect.stringMatching(/FAILED.*must mount/),
      });
    });
  });

