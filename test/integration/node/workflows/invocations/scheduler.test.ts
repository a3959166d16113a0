import { afterAll, afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import type { JobHandlerProcessPool } from '../../../../../node/jobs/handler/handler-pool.js';
import type { Toolbox } from '../../../../../node/toolbox/tool.js';
import type { PostJobAction } from '../../../../../node/workflows/definition.js';
import { shouldDeleteIntermediates } from '../../../../../node/workflows/invocations/cleanup.js';
import type { NewInvocation } from '../../../../../node/workflows/invocations/invocations.js';
import {
  deriveStepJobId,
  deriveSubInvocationId,
  resolveStepOutput,
} from '../../../../../node/workflows/invocations/progress.js';
import type { InvocationInput } from '../../../../../protocol/account/records.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import {
  ANNA_ACCOUNT_ID,
  buildShellSubmission,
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
  uploadTextDataset,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';
import { PROCESS_HANG_MS } from '../../../../support/deadlines.js';
import { createHandlerPool } from '../../jobs/real-handlers.js';

let toolbox: Toolbox;
let fixture: JobManagerFixture;
let pool: JobHandlerProcessPool;
let engine: TestWorkflowEngine;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
});

afterAll(() => {
  removeCollectionTools();
});

beforeEach(async () => {
  fixture = await JobManagerFixture.create();
  pool = createHandlerPool();
  fixture.executor = pool;
  fixture.deps = { toolbox };
  await pool.start();
  await fixture.open();
  engine = await startWorkflowEngine(fixture, toolbox);
});

afterEach(async () => {
  await engine.scheduler.stop();
  await fixture.jobs.stop();
  await pool.stop();
  await removeJobFixtures();
});

const upload = (text: string) => uploadTextDataset(fixture, text);

async function getStepOutput(
  id: string,
  at: number,
  name = 'out',
): Promise<{ kind: 'dataset' | 'collection'; id: string }> {
  const given = resolveStepOutput(engine.invocations.get(await fixture.view(), id), at, name);
  if (given.is !== 'known' || given.value.kind === 'value') throw new Error(`step ${at} has no ${name}`);
  return given.value;
}

async function text(id: string, at: number, name = 'out'): Promise<string> {
  const { id: found } = await getStepOutput(id, at, name);
  const { job } = (await fixture.view()).get('dataset', found) ?? {};
  expect(await fixture.ended(job ?? '')).toMatchObject({ state: 'ok' });
  return (await fixture.bytes(found)).toString();
}

/**
 * Creates a collection with one dataset per name, containing that name. A `list:list` wraps each dataset in its own
 * list.
 */
async function createList(names: string[], collectionType = 'list'): Promise<InvocationInput> {
  const all: string[] = [];
  for (const name of names) {
    const id = await upload(`${name}\n`);
    await fixture.log.append(ANNA_ACCOUNT_ID, () => [{ type: 'dataset.updated', payload: { id, name } }]);
    all.push(id);
  }
  const place = { history: JOB_HISTORY_ID, hid: 100, createdAt: 1 };
  const id = nextId();
  const drafts = collectionType === 'list' ? [] : all.map((one, at) => ({ one, at, list: nextId() }));
  const elements = all.map((one, at) => {
    const inner = drafts[at];
    return inner
      ? { identifier: names[at] as string, kind: 'collection', id: inner.list }
      : { identifier: names[at] as string, kind: 'dataset', id: one };
  });
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [
    ...drafts.map(({ one, list }) => ({
      type: 'collection.created',
      payload: {
        ...{ ...place, id: list, name: '', collectionType: 'list', parent: id },
        elements: [{ identifier: 'only', kind: 'dataset', id: one }],
      },
    })),
    { type: 'collection.created', payload: { ...place, id, name: 'a list', collectionType, elements } },
  ]);
  return { kind: 'collection', id };
}

/** Waits for the jobs of a step's output list to succeed, and returns the text of each element. */
async function texts(id: string, at: number, name = 'out'): Promise<string[]> {
  const view = await fixture.view();
  const found: string[] = [];
  for (const one of view.get('collection', (await getStepOutput(id, at, name)).id)?.elements ?? []) {
    expect(await fixture.ended(view.get('dataset', one.id)?.job ?? '')).toMatchObject({ state: 'ok' });
    found.push((await fixture.bytes(one.id)).toString());
  }
  return found;
}

it('runs a chain of tools to completion', async () => {
  const input = await upload('a\n');
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }, { state: { label: 'first' } }),
    buildToolStep('double', { one: [1, 'out'] }, { state: { label: 'second' } }),
  );
  const id = await engine.run(chain, { inputs: { 0: buildDatasetInput(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 2)).toBe('a\na\nfirst\na\na\nfirst\nsecond\n');
});

it('writes only the created and ended invocation entries for a chain of tools', async () => {
  const input = await upload('a\n');
  const types: string[] = [];
  const notified = new Promise<void>((resolve) => {
    fixture.log.onApplied(({ entries }) => {
      types.push(...entries.map(({ type }) => type));
      if (types.includes('invocation.ended')) resolve();
    });
  });
  const steps = Array.from({ length: 20 }, (_, n) => buildToolStep('double', { one: [n, n === 0 ? 'output' : 'out'] }));
  await engine.run(buildTestWorkflow(buildWorkflowStep('data_input'), ...steps), {
    inputs: { 0: buildDatasetInput(input) },
  });
  await notified;
  expect(types.filter((type) => type === 'job.submitted')).toHaveLength(20);
  expect(types.filter((type) => type.startsWith('invocation.'))).toEqual(['invocation.created', 'invocation.ended']);
});

it('waits for a collection to be populated before mapping over it, and passes it whole to a collection input', async () => {
  const input = await upload('x\ny\n');
  const scatterGather = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('pieces', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'parts'] }, { state: { label: '-' } }),
    buildToolStep('gather', { parts: [2, 'out'] }),
  );
  const id = await engine.run(scatterGather, { inputs: { 0: buildDatasetInput(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 3)).toBe('a:x\nx\n-\nb:y\ny\n-\n');
});

it('continues after a pause that the user approves, and cancels after one that the user rejects', async () => {
  const input = await upload('a\n');
  const paused = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildWorkflowStep('pause', { connections: buildStepConnections({ input: [0, 'output'] }) }),
    buildToolStep('double', { one: [1, 'output'] }),
  );
  const [first, second] = [
    await engine.run(paused, { inputs: { 0: buildDatasetInput(input) } }),
    await engine.run(paused, { inputs: { 0: buildDatasetInput(input) } }),
  ];
  await engine.invocations.review(ANNA_ACCOUNT_ID, first, 1, true);
  await engine.invocations.review(ANNA_ACCOUNT_ID, second, 1, false);
  expect(await engine.ended(first)).toMatchObject({ state: 'scheduled' });
  expect(await engine.ended(second)).toMatchObject({
    state: 'cancelled',
    messages: [{ reason: 'cancelled_on_review', workflow_step_id: 1 }],
  });
  expect(await text(first, 2)).toContain('a\na\n');
});

it('runs a subworkflow and passes its outputs to later steps', async () => {
  const input = await upload('a\n');
  const inner = buildTestWorkflow(
    buildWorkflowStep('data_input', { label: 'file' }),
    buildToolStep(
      'double',
      { one: [0, 'output'] },
      { state: { label: 'inner' }, outputs: [{ output: 'out', label: 'twice', uuid: '' }] },
    ),
  );
  const outer = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildWorkflowStep('subworkflow', {
      subworkflow: inner,
      connections: [{ input: 'file', inner: 0, from: { step: 0, output: 'output' } }],
    }),
    buildToolStep('double', { one: [1, 'twice'] }, { state: { label: 'outer' } }),
  );
  const id = await engine.run(outer, { inputs: { 0: buildDatasetInput(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 2)).toBe('a\na\ninner\na\na\ninner\nouter\n');
});

it("fails with a subworkflow's failure reason and step path", async () => {
  const inner = buildTestWorkflow(buildWorkflowStep('data_input', { label: 'file' }), buildToolStep('double', {}));
  const connection = { input: 'file', inner: 0, from: { step: 0, output: 'output' } };
  const outer = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildWorkflowStep('subworkflow', { subworkflow: inner, connections: [connection] }),
  );
  const id = await engine.run(outer, { inputs: { 0: buildDatasetInput(await upload('a\n')) } });
  expect(await engine.ended(id)).toMatchObject({
    state: 'failed',
    messages: [{ reason: 'unexpected_failure', workflow_step_id: 1, workflow_step_index_path: [1] }],
  });
});

it('renames, tags and hides an output, using replacement parameters', async () => {
  const input = await upload('a\n');
  const actions: PostJobAction[] = [
    { type: 'RenameDatasetAction', output: 'out', arguments: { newname: `\${sample}: #{one | upper}` } },
    { type: 'TagDatasetAction', output: 'out', arguments: { tags: '#mapped' } },
    { type: 'HideDatasetAction', output: 'out', arguments: {} },
  ];
  const named = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }, { actions }),
  );
  const id = await engine.run(named, { inputs: { 0: buildDatasetInput(input) }, replacements: { sample: 'S1' } });
  await engine.ended(id);
  const { id: found } = await getStepOutput(id, 1);
  expect((await fixture.view()).get('dataset', found)).toMatchObject({
    name: 'S1: SOME LINES',
    tags: ['name:mapped'],
    visible: false,
  });
});

it('renames each mapped output after its input, and the output list after the input list', async () => {
  const actions: PostJobAction[] = [
    { type: 'RenameDatasetAction', output: 'out', arguments: { newname: '#{one} twice' } },
  ];
  const list = await createList(['x', 'y']);
  const named = buildTestWorkflow(
    buildWorkflowStep('data_collection_input'),
    buildToolStep('double', { one: [0, 'output'] }, { actions }),
  );
  const id = await engine.run(named, { inputs: { 0: list } });
  await engine.ended(id);
  const view = await fixture.view();
  const all = view.get('collection', (await getStepOutput(id, 1)).id);
  expect(all?.name).toBe('a list twice');
  expect(all?.elements.map((one) => view.get('dataset', one.id)?.name)).toEqual(['x twice', 'y twice']);
});

it('removes an inherited tag from an output', async () => {
  const input = await upload('a\n');
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [
    { type: 'dataset.updated', payload: { id: input, tags: ['name:old', 'name:kept'] } },
  ]);
  const actions: PostJobAction[] = [{ type: 'RemoveTagDatasetAction', output: 'out', arguments: { tags: 'name:old' } }];
  const id = await engine.run(
    buildTestWorkflow(buildWorkflowStep('data_input'), buildToolStep('double', { one: [0, 'output'] }, { actions })),
    {
      inputs: { 0: buildDatasetInput(input) },
    },
  );
  await engine.ended(id);
  expect((await fixture.view()).get('dataset', (await getStepOutput(id, 1)).id)?.tags).toEqual(['name:kept']);
});

it('reduces each inner list of a list:list separately for a multiple-dataset input', async () => {
  const nested = await createList(['x', 'y'], 'list:list');
  const whole = buildTestWorkflow(
    buildWorkflowStep('data_collection_input'),
    buildToolStep('all_of', { many: [0, 'output'] }),
  );
  const id = await engine.run(whole, { inputs: { 0: nested } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await texts(id, 1)).toEqual(['x\n', 'y\n']);
});

it('maps a subworkflow over a list without merging the elements', async () => {
  const marked = { outputs: [{ output: 'out', label: 'all', uuid: '' }] };
  const inner = buildTestWorkflow(
    buildWorkflowStep('data_input', { label: 'file' }),
    buildToolStep('double', { one: [0, 'output'] }, { state: { label: '-' } }),
    buildToolStep('all_of', { many: [1, 'out'] }, marked),
  );
  const connection = { input: 'file', inner: 0, from: { step: 0, output: 'output' } };
  const outer = buildTestWorkflow(
    buildWorkflowStep('data_collection_input'),
    buildWorkflowStep('subworkflow', { subworkflow: inner, connections: [connection] }),
    buildToolStep('all_of', { many: [1, 'all'] }),
  );
  const id = await engine.run(outer, { inputs: { 0: await createList(['x', 'y']) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await texts(id, 1, 'all')).toEqual(['x\nx\n-\n', 'y\ny\n-\n']);
  expect(await text(id, 2)).toBe('x\nx\n-\ny\ny\n-\n');
});

it('cancels an invocation whose history is deleted, even at a pause step', async () => {
  const paused = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildWorkflowStep('pause', { connections: buildStepConnections({ input: [0, 'output'] }) }),
    buildToolStep('double', { one: [0, 'output'] }),
  );
  const id = await engine.run(paused, { inputs: { 0: buildDatasetInput(await upload('a\n')) } });
  expect(await fixture.ended(deriveStepJobId(id, 2, 0))).toMatchObject({ state: 'ok' });
  const created = { type: 'history.created', payload: { id: JOB_HISTORY_ID, createdAt: 1, name: 'all' } };
  await fixture.log.append(ANNA_ACCOUNT_ID, () => [
    created,
    { type: 'history.updated', payload: { id: JOB_HISTORY_ID, deleted: true } },
  ]);
  expect(await engine.ended(id)).toMatchObject({ state: 'cancelled', messages: [{ reason: 'history_deleted' }] });
});

it('uses the default of a run-time parameter that was not supplied', async () => {
  const state = { label: { __class__: 'RuntimeValue' } };
  const asking = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }, { state }),
  );
  const input = buildDatasetInput(await upload('a\n'));
  const id = await engine.run(asking, { inputs: { 0: input } });
  await engine.ended(id);
  expect(await text(id, 1)).toBe('a\na\nend\n');
  const supplied = await engine.run(asking, { inputs: { 0: input }, parameters: { 1: { label: 'said' } } });
  await engine.ended(supplied);
  expect(await text(supplied, 1)).toBe('a\na\nsaid\n');
});

it('deletes intermediate datasets and requests an e-mail if the workflow has those actions', async () => {
  const marked = { outputs: [{ output: 'out', label: 'result', uuid: '' }] };
  const actions: PostJobAction[] = [
    { type: 'DeleteIntermediatesAction', output: 'out', arguments: {} },
    { type: 'EmailAction', output: 'out', arguments: {} },
  ];
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'] }, { ...marked, actions }),
    buildToolStep('double', { one: [1, 'out'] }),
  );
  expect([
    shouldDeleteIntermediates(chain),
    shouldDeleteIntermediates(buildTestWorkflow(buildToolStep('double', {}, { actions }))),
  ]).toEqual([true, false]);
  const input = await upload('a\n');
  const id = await engine.run(chain, { inputs: { 0: buildDatasetInput(input) }, isTidy: true });
  await fixture.until(async () => (await fixture.view()).get('invocation', id)?.tidied || undefined);
  const view = await fixture.view();
  const isDeleted = async (at: number) => view.get('dataset', (await getStepOutput(id, at)).id)?.deleted ?? false;
  expect([await isDeleted(1), await isDeleted(2), await isDeleted(3)]).toEqual([true, false, false]);
  expect(view.get('dataset', input)?.deleted ?? false).toBe(false);
  expect([...view.list('jobNotice')]).toMatchObject([{ jobs: [deriveStepJobId(id, 2, 0)] }]);
});

it('notifies the owner once when all jobs have finished, if requested', async () => {
  const chain = buildTestWorkflow(buildWorkflowStep('data_input'), buildToolStep('double', { one: [0, 'output'] }));
  const id = await engine.run(chain, { inputs: { 0: buildDatasetInput(await upload('a\n')) }, isTold: true });
  await fixture.until(async () => (await fixture.view()).get('invocation', id)?.tidied || undefined);
  const view = await fixture.view();
  expect(view.get('job', deriveStepJobId(id, 1, 0))?.outcome).toMatchObject({ state: 'ok' });
  const notified = [...view.list('notification')];
  expect(notified).toMatchObject([
    { variant: 'info', content: { message: expect.stringMatching(/^All jobs finished successfully/) } },
  ]);
  expect(view.get('dataset', (await getStepOutput(id, 1)).id)?.deleted ?? false).toBe(false);
});

it('does not delete intermediate datasets if a job has failed', async () => {
  const marked = { outputs: [{ output: 'out_file1', label: 'result', uuid: '' }] };
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('Show beginning1', { input: [1, 'out'] }, { ...marked, state: { lineNum: 0 } }),
  );
  const id = await engine.run(chain, { inputs: { 0: buildDatasetInput(await upload('a\n')) }, isTidy: true });
  await fixture.until(async () => (await fixture.view()).get('invocation', id)?.tidied || undefined);
  const view = await fixture.view();
  expect(view.get('job', deriveStepJobId(id, 2, 0))?.outcome).toMatchObject({ state: 'error' });
  expect(view.get('dataset', (await getStepOutput(id, 1)).id)?.deleted ?? false).toBe(false);
});

it("replaces an invalid stored value with the tool's default if corrections are allowed", async () => {
  const input = await upload('a\n');
  const old = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('Show beginning1', { input: [0, 'output'] }, { state: { lineNum: 'all', header: 'false' } }),
  );
  const refused = await engine.run(old, { inputs: { 0: buildDatasetInput(input) } });
  expect(await engine.ended(refused)).toMatchObject({
    state: 'failed',
    messages: [{ details: expect.stringContaining('"Select first" (lineNum): ') }],
  });
  const id = await engine.run(old, { inputs: { 0: buildDatasetInput(input) }, isCorrected: true });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 1, 'out_file1')).toBe('a\n');
});

it("fails with the reason if a tool's parameters are invalid", async () => {
  const id = await engine.run(buildTestWorkflow(buildToolStep('double', {})));
  expect(await engine.ended(id)).toMatchObject({
    state: 'failed',
    messages: [
      { reason: 'unexpected_failure', workflow_step_id: 0, details: expect.stringContaining('"File" (one): ') },
    ],
  });
});

it('starts a job that the node runs itself when the job lock is lifted', async () => {
  const list = await createList(['a'], 'list:list');
  fixture.jobs.lock(true);
  const flatten = buildToolStep(
    '__FLATTEN__',
    { input: [0, 'output'] },
    { tool: { id: '__FLATTEN__', version: '1.0.0' } },
  );
  const id = await engine.run(buildTestWorkflow(buildWorkflowStep('data_collection_input'), flatten), {
    inputs: { 0: list },
  });
  const job = deriveStepJobId(id, 1, 0);
  await vi.waitUntil(() => fixture.jobs.local(job)?.reason.includes('not starting jobs'), PROCESS_HANG_MS);
  fixture.jobs.lock(false);
  expect(await fixture.ended(job)).toMatchObject({ state: 'ok' });
});

it('cancels the jobs of a cancelled invocation', async () => {
  const input = await upload('a\n');
  fixture.jobs.lock(true);
  const chain = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'] }),
  );
  const id = await engine.run(chain, { inputs: { 0: buildDatasetInput(input) } });
  await engine.ended(id);
  await engine.invocations.cancel(ANNA_ACCOUNT_ID, id);
  const { id: last } = await getStepOutput(id, 2);
  const { job = '' } = (await fixture.view()).get('dataset', last) ?? {};
  expect(await fixture.ended(job)).toMatchObject({ state: 'deleted' });
  expect((await fixture.view()).get('invocation', id)?.ended).toMatchObject({ state: 'cancelled' });
});

it('skips a step whose condition is false, and marks its job as skipped', async () => {
  const input = await upload('a\n');
  const conditional = (when: string) =>
    buildTestWorkflow(
      buildWorkflowStep('data_input'),
      buildWorkflowStep('parameter_input', { label: 'deep', state: { parameter_type: 'integer', optional: false } }),
      buildToolStep('double', { one: [0, 'output'], deep: [1, 'output'] }, { when }),
    );
  const run = async (when: string, value: number) => {
    const inputs = { 0: buildDatasetInput(input), 1: { kind: 'value' as const, value } };
    const id = await engine.run(conditional(when), { inputs });
    return { id, ended: await engine.ended(id) };
  };
  const left = await run('$(inputs.deep > 3)', 3);
  const { id: skipped } = await getStepOutput(left.id, 2);
  const record = (await fixture.view()).get('dataset', skipped);
  expect(record).toMatchObject({ extension: 'expression.json', visible: false });
  expect(await fixture.ended(record?.job ?? '')).toMatchObject({ state: 'skipped' });
  expect((await fixture.bytes(skipped)).toString()).toBe('null');
  expect(await text((await run('$(inputs.deep > 3)', 4)).id, 2)).toContain('a\na\n');
  expect((await run('$(inputs.deep)', 4)).ended).toMatchObject({
    state: 'failed',
    messages: [{ reason: 'when_not_boolean', workflow_step_id: 2 }],
  });
  expect((await run('$(inputs.deep.)', 4)).ended).toMatchObject({
    messages: [{ reason: 'expression_evaluation_failed', workflow_step_id: 2 }],
  });
});

it('skips a step with a missing optional input if its condition is false, and continues', async () => {
  const input = await upload('a\n');
  const lacking = (when: string) =>
    buildTestWorkflow(
      buildWorkflowStep('data_input', { state: { optional: true } }),
      buildWorkflowStep('parameter_input', { state: { parameter_type: 'boolean' } }),
      buildToolStep('double', { one: [0, 'output'], go: [1, 'output'] }, { when }),
      buildToolStep('double', { one: [2, 'out'] }, { when: '$(inputs.one === null)' }),
    );
  const run = async (when: string, given: Partial<NewInvocation['inputs']>) => {
    const id = await engine.run(lacking(when), { inputs: { 1: { kind: 'value', value: false }, ...given } });
    return { id, ended: await engine.ended(id) };
  };
  for (const when of ['$(inputs.go)', '$(inputs.one !== null)']) {
    const { id, ended } = await run(when, {});
    expect(ended).toMatchObject({ state: 'scheduled' });
    const { job = '' } = (await fixture.view()).get('dataset', (await getStepOutput(id, 2)).id) ?? {};
    expect(await fixture.ended(job)).toMatchObject({ state: 'skipped' });
  }
  const { id } = await run('$(inputs.one !== null)', { 0: buildDatasetInput(input) });
  expect(await text(id, 2)).toBe('a\na\nend\n');
  expect((await run('$(!inputs.go)', {})).ended).toMatchObject({
    state: 'failed',
    messages: [{ details: expect.stringContaining('"File" (one): ') }],
  });
});

it('skips a subworkflow for exactly the elements whose condition is false', async () => {
  const inner = buildTestWorkflow(
    buildWorkflowStep('data_input', { label: 'file' }),
    buildToolStep('double', { one: [0, 'output'] }),
  );
  const outer = buildTestWorkflow(
    buildWorkflowStep('data_collection_input'),
    buildWorkflowStep('data_collection_input'),
    buildWorkflowStep('subworkflow', {
      ...{ subworkflow: inner, when: '$(inputs.go)' },
      connections: [
        { input: 'file', inner: 0, from: { step: 0, output: 'output' } },
        { input: 'go', from: { step: 1, output: 'output' } },
      ],
    }),
  );
  const files = await createList(['x', 'y']);
  // Each text must differ, because the upload helper derives the file name from it and an upload deletes its file.
  const run = async (...conditions: string[]) =>
    engine.ended(await engine.run(outer, { inputs: { 0: files, 1: await createList(conditions) } }));
  expect(await run('false', 'false ')).toMatchObject({ state: 'scheduled' });
  expect([...(await fixture.view()).list('job')].map(({ outcome }) => outcome?.state)).toContain('skipped');
  const id = await engine.run(outer, { inputs: { 0: files, 1: await createList(['true', 'false  ']) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  const ends = await Promise.all(
    [0, 1].map((number) => fixture.ended(deriveStepJobId(deriveSubInvocationId(id, 2), 1, number))),
  );
  expect(ends).toMatchObject([{ state: 'ok' }, { state: 'skipped' }]);
});

it('reuses cached jobs for consecutive steps on request', async () => {
  const input = await upload('a\n');
  const one = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'out'] }),
  );
  const first = await engine.run(one, { inputs: { 0: buildDatasetInput(input) } });
  await engine.ended(first);
  const before = await text(first, 2);
  fixture.jobs.lock(true);
  const again = await engine.run(one, { inputs: { 0: buildDatasetInput(input) }, useCached: true });
  await engine.ended(again);
  // The second step's input is a new dataset with the same content as before.
  expect(await text(again, 2)).toBe(before);
  expect((await getStepOutput(again, 2)).id).not.toBe((await getStepOutput(first, 2)).id);
});

it('produces an empty collection when mapping over an empty one', async () => {
  const input = await upload('');
  const scatterGather = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('pieces', { one: [0, 'output'] }),
    buildToolStep('double', { one: [1, 'parts'] }),
    buildToolStep('gather', { parts: [2, 'out'] }),
  );
  const id = await engine.run(scatterGather, { inputs: { 0: buildDatasetInput(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect((await fixture.view()).get('collection', (await getStepOutput(id, 2)).id)).toMatchObject({ elements: [] });
  expect(await text(id, 3)).toBe('');
});

it('resumes after a crash with the same jobs, and runs none of them twice', async () => {
  const input = await upload('x\ny\n');
  const paused = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('pieces', { one: [0, 'output'] }),
    buildWorkflowStep('pause', { connections: buildStepConnections({ input: [1, 'parts'] }) }),
    buildToolStep('double', { one: [2, 'output'] }),
    buildToolStep('gather', { parts: [3, 'out'] }),
  );
  const id = await engine.run(paused, { inputs: { 0: buildDatasetInput(input) } });
  const { job = '' } =
    (await fixture.view()).get(
      'collection',
      (await fixture.until(async () => getStepOutput(id, 1, 'parts').catch(() => undefined))).id,
    ) ?? {};
  await fixture.ended(job);
  await engine.scheduler.stop();
  await fixture.crash();
  await fixture.open();
  engine = await startWorkflowEngine(fixture, toolbox);
  await engine.invocations.review(ANNA_ACCOUNT_ID, id, 2, true);
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 4)).toBe('a:x\nx\nend\nb:y\ny\nend\n');
  const jobs = [...(await fixture.view()).list('job')].filter(({ tool }) => tool !== '__DATA_FETCH__');
  const runs = jobs.map(({ tool, attempts }) => `${tool} ${Object.keys(attempts)}`);
  expect(runs.sort()).toEqual(['double 1', 'double 1', 'gather 1', 'pieces 1']);
});

it('submits only the jobs of a step that are not yet in the log', async () => {
  const [first, second] = ['00000000000000f1', '00000000000000f2'];
  const implicit = { output: 'out', label: 'all', collectionType: 'list', hidden: false, identifiers: [['a'], ['b']] };
  const both = [buildShellSubmission('true'), buildShellSubmission('true')];
  await fixture.jobs.submit(ANNA_ACCOUNT_ID, both.slice(0, 1), [implicit], { jobs: [first] });
  const [only, ...more] = await fixture.jobs.submit(ANNA_ACCOUNT_ID, both, [implicit], { jobs: [first, second] });
  expect(only?.job).toBe(second);
  expect(more).toEqual([]);
  const view = await fixture.view();
  const collections = [...view.list('collection')];
  expect(collections).toHaveLength(1);
  expect(view.get('dataset', only?.outputs.out ?? '')).toMatchObject({ visible: false });
});

it('joins conditional branches, and deletes neither the input nor what a result has picked', async () => {
  const input = await upload('a\n');
  const pick = (mode: string, from: Parameters<typeof buildStepConnections>[0]) =>
    buildWorkflowStep('pick_value', { state: { mode }, connections: buildStepConnections(from) });
  const workflow = buildTestWorkflow(
    buildWorkflowStep('data_input'),
    buildToolStep('double', { one: [0, 'output'] }, { state: { label: 'no' }, when: '$(false)' }),
    pick('the_only_non_null', { input_0: [1, 'out'], input_1: [0, 'output'] }),
    buildToolStep('double', { one: [2, 'output'] }, { state: { label: 'yes' } }),
    pick('all_non_null', { input_0: [1, 'out'], input_1: [3, 'out'] }),
  );
  const id = await engine.run(workflow, { inputs: { 0: buildDatasetInput(input) }, isTidy: true });
  await fixture.until(async () => (await fixture.view()).get('invocation', id)?.tidied || undefined);
  const view = await fixture.view();
  const elements = view.get('collection', (await getStepOutput(id, 4, 'output')).id)?.elements ?? [];
  expect((await fixture.bytes(elements[0]?.id ?? '')).toString()).toBe(await text(id, 3));
  const items = [{ id: input }, await getStepOutput(id, 2, 'output'), await getStepOutput(id, 3), ...elements];
  expect(items.map((one) => view.get('dataset', one.id)?.deleted === true)).toEqual([false, true, true, false]);
});
