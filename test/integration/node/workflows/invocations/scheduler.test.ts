import { afterAll, afterEach, beforeAll, beforeEach, expect, it } from 'vitest';
import type { HandlerPool } from '../../../../../node/jobs/handler/handler-pool.js';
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
import { collectionTools, removeCollectionTools } from '../../../../fixtures/node/api/collection-tools.js';
import { ANNA, HISTORY, nextId, removeWorlds, submission, World } from '../../../../fixtures/node/jobs/world.js';
import {
  connections,
  dataset,
  type Engine,
  engineOf,
  step,
  toolStep,
  uploaded,
  workflow,
} from '../../../../fixtures/node/workflows/invocations/workflows.js';
import { createHandlerPool } from '../../jobs/real-handlers.js';

let toolbox: Toolbox;
let world: World;
let pool: HandlerPool;
let engine: Engine;

beforeAll(async () => {
  toolbox = await collectionTools({ bundled: true });
});

afterAll(() => {
  removeCollectionTools();
});

beforeEach(async () => {
  world = await World.create();
  pool = createHandlerPool();
  world.executor = pool;
  world.deps = { toolbox };
  await pool.start();
  await world.open();
  engine = await engineOf(world, toolbox);
});

afterEach(async () => {
  await engine.scheduler.stop();
  await world.jobs.stop();
  await pool.stop();
  await removeWorlds();
});

const upload = (text: string) => uploaded(world, text);

async function made(id: string, at: number, name = 'out'): Promise<{ kind: 'dataset' | 'collection'; id: string }> {
  const given = resolveStepOutput(engine.invocations.get(await world.view(), id), at, name);
  if (given.is !== 'known' || given.value.kind === 'value') throw new Error(`step ${at} has no ${name}`);
  return given.value;
}

async function text(id: string, at: number, name = 'out'): Promise<string> {
  const { id: found } = await made(id, at, name);
  const { job } = (await world.view()).get('dataset', found) ?? {};
  expect(await world.ended(job ?? '')).toMatchObject({ state: 'ok' });
  return (await world.bytes(found)).toString();
}

/** A dataset for each name, with the name in it; of a `list:list` each in a list of its own. */
async function listOf(names: string[], collectionType = 'list'): Promise<InvocationInput> {
  const all: string[] = [];
  for (const name of names) {
    const id = await upload(`${name}\n`);
    await world.log.append(ANNA, () => [{ type: 'dataset.updated', payload: { id, name } }]);
    all.push(id);
  }
  const place = { history: HISTORY, hid: 100, createdAt: 1 };
  const id = nextId();
  const drafts = collectionType === 'list' ? [] : all.map((one, at) => ({ one, at, list: nextId() }));
  const elements = all.map((one, at) => {
    const inner = drafts[at];
    return inner
      ? { identifier: names[at] as string, kind: 'collection', id: inner.list }
      : { identifier: names[at] as string, kind: 'dataset', id: one };
  });
  await world.log.append(ANNA, () => [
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

/** What the elements of a list hold, once their jobs have ended well. */
async function texts(id: string, at: number, name = 'out'): Promise<string[]> {
  const view = await world.view();
  const found: string[] = [];
  for (const one of view.get('collection', (await made(id, at, name)).id)?.elements ?? []) {
    expect(await world.ended(view.get('dataset', one.id)?.job ?? '')).toMatchObject({ state: 'ok' });
    found.push((await world.bytes(one.id)).toString());
  }
  return found;
}

it('runs a chain of tools to its end', async () => {
  const input = await upload('a\n');
  const chain = workflow(
    step('data_input'),
    toolStep('double', { one: [0, 'output'] }, { state: { label: 'first' } }),
    toolStep('double', { one: [1, 'out'] }, { state: { label: 'second' } }),
  );
  const id = await engine.run(chain, { inputs: { 0: dataset(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 2)).toBe('a\na\nfirst\na\na\nfirst\nsecond\n');
});

it('says in the log no more of a chain than that it began and ended', async () => {
  const input = await upload('a\n');
  const types: string[] = [];
  const told = new Promise<void>((resolve) => {
    world.log.onApplied(({ entries }) => {
      types.push(...entries.map(({ type }) => type));
      if (types.includes('invocation.ended')) resolve();
    });
  });
  const steps = Array.from({ length: 20 }, (_, n) => toolStep('double', { one: [n, n === 0 ? 'output' : 'out'] }));
  await engine.run(workflow(step('data_input'), ...steps), { inputs: { 0: dataset(input) } });
  await told;
  expect(types.filter((type) => type === 'job.submitted')).toHaveLength(20);
  expect(types.filter((type) => type.startsWith('invocation.'))).toEqual(['invocation.created', 'invocation.ended']);
});

it('waits for what is in a collection before a tool is run over it, and gives a tool for lists all of it', async () => {
  const input = await upload('x\ny\n');
  const spread = workflow(
    step('data_input'),
    toolStep('pieces', { one: [0, 'output'] }),
    toolStep('double', { one: [1, 'parts'] }, { state: { label: '-' } }),
    toolStep('gather', { parts: [2, 'out'] }),
  );
  const id = await engine.run(spread, { inputs: { 0: dataset(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 3)).toBe('a:x\nx\n-\nb:y\ny\n-\n');
});

it('goes on after a pause when a person says so, and is cancelled when she says no', async () => {
  const input = await upload('a\n');
  const paused = workflow(
    step('data_input'),
    step('pause', { connections: connections({ input: [0, 'output'] }) }),
    toolStep('double', { one: [1, 'output'] }),
  );
  const [first, second] = [
    await engine.run(paused, { inputs: { 0: dataset(input) } }),
    await engine.run(paused, { inputs: { 0: dataset(input) } }),
  ];
  await engine.invocations.review(ANNA, first, 1, true);
  await engine.invocations.review(ANNA, second, 1, false);
  expect(await engine.ended(first)).toMatchObject({ state: 'scheduled' });
  expect(await engine.ended(second)).toMatchObject({
    state: 'cancelled',
    messages: [{ reason: 'cancelled_on_review', workflow_step_id: 1 }],
  });
  expect(await text(first, 2)).toContain('a\na\n');
});

it('runs a workflow within another, whose steps wait for what it gives', async () => {
  const input = await upload('a\n');
  const inner = workflow(
    step('data_input', { label: 'file' }),
    toolStep(
      'double',
      { one: [0, 'output'] },
      { state: { label: 'inner' }, outputs: [{ output: 'out', label: 'twice', uuid: '' }] },
    ),
  );
  const outer = workflow(
    step('data_input'),
    step('subworkflow', {
      subworkflow: inner,
      connections: [{ input: 'file', inner: 0, from: { step: 0, output: 'output' } }],
    }),
    toolStep('double', { one: [1, 'twice'] }, { state: { label: 'outer' } }),
  );
  const id = await engine.run(outer, { inputs: { 0: dataset(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 2)).toBe('a\na\ninner\na\na\ninner\nouter\n');
});

it('ends a workflow for the reason for which one within it has ended, and says where', async () => {
  const inner = workflow(step('data_input', { label: 'file' }), toolStep('double', {}));
  const connection = { input: 'file', inner: 0, from: { step: 0, output: 'output' } };
  const outer = workflow(step('data_input'), step('subworkflow', { subworkflow: inner, connections: [connection] }));
  const id = await engine.run(outer, { inputs: { 0: dataset(await upload('a\n')) } });
  expect(await engine.ended(id)).toMatchObject({
    state: 'failed',
    messages: [{ reason: 'unexpected_failure', workflow_step_id: 1, workflow_step_index_path: [1] }],
  });
});

it('names what a step makes, with what was said at the start', async () => {
  const input = await upload('a\n');
  const actions: PostJobAction[] = [
    { type: 'RenameDatasetAction', output: 'out', arguments: { newname: `\${sample}: #{one | upper}` } },
    { type: 'TagDatasetAction', output: 'out', arguments: { tags: '#mapped' } },
    { type: 'HideDatasetAction', output: 'out', arguments: {} },
  ];
  const named = workflow(step('data_input'), toolStep('double', { one: [0, 'output'] }, { actions }));
  const id = await engine.run(named, { inputs: { 0: dataset(input) }, replacements: { sample: 'S1' } });
  await engine.ended(id);
  const { id: found } = await made(id, 1);
  expect((await world.view()).get('dataset', found)).toMatchObject({
    name: 'S1: SOME LINES',
    tags: ['name:mapped'],
    visible: false,
  });
});

it('names what each job of many makes after its own input, and the list after the list', async () => {
  const actions: PostJobAction[] = [
    { type: 'RenameDatasetAction', output: 'out', arguments: { newname: '#{one} twice' } },
  ];
  const list = await listOf(['x', 'y']);
  const named = workflow(step('data_collection_input'), toolStep('double', { one: [0, 'output'] }, { actions }));
  const id = await engine.run(named, { inputs: { 0: list } });
  await engine.ended(id);
  const view = await world.view();
  const all = view.get('collection', (await made(id, 1)).id);
  expect(all?.name).toBe('a list twice');
  expect(all?.elements.map((one) => view.get('dataset', one.id)?.name)).toEqual(['x twice', 'y twice']);
});

it('takes from one output a tag that came with the input', async () => {
  const input = await upload('a\n');
  await world.log.append(ANNA, () => [
    { type: 'dataset.updated', payload: { id: input, tags: ['name:old', 'name:kept'] } },
  ]);
  const actions: PostJobAction[] = [{ type: 'RemoveTagDatasetAction', output: 'out', arguments: { tags: 'name:old' } }];
  const id = await engine.run(workflow(step('data_input'), toolStep('double', { one: [0, 'output'] }, { actions })), {
    inputs: { 0: dataset(input) },
  });
  await engine.ended(id);
  expect((await world.view()).get('dataset', (await made(id, 1)).id)?.tags).toEqual(['name:kept']);
});

it('takes many datasets list by list, so that each list of a list of lists is put together by itself', async () => {
  const nested = await listOf(['x', 'y'], 'list:list');
  const whole = workflow(step('data_collection_input'), toolStep('all_of', { many: [0, 'output'] }));
  const id = await engine.run(whole, { inputs: { 0: nested } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await texts(id, 1)).toEqual(['x\n', 'y\n']);
});

it('runs a workflow within another for each dataset of a list, and puts none of them together', async () => {
  const marked = { outputs: [{ output: 'out', label: 'all', uuid: '' }] };
  const inner = workflow(
    step('data_input', { label: 'file' }),
    toolStep('double', { one: [0, 'output'] }, { state: { label: '-' } }),
    toolStep('all_of', { many: [1, 'out'] }, marked),
  );
  const connection = { input: 'file', inner: 0, from: { step: 0, output: 'output' } };
  const outer = workflow(
    step('data_collection_input'),
    step('subworkflow', { subworkflow: inner, connections: [connection] }),
    toolStep('all_of', { many: [1, 'all'] }),
  );
  const id = await engine.run(outer, { inputs: { 0: await listOf(['x', 'y']) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await texts(id, 1, 'all')).toEqual(['x\nx\n-\n', 'y\ny\n-\n']);
  expect(await text(id, 2)).toBe('x\nx\n-\ny\ny\n-\n');
});

it('is cancelled when its history is deleted, also while it waits for a person', async () => {
  const paused = workflow(
    step('data_input'),
    step('pause', { connections: connections({ input: [0, 'output'] }) }),
    toolStep('double', { one: [0, 'output'] }),
  );
  const id = await engine.run(paused, { inputs: { 0: dataset(await upload('a\n')) } });
  expect(await world.ended(deriveStepJobId(id, 2, 0))).toMatchObject({ state: 'ok' });
  const created = { type: 'history.created', payload: { id: HISTORY, createdAt: 1, name: 'all' } };
  await world.log.append(ANNA, () => [created, { type: 'history.updated', payload: { id: HISTORY, deleted: true } }]);
  expect(await engine.ended(id)).toMatchObject({ state: 'cancelled', messages: [{ reason: 'history_deleted' }] });
});

it('takes the default of a parameter that is asked for at each run when nothing was said of it', async () => {
  const state = { label: { __class__: 'RuntimeValue' } };
  const asking = workflow(step('data_input'), toolStep('double', { one: [0, 'output'] }, { state }));
  const input = dataset(await upload('a\n'));
  const id = await engine.run(asking, { inputs: { 0: input } });
  await engine.ended(id);
  expect(await text(id, 1)).toBe('a\na\nend\n');
  const said = await engine.run(asking, { inputs: { 0: input }, parameters: { 1: { label: 'said' } } });
  await engine.ended(said);
  expect(await text(said, 1)).toBe('a\na\nsaid\n');
});

it('deletes at the end what only its steps needed, and asks for an e-mail, when its author wants that', async () => {
  const marked = { outputs: [{ output: 'out', label: 'result', uuid: '' }] };
  const actions: PostJobAction[] = [
    { type: 'DeleteIntermediatesAction', output: 'out', arguments: {} },
    { type: 'EmailAction', output: 'out', arguments: {} },
  ];
  const chain = workflow(
    step('data_input'),
    toolStep('double', { one: [0, 'output'] }),
    toolStep('double', { one: [1, 'out'] }, { ...marked, actions }),
    toolStep('double', { one: [1, 'out'] }),
  );
  expect([
    shouldDeleteIntermediates(chain),
    shouldDeleteIntermediates(workflow(toolStep('double', {}, { actions }))),
  ]).toEqual([true, false]);
  const input = await upload('a\n');
  const id = await engine.run(chain, { inputs: { 0: dataset(input) }, isTidy: true });
  await world.until(async () => (await world.view()).get('invocation', id)?.tidied || undefined);
  const view = await world.view();
  const isDeleted = async (at: number) => view.get('dataset', (await made(id, at)).id)?.deleted ?? false;
  expect([await isDeleted(1), await isDeleted(2), await isDeleted(3)]).toEqual([true, false, false]);
  expect(view.get('dataset', input)?.deleted ?? false).toBe(false);
  expect([...view.list('jobNotice')]).toMatchObject([{ jobs: [deriveStepJobId(id, 2, 0)] }]);
});

it('tells its owner once when all jobs have ended, if she asked for it', async () => {
  const chain = workflow(step('data_input'), toolStep('double', { one: [0, 'output'] }));
  const id = await engine.run(chain, { inputs: { 0: dataset(await upload('a\n')) }, isTold: true });
  await world.until(async () => (await world.view()).get('invocation', id)?.tidied || undefined);
  const view = await world.view();
  expect(view.get('job', deriveStepJobId(id, 1, 0))?.outcome).toMatchObject({ state: 'ok' });
  const told = [...view.list('notification')];
  expect(told).toMatchObject([
    { variant: 'info', content: { message: expect.stringMatching(/^All jobs have ended well/) } },
  ]);
  expect(view.get('dataset', (await made(id, 1)).id)?.deleted ?? false).toBe(false);
});

it('keeps everything when a job has failed', async () => {
  const marked = { outputs: [{ output: 'out_file1', label: 'result', uuid: '' }] };
  const chain = workflow(
    step('data_input'),
    toolStep('double', { one: [0, 'output'] }),
    toolStep('Show beginning1', { input: [1, 'out'] }, { ...marked, state: { lineNum: 0 } }),
  );
  const id = await engine.run(chain, { inputs: { 0: dataset(await upload('a\n')) }, isTidy: true });
  await world.until(async () => (await world.view()).get('invocation', id)?.tidied || undefined);
  const view = await world.view();
  expect(view.get('job', deriveStepJobId(id, 2, 0))?.outcome).toMatchObject({ state: 'error' });
  expect(view.get('dataset', (await made(id, 1)).id)?.deleted ?? false).toBe(false);
});

it("takes a tool's default for a value that it no longer takes, when that is allowed", async () => {
  const input = await upload('a\n');
  const old = workflow(
    step('data_input'),
    toolStep('Show beginning1', { input: [0, 'output'] }, { state: { lineNum: 'all', header: 'false' } }),
  );
  const refused = await engine.run(old, { inputs: { 0: dataset(input) } });
  expect(await engine.ended(refused)).toMatchObject({
    state: 'failed',
    messages: [{ details: expect.stringContaining('lineNum: ') }],
  });
  const id = await engine.run(old, { inputs: { 0: dataset(input) }, isCorrected: true });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 1, 'out_file1')).toBe('a\n');
});

it('ends with the reason when a tool does not take what it gets', async () => {
  const id = await engine.run(workflow(toolStep('double', {})));
  expect(await engine.ended(id)).toMatchObject({
    state: 'failed',
    messages: [{ reason: 'unexpected_failure', workflow_step_id: 0, details: expect.stringContaining('one: ') }],
  });
});

it('ends its jobs when it is cancelled, and starts no more', async () => {
  const input = await upload('a\n');
  world.jobs.lock(true);
  const chain = workflow(
    step('data_input'),
    toolStep('double', { one: [0, 'output'] }),
    toolStep('double', { one: [1, 'out'] }),
  );
  const id = await engine.run(chain, { inputs: { 0: dataset(input) } });
  await engine.ended(id);
  await engine.invocations.cancel(ANNA, id);
  const { id: last } = await made(id, 2);
  const { job = '' } = (await world.view()).get('dataset', last) ?? {};
  expect(await world.ended(job)).toMatchObject({ state: 'deleted' });
  expect((await world.view()).get('invocation', id)?.ended).toMatchObject({ state: 'cancelled' });
});

it('leaves out a step whose condition is false, and says so of its job', async () => {
  const input = await upload('a\n');
  const conditional = (when: string) =>
    workflow(
      step('data_input'),
      step('parameter_input', { label: 'deep', state: { parameter_type: 'integer', optional: false } }),
      toolStep('double', { one: [0, 'output'], deep: [1, 'output'] }, { when }),
    );
  const run = async (when: string, value: number) => {
    const inputs = { 0: dataset(input), 1: { kind: 'value' as const, value } };
    const id = await engine.run(conditional(when), { inputs });
    return { id, ended: await engine.ended(id) };
  };
  const left = await run('$(inputs.deep > 3)', 3);
  const { id: skipped } = await made(left.id, 2);
  const record = (await world.view()).get('dataset', skipped);
  expect(record).toMatchObject({ extension: 'expression.json', visible: false });
  expect(await world.ended(record?.job ?? '')).toMatchObject({ state: 'skipped' });
  expect((await world.bytes(skipped)).toString()).toBe('null');
  expect(await text((await run('$(inputs.deep > 3)', 4)).id, 2)).toContain('a\na\n');
  expect((await run('$(inputs.deep)', 4)).ended).toMatchObject({
    state: 'failed',
    messages: [{ reason: 'when_not_boolean', workflow_step_id: 2 }],
  });
  expect((await run('$(inputs.deep.)', 4)).ended).toMatchObject({
    messages: [{ reason: 'expression_evaluation_failed', workflow_step_id: 2 }],
  });
});

it('leaves out a step that lacks an optional input when its condition is false, and goes on', async () => {
  const input = await upload('a\n');
  const lacking = (when: string) =>
    workflow(
      step('data_input', { state: { optional: true } }),
      step('parameter_input', { state: { parameter_type: 'boolean' } }),
      toolStep('double', { one: [0, 'output'], go: [1, 'output'] }, { when }),
      toolStep('double', { one: [2, 'out'] }, { when: '$(inputs.one === null)' }),
    );
  const run = async (when: string, given: Partial<NewInvocation['inputs']>) => {
    const id = await engine.run(lacking(when), { inputs: { 1: { kind: 'value', value: false }, ...given } });
    return { id, ended: await engine.ended(id) };
  };
  for (const when of ['$(inputs.go)', '$(inputs.one !== null)']) {
    const { id, ended } = await run(when, {});
    expect(ended).toMatchObject({ state: 'scheduled' });
    const { job = '' } = (await world.view()).get('dataset', (await made(id, 2)).id) ?? {};
    expect(await world.ended(job)).toMatchObject({ state: 'skipped' });
  }
  const { id } = await run('$(inputs.one !== null)', { 0: dataset(input) });
  expect(await text(id, 2)).toBe('a\na\nend\n');
  expect((await run('$(!inputs.go)', {})).ended).toMatchObject({
    state: 'failed',
    messages: [{ details: expect.stringContaining('one: ') }],
  });
});

it('skips a subworkflow for exactly the elements whose condition is false', async () => {
  const inner = workflow(step('data_input', { label: 'file' }), toolStep('double', { one: [0, 'output'] }));
  const outer = workflow(
    step('data_collection_input'),
    step('data_collection_input'),
    step('subworkflow', {
      ...{ subworkflow: inner, when: '$(inputs.go)' },
      connections: [
        { input: 'file', inner: 0, from: { step: 0, output: 'output' } },
        { input: 'go', from: { step: 1, output: 'output' } },
      ],
    }),
  );
  const files = await listOf(['x', 'y']);
  // An upload takes its file away, so no two have the same text.
  const run = async (...words: string[]) =>
    engine.ended(await engine.run(outer, { inputs: { 0: files, 1: await listOf(words) } }));
  expect(await run('false', 'false ')).toMatchObject({ state: 'scheduled' });
  expect([...(await world.view()).list('job')].map(({ outcome }) => outcome?.state)).toContain('skipped');
  const id = await engine.run(outer, { inputs: { 0: files, 1: await listOf(['true', 'false  ']) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  const ends = await Promise.all(
    [0, 1].map((number) => world.ended(deriveStepJobId(deriveSubInvocationId(id, 2), 1, number))),
  );
  expect(ends).toMatchObject([{ state: 'ok' }, { state: 'skipped' }]);
});

it('takes what earlier jobs have made of the same, step after step, when that is wanted', async () => {
  const input = await upload('a\n');
  const one = workflow(
    step('data_input'),
    toolStep('double', { one: [0, 'output'] }),
    toolStep('double', { one: [1, 'out'] }),
  );
  const first = await engine.run(one, { inputs: { 0: dataset(input) } });
  await engine.ended(first);
  const before = await text(first, 2);
  world.jobs.lock(true);
  const again = await engine.run(one, { inputs: { 0: dataset(input) }, useCached: true });
  await engine.ended(again);
  // The second step gets other datasets than before, with the same in them.
  expect(await text(again, 2)).toBe(before);
  expect((await made(again, 2)).id).not.toBe((await made(first, 2)).id);
});

it('makes empty collections of an empty one', async () => {
  const input = await upload('');
  const spread = workflow(
    step('data_input'),
    toolStep('pieces', { one: [0, 'output'] }),
    toolStep('double', { one: [1, 'parts'] }),
    toolStep('gather', { parts: [2, 'out'] }),
  );
  const id = await engine.run(spread, { inputs: { 0: dataset(input) } });
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect((await world.view()).get('collection', (await made(id, 2)).id)).toMatchObject({ elements: [] });
  expect(await text(id, 3)).toBe('');
});

it('goes on after a crash with the same jobs, and runs none of them twice', async () => {
  const input = await upload('x\ny\n');
  const paused = workflow(
    step('data_input'),
    toolStep('pieces', { one: [0, 'output'] }),
    step('pause', { connections: connections({ input: [1, 'parts'] }) }),
    toolStep('double', { one: [2, 'output'] }),
    toolStep('gather', { parts: [3, 'out'] }),
  );
  const id = await engine.run(paused, { inputs: { 0: dataset(input) } });
  const { job = '' } =
    (await world.view()).get(
      'collection',
      (await world.until(async () => made(id, 1, 'parts').catch(() => undefined))).id,
    ) ?? {};
  await world.ended(job);
  await engine.scheduler.stop();
  await world.crash();
  await world.open();
  engine = await engineOf(world, toolbox);
  await engine.invocations.review(ANNA, id, 2, true);
  expect(await engine.ended(id)).toMatchObject({ state: 'scheduled' });
  expect(await text(id, 4)).toBe('a:x\nx\nend\nb:y\ny\nend\n');
  const jobs = [...(await world.view()).list('job')].filter(({ tool }) => tool !== '__DATA_FETCH__');
  const runs = jobs.map(({ tool, attempts }) => `${tool} ${Object.keys(attempts)}`);
  expect(runs.sort()).toEqual(['double 1', 'double 1', 'gather 1', 'pieces 1']);
});

it('submits only those jobs of a step that the log does not have', async () => {
  const [first, second] = ['00000000000000f1', '00000000000000f2'];
  const around = { output: 'out', label: 'all', collectionType: 'list', hidden: false, identifiers: [['a'], ['b']] };
  const both = [submission('true'), submission('true')];
  await world.jobs.submit(ANNA, both.slice(0, 1), [around], { jobs: [first] });
  const [only, ...more] = await world.jobs.submit(ANNA, both, [around], { jobs: [first, second] });
  expect(only?.job).toBe(second);
  expect(more).toEqual([]);
  const view = await world.view();
  const collections = [...view.list('collection')];
  expect(collections).toHaveLength(1);
  expect(view.get('dataset', only?.outputs.out ?? '')).toMatchObject({ visible: false });
});
