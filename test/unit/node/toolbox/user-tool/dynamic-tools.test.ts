/** Tests dynamic tools, which administrators add for all users of a node. */
import { afterEach, expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import { AdminDynamicToolService } from '../../../../../node/toolbox/user-tool/dynamic-tools.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { closeTestApis, openTestApi } from '../../../../fixtures/node/api/data-api.js';
import { createInThreadIsolate } from '../../../../fixtures/node/toolbox/user-tool/in-thread-isolate.js';
import { MemoryStore } from '../../../../support/memory-store.js';

afterEach(closeTestApis);

const REPRESENTATION = {
  class: 'GalaxyTool',
  id: 'say',
  version: '1.0',
  name: 'Say it',
  container: 'docker.io/library/busybox:1.36',
  shell_command: "echo '$(inputs.word)' > out.txt",
  inputs: [{ name: 'word', type: 'text', value: 'yes' }],
  outputs: [{ name: 'said', type: 'data', format: 'txt', from_work_dir: 'out.txt' }],
};

const newToolbox = () =>
  createToolbox(
    { datatypes: createDatatypes(), log: silentLogger, isolate: createInThreadIsolate() },
    { folders: [], bundled: false, userTools: true },
  );

async function open() {
  const toolbox = await newToolbox();
  const api = await openTestApi({}, createDatatypes(), toolbox);
  const root = await api.user('root', { admin: true });
  const add = (change: object = {}, more: object = {}) =>
    root.post('/api/dynamic_tools', { ...more, representation: { ...REPRESENTATION, ...change } });
  return { ...api, toolbox, root, add, ana: await api.user('ana') };
}

type ToolResponse = Record<string, unknown> & { id: string; uuid: string };
const parseTool = ({ text }: { text: string }) => JSON.parse(text) as ToolResponse;

it('sandboxes a tool with a shell command that names no container', async () => {
  const { root, toolbox } = await open();
  const representation = { class: 'GalaxyTool', id: 'bare', version: '1', name: 'Bare', shell_command: 'true' };
  expect((await root.post('/api/dynamic_tools', { representation })).status).toBe(200);
  expect(toolbox.tool('bare')).toMatchObject({ confine: 'sandbox' });
});

it('dynamic tools are sandboxed and available to all users by id and UUID until deleted', async () => {
  const { add, root, ana, toolbox } = await open();
  const added = await add();
  expect(added.status).toBe(200);
  const { id, uuid } = parseTool(added);
  const shape = { tool_id: 'say', tool_version: '1.0', tool_format: 'GalaxyTool', active: true, hidden: false };
  expect(parseTool(added)).toMatchObject({ ...shape, representation: REPRESENTATION });
  expect((await ana.get('/api/dynamic_tools')).body).toMatchObject([{ id, uuid }]);
  expect(parseTool(await ana.get(`/api/dynamic_tools/${uuid}`))).toEqual(parseTool(added));
  expect((await ana.get('/api/tools')).text).toContain('"id":"say"');
  expect(toolbox.tool('say')).toMatchObject({ confine: 'sandbox', name: 'Say it' });
  const history_id = (await ana.post('/api/histories', {})).body.id;
  for (const name of [{ tool_id: 'say' }, { tool_uuid: uuid }]) {
    const response = await ana.post('/api/tools', { history_id, ...name, inputs: { word: 'no' } });
    expect(response.body).toMatchObject({ jobs: [{ tool_id: 'say' }] });
  }
  await toolbox.reload();
  expect(toolbox.tool('say')).toBeDefined();
  expect(parseTool(await root.delete(`/api/dynamic_tools/${id}`))).toMatchObject({ id, active: false });
  expect((await ana.get('/api/dynamic_tools')).body).toEqual([]);
  expect((await ana.post('/api/tools', { history_id, tool_id: 'say', inputs: {} })).status).toBe(404);
});

it('only administrators can add or delete dynamic tools, and cannot overwrite a version', async () => {
  const { add, ana, toolbox } = await open();
  const body = { representation: REPRESENTATION };
  expect((await ana.post('/api/dynamic_tools', body)).status).toBe(403);
  const { id } = parseTool(await add());
  expect((await ana.delete(`/api/dynamic_tools/${id}`)).status).toBe(403);
  expect(parseTool(await add())).toMatchObject({ id });
  expect((await add({ name: 'Another' })).status).toBe(409);
  expect((await add({ version: '1.1', name: 'Another' }, { hidden: true })).status).toBe(200);
  expect(toolbox.tool('say', '1.0')?.name).toBe('Say it');
  for (const change of [{ shell_command: '$(' }, { inputs: 1 }]) {
    expect((await add({ version: '2', ...change })).status).toBe(400);
  }
  expect((await add({}, { src: 'from_path' })).status).toBe(400);
  expect((await ana.get('/api/dynamic_tools/none')).status).toBe(404);
});

it('dynamic tools survive a restart', async () => {
  const store = new MemoryStore();
  const start = async () => {
    const toolbox = await newToolbox();
    const tools = new AdminDynamicToolService({
      store,
      ids: { next: () => '0123456789abcdef' },
      clock: systemClock,
      toolbox,
    });
    await tools.start();
    return { toolbox, tools };
  };
  const before = await start();
  await before.tools.create({ representation: REPRESENTATION, active: true, hidden: false });
  const { toolbox, tools } = await start();
  expect(toolbox.tool('say')).toMatchObject({ id: 'say', version: '1.0' });
  expect(tools.list()).toEqual(before.tools.list());
});
