import { mkdtempSync, writeFileSync } from 'node:fs';
import { describe, expect, it } from 'vitest';
import { getSharedJobsFolder } from '../../../../node/jobs/run-folder/shared-run.js';
import type { JobManagerFixture } from '../../../fixtures/node/jobs/job-manager-fixture.js';
import type { HandlerPoolFixture } from './handler-pool-fixture.js';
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
