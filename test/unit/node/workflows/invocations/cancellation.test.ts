import { Readable } from 'node:stream';
import { afterAll, afterEach, beforeAll, expect, it } from 'vitest';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import { FakeExecutor } from '../../../../fixtures/node/jobs/fakes.js';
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

const SAMPLES = 100;

let toolbox: Toolbox;
beforeAll(async () => {
  toolbox = await createCollectionToolbox();
});
afterAll(removeCollectionTools);
afterEach(removeJobFixtures);

/** Starts a run of two steps for each sample, and resolves once two of its jobs are running. */
async function startStudy() {
  const fixture = await JobManagerFixture.create();
  fixture.deps = { toolbox };
  await fixture.open();
  const engine = await startWorkflowEngine(fixture, toolbox);
  const { blob, size } = await fixture.blobs.put(Readable.from([Buffer.from('a\n')]));
  const files = [{ role: 'primary', path: '', blob, size }];
  const content = { state: 'ok', extension: 'txt', peek: '', blurb: '', metadata: {}, info: '', size, files };
  const [input, list] = [nextId(), nextId()];
  const elements = Array.from({ length: SAMPLES }, (_, at) => ({ identifier: `e${at}`, kind: 'dataset', id: input }));
  const common = { history: JOB_HISTORY_ID, createdAt: 1, name: 'x' };
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [
    { type: 'dataset.created', payload: { ...common, id: input, hid: 1, uuid: input, extension: 'txt', content } },
    { type: 'collection.created', payload: { ...common, id: list, hid: 2, collectionType: 'list', elements } },
  ]);
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_collection_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'] }),
  );
  const id = await engine.run(chain, { inputs: { 0: { kind: 'collection', id: list } } });
  await engine.ended(id);
  await fixture.fake.until(2);
  return { fixture, engine, id };
}

async function expectAllDeleted(fixture: JobManagerFixture): Promise<void> {
  const view = await fixture.view();
  await fixture.until(() => view.openJobs().length === 0 || undefined);
  expect([...view.list('job')].map(({ outcome }) => outcome?.state)).toEqual(Array(2 * SAMPLES).fill('deleted'));
}

it('cancels the running jobs of a run first, the others in a few writes, and starts none', async () => {
  const { fixture, engine, id } = await startStudy();
  const running = fixture.fake.given.map(({ job }) => job);
  const writes: string[][] = [];
  fixture.log.onApplied(({ entries }) => {
    const jobs = entries.filter(({ type }) => type === 'job.cancelled').map(({ payload }) => String(payload.id));
    if (jobs.length > 0) writes.push(jobs);
  });
  await engine.invocations.cancel(ANNA_ACCOUNT_ID, id);
  await expectAllDeleted(fixture);
  await engine.scheduler.stop();
  expect(writes[0]?.toSorted()).toEqual(running.toSorted());
  expect(writes.length).toBeLessThan(10);
  expect(fixture.fake.given).toHaveLength(2);
});

it('starts no job of a run whose cancellation was interrupted by a crash', async () => {
  const { fixture, engine, id } = await startStudy();
  await engine.scheduler.stop();
  await engine.invocations.cancel(ANNA_ACCOUNT_ID, id);
  await fixture.crash();
  fixture.executor = new FakeExecutor();
  await fixture.open();
  const view = await fixture.view();
  const input = [...view.list('dataset')].find(({ content }) => content !== undefined)?.id ?? '';
  const inputs = { one: [{ kind: 'dataset' as const, id: input }] };
  // This job would be queued behind those of the run.
  const [later] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, [
    {
      ...{ tool: 'double', toolVersion: '1', history: JOB_HISTORY_ID, inputs },
      state: { one: { src: 'hda', id: input } },
      outputs: [{ name: 'out', label: 'out', extension: 'txt', hidden: false }],
    },
  ]);
  await fixture.fake.until(1);
  expect(fixture.fake.given.map(({ job }) => job)).toEqual([later?.job]);
  const { scheduler } = await startWorkflowEngine(fixture, toolbox);
  await scheduler.adopt(ANNA_ACCOUNT_ID);
  await fixture.until(() => view.openJobs().length === 1 || undefined);
  await scheduler.stop();
  expect(view.openJobs().map((job) => job.id)).toEqual([later?.job]);
  expect(fixture.fake.given).toHaveLength(1);
});
