/** User-defined tools: who may use them, their labels, and how workflows carry them. Expected values are Galaxy 26.1's. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { parse } from 'yaml';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import type { Tool } from '../../../../node/toolbox/tool.js';
import { createToolbox } from '../../../../node/toolbox/toolbox.js';
import { parseGaWorkflow, serializeGaWorkflow } from '../../../../node/workflows/ga.js';
import { findStepTool } from '../../../../node/workflows/invocations/step-tool.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { closeTestApis, openTestApi, type TestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { createInThreadIsolate } from '../../../fixtures/node/toolbox/user-tool/in-thread-isolate.js';

const TOOL = {
  ...{ class: 'GalaxyUserTool', id: 'copy', version: '1.0', name: 'Copy', container: 'busybox' },
  shell_command: "cp '$(inputs.text.path)' out.txt",
  inputs: [
    { name: 'text', type: 'data', format: 'txt' },
    { name: 'extra', type: 'data', optional: true },
    { name: 'n', type: 'integer', value: 7 },
  ],
  outputs: [{ name: 'out', type: 'data', format: 'txt', from_work_dir: 'out.txt' }],
};

let api: TestApi;
let root: TestUser;

beforeAll(async () => {
  const deps = { datatypes: createDatatypes(), log: silentLogger, isolate: createInThreadIsolate() };
  api = await openTestApi({}, deps.datatypes, await createToolbox(deps, { folders: [], bundled: false }));
  root = await api.user('root', { admin: true });
});
afterAll(closeTestApis);

async function createAuthor(name: string) {
  const user = await api.user(name);
  const request = { name, description: '', user_ids: [user.account], role_type: 'user_tool_execute' };
  const role = (await root.post('/api/roles', request)).body.id;
  const history_id = (await user.post('/api/histories', { name })).body.id;
  const text = { src: 'hda', id: (await user.paste(history_id, 'a\n', { file_type: 'txt' })).body.outputs[0].id };
  await user.put(`/api/histories/${history_id}/contents/${text.id}`, { name: 'reads.txt' });
  const add = (change = {}) => user.post('/api/unprivileged_tools', { representation: { ...TOOL, ...change } });
  return { user, role, history_id, text, add, uuid: readJson(await add()).uuid as string };
}

const readJson = ({ text }: { text: string }) => JSON.parse(text);
const workflowOf = (step: object) => ({
  class: 'GalaxyWorkflow',
  inputs: { text: 'data' },
  steps: { one: { in: { text: 'text' }, ...step } },
});
const getStep = async (user: TestUser, id: string) => readJson(await user.get(`/api/workflows/${id}`)).steps[1];

it('a role of the type user_tool_execute allows them until it is deleted, also in a workflow', async () => {
  const { user, role, history_id, text, add, uuid } = await createAuthor('ada');
  const { id } = (await user.post('/api/workflows', { workflow: workflowOf({ tool_uuid: uuid }) })).body;
  const invoke = () => user.post(`/api/workflows/${id}/invocations`, { history_id, inputs: { 0: text } });
  expect((await invoke()).status).toBe(200);
  expect((await add({ help: { format: 'restructuredtext', content: 'x' } })).status).toBe(400);
  await root.delete(`/api/roles/${role}`);
  await root.post('/api/roles', { name: 'plain', description: '', user_ids: [user.account] });
  expect([(await add()).status, (await invoke()).status]).toEqual([403, 403]);
});

it('fills in the references of a label, and evaluates nothing', async () => {
  const { user, history_id, text, add } = await createAuthor('ben');
  const label = '$(inputs.text.element_identifier) n=$(inputs.n) [$(inputs.extra.name)] $(inputs.text.path) $n';
  const parts = {
    name: 'parts',
    type: 'collection',
    collection_type: 'list',
    label: '$(runtime.on_string)',
    discover_datasets: [{ pattern: '*.txt' }],
  };
  const tool_uuid = readJson(await add({ outputs: [{ ...TOOL.outputs[0], label }, parts] })).uuid;
  const run = async (given: object) =>
    (await user.post('/api/tools', { tool_uuid, history_id, inputs: { text: given } })).body;
  const rest = ' n=7 [] $(inputs.text.path) $n';
  const single = await run(text);
  expect(single).toMatchObject({
    outputs: [{ name: `reads.txt${rest}` }],
    output_collections: [{ name: 'dataset 1' }],
  });
  const shown = await user.get(`/api/jobs/${single.jobs[0].id}/parameters_display`);
  expect(shown.text).toContain(`"label":"reads.txt${rest}"`);

  const element_identifiers = ['liver', 'lung'].map((name) => ({ name, ...text }));
  const list = { history_id, name: 'organs', collection_type: 'list', element_identifiers };
  const { id } = (await user.post('/api/dataset_collections', list)).body;
  const mapped = await run({ batch: true, values: [{ src: 'hdca', id }] });
  expect(mapped.outputs.map(({ name }) => name)).toEqual([`liver${rest}`, `lung${rest}`]);
  expect(mapped.implicit_collections[0]).toMatchObject({ name: `organs${rest}` });
});

it('a workflow names such a tool by its id, and an import of either format makes a private copy', async () => {
  const [author, reader] = [await createAuthor('cleo'), await createAuthor('dora')];
  const create = (user: TestUser, workflow: unknown) => user.post('/api/workflows', { workflow });
  expect((await create(author.user, workflowOf({ tool_id: 'other', tool_uuid: author.uuid }))).status).toBe(400);
  const { id } = (await create(author.user, workflowOf({ tool_uuid: author.uuid }))).body;
  expect(await getStep(author.user, id)).toMatchObject({ tool_id: 'copy', tool_uuid: author.uuid });
  const actions = [{ action_type: 'upgrade_tool', step: { order_index: 1 } }];
  expect((await author.user.put(`/api/workflows/${id}/refactor`, { actions })).status).toBe(400);

  const native = readJson(await author.user.get(`/api/workflows/${id}/download`));
  expect(native.steps[1]).toMatchObject({ tool_id: 'copy', tool_uuid: null, tool_representation: TOOL });
  const format2 = parse((await author.user.get(`/api/workflows/${id}/download?style=format2`)).text);
  expect(format2.steps.one.run).toEqual(TOOL);
  for (const file of [native, format2]) {
    const step = await getStep(reader.user, (await create(reader.user, file)).body.id);
    const [copy, ...older] = readJson(await reader.user.get('/api/unprivileged_tools'));
    expect([step, older]).toMatchObject([{ tool_id: 'copy', tool_uuid: copy.uuid }, [{ uuid: reader.uuid }]]);
  }
  expect((await create(await api.user('eve'), native)).status).toBe(403);
});

it('an extracted workflow runs such a tool', async () => {
  const { user, history_id, text, uuid } = await createAuthor('finn');
  const { jobs } = (await user.post('/api/tools', { tool_uuid: uuid, history_id, inputs: { text } })).body;
  const extract = (selection: object) => user.post('/api/workflows/extract', { workflow_name: 'x', ...selection });
  const { id } = (await extract({ job_ids: [jobs[0].id], hda_ids: [text.id] })).body;
  expect(await getStep(user, id)).toMatchObject({ tool_id: 'copy', tool_uuid: uuid });
  expect([(await extract({})).status, (await extract({ hda_ids: [text.id, text.id] })).status]).toEqual([400, 400]);
});

it('an installed tool with the same id and version does not stand in for such a tool', async () => {
  const [author, reader] = [await createAuthor('gail'), await createAuthor('hugo')];
  const namesake = { ...TOOL, id: 'twin', shell_command: 'echo other > out.txt' };
  expect((await root.post('/api/dynamic_tools', { representation: namesake })).status).toBe(200);
  const tool_uuid = readJson(await author.add({ id: 'twin' })).uuid;
  const { id } = (await author.user.post('/api/workflows', { workflow: workflowOf({ tool_uuid }) })).body;
  await author.user.put(`/api/workflows/${id}/publish`, {});
  const request = { history_id: reader.history_id, inputs: { 0: reader.text } };
  expect(await reader.user.post(`/api/workflows/${id}/invocations`, request)).toMatchObject({
    status: 400,
    body: { err_msg: expect.stringContaining('twin') },
  });

  const file = readJson(await author.user.get(`/api/workflows/${id}/download`));
  const plain = await api.user('iris');
  const empty = (await plain.post('/api/workflows', { workflow: { ...workflowOf({}), steps: {} } })).body.id;
  expect((await plain.put(`/api/workflows/${empty}`, { workflow: file })).status).toBe(403);
});

it('a download embeds the definition that the step runs, also after the tool was edited', async () => {
  const { user, add } = await createAuthor('jane');
  const { id } = (await user.post('/api/workflows', { workflow: workflowOf({ run: TOOL }) })).body;
  const shell_command = "sort '$(inputs.text.path)' > out.txt";
  const tool_uuid = readJson(await add({ shell_command })).uuid;
  const workflow = readJson(await user.get(`/api/workflows/${id}/download?style=editor`));
  workflow.steps[1].tool_uuid = tool_uuid;
  expect((await user.put(`/api/workflows/${id}`, { workflow })).status).toBe(200);
  await user.put(`/api/workflows/${id}/publish`, {});
  const getEmbedded = async (caller: TestUser) =>
    readJson(await caller.get(`/api/workflows/${id}/download`)).steps[1].tool_representation?.shell_command;
  expect([await getEmbedded(user), await getEmbedded(root)]).toEqual([shell_command, undefined]);
  await user.delete(`/api/unprivileged_tools/${tool_uuid}`);
  expect(await getEmbedded(user)).toBe(shell_command);
});

it('an update copies an embedded tool only if it is saved', async () => {
  const { user, uuid } = await createAuthor('kim');
  const { id } = (await user.post('/api/workflows', { workflow: workflowOf({ tool_uuid: uuid }) })).body;
  const update = async (steps: object, options = {}) => {
    const workflow = { yaml_content: JSON.stringify({ ...workflowOf({}), steps }) };
    const { status } = await user.put(`/api/workflows/${id}`, { workflow, ...options });
    return [status, readJson(await user.get('/api/unprivileged_tools')).length];
  };
  const one = { run: { ...TOOL, id: 'new' }, in: { text: 'text' } };
  expect(await update({ one, two: { tool_id: 'absent' } })).toEqual([400, 1]);
  expect(await update({ one }, { dry_run: true })).toEqual([200, 1]);
  expect(await update({ one })).toEqual([200, 2]);
});

it.each(['cat1', 'shed.example/repos/iuc/cat/cat1/1.0'])(
  'a stored step that embeds %s without a UUID runs no namesake',
  (id) => {
    const toolbox = { tool: (name: string) => (name === id ? ({ id, version: '1.0' } as Tool) : undefined) };
    const read = (step: object) =>
      parseGaWorkflow({ a_galaxy_workflow: 'true', steps: { 0: { id: 0, type: 'tool', tool_id: id, ...step } } });
    const findTool = (step: object) => {
      const named = read(step).steps[0]?.tool;
      return named && findStepTool(toolbox, undefined, named);
    };
    const embedded = { tool_uuid: null, tool_representation: { ...TOOL, id } };
    // The editor's "Save As" sends the UUID that it was given, but not the embedded tool.
    const savedAs = { tool_uuid: read(embedded).steps[0]?.tool?.uuid };
    expect([findTool({})?.id, findTool(embedded), findTool(savedAs)]).toEqual([id, undefined, undefined]);
    expect(JSON.stringify(serializeGaWorkflow(read(embedded)))).not.toContain('tool_uuid');
    expect(JSON.stringify(serializeGaWorkflow(read(savedAs)))).toContain('tool_uuid');
  },
);

it("a script's run form and a BioCompute Object name such a tool by its id", async () => {
  const { user, history_id, text, uuid } = await createAuthor('lena');
  const { id } = (await user.post('/api/workflows', { workflow: workflowOf({ tool_uuid: uuid }) })).body;
  const form = readJson(await user.get(`/api/workflows/${id}/download?style=run&history_id=${history_id}`));
  expect(form.steps[1]).toMatchObject({ id: 'copy', uuid });
  const run = (await user.post(`/api/workflows/${id}/invocations`, { history_id, inputs: { 0: text } })).body.id;
  await expect
    .poll(async () => readJson(await user.get(`/api/invocations/${run}/biocompute`)).execution_domain)
    .toMatchObject({ software_prerequisites: [{ name: 'copy' }] });
});
