/** Tests how the job manager applies routing rules. The routing decisions themselves are tested in routing/. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import {
  ANNA_ACCOUNT_ID,
  BERT_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';

afterEach(() => removeJobFixtures());

const runners = { local: { load: 'galaxy.jobs.runners.local:LocalJobRunner' } };

async function openWithJobConf(conf: object, slots = 2): Promise<JobManagerFixture> {
  const fixture = await JobManagerFixture.create();
  const jobConf = join(fixture.folder, 'job_conf.yml');
  writeFileSync(jobConf, JSON.stringify({ runners, ...conf }));
  fixture.deps.routing = await loadRouting({ jobConf, tpv: [] }, { cores: 1, memoryMb: null, walltimeMs: null });
  fixture.fake.slotCount = slots;
  return fixture.open();
}

const buildExecutionConf = (small: object, more: object = {}) => ({
  execution: { default: 'small', environments: { small: { runner: 'local', ...small }, ...more } },
});

describe('a job under routing rules', () => {
  it('is resubmitted with more memory, even across a restart, and finishes once', async () => {
    const resubmit = [{ condition: 'memory_limit_reached', environment: 'large' }];
    const fixture = await openWithJobConf(
      buildExecutionConf({ mem: 1, resubmit }, { large: { runner: 'local', mem: 4, local_slots: 2 } }),
    );
    const { job } = await fixture.submit('a');
    await fixture.fake.until(1);
    fixture.jobs.lock(true);
    fixture.fake.finish(job, { state: 'error', failure: 'memory_limit_reached' });
    await fixture.untilState(job, 'queued');
    await fixture.close();
    await fixture.open();
    await fixture.fake.until(2);
    const given = fixture.fake.given.map(({ attempt, cores, limits }) => [attempt, cores, limits.memoryMbMax]);
    expect(given).toEqual([
      [1, 1, 1024],
      [2, 2, 4096],
    ]);
    fixture.fake.finish(job, { state: 'error', failure: 'memory_limit_reached' });
    expect(await fixture.ended(job)).toMatchObject({ state: 'error', attempt: 2, metrics: { environment: 'large' } });
  });

  it('waits with a notice if it needs a dynamic Python rule', async () => {
    const fixture = await openWithJobConf(
      buildExecutionConf({ runner: 'dynamic', type: 'python', function: 'choose' }),
    );
    const { job } = await fixture.submit('a');
    expect(fixture.jobs.local(job)).toMatchObject({ state: 'waiting', notice: expect.stringMatching(/python/i) });
    expect(fixture.fake.given).toEqual([]);
  });

  it('that is blocked by a limit reports the limit, lets others pass, and starts when the earlier job finishes', async () => {
    const fixture = await openWithJobConf({
      ...buildExecutionConf({}),
      limits: [{ type: 'environment_user_concurrent_jobs', id: 'small', value: 1 }],
    });
    const [first, second] = [(await fixture.submit('a')).job, (await fixture.submit('b')).job];
    const { job: others } = await fixture.submit('c', { account: BERT_ACCOUNT_ID });
    await fixture.fake.until(2);
    expect(fixture.fake.given.map(({ job }) => job)).toEqual([first, others]);
    expect(fixture.jobs.local(second)?.reason).toMatch(/may run 1 job/);
    fixture.fake.finish(first);
    await fixture.fake.until(3);
  });

  it('waits for one slot per core, and lets an upload pass', async () => {
    const fixture = await openWithJobConf(buildExecutionConf({ local_slots: 2 }), 1);
    fixture.fake.slots = () => 2;
    const { job } = await fixture.submit('a');
    expect([fixture.jobs.local(job)?.state, fixture.jobs.running()]).toEqual(['queued', []]);
    const item = {
      name: 'a',
      extension: 'txt',
      genomeBuild: '?',
      tags: [],
      source: { kind: 'text', text: 'x' } as const,
    };
    const items = [{ ...item, toPosixLines: false, spaceToTab: false, autoDecompress: false }];
    const upload = await fixture.jobs.submitFetch(ANNA_ACCOUNT_ID, { history: JOB_HISTORY_ID, tool: 'upload1', items });
    await fixture.fake.until(1);
    fixture.fake.finish(upload.job);
    fixture.fake.grow(2);
    await fixture.fake.until(2);
    expect(fixture.fake.given[1]).toMatchObject({ cores: 2, slots: 2, limits: { coresMax: 2 } });
  });
});

it('a queued job has an estimated start time only after a run has finished', async () => {
  const fixture = await JobManagerFixture.create();
  fixture.fake.slotCount = 1;
  await fixture.open();
  const jobs: string[] = [];
  for (const name of ['a', 'b', 'c', 'd']) jobs.push((await fixture.submit(name, { account: ANNA_ACCOUNT_ID })).job);
  const [first = '', , , last = ''] = jobs;
  await fixture.fake.until(1);
  expect(fixture.jobs.prospect(last)).toEqual({ position: 3, waitMs: undefined });
  fixture.fake.finish(first, { startedAt: 0, endedAt: 600_000 });
  await fixture.ended(first);
  expect(fixture.jobs.local(last)?.reason).toBe(
    'second in the queue; 1 job running, 1 slot; expected to start in about 20 minutes',
  );
});
