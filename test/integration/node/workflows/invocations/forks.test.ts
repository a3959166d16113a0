/** Two home nodes continue the same invocation during a partition, and its first jobs give each node different data. */
import { Readable } from 'node:stream';
import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { appendOutcome } from '../../../../../node/jobs/handover/outcome-entries.js';
import { WORKFLOW_JOBS_PER_BATCH } from '../../../../../node/jobs/submit/submission.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import type { WorkflowStep } from '../../../../../node/workflows/definition.js';
import { deriveStepJobId, getAllInvocationJobs } from '../../../../../node/workflows/invocations/progress.js';
import { createDraftEntry } from '../../../../../protocol/account/entries.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import {
  ANNA_ACCOUNT_ID,
  JOB_HISTORY_ID,
  JobManagerFixture,
  nextId,
  removeJobFixtures,
} from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import {
  buildDatasetInput,
  buildStepConnections,
  buildTestWorkflow,
  buildToolStep,
  buildWorkflowStep,
  startWorkflowEngine,
  type TestWorkflowEngine,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';

type Home = { fixture: JobManagerFixture; engine: TestWorkflowEngine; epoch: number };
let toolbox: Toolbox;
let former: Home;
let home: Home;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
});
afterAll(removeCollectionTools);

async function start(epoch: number): Promise<Home> {
  const fixture = await JobManagerFixture.create(`node-${epoch}`);
  fixture.leases.set(ANNA_ACCOUNT_ID, epoch);
  fixture.fake.slotCount = 0;
  const bringBlob = async (_: string, blob: string) => void (await fixture.blobs.put(former.fixture.blobs.read(blob)));
  fixture.deps = { toolbox, bringBlob };
  await fixture.open();
  return { fixture, epoch, engine: await startWorkflowEngine(fixture, toolbox, { bringBlob, hasMoved: epoch > 1 }) };
}

beforeEach(async () => {
  [former, home] = [await start(1), await start(2)];
});
afterEach(async () => {
  for (const { engine } of [former, home]) await engine.scheduler.stop();
  await removeJobFixtures();
});

async function merge(): Promise<void> {
  const { log } = former.fixture;
  const run = await log.read({ account: ANNA_ACCOUNT_ID, epoch: 1, writer: log.writer }, 1, 2 ** 20);
  if (run) await home.fixture.log.receive(run);
  await home.fixture.jobs.across.adopt(ANNA_ACCOUNT_ID);
}

/** Creates an unfinished dataset. The test finishes its job by calling the returned `end` function. */
async function createPendingDataset(name: string, extension = 'txt') {
  const [job, id] = [nextId(), nextId()];
  const place = { history: JOB_HISTORY_ID, createdAt: 1 };
  await former.fixture.log.append(ANNA_ACCOUNT_ID, (view) => [
    createDraftEntry('dataset.created', {
      ...place,
      id,
      job,
      output: 'out',
      hid: view.nextHid(JOB_HISTORY_ID),
      uuid: '',
      name,
      extension,
    }),
    createDraftEntry('job.submitted', {
      ...place,
      id: job,
      tool: 'double',
      toolVersion: '1',
      params: {},
      inputs: {},
      outputs: { out: id },
    }),
  ]);
  async function end({ fixture, epoch }: Home, text: string, state: 'ok' | 'error' = 'ok') {
    const files = [
      { role: 'primary' as const, path: '', ...(await fixture.blobs.put(Readable.from([Buffer.from(text)]))) },
    ];
    const out = { state, extension, files, size: text.length, peek: '', blurb: '', info: '', metadata: {} };
    const run = { id: job, epoch, attempt: 1, executor: fixture.node, startedAt: 1, endedAt: 2, exitCode: 0 };
    await appendOutcome(
      fixture.log,
      ANNA_ACCOUNT_ID,
      { ...run, state, commandLine: '', stdout: '', stderr: '', outputs: { out } },
      undefined,
      [],
    );
  }
  return { id, name, end };
}

/**
 * Starts a workflow whose Filter Failed step selects samples a and b on the former home node, and a and c on the new
 * one.
 */
async function startFilterWorkflow(...steps: WorkflowStep[]): Promise<string> {
  const [list, samples] = [
    nextId(),
    [await createPendingDataset('a'), await createPendingDataset('b'), await createPendingDataset('c')],
  ];
  const elements = samples.map(({ id, name }) => ({ identifier: name, kind: 'dataset' as const, id }));
  await former.fixture.log.append(ANNA_ACCOUNT_ID, () => [
    createDraftEntry('collection.created', {
      id: list,
      history: JOB_HISTORY_ID,
      hid: 4,
      name: 'samples',
      collectionType: 'list',
      createdAt: 1,
      elements,
    }),
  ]);
  const filter = buildToolStep('__FILTER_FAILED_DATASETS__', { input: [0, 'output'] });
  const id = await former.engine.run(buildTestWorkflow(buildWorkflowStep('data_collection_input'), filter, ...steps), {
    inputs: { 0: { kind: 'collection', id: list } },
  });
  await former.fixture.until(async () => (await former.fixture.view()).get('job', deriveStepJobId(id, 1, 0)));
  await merge();
  for (const { name, end } of samples) {
    await end(former, name, name === 'c' ? 'error' : 'ok');
    await end(home, name, name === 'b' ? 'error' : 'ok');
  }
  for (const { fixture } of [former, home]) await fixture.ended(deriveStepJobId(id, 1, 0));
  return id;
}

async function endAndMerge(id: string): Promise<string[]> {
  const states = [(await former.engine.ended(id)).state, (await home.engine.ended(id)).state];
  await merge();
  return states;
}

it('preserves the filtered list of each home node', async () => {
  const id = await startFilterWorkflow();
  await endAndMerge(id);
  await home.fixture.until(async () => (await home.fixture.view()).get('job', deriveStepJobId(id, 1, 0))?.keptResults);
  const view = await home.fixture.view();
  const lists = [...view.list('collection')].filter(({ job }) => job);
  expect(lists.map(({ elements }) => elements.map(({ identifier }) => identifier).join()).sort()).toEqual([
    'a,b',
    'a,c',
  ]);
  expect([...view.list('notification')]).toHaveLength(1);
});

it('never shows the result of one sample under the name of another', async () => {
  await endAndMerge(
    await startFilterWorkflow(
      buildToolStep('double', { one: [1, 'output'] }),
      buildToolStep('double', { one: [2, 'out'] }),
    ),
  );
  const view = await home.fixture.view();
  const findSampleName = (id = ''): string | undefined => {
    const { job, name } = view.get('dataset', id) ?? {};
    return job ? findSampleName(view.get('job', job)?.inputs.one?.[0]?.id) : name;
  };
  const lists = [...view.list('collection')].filter(({ implicit }) => implicit);
  const shown = lists.map(({ elements }) =>
    elements.map(({ identifier, id }) => `${identifier}=${findSampleName(id)}`).join(),
  );
  expect(shown.sort()).toEqual(['a=a,b=b', 'a=a,b=b', 'a=a,c=c', 'a=a,c=c']);
});

it('fails a step that would pair lists from different home nodes', async () => {
  const pause = buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'output'] }) });
  const pair = buildToolStep('both', { left: [3, 'out'], right: [4, 'output'] });
  const id = await startFilterWorkflow(pause, buildToolStep('double', { one: [2, 'output'] }), pause, pair);
  await former.engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
  await former.fixture.until(async () => (await former.fixture.view()).get('job', deriveStepJobId(id, 3, 1)));
  await merge();
  await home.engine.invocations.review(ANNA_ACCOUNT_ID, id, 4, true);
  expect((await home.engine.ended(id)).messages).toMatchObject([{ details: expect.stringContaining('two nodes') }]);
});

/** Starts a workflow whose third step gets a file from the first step and a computed value from the second. */
async function startWithComputedValue(third: WorkflowStep) {
  const [file, value] = [await createPendingDataset('file'), await createPendingDataset('value', 'expression.json')];
  await file.end(former, 'text');
  const inputs = { 0: buildDatasetInput(file.id), 1: buildDatasetInput(value.id) };
  const id = await former.engine.run(
    buildTestWorkflow(buildWorkflowStep('data_input'), buildWorkflowStep('data_input'), third),
    { inputs },
  );
  await merge();
  return { id, value };
}

const labelled = buildToolStep('double', { one: [0, 'output'], label: [1, 'output'] });
const conditional = buildToolStep('double', { one: [0, 'output'], when: [1, 'output'] }, { when: '$(inputs.when)' });
const nested = buildWorkflowStep('subworkflow', {
  subworkflow: buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildWorkflowStep('parameter_input', { state: { parameter_type: 'text' } }),
    labelled,
  ),
  connections: labelled.connections.map((one, inner) => ({ ...one, inner })),
});

it.each([
  ['a computed parameter', labelled, ['"x"', '"y"'], ['x', 'y']],
  ['a computed parameter of a subworkflow', nested, ['"x"', '"y"'], ['x', 'y']],
  ['a condition', conditional, ['true', 'false'], ['end', 'skipped']],
] as const)(
  'preserves the job of each home node when they differ in %s',
  async (_, third, [first, second], expected) => {
    const { id, value } = await startWithComputedValue(third);
    await value.end(home, second);
    await value.end(former, first);
    expect(await endAndMerge(id)).toEqual(['scheduled', 'scheduled']);
    const view = await home.fixture.view();
    const summary = (job: string) => view.get('job', job)?.outcome?.state ?? view.get('job', job)?.params.label;
    const jobs = [...view.list('job')].filter(({ inputs }) => inputs.one);
    expect(jobs.map((job) => summary(job.id)).sort()).toEqual(expected);
    expect(getAllInvocationJobs(home.engine.invocations.get(view, id)).map(summary)).toEqual([expected[1]]);
  },
);

it.each(['former', 'new'])(
  'shows an invocation as scheduled if it failed only on the %s home node',
  async (failing) => {
    const { id, value } = await startWithComputedValue(labelled);
    await value.end(former, '"x"', failing === 'former' ? 'error' : 'ok');
    await value.end(home, '"x"', failing === 'new' ? 'error' : 'ok');
    expect((await endAndMerge(id)).sort()).toEqual(['failed', 'scheduled']);
    expect((await home.engine.ended(id)).state).toBe('scheduled');
  },
);

/**
 * Creates three inputs: a list large enough to need two batches of jobs, a file, and a value that is not yet computed.
 */
async function createLargeInputs() {
  const [list, file, value] = [
    nextId(),
    await createPendingDataset('file'),
    await createPendingDataset('value', 'expression.json'),
  ];
  await file.end(former, 'text');
  const elements = Array.from({ length: WORKFLOW_JOBS_PER_BATCH + 1 }, (_, index) => ({
    identifier: `sample ${index}`,
    kind: 'dataset' as const,
    id: file.id,
  }));
  const place = { history: JOB_HISTORY_ID, hid: 3, createdAt: 1 };
  await former.fixture.log.append(ANNA_ACCOUNT_ID, () => [
    createDraftEntry('collection.created', { ...place, id: list, name: 'samples', collectionType: 'list', elements }),
  ]);
  const inputs = {
    0: buildDatasetInput(file.id),
    1: buildDatasetInput(value.id),
    3: { kind: 'collection' as const, id: list },
  };
  return { inputs, value, elements };
}

const jobsLabelled = async ({ fixture }: Home, label: string) =>
  [...(await fixture.view()).list('job')].filter(({ params }) => params.label === label);

/**
 * Removes the account's lease after a step's first batch. The returned function waits for that and restores the lease.
 */
function interruptStep(at: Home, label: string): () => Promise<void> {
  const { log, leases } = at.fixture;
  const append = log.append.bind(log);
  const leaving = vi.spyOn(log, 'append').mockImplementation(async (...args) => {
    if ((await jobsLabelled(at, label)).length > 0) leases.set(ANNA_ACCOUNT_ID, undefined);
    return append(...args);
  });
  return async () => {
    await at.fixture.until(async () => (await jobsLabelled(at, label))[0]);
    await at.engine.scheduler.stop();
    leaving.mockRestore();
    expect(await jobsLabelled(at, label)).toHaveLength(WORKFLOW_JOBS_PER_BATCH);
    leases.set(ANNA_ACCOUNT_ID, at.epoch);
  };
}

it.each(['present', 'installed later'])(
  'completes a half-submitted fork of a scheduled run, with its tool %s',
  async (tool) => {
    const { inputs, value, elements } = await createLargeInputs();
    const mapped = buildToolStep('double', { one: [0, 'output'], label: [1, 'output'] });
    const id = await former.engine.run(
      buildTestWorkflow(buildWorkflowStep('data_collection_input'), buildWorkflowStep('data_input'), mapped),
      {
        inputs: { 0: inputs[3], 1: inputs[1] },
      },
    );
    await merge();
    const interrupted = interruptStep(home, 'y');
    await value.end(home, '"y"');
    await interrupted();
    await value.end(former, '"x"');
    await former.engine.ended(id);
    await merge();
    const lookup = tool === 'present' ? undefined : vi.spyOn(toolbox, 'tool').mockReturnValue(undefined);
    home.engine = await startWorkflowEngine(home.fixture, toolbox, { hasMoved: true });
    home.engine.scheduler.waits.add(() => lookup?.mockRestore());
    await home.fixture.until(async () => (await jobsLabelled(home, 'y'))[WORKFLOW_JOBS_PER_BATCH]);
    expect(await jobsLabelled(home, 'y')).toHaveLength(elements.length);
  },
);

it('completes a half-submitted step after a move, although an independent step is forked first', async () => {
  const { inputs, value, elements } = await createLargeInputs();
  const interrupted = interruptStep(former, 'end');
  const mapped = buildToolStep('double', { one: [3, 'output'] });
  const id = await former.engine.run(
    buildTestWorkflow(
      buildWorkflowStep('data_input'),
      buildWorkflowStep('data_input'),
      labelled,
      buildWorkflowStep('data_collection_input'),
      mapped,
    ),
    { inputs },
  );
  await interrupted();
  await value.end(former, '"x"');
  await merge();
  expect(await home.engine.ended(id)).toEqual({ state: 'scheduled', endedAt: expect.any(Number) });
  expect((await jobsLabelled(home, 'end')).length).toBe(elements.length);
});
