/** What a real node does where a request has two readings that give different results. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { SimulatedUser } from '../../../../bin/demo/simulated-user.js';
import { killAllPrograms, scratchFolder } from '../../../support/processes.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../../../support/stand-alone.js';

interface Item {
  id: string;
  name: string;
  state: string;
  misc_info: string;
  purged: boolean;
  deleted: boolean;
}

const scratch = scratchFolder();
let node: StandaloneTestNode;
let user: SimulatedUser;
let history: string;
let key: string;
let table: { src: string; id: string };

/** Sends a request as a script does. */
async function send<T>(method: string, path: string, body?: object): Promise<T & { status: number }> {
  const headers = { 'x-api-key': key, 'content-type': 'application/json' };
  const response = await fetch(`${node.url}/api/${path}`, {
    method,
    headers,
    ...(body && { body: JSON.stringify(body) }),
  });
  return Object.assign((await response.json()) as T & object, { status: response.status });
}

async function readResult(id: string) {
  const { state, misc_info: info } = await eventually('the job has ended', async () => {
    const dataset = await send<Item>('GET', `datasets/${id}`);
    return ['ok', 'error'].includes(dataset.state) && dataset;
  });
  const response = await fetch(`${node.url}/api/datasets/${id}/display`, { headers: { 'x-api-key': key } });
  return { state, info, text: await response.text() };
}

async function run(tool_id: string, inputs: object, more = {}) {
  const { outputs } = await send<{ outputs: Item[] }>('POST', 'tools', {
    history_id: history,
    tool_id,
    inputs,
    ...more,
  });
  return readResult(outputs[0]?.id ?? '');
}

beforeAll(async () => {
  node = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: '127.0.0.1',
  });
  ({ visitor: user, history } = await signUpTestUser(node.url, 'ana'));
  const { id } = await user.api<Item>('/api/users/current');
  key = await user.api<string>(`/api/users/${id}/api_key`, { method: 'POST', headers: { origin: node.url } });
  const pasted = await user.paste(history, 'cat\t9\t1234567\ncat\t.\t1234570\n', { ext: 'tabular' });
  table = { src: 'hda', id: pasted.id };
  await readResult(table.id);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it("Select explains an empty result in the dataset's Info", async () => {
  expect(await run('Grep1', { input: table, pattern: '\\<cat\\>' })).toEqual({
    state: 'ok',
    text: '',
    info: expect.stringMatching(/^2 line.*Write \\b/),
  });
});

describe('the version of Group', () => {
  const [GALAXY, PRECISE] = ['cat\t1.23457e+06\n', 'cat\t1234568.5\n'];
  const state = { groupcol: '1', operations: [{ optype: 'mean', opcol: '3' }] };

  it('is the new one only on request, even with the job cache', async () => {
    const results = [];
    for (const tool_version of [undefined, '2.2.0', '2.1.4', 'latest', '2.1.0']) {
      const more = { tool_version, use_cached_job: true, input_format: '21.01' };
      results.push((await run('Grouping1', { input1: table, ...state }, more)).text);
    }
    expect(results).toEqual([GALAXY, PRECISE, GALAXY, PRECISE, GALAXY]);
  });

  it.each([
    [null, GALAXY],
    ['2.1.4', GALAXY],
    ['2.2.0', PRECISE],
  ])('in a workflow that names %s is kept', async (tool_version, text) => {
    const input_connections = { input1: { id: 0, output_name: 'output' } };
    const steps = {
      0: { id: 0, type: 'data_input', label: 'table' },
      1: {
        id: 1,
        type: 'tool',
        tool_id: 'Grouping1',
        tool_version,
        tool_state: JSON.stringify(state),
        input_connections,
      },
    };
    const workflow = await user.importWorkflow({
      a_galaxy_workflow: 'true',
      'format-version': '0.1',
      name: 'mean',
      steps,
    });
    const target = await send<Item>('POST', 'histories', {});
    await user.runWorkflow(workflow.id, target.id, { table });
    const output = await eventually('the step has an output', async () =>
      (await user.contents(target.id)).find(({ name }) => name.startsWith('Group')),
    );
    expect((await readResult(output.id)).text).toBe(text);
  });

  it("is the new one in the web client's form and workflow editor, but not in a script's", async () => {
    const headers = { referer: node.url, origin: node.url };
    const form = `tools/Grouping1/build?history_id=${history}`;
    const step = { type: 'tool', content_id: 'Grouping1' };
    expect(await user.api(`/api/${form}`, { headers })).toMatchObject({
      version: '2.2.0',
      versions: ['2.1.4', '2.2.0'],
    });
    expect(await user.api('/api/workflows/build_module', { method: 'POST', json: step, headers })).toMatchObject({
      tool_version: '2.2.0',
    });
    expect(await send('GET', form)).toMatchObject({ version: '2.1.4' });
    expect(await send('POST', 'workflows/build_module', step)).toMatchObject({ tool_version: '2.1.4' });
  });
});

it.each([
  ['deleted', { deleted: true }],
  ['hidden', { visible: false }],
])('an export warns that it names a %s dataset', async (kind, change) => {
  const { id: target } = await send<Item>('POST', 'histories', {});
  const { id } = await send<Item>('POST', `histories/${target}/contents`, { source: 'hda', content: table.id });
  const listWarnings = async (body: object) => [
    (await send<{ warning?: string }>('PUT', `histories/${target}/exports`, body)).warning,
    (await send<{ warning?: string }>('POST', `histories/${target}/prepare_store_download`, body)).warning,
  ];
  expect(await listWarnings({})).toEqual([undefined, undefined]);
  await send('PUT', `datasets/${id}`, change);
  expect(await listWarnings({})).toEqual(Array(2).fill(expect.stringContaining('lists the names')));
  expect(await listWarnings({ [`include_${kind}`]: true })).toEqual([undefined, undefined]);
});

describe('a bulk purge', () => {
  const TAGS = ['group:x', 'group', 'Group', 'other'];

  async function purge(query: string, operation = 'purge') {
    const { id: target } = await send<Item>('POST', 'histories', {});
    for (const tag of TAGS) {
      const { id } = await send<Item>('POST', `histories/${target}/contents`, { source: 'hda', content: table.id });
      await send('PUT', `datasets/${id}`, { name: tag, tags: [tag] });
    }
    const response = await send('PUT', `histories/${target}/contents/bulk?${query}`, { operation });
    const items = await send<Item[]>('GET', `histories/${target}/contents`);
    return { response, removed: items.filter(({ purged, deleted }) => purged || deleted).map(({ name }) => name) };
  }

  it.each(['q=tag&qv=group', 'q=deleted&qv=false&q=tag-eq&qv=GROUP', 'q=tag&qv=group&offset=1&limit=1'])(
    'by %s is rejected, because the releases select different items',
    async (query) => {
      expect(await purge(query)).toMatchObject({
        response: { status: 400, err_msg: expect.stringMatching(/Nothing was purged.*tag-exact.*tag-name/) },
        removed: [],
      });
    },
  );

  it('is the only operation that is rejected, and a deletion gets a warning', async () => {
    expect(await purge('q=tag&qv=group', 'delete')).toMatchObject({
      response: { status: 200, warning: expect.stringContaining('tag-exact') },
      removed: ['group:x', 'group', 'Group'],
    });
  });

  it('by a negated tag is rejected, as in both releases', async () => {
    expect(await purge('q=tag-ne&qv=group')).toMatchObject({ response: { status: 400 }, removed: [] });
  });

  it.each([
    ['q=tag-exact&qv=group', ['group', 'Group']],
    ['q=tag-name&qv=group', ['group:x', 'group', 'Group']],
    ['q=tag&qv=group:x', ['group:x']],
    ['q=tag&qv=other', ['other']],
    ['q=tag&qv=group&q=hid-gt&qv=1', ['group', 'Group']],
  ])('by %s is unambiguous', async (query, removed) => {
    expect(await purge(query)).toEqual({
      response: { status: 200, success_count: removed.length, errors: [] },
      removed,
    });
  });
});
