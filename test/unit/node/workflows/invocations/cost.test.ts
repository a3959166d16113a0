import { mkdirSync, writeFileSync } from 'node:fs';
import { dirname } from 'node:path';
import { Readable } from 'node:stream';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { ORDER_ONLY_CONNECTION } from '../../../../../node/workflows/definition.js';
import { deriveStepJobId } from '../../../../../node/workflows/invocations/progress.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import { countEarlierRecordsRead } from '../../../../fixtures/node/data/earlier-records.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import {
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
  startWorkflowEngine,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';
import { jobEnded } from '../../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createCollectionToolbox();
});
afterAll(removeCollectionTools);
afterEach(removeJobFixtures);

it('an invocation of 200 jobs writes only a few log entries besides its jobs and their outputs', async () => {
  const fixture = await JobManagerFixture.create();
  fixture.deps = { toolbox };
  await fixture.open();
  const engine = await startWorkflowEngine(fixture, toolbox);
  const [input, list] = [nextId(), nextId()];
  const elements = Array.from({ length: 100 }, (_, at) => ({ identifier: `e${at}`, kind: 'dataset', id: input }));
  const common = { history: JOB_HISTORY_ID, createdAt: 1, name: 'x' };
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [
    { type: 'dataset.created', payload: { ...common, id: input, hid: 1, uuid: input, extension: 'txt' } },
    { type: 'collection.created', payload: { ...common, id: list, hid: 2, collectionType: 'list', elements } },
  ]);
  const counts: Record<string, number> = {};
  const stop = fixture.log.onApplied(({ entries }) => {
    for (const { type } of entries) counts[type] = (counts[type] ?? 0) + 1;
  });
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_collection_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'] }),
  );
  await engine.ended(await engine.run(chain, { inputs: { 0: { kind: 'collection', id: list } } }));
  stop();
  await engine.scheduler.stop();
  expect(counts).toEqual({
    ...{ 'job.submitted': 200, 'dataset.created': 200, 'collection.created': 2, 'collection.elements': 2 },
    ...{ 'invocation.created': 1, 'invocation.advanced': 2, 'invocation.ended': 1 },
  });
});

it('scheduling, running and finishing a cached workflow on pairs reads nothing of an earlier study', async () => {
  const fixture = await JobManagerFixture.create();
  fixture.deps = { toolbox };
  await fixture.open();
  const engine = await startWorkflowEngine(fixture, toolbox);
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_collection_input', { state: { collection_type: 'list:paired' } }),
    buildToolStep('join_pair', { pair: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'] }),
  );
  const described = { state: 'ok', extension: 'txt', peek: '', blurb: '', metadata: {}, info: '' } as const;
  let finished = 0;
  const finishNextRun = async (text: string) => {
    await fixture.fake.until(finished + 1);
    const spec = fixture.fake.given[finished++];
    if (spec?.work.kind !== 'command') throw new Error('not a command');
    const outputs = spec.work.outputs.map(({ name, file }) => {
      mkdirSync(dirname(file), { recursive: true });
      writeFileSync(file, text);
      return { ...described, name, file };
    });
    fixture.fake.finish(spec.job, { outputs });
    expect(await fixture.ended(spec.job)).toMatchObject({ state: 'ok' });
  };
  const study = async (name: string) => {
    const { blob, size } = await fixture.blobs.put(Readable.from([Buffer.from(name)]));
    const content = { ...described, size, files: [{ role: 'primary', path: '', blob, size }] };
    const [history, reads, list, pair] = [nextId(), nextId(), nextId(), nextId()];
    const common = { history, createdAt: 1, name, hid: 1 };
    const mates = ['forward', 'reverse'].map((identifier) => ({ identifier, kind: 'dataset', id: reads }));
    const pairs = [{ identifier: 'liver', kind: 'collection', id: pair }];
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [
      { type: 'history.created', payload: { id: history, name, createdAt: 1 } },
      { type: 'dataset.created', payload: { ...common, id: reads, hid: 2, uuid: reads, extension: 'txt', content } },
      {
        type: 'collection.created',
        payload: { ...common, id: pair, parent: list, collectionType: 'paired', elements: mates },
      },
      { type: 'collection.created', payload: { ...common, id: list, collectionType: 'list:paired', elements: pairs } },
    ]);
    const id = await engine.run(chain, { history, useCached: true, inputs: { 0: { kind: 'collection', id: list } } });
    expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
    for (const step of [1, 2]) await finishNextRun(`${name} ${step}`);
    await fixture.idle();
  };
  expect(await countEarlierRecordsRead(await fixture.view(), study)).toEqual({});
  await engine.scheduler.stop();
});

it('a large run is checked once for a series of failed jobs', async () => {
  const fixture = await JobManagerFixture.create();
  fixture.deps = { toolbox };
  await fixture.open();
  const clock = new ManualClock();
  const engine = await startWorkflowEngine(fixture, toolbox, { clock });
  const [input, list] = [nextId(), nextId()];
  const elements = Array.from({ length: 101 }, (_, at) => ({ identifier: `e${at}`, kind: 'dataset', id: input }));
  const common = { history: JOB_HISTORY_ID, createdAt: 1, name: 'x' };
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [
    { type: 'dataset.created', payload: { ...common, id: input, hid: 1, uuid: input, extension: 'txt' } },
    { type: 'collection.created', payload: { ...common, id: list, hid: 2, collectionType: 'list', elements } },
  ]);
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_collection_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('double', { one: [0, 'output'], [ORDER_ONLY_CONNECTION]: [1, ORDER_ONLY_CONNECTION] }),
    // This step's job shows that the scheduler has passed the waiting step.
    buildToolStep('gather', { parts: [0, 'output'] }),
  );
  const id = await engine.run(chain, { inputs: { 0: { kind: 'collection', id: list } } });
  const view = await fixture.view();
  await fixture.until(async () => view.get('job', deriveStepJobId(id, 3, 0)));
  for (const number of [0, 1, 2])
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [jobEnded(deriveStepJobId(id, 1, number), { state: 'error' })]);
  expect([view.get('invocation', id)?.ended, clock.timersLeft]).toEqual([undefined, 1]);
  clock.advance(5000);
  expect(await engine.ended(id)).toMatchObject({ state: 'failed', messages: [{ reason: 'job_failed' }] });
  await engine.scheduler.stop();
});

it('a long workflow does not keep the node from stopping', async () => {
  const fixture = await JobManagerFixture.create();
  fixture.deps = { toolbox };
  await fixture.open();
  const engine = await startWorkflowEngine(fixture, toolbox);
  const input = nextId();
  const payload = {
    id: input,
    history: JOB_HISTORY_ID,
    hid: 1,
    uuid: input,
    createdAt: 1,
    name: 'x',
    extension: 'txt',
  };
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'dataset.created', payload }]);
  const steps = Array.from({ length: 200 }, (_, at) =>
    buildToolStep('double', { one: [at, at === 0 ? 'output' : 'out'] }),
  );
  const id = await engine.run(buildTestWorkflow(buildWorkflowStep('data_input'), ...steps), {
    inputs: { 0: { kind: 'dataset', id: input } },
  });
  const jobs = async () => [...(await fixture.view()).list('job')].length;
  await fixture.until(async () => (await jobs()) > 0 || undefined);
  await engine.scheduler.stop();
  expect(await jobs()).toBeLessThan(200);
  expect((await fixture.view()).get('invocation', id)?.ended).toBeUndefined();
});
