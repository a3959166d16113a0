/** Tests requests that name a subworkflow, and the options of listing, updating, importing and invoking workflows. */

import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Toolbox } from '../../../../node/toolbox/tool.js';
import { getInputConstraints } from '../../../../node/workflows/invocations/input-rules.js';
import { createCollectionToolbox, removeCollectionTools } from '../../../fixtures/node/api/collection-tools.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { HANG_MS } from '../../../support/deadlines.js';

let toolbox: Toolbox;
let api: TestApi;
let anna: TestUser;

beforeAll(async () => {
  toolbox = await createCollectionToolbox({ bundled: true });
  api = await openTestApi({}, createDatatypes(), toolbox);
  anna = await api.user('anna');
});
afterAll(async () => {
  await closeTestApis();
  await removeCollectionTools();
});

const workflow = (inputs: object, steps: object, more = {}) => ({ class: 'GalaxyWorkflow', inputs, steps, ...more });
const get = async (path: string, user = anna) => (await user.get(path)).body;
const file = { type: 'data', default: { class: 'File', format: 'txt', location: 'base64://YQo=' } };
const head = (more = {}) => ({ tool_id: 'Show beginning1', ...more });

async function add(given: object, user = anna): Promise<string> {
  const { body } = await user.post('/api/workflows', { workflow: given });
  expect(body).toMatchObject({ model_class: 'StoredWorkflow' });
  return `/api/workflows/${body.id}`;
}

async function run(path: string, request = {}, user = anna) {
  const { body } = await user.post(`${path}/invocations`, request);
  expect(body).toMatchObject({ state: 'new' });
  return vi.waitFor(async () => {
    const shown = await get(`/api/invocations/${body.id}`, user);
    expect(shown.state).not.toBe('ready');
    return shown;
  }, HANG_MS);
}

describe('a subworkflow', () => {
  const echo = (uuid: string, word = 'inner') =>
    workflow({ word: { type: 'text', default: word } }, {}, { uuid, label: 'Inner', outputs: { said: 'word' } });
  async function addNested() {
    const uuid = randomUUID();
    const outer = await add(workflow({}, [{ run: echo(uuid) }], { label: 'Outer' }));
    return { uuid, outer, inner: `/api/workflows/${uuid}` };
  }

  it('is changed without changing its parent, which can then be upgraded', async () => {
    const { uuid, outer, inner } = await addNested();
    expect((await anna.put(inner, { workflow: echo(uuid, 'edited') })).body).toMatchObject({
      name: 'Inner',
      hidden: true,
    });
    const withDefault = (word: string) => ({
      steps: { 0: { subworkflow: { steps: { 0: { tool_state: expect.stringContaining(word) } } } } },
    });
    expect(await get(`${outer}/download`)).toMatchObject({ name: 'Outer', version: 0, ...withDefault('inner') });
    expect(await run(inner, { instance: true })).toMatchObject({ output_values: { said: 'inner' } });
    await anna.put(`${outer}/refactor`, { actions: [{ action_type: 'upgrade_all_steps' }] });
    expect(await get(`${outer}/download`)).toMatchObject(withDefault('edited'));
  });

  it('is deleted without deleting its parent', async () => {
    const { outer, inner } = await addNested();
    await anna.delete(inner);
    expect(await get(outer)).toMatchObject({ deleted: false });
  });

  it('is run and listed on its own, not as its parent', async () => {
    const { uuid, outer, inner } = await addNested();
    const { id } = await run(outer);
    expect(await get(`${outer}/invocations?include_nested_invocations=false`)).toMatchObject([{ id }]);
    expect(await get(`${outer}/invocations?include_nested_invocations=true`)).toHaveLength(2);
    expect(await get(`/api/invocations?workflow_id=${uuid}`)).toMatchObject([{ workflow_id: uuid }]);
    expect(await run(inner)).toMatchObject({ output_values: { said: 'inner' } });
  });

  it('is copied by "Save As", unless its UUID is ambiguous', async () => {
    const { uuid, outer } = await addNested();
    const opened = await get(`${outer}/download?style=editor`);
    expect(await get(`${await add(opened)}/download`)).toMatchObject({ steps: { 0: { subworkflow: { uuid } } } });
    await add(workflow({}, [{ run: echo(uuid, 'different') }]));
    expect((await anna.post('/api/workflows', { workflow: opened })).status).toBe(400);
  });

  it('may lack a connected output until the workflow is run', async () => {
    const path = await add(
      workflow({}, { sub: { run: echo(randomUUID()) }, last: head({ in: { input: 'sub/gone' } }) }),
    );
    expect(await run(path)).toMatchObject({
      steps: [],
      messages: [{ reason: 'output_not_found', output_name: 'gone' }],
    });
  });

  it('is not run with a tool default in place of a required input', async () => {
    const inner = workflow({ n: 'int', file: 'data' }, [head({ in: { lineNum: 'n', input: 'file' } })]);
    const path = await add(
      workflow({ file: { type: 'data', optional: true } }, [{ run: inner, in: { file: 'file' } }]),
    );
    expect(await run(path)).toMatchObject({
      state: 'failed',
      messages: [{ reason: 'output_not_found', output_name: 'n' }],
    });
  });

  it('lists its outputs in its invocation step', async () => {
    const inner = workflow({ file: 'data' }, {}, { outputs: { same: 'file' } });
    const path = await add(workflow({ file }, [{ run: inner, in: { file: 'file' } }]));
    expect(await run(path)).toMatchObject({ steps: [{}, { outputs: { same: { src: 'hda' } } }] });
  });
});

it('reads wrapped parameter values, and reports all unlabelled outputs', async () => {
  const outputs = { _anonymous_output_1: 'a', _anonymous_output_2: 'b' };
  const path = await add(
    workflow({ a: 'int', b: { type: 'int', default: { src: 'json', value: 2 } } }, {}, { outputs }),
  );
  expect(await run(path, { inputs: { 0: { parameter_value: 1 } } })).toMatchObject({
    output_values: { 'output (Step 1)': 1, output: 2 },
  });
  await run(path, { inputs: { 0: { batch: false, values: [1] } } });
});

it('does not drop a default that is an object without a wrapped value', () => {
  const state = { optional: true, default: { valeu: 2 } };
  expect(getInputConstraints({ type: 'parameter_input', state }).default).toEqual({ valeu: 2 });
});

it('saves nothing for a dry run or forbidden missing tools, and refactors the requested version', async () => {
  const path = await add(workflow({ a: 'text' }, {}));
  const changed = workflow({}, [{ tool_id: 'absent' }]);
  expect((await anna.put(path, { workflow: changed, dry_run: true, allow_missing_tools: true })).status).toBe(200);
  expect((await anna.put(path, { workflow: changed })).status).toBe(400);
  expect((await anna.put(path, { workflow: changed, allow_missing_tools: true })).body).toMatchObject({ version: 1 });
  const relabel = (label: string) => ({
    version: 0,
    actions: [{ action_type: 'update_step_label', step: { label }, label: 'b' }],
  });
  expect((await anna.put(`${path}/refactor`, relabel('unknown'))).status).toBe(400);
  await anna.put(`${path}/refactor`, relabel('a'));
  expect(await get(path)).toMatchObject({ version: 2, inputs: { 0: { label: 'b' } } });
});

it('finds bookmarked workflows and quoted names', async () => {
  await anna.put(await add(workflow({}, {}, { label: 'My favourite' })), { show_in_tool_panel: true });
  for (const search of ['is:bookmarked', 'name:"My favourite"']) {
    const found = await get(`/api/workflows?search=${encodeURIComponent(search)}`);
    expect(found).toMatchObject([{ name: 'My favourite' }]);
  }
});

it('shows stored values in the preview, and warns of invalid ones in the editor and the run form', async () => {
  const path = await add(
    workflow(
      {},
      [7, 'many'].map((lineNum) => head({ state: { lineNum } })),
    ),
  );
  const inputs = expect.arrayContaining([{ type: 'integer', label: 'Select first', value: '7' }]);
  expect(await get(`${path}/download?style=preview`)).toMatchObject({ steps: [{ inputs }, {}] });
  const messages = { lineNum: expect.stringContaining('many') };
  expect(await get(`${path}/download?style=editor`)).toHaveProperty('upgrade_messages', { 1: messages });
  expect(await get(`${path}/download?style=run`)).toMatchObject({
    has_upgrade_messages: true,
    steps: [{}, { messages }],
  });
});

it('tells the editor the collection type that rules produce', async () => {
  const mapping = [
    { type: 'list_identifiers', columns: [0] },
    { type: 'paired_identifier', columns: [1] },
  ];
  const request = { content_id: '__APPLY_RULES__', inputs: { rules: { rules: [], mapping } } };
  expect((await anna.post('/api/workflows/build_module', request)).body).toMatchObject({
    outputs: [{ collection_type: 'list:paired' }],
  });
});

it('gives the rule builder the chosen collection, and none in the editor', async () => {
  const history = (await anna.post('/api/histories', {})).body.id;
  const element = { name: 'a', src: 'hda', id: (await anna.paste(history, 'a\n')).body.outputs[0].id };
  const list = { history_id: history, name: 'l', collection_type: 'list', element_identifiers: [element] };
  const { id } = (await anna.post('/api/dataset_collections', list)).body;
  expect(await get(`/api/tools/__APPLY_RULES__/build?history_id=${history}`)).toMatchObject({
    inputs: [{}, { target: { src: 'hdca', id } }],
  });
  expect((await anna.post('/api/workflows/build_module', { content_id: '__APPLY_RULES__' })).body).toMatchObject({
    config_form: { inputs: [{}, { target: null }] },
  });
});

it('keeps the validators that the editor has no field for', async () => {
  const others = [
    { type: 'length', min: 2, negate: false },
    { type: 'regex', expression: '^bad', negate: true },
  ];
  const build = async (step: object) =>
    JSON.parse((await anna.post('/api/workflows/build_module', { type: 'parameter_input', ...step })).text);
  const { config_form: form } = await build({ tool_state: { parameter_type: 'text', validators: others } });
  const [{ name, value }] = form.inputs[0].cases[0].inputs;
  const inputs = { [`parameter_definition|${name}`]: value, 'parameter_definition|validators_0|regex_match': '^good' };
  expect((await build({ inputs })).tool_state.validators).toMatchObject([...others, { expression: '^good' }]);
});

it('adds embedded tools only for administrators, and never under the id of an installed tool', async () => {
  const tool = {
    class: 'GalaxyTool',
    id: 'cat1',
    name: 'Embedded',
    version: '99',
    container: 'busybox',
    shell_command: 'true',
    inputs: [],
    outputs: [],
  };
  const given = workflow({}, [{ run: tool }]);
  expect((await anna.post(`${await add(given)}/invocations`, {})).body.err_msg).toContain('embedded tool');
  expect(await get('/api/dynamic_tools')).toEqual([]);
  const admin = await api.user('admin', { admin: true });
  expect(await get(`${await add(given, admin)}/download?style=run`, admin)).toMatchObject({
    steps: [{ step_name: 'Embedded' }],
  });
  expect(await get('/api/tools/cat1')).toMatchObject({ version: '1.0.0' });
});

it('lists, updates and finds jobs as Galaxy does', async () => {
  const user = await (await openTestApi({}, createDatatypes(), toolbox)).user('bert');
  const path = await add(workflow({}, [{ run: workflow({ file }, [head({ in: { input: 'file' } })]) }]), user);
  const { id } = await run(path, {}, user);
  expect(await get(`/api/jobs?invocation_id=${id}`, user)).toHaveLength(0);
  expect(await get(`${path}/invocations`, user)).toHaveLength(1);
  const newer = await add(workflow({ a: 'int' }, {}), user);
  const emptyBatch = { batch: true, inputs: { 0: { batch: true, values: [] } } };
  expect((await user.post(`${newer}/invocations`, emptyBatch)).status).toBe(400);
  expect(await get('/api/workflows/menu', user)).toHaveProperty('workflows.0.url', newer);
  const shared = await user.get('/api/workflows?show_shared=false&search=is:shared_with_me');
  expect(shared.status).toBe(400);
  const listed = await get('/api/workflows?sort_by=create_time&skip_step_counts=true', user);
  expect(listed).toHaveProperty('0.url', path);
  expect(JSON.stringify(listed).includes('number_of_steps')).toBe(false);
  expect((await user.put(path, { steps: [{ tool_id: 'absent' }] })).status).toBe(400);
});
