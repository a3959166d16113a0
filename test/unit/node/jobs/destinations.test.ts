/** The administrator's rules at work in a node's job side. What they decide is tested in routing/. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, describe, expect, it } from 'vitest';
import { loadRouting } from '../../../../node/jobs/routing/load.js';
import { ANNA, BERT, HISTORY, removeWorlds, World } from '../../../fixtures/node/jobs/world.js';

afterEach(() => removeWorlds());

const runners = { local: { load: 'galaxy.jobs.runners.local:LocalJobRunner' } };

async function worldWith(conf: object, slots = 2): Promise<World> {
  const world = await World.create();
  const jobConf = join(world.folder, 'job_conf.yml');
  writeFileSync(jobConf, JSON.stringify({ runners, ...conf }));
  world.deps.routing = await loadRouting({ jobConf, tpv: [] }, { cores: 1, memoryMb: null, walltimeMs: null });
  world.fake.slotCount = slots;
  return world.open();
}

const only = (small: object, more: object = {}) => ({
  execution: { default: 'small', environments: { small: { runner: 'local', ...small }, ...more } },
});

describe('a job with rules', () => {
  it('is run again with more memory, also after a restart, and ends once', async () => {
    const resubmit = [{ condition: 'memory_limit_reached', environment: 'large' }];
    const world = await worldWith(only({ mem: 1, resubmit }, { large: { runner: 'local', mem: 4, local_slots: 2 } }));
    const { job } = await world.submit('a');
    await world.fake.until(1);
    world.jobs.lock(true);
    world.fake.finish(job, { state: 'error', failure: 'memory_limit_reached' });
    await world.untilState(job, 'queued');
    await world.close();
    await world.open();
    await world.fake.until(2);
    const given = world.fake.given.map(({ attempt, cores, limits }) => [attempt, cores, limits.memoryMbMax]);
    expect(given).toEqual([
      [1, 1, 1024],
      [2, 2, 4096],
    ]);
    world.fake.finish(job, { state: 'error', failure: 'memory_limit_reached' });
    expect(await world.ended(job)).toMatchObject({ state: 'error', attempt: 2, metrics: { environment: 'large' } });
  });

  it('that Python would decide waits, and tells its owner why', async () => {
    const world = await worldWith(only({ runner: 'dynamic', type: 'python', function: 'choose' }));
    const { job } = await world.submit('a');
    expect(world.jobs.local(job)).toMatchObject({ state: 'waiting', notice: expect.stringMatching(/python/i) });
    expect(world.fake.given).toEqual([]);
  });

  it('that a limit holds lets others pass, says so, and starts when the one before it ends', async () => {
    const world = await worldWith({
      ...only({}),
      limits: [{ type: 'environment_user_concurrent_jobs', id: 'small', value: 1 }],
    });
    const [first, second] = [(await world.submit('a')).job, (await world.submit('b')).job];
    const { job: others } = await world.submit('c', { account: BERT });
    await world.fake.until(2);
    expect(world.fake.given.map(({ job }) => job)).toEqual([first, others]);
    expect(world.jobs.local(second)?.reason).toMatch(/may run 1 job/);
    world.fake.finish(first);
    await world.fake.until(3);
  });

  it('of several cores waits for as many slots, and lets an upload pass', async () => {
    const world = await worldWith(only({ local_slots: 2 }), 1);
    world.fake.slots = () => 2;
    const { job } = await world.submit('a');
    expect([world.jobs.local(job)?.state, world.jobs.running()]).toEqual(['queued', []]);
    const item = {
      name: 'a',
      extension: 'txt',
      genomeBuild: '?',
      tags: [],
      source: { kind: 'text', text: 'x' } as const,
    };
    const items = [{ ...item, toPosixLines: false, spaceToTab: false, autoDecompress: false }];
    const upload = await world.jobs.submitFetch(ANNA, { history: HISTORY, tool: 'upload1', items });
    await world.fake.until(1);
    world.fake.finish(upload.job);
    world.fake.grow(2);
    await world.fake.until(2);
    expect(world.fake.given[1]).toMatchObject({ cores: 2, slots: 2, limits: { coresMax: 2 } });
  });
});

it('a queued job is told when it will start once a run has been seen, and not before', async () => {
  const world = await World.create();
  world.fake.slotCount = 1;
  await world.open();
  const jobs: string[] = [];
  for (const name of ['a', 'b', 'c', 'd']) jobs.push((await world.submit(name, { account: ANNA })).job);
  const [first = '', , , last = ''] = jobs;
  await world.fake.until(1);
  expect(world.jobs.prospect(last)).toEqual({ position: 3, waitMs: undefined });
  world.fake.finish(first, { startedAt: 0, endedAt: 600_000 });
  await world.ended(first);
  expect(world.jobs.local(last)?.reason).toBe(
    'second in the queue; 1 job runs, 1 slot; expected to start in about 20 minutes',
  );
});
