/** Tests the workflow API as Galaxy's editor, workflow lists and BioBlend use it. */

import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { untilNextMillisecond } from '../../../support/next-millisecond.js';
import { openToolApi } from './tool-api.js';

const TOOL = `<tool id="join" name="Join" version="1.1" profile="23.0"><command>true</command><inputs>
  <param name="first" type="data" format="txt" label="First"/>
  <repeat name="more" title="More"><param name="other" type="data" format="txt" label="Other"/></repeat>
  <conditional name="how"><param name="kind" type="select"><option value="all">All</option><option value="some">Some</option></param>
    <when value="all"/><when value="some"><param name="lines" type="integer" value="5" label="Lines"/></when></conditional>
</inputs><outputs><data name="out" format="txt"/>
  <data name="rest" format="tabular"><filter>how['kind'] == 'some'</filter></data></outputs></tool>`;
const SHED = 'toolshed.g2.bx.psu.edu/repos/someone/join/join';

let folder: string;
let user: TestUser;
let other: TestUser;
let anonymous: TestUser;
/** A fake TRS registry that responds like Dockstore. */
let registry: Server;
const registryRequests: string[] = [];

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-workflows-'));
  writeFileSync(join(folder, 'join.xml'), TOOL);
  registry = createServer((request, response) => {
    registryRequests.push(request.url ?? '');
    const isFile = request.url?.endsWith('/GALAXY/descriptor');
    const answer = isFile
      ? { type: 'GALAXY', content: JSON.stringify(FILE) }
      : { id: 'x', versions: [{ id: 'v1', name: 'v1' }] };
    response.setHeader('content-type', 'application/json').end(JSON.stringify(answer));
  }).listen(0, '127.0.0.1');
  await once(registry, 'listening');
  const address = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`;
  const api = await openToolApi(folder, {
    'uploads.privateHosts': ['127.0.0.1'],
    'workflows.registries': [{ id: 'shelf.example', label: 'Shelf', api: `${address}/api`, link: address }],
  });
  [user, other, anonymous] = [await api.user('writer'), await api.user('other'), api.anonymous];
});
afterAll(async () => {
  registry.close();
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

const FILE = {
  a_galaxy_workflow: 'true',
  name: 'Joined',
  annotation: 'Two files in one',
  tags: ['name:join'],
  license: 'MIT',
  steps: {
    '0': { id: 0, type: 'data_input', label: 'One', tool_state: '{"optional": false}', input_connections: {} },
    '1': {
      id: 1,
      type: 'tool',
      tool_id: `${SHED}/1.0`,
      tool_version: '1.0',
      tool_state: JSON.stringify({
        first: { __class__: 'ConnectedValue' },
        more: [{ __index__: 0, other: { __class__: 'ConnectedValue' } }],
        how: { __current_case__: 1, kind: 'some', lines: '7' },
      }),
      input_connections: { first: { id: 0, output_name: 'output' }, 'more_0|other': { id: 0, output_name: 'output' } },
      workflow_outputs: [{ output_name: 'out', label: 'joined' }],
    },
  },
};

const add = async (fields: object = {}) =>
  (await user.post('/api/workflows', { workflow: { ...FILE, ...fields } })).body;

it('imports, lists, shows and downloads a workflow', async () => {
  const created = await add();
  expect(created).toMatchObject({ name: 'Joined', owner: 'writer', number_of_steps: 2, published: false });
  expect((await user.get('/api/workflows')).body.map(({ id }) => id)).toContain(created.id);
  expect((await user.get('/api/workflows?search=name:joi tag:join')).body.map(({ id }) => id)).toContain(created.id);
  expect((await user.get('/api/workflows?search=elsewhere')).body).toEqual([]);
  const { body: whole } = await user.get(`/api/workflows/${created.id}`);
  expect(whole).toMatchObject({
    annotation: 'Two files in one',
    inputs: { '0': { label: 'One' } },
    steps: { '1': { tool_id: `${SHED}/1.0`, input_steps: { first: { source_step: 0, step_output: 'output' } } } },
    version: 0,
  });
  const { body: file } = await user.get(`/api/workflows/${created.id}/download`);
  expect(file).toMatchObject({ a_galaxy_workflow: 'true', license: 'MIT', steps: { '1': { tool_version: '1.0' } } });
  expect((await user.get(`/api/workflows/download/${created.id}`)).body).toEqual(file);
  const saved = await user.get(`/api/workflows/${created.id}/download?format=json-download`);
  expect(saved.headers['content-disposition']).toContain('Galaxy-Workflow-Joined.ga');
});

it('returns the editor view with step forms, and reports a substituted tool version', async () => {
  const { id } = await add();
  const { body } = await user.get(`/api/workflows/${id}/download?style=editor`);
  expect(body).toMatchObject({
    name: 'Joined',
    upgrade_messages: { '1': { Join: expect.stringMatching(/version 1.1 is used, because version 1.0 is not/) } },
    steps: {
      '0': { type: 'data_input', outputs: [{ name: 'output', extensions: ['input'] }] },
      '1': {
        name: 'Join',
        content_id: 'join',
        tool_version: '1.1',
        errors: null,
        inputs: [{ name: 'first', extensions: ['txt'] }, { name: 'more_0|other' }],
        outputs: [{ name: 'out' }, { name: 'rest', extensions: ['tabular'] }],
        tool_state: { how: { kind: 'some', lines: '7' }, more: [{ other: { __class__: 'ConnectedValue' } }] },
        config_form: { id: 'join', errors: {} },
      },
    },
  });
});

it('build_module describes tool and input steps from their form values', async () => {
  const build = async (body: object) => (await user.post('/api/workflows/build_module', body)).body;
  expect(await build({ type: 'tool', content_id: 'join', name: 'Join' })).toMatchObject({
    content_id: 'join',
    inputs: [{ name: 'first', input_type: 'dataset' }],
    outputs: [{ name: 'out' }],
    tool_state: { first: { __class__: 'RuntimeValue' }, how: { kind: 'all' } },
  });
  const inputs = {
    first: { __class__: 'RuntimeValue' },
    'more_0|other': { __class__: 'RuntimeValue' },
    'how|kind': 'some',
    'how|lines': { __class__: 'ConnectedValue' },
  };
  expect(await build({ type: 'tool', tool_id: 'join', inputs })).toMatchObject({
    inputs: [
      { name: 'first' },
      { name: 'more_0|other' },
      { name: 'how|lines', input_type: 'parameter', type: 'integer' },
    ],
    outputs: [{ name: 'out' }, { name: 'rest' }],
  });
  const fields = {
    'parameter_definition|parameter_type': 'integer',
    'parameter_definition|optional|optional': 'true',
    'parameter_definition|optional|specify_default|specify_default': 'true',
    'parameter_definition|optional|specify_default|default': '4',
    'parameter_definition|min': '1',
  };
  const state = {
    parameter_type: 'integer',
    optional: true,
    default: 4,
    validators: [{ type: 'in_range', min: 1, max: null, negate: false }],
  };
  expect(await build({ type: 'parameter_input', inputs: fields })).toMatchObject({
    tool_state: state,
    outputs: [{ name: 'output', parameter: true, type: 'integer', optional: true }],
    config_form: { inputs: [{ name: 'parameter_definition', test_param: { value: 'integer' } }] },
  });
  expect(await build({ type: 'parameter_input', tool_state: state })).toMatchObject({ tool_state: state });
  expect(await build({ type: 'data_collection_input' })).toMatchObject({
    outputs: [{ collection: true, collection_type: 'list' }],
  });
  expect(await build({ type: 'tool', content_id: 'gone' })).toMatchObject({ errors: 'Tool is not installed' });
});

it('saves editor changes as a new version, with subworkflows referenced by id', async () => {
  const inner = await add({ name: 'Inner' });
  const { body: created } = await user.request('PUT', '/workflow/create', {
    workflow_name: 'New',
    workflow_annotation: '',
  });
  const nested = await user.post('/api/workflows/build_module', { type: 'subworkflow', content_id: inner.id });
  expect(nested.body).toMatchObject({ name: 'Inner', inputs: [{ name: 'One' }], outputs: [{ name: 'joined' }] });
  const steps = {
    '0': {
      id: 0,
      type: 'data_input',
      label: null,
      config_form: {},
      input_connections: {},
      position: { left: 1, top: 1 },
    },
    '1': {
      id: 1,
      type: 'subworkflow',
      content_id: inner.id,
      config_form: {},
      errors: null,
      input_connections: { One: [{ id: 0, output_name: 'output', input_subworkflow_step_id: 0 }] },
    },
  };
  const put = (body: object) =>
    user.put(`/api/workflows/${created.id}`, { workflow: { name: 'New', ...body }, from_tool_form: true });
  expect((await put({ steps })).body).toMatchObject({ version: 1, number_of_steps: 2 });
  const { body: editor } = await user.get(`/api/workflows/${created.id}/download?style=editor`);
  expect(editor).toMatchObject({ steps: { '1': { content_id: inner.id, name: 'Inner', errors: null } } });
  // The editor view can be sent back unchanged to save it.
  expect((await put({ ...editor, name: 'Renamed' })).body).toMatchObject({ version: 2, name: 'Renamed' });
  expect((await user.get(`/api/workflows/${created.id}/versions`)).body).toMatchObject([
    { version: 0, steps: 0 },
    { version: 1, steps: 2 },
    { version: 2, steps: 2 },
  ]);
  expect((await user.get(`/api/workflows/${created.id}?version=0`)).body).toMatchObject({ number_of_steps: 0 });
});

it('returns an embedded subworkflow by its UUID, as the invocation page requests it', async () => {
  const uuid = '5f1f6d0e-8d3c-4a57-9a8e-0c5a4ce3b001';
  const subworkflow = { ...FILE, name: 'Within', uuid };
  await add({ name: 'Around', steps: [{ type: 'subworkflow', subworkflow }] });
  const { body } = await user.get(`/api/workflows/${uuid}?instance=true`);
  expect(body).toMatchObject({ id: uuid, name: 'Within', number_of_steps: 2, version: 0 });
  const editor = await user.get(`/api/workflows/${uuid}/download?style=editor&version=0`);
  expect(editor.body).toMatchObject({ name: 'Within', steps: { '1': { name: 'Join' } } });
  expect((await other.get(`/api/workflows/${uuid}`)).status).toBe(404);
});

it('renames a workflow, adds it to the tool panel, deletes it and undeletes it', async () => {
  const { id } = await add();
  const change = { name: 'Other', tags: ['name:a'], show_in_tool_panel: true, annotation: 'B' };
  expect((await user.put(`/api/workflows/${id}`, { ...change, tags: ['#a'] })).body).toMatchObject(change);
  const { body: menu } = await user.get('/api/workflows/menu');
  expect(menu).toMatchObject({
    ids_in_menu: [id],
    workflows: expect.arrayContaining([expect.objectContaining({ id })]),
  });
  expect((await user.put(`/api/workflows/${id}`, {})).status).toBe(400);
  expect((await user.put(`/api/workflows/${id}`, { name: ' ' })).status).toBe(400);
  // Renaming creates a new version, and the earlier version retains its name.
  expect((await user.get(`/api/workflows/${id}`)).body).toMatchObject({ name: 'Other', version: 1 });
  expect((await user.get(`/api/workflows/${id}?version=0`)).body).toMatchObject({ name: 'Joined', version: 0 });
  expect((await user.delete(`/api/workflows/${id}`)).status).toBe(204);
  expect((await user.get('/api/workflows')).body.map((one) => one.id)).not.toContain(id);
  expect((await user.get('/api/workflows?show_deleted=true')).body.map((one) => one.id)).toEqual([id]);
  expect((await user.get('/api/workflows?show_deleted=true&show_shared=true')).status).toBe(400);
  await user.post(`/api/workflows/${id}/undelete`);
  expect((await user.get('/api/workflows')).body.map((one) => one.id)).toContain(id);
});

it('other users can read and copy a workflow only after it is published', async () => {
  const { id } = await add({ name: 'Mine' });
  for (const response of [
    await other.get(`/api/workflows/${id}`),
    await other.get(`/api/workflows/${id}/download`),
    await other.get(`/api/workflows/${id}/versions`),
    await other.put(`/api/workflows/${id}`, { name: 'Theirs' }),
    await other.delete(`/api/workflows/${id}`),
    await other.post('/api/workflows', { shared_workflow_id: id }),
    await anonymous.get(`/api/workflows/${id}`),
  ]) {
    expect(response.status).toBe(403);
  }
  expect((await user.put(`/api/workflows/${id}/publish`)).body).toMatchObject({ published: true, importable: true });
  expect((await other.get('/api/workflows?show_published=true')).body.map((one) => one.id)).toEqual([id]);
  expect((await anonymous.get('/u/writer/w/mine/json')).body).toMatchObject({
    a_galaxy_workflow: 'true',
    name: 'Mine',
  });
  const { body: copy } = await other.post('/api/workflows', { shared_workflow_id: id });
  expect(copy).toMatchObject({ name: 'imported: Mine', owner: 'other', published: false });
  expect((await other.put(`/api/workflows/${id}`, { name: 'Theirs' })).status).toBe(403);
});

it('sorts and pages the workflow list', async () => {
  for (const name of ['Page b', 'Page a', 'Page c']) {
    await add({ name });
    await untilNextMillisecond();
  }
  const names = async (query: string) => {
    const { body, headers } = await user.get(`/api/workflows?search=page&${query}`);
    return [Number(headers.total_matches), ...body.map(({ name }) => name)];
  };
  expect(await names('sort_by=name&limit=2')).toEqual([3, 'Page a', 'Page b']);
  expect(await names('sort_by=create_time&offset=1')).toEqual([3, 'Page a', 'Page c']);
  expect(await names('limit=1')).toEqual([3, 'Page c']);
});

it('reports missing tools and invalid workflows', async () => {
  const tool = { type: 'tool', tool_id: 'gone', tool_version: '3', tool_state: '{}' };
  const { body: created } = await user.post('/api/workflows', { workflow: { name: 'Gone', steps: [tool] } });
  // Missing tools are grouped by repository, as in Galaxy. A tool without a Tool Shed id is omitted.
  const cut = (name: string) => ({ ...tool, tool_id: `shed.example.org/repos/ann/cutters/${name}/3` });
  await user.post('/api/workflows', { workflow: { name: 'Gone 2', steps: [cut('cut'), cut('trim'), tool] } });
  await user.post('/api/workflows', { workflow: { name: 'Gone 3', steps: [cut('cut')] } });
  expect((await user.get(`/api/workflows?missing_tools=true&search=gone&sort_by=name`)).body).toEqual([
    {
      ...{ shed: 'https://shed.example.org', owner: 'ann', repository: 'cutters' },
      tools: [cut('cut').tool_id, cut('trim').tool_id],
      workflows: ['Gone 2', 'Gone 3'],
    },
  ]);
  expect((await user.get(`/api/workflows/${created.id}/download?style=run`)).body.err_msg).toMatch(
    /not installed on this node: gone/,
  );
  const cyclicStep = { ...tool, label: 'Round', input_connections: { x: { id: 0, output_name: 'y' } } };
  const rejected = await user.post('/api/workflows', { workflow: { name: 'C', steps: [cyclicStep] } });
  expect([rejected.status, rejected.body.err_msg]).toEqual([400, expect.stringMatching(/step 1 \("Round"\).*a cycle/)]);
  expect((await user.post('/api/workflows', {})).body.err_msg).toMatch(/workflow is missing/);
  const link = await user.post('/api/workflows', { archive_source: 'http://10.0.0.1/x.ga' });
  expect([link.status, link.body.err_msg]).toEqual([400, expect.stringMatching(/10\.0\.0\.1/)]);
});

it('returns the run form with the workflow’s inputs and steps', async () => {
  const { id } = await add({
    steps: {
      ...FILE.steps,
      '2': { id: 2, type: 'parameter_input', label: 'N', tool_state: '{"parameter_type": "integer", "default": 3}' },
    },
  });
  const { body } = await user.get(`/api/workflows/${id}/download?style=run`);
  expect(body).toMatchObject({
    id,
    steps: [
      {
        step_type: 'data_input',
        step_label: 'One',
        inputs: [{ name: 'input', type: 'data', extensions: ['txt'] }],
        output_connections: [{ input_step_index: 1, input_name: 'first' }, { input_name: 'more_0|other' }],
      },
      { step_type: 'tool', id: 'join', step_version: '1.1' },
      { step_type: 'parameter_input', inputs: [{ type: 'integer', value: '3', label: 'N' }] },
    ],
    step_version_changes: [expect.stringMatching(/version 1.1 is used/)],
  });
  expect((await user.get(`/api/workflows/${id}/download?style=preview`)).body).toMatchObject({
    steps: [{}, { id: 1, label: 'Join' }, {}],
  });
});

it('imports a workflow from a TRS registry and reports missing tool versions', async () => {
  const tool = '#workflow/github.com/someone/joined/main';
  expect((await user.get('/api/trs_consume/servers')).body).toMatchObject([{ id: 'shelf.example', label: 'Shelf' }]);
  const coded = Buffer.from(tool).toString('base64');
  const about = await user.get(`/api/trs_consume/shelf.example/tools/${coded}?tool_id_b64_encoded=true`);
  expect(about.body).toMatchObject({ versions: [{ id: 'v1' }] });
  const payload = { archive_source: 'trs_tool', trs_server: 'shelf.example', trs_tool_id: tool, trs_version_id: 'v1' };
  const { body: created } = await user.post('/api/workflows', payload);
  const version = 'version 1.1 is used, because version 1.0 is not installed on this node';
  expect(created).toMatchObject({ status: 'success', message: expect.stringMatching(`Joined.*${version}`) });
  expect(registryRequests.at(-1)).toBe(
    `/api/ga4gh/trs/v2/tools/${encodeURIComponent(tool)}/versions/v1/GALAXY/descriptor`,
  );
  expect((await user.get(`/api/workflows/${created.id}`)).body).toMatchObject({
    source_metadata: { trs_server: 'shelf.example', trs_tool_id: tool, trs_version_id: 'v1' },
  });
  expect((await user.post('/api/workflows', { ...payload, trs_server: 'other' })).status).toBe(404);
});

it('applies refactoring actions for upgrades, labels and connections', async () => {
  const { id } = await add();
  const refactor = async (actions: object[], more: object = {}) =>
    (await user.put(`/api/workflows/${id}/refactor`, { actions, ...more })).body;
  const upgrade = { action_type: 'upgrade_all_steps' };
  expect(await refactor([upgrade], { dry_run: true, style: 'editor' })).toMatchObject({
    workflow: { upgrade_messages: {} },
  });
  expect((await user.get(`/api/workflows/${id}/versions`)).body).toHaveLength(1);
  const body = await refactor([
    upgrade,
    { action_type: 'add_input', type: 'integer', label: 'Lines', default: 3 },
    { action_type: 'connect', input: { order_index: 1, input_name: 'how|lines' }, output: { label: 'Lines' } },
    { action_type: 'update_step_label', step: { order_index: 0 }, label: 'Reads' },
  ]);
  expect(body).toMatchObject({
    workflow: {
      steps: { '0': { label: 'Reads' }, '1': { label: 'Lines' }, '2': { tool_id: `${SHED}/1.1`, tool_version: '1.1' } },
    },
  });
  expect(
    (
      await user.put(`/api/workflows/${id}/refactor`, {
        actions: [{ action_type: 'update_step_label', step: { label: 'none' }, label: 'x' }],
      })
    ).status,
  ).toBe(400);
});

it('adds tags individually and returns invocation counts', async () => {
  const { id } = await add();
  await user.post(`/api/workflows/${id}/tags/group`, { value: 'a' });
  expect((await user.get(`/api/workflows/${id}`)).body.tags).toEqual(['name:join', 'group:a']);
  expect((await other.post(`/api/workflows/${id}/tags/x`)).status).toBe(403);
  expect((await user.get(`/api/workflows/${id}/counts`)).body).toEqual({});
});

it('extracts a workflow from a history, with datasets as inputs and jobs as connected steps', async () => {
  const { body: history } = await user.post('/api/histories', { name: 'Done' });
  const { body: pasted } = await user.paste(history.id, 'one');
  const dataset = { src: 'hda', id: pasted.outputs[0].id };
  const run = async (first: object) =>
    (await user.post('/api/tools', { tool_id: 'join', history_id: history.id, inputs: { first } })).body;
  const one = await run(dataset);
  const two = await run({ src: 'hda', id: one.outputs[0].id });
  const { body: created } = await user.post('/api/workflows', {
    from_history_id: history.id,
    workflow_name: 'Extracted',
    job_ids: [two.jobs[0].id, one.jobs[0].id],
    dataset_ids: [1],
  });
  expect((await user.get(`/api/workflows/${created.id}`)).body).toMatchObject({
    name: 'Extracted',
    steps: {
      '0': { type: 'data_input' },
      '1': { tool_id: 'join', tool_version: '1.1', input_steps: { first: { source_step: 0, step_output: 'output' } } },
      '2': { tool_id: 'join', input_steps: { first: { source_step: 1, step_output: 'out' } } },
    },
  });
  const theirs = await other.post('/api/workflows', { from_history_id: history.id, workflow_name: 'No', job_ids: [] });
  expect(theirs.status).toBeGreaterThanOrEqual(400);

  const types = async (id: string) => {
    const { steps } = (await user.get(`/api/workflows/${id}`)).body;
    return Object.values(steps).map(({ type }) => type);
  };
  const { body: summary } = await user.get(`/api/histories/${history.id}/extraction_summary`);
  expect(summary.jobs).toMatchObject([
    { step_type: 'input_dataset', outputs: [{ hid: 1 }] },
    { step_type: 'tool', id: one.jobs[0].id, tool_name: 'Join', checked: true, outputs: [{ hid: 2 }] },
    { step_type: 'tool', id: two.jobs[0].id },
  ]);
  // The selected job still becomes a step when its output is also selected as an input.
  const numbered = { workflow_name: 'All', job_ids: [one.jobs[0].id], dataset_hids: [1, 2], dataset_names: ['Reads'] };
  const { body: all } = await user.post(`/api/histories/${history.id}/extract_workflow`, numbered);
  expect(await types(all.id)).toEqual(['data_input', 'data_input', 'tool']);
  expect((await user.get(`/api/workflows/${all.id}`)).body).toMatchObject({ inputs: { '0': { label: 'Reads' } } });
  const wrong = await user.post(`/api/histories/${history.id}/extract_workflow`, { ...numbered, dataset_hids: [9] });
  expect([wrong.status, wrong.body.err_msg]).toEqual([400, expect.stringContaining('9 is not')]);
  const ids = { workflow_name: 'By ids', job_ids: [two.jobs[0].id], hda_ids: [one.outputs[0].id] };
  const { body: short } = await user.post('/api/workflows/extract', ids);
  expect(await types(short.id)).toEqual(['data_input', 'tool']);
  expect((await other.post('/api/workflows/extract', ids)).status).toBe(404);
  const extractInput = async (id: string) => {
    const { status, text } = await other.post('/api/workflows/extract', { workflow_name: 'x', hda_ids: [id] });
    return [status, text.replaceAll(id, 'ID')];
  };
  const [, unknown] = await extractInput('f'.repeat(16));
  expect(await extractInput(one.outputs[0].id)).toEqual([400, unknown]);
});

it.each(['is:bookmarked', 'is:shared_with_me'])('only a user can search for %s', async (search) => {
  const path = `/api/workflows?search=${search}`;
  expect([(await anonymous.get(path)).status, (await user.get(path)).status]).toEqual([400, 200]);
});
