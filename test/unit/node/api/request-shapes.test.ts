/** Tests less common request formats that Galaxy accepts and that scripts therefore send. */
import { afterAll, beforeAll, expect, it, vi } from 'vitest';
import {
  closeTestApis,
  MASTER_KEY,
  openTestApi,
  type TestApi,
  type TestUser,
} from '../../../fixtures/node/api/data-api.js';

let api: TestApi;
let anna: TestUser;
let history: string;

beforeAll(async () => {
  api = await openTestApi();
  anna = await api.user('anna');
  history = (await anna.post('/api/histories', {})).body.id;
});

afterAll(closeTestApis);

const fetchTarget = (target: object) => anna.post('/api/tools/fetch', { history_id: history, targets: [target] });
const contents = (datasets: { id: string }[]) =>
  Promise.all(datasets.map(async ({ id }) => (await anna.get(`/api/datasets/${id}/display`)).text));

it('accepts invocation fields as JSON strings', async () => {
  const workflow = { class: 'GalaxyWorkflow', inputs: { count: 'int' }, steps: {} };
  const { id } = (await anna.post('/api/workflows', { workflow })).body;
  const invoke = (inputs: string) =>
    anna.post(`/api/workflows/${id}/invocations`, { inputs, parameters: '{}', replacement_params: 'null' });
  const invocation = (await invoke('{"0": 7}')).body.id;
  expect((await anna.get(`/api/invocations/${invocation}`)).body).toMatchObject({
    input_step_parameters: { count: { parameter_value: 7 } },
  });
  expect((await invoke('{"0": ')).status).toBe(400);
});

it('reads JSON without a Content-Type only from a caller with an API key', async () => {
  const payload = Buffer.from('{"name": "untyped"}');
  expect((await anna.post('/api/histories', payload)).body.name).toBe('untyped');
  const cookies = { galaxysession: api.core.accounts.sessions.issue(anna.account).token };
  const send = (headers = {}) =>
    api.server.app.inject({ method: 'POST', url: '/api/histories', cookies, payload, headers });
  expect((await send()).statusCode).toBe(400);
  expect((await send({ 'content-type': 'application/json' })).statusCode).toBe(200);
});

it('lists a fetched collection among the outputs', async () => {
  const { body } = await fetchTarget({ destination: { type: 'hdca' }, collection_type: 'list', elements: [] });
  expect(body.outputs).toMatchObject([{ collection_type: 'list' }]);
  expect(body.outputs).toEqual(body.output_collections);
});

it('pastes booleans and numbers as text', async () => {
  const elements = [true, false, 1.5].map((value) => ({ src: 'pasted', paste_content: value }));
  const { body } = await fetchTarget({ destination: { type: 'hdas' }, elements });
  expect(await contents(body.outputs)).toEqual(['True', 'False', '1.5']);
});

it.each([
  [
    ['z', 'a'],
    ['part 0', 'part 1'],
  ],
  [
    ['files', 'files'],
    ['part 0', 'part 1'],
  ],
  [
    ['files_1|file_data', 'files_0|file_data'],
    ['part 1', 'part 0'],
  ],
])('assigns the parts %j to the elements of a fetch', async (names, expected) => {
  const form = new FormData();
  form.set('history_id', history);
  form.set(
    'targets',
    JSON.stringify([{ destination: { type: 'hdas' }, elements: names.map(() => ({ src: 'files' })) }]),
  );
  for (const [index, name] of names.entries()) form.append(name, new Blob([`part ${index}`]), 'part.txt');
  const encoded = new Response(form);
  const { body } = await anna.post(
    '/api/tools/fetch',
    Buffer.from(await encoded.arrayBuffer()),
    Object.fromEntries(encoded.headers),
  );
  expect(await contents(body.outputs)).toEqual(expected);
});

const master = (method: string, url: string, body?: object) =>
  api.anonymous.request(method, url, body, { 'x-api-key': MASTER_KEY });

it('lets the master key create a library, and only a user add a dataset, even one that is still being uploaded', async () => {
  expect((await master('POST', '/api/libraries', { name: 'Reads' })).body.err_msg).toContain('needs a user');
  const admin = await api.user('admin', { admin: true });
  const folder = String((await master('POST', '/api/libraries', { name: 'Reads' })).body.root_folder_id).slice(1);
  api.jobs.endsUploads = false;
  const { jobs, outputs } = (await anna.paste(history, 'a\n')).body;
  api.jobs.endsUploads = true;
  const listening = vi.spyOn(api.jobs, 'onChange');
  const copy = { create_type: 'file', folder_id: folder, from_hda_id: outputs[0].id };
  for (const resource of ['libraries', 'folders'])
    expect((await master('POST', `/api/${resource}/${folder}/contents`, copy)).body).toMatchObject({
      err_code: 400016,
    });
  const copied = admin.post(`/api/libraries/${folder}/contents`, copy);
  await vi.waitFor(() => expect(listening).toHaveBeenCalled(), 20_000);
  await api.jobs.finish(anna.account, jobs[0].id, { output0: 'a\n' });
  expect((await copied).body).toMatchObject({ state: 'ok' });
});

it('lists a private role in a group without giving the members access to that user’s data', async () => {
  const bert = await api.user('bert');
  const { id } = (await anna.paste(history, 'a\n')).body.outputs[0];
  expect((await master('PUT', `/api/datasets/${id}/permissions`, { action: 'make_private' })).status).toBe(200);
  const { body } = await master('POST', '/api/groups', {
    name: 'Lab',
    user_ids: [bert.account],
    role_ids: [anna.account],
  });
  expect((await master('GET', `/api/groups/${body[0].id}/roles`)).body).toMatchObject([{ id: anna.account }]);
  expect((await bert.get(`/api/datasets/${id}/display`)).status).not.toBe(200);
});
