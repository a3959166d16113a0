/**
 * Tests landing requests, which external websites create. A private request is claimed by one user and stored in that
 * user's account log; a public one is available to all users.
 */
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import {
  generateLandingUuid,
  LANDING_REQUEST_BYTES_MAX,
  LANDING_REQUEST_LIFETIME_MS,
  LandingRequests,
} from '../../../../node/data/landings/landings.js';
import { standaloneNetworkClient } from '../../../../node/network/network-client.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { closeTestApis, type TestUser } from '../../../fixtures/node/api/data-api.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { openToolApi } from './tool-api.js';

const TOOL = `<tool id="sleeper" name="Sleeper" version="2"><command>true</command><inputs>
  <param name="seconds" type="integer" value="3"/>
  <conditional name="how"><param name="kind" type="select"><option value="all">All</option><option value="some">Some</option></param>
    <when value="all"/><when value="some"><param name="lines" type="text"/></when></conditional>
  <repeat name="more" title="More"><param name="other" type="data" format="txt"/></repeat>
</inputs><outputs><data name="out" format="txt"/></outputs></tool>`;
const WORKFLOW = {
  a_galaxy_workflow: 'true',
  name: 'From a tutorial',
  steps: { '0': { id: 0, type: 'data_input', label: 'Reads', tool_state: '{}', input_connections: {} } },
};
const LINK = 'https://site.example/reads.txt';

let folder: string;
let registry: Server;
let address: string;
let site: TestUser;
let anna: TestUser;
let other: TestUser;

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-landings-'));
  writeFileSync(join(folder, 'sleeper.xml'), TOOL);
  registry = createServer((request, response) => {
    const isRegistered = request.url?.endsWith('/GALAXY/descriptor');
    const text = JSON.stringify(WORKFLOW);
    response.end(isRegistered ? JSON.stringify({ type: 'GALAXY', content: text }) : text);
  }).listen(0, '127.0.0.1');
  await once(registry, 'listening');
  address = `http://127.0.0.1:${(registry.address() as AddressInfo).port}`;
  const api = await openToolApi(folder, { 'uploads.privateHosts': ['127.0.0.1'] });
  [site, anna, other] = [api.anonymous, await api.user('anna'), await api.user('other')];
});
afterAll(async () => {
  registry.close();
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

it('a tool landing request is claimed once with its secret, and prefills the claiming user’s form', async () => {
  const state = { seconds: 7, how: { kind: 'some', lines: '12' } };
  const left = { tool_id: 'sleeper', tool_version: '2', request_state: state, client_secret: 'ours' };
  const created = await site.post('/api/tool_landings', { ...left, origin: 'https://site.example' });
  const { uuid } = created.body;
  expect(created.body).toEqual({
    ...{ uuid, tool_id: 'sleeper', tool_version: '2', request_state: state, state: 'unclaimed' },
    origin: 'https://site.example/',
  });
  expect(created.headers['access-control-allow-origin']).toBe('*');
  const path = `/api/tool_landings/${uuid}`;
  expect((await anna.get(path)).status).toBe(409);
  expect((await site.post(`${path}/claim`, { client_secret: 'ours' })).status).toBe(403);
  expect((await anna.post(`${path}/claim`)).status).toBe(400);
  expect((await anna.post(`${path}/claim`, { client_secret: 'theirs' })).status).toBe(403);
  expect((await anna.post(`/api/workflow_landings/${uuid}/claim`, { client_secret: 'ours' })).status).toBe(404);
  const claimed = await anna.post(`${path}/claim`, { client_secret: 'ours' });
  expect(claimed).toMatchObject({ status: 200, body: { request_state: state, state: 'claimed' } });
  expect((await anna.get(path)).body).toEqual(claimed.body);
  expect((await anna.post(`${path}/claim`, { client_secret: 'ours' })).status).toBe(403);
  expect((await other.post(`${path}/claim`, { client_secret: 'ours' })).status).toBe(403);
  expect((await other.get(path)).status).toBe(403);
  const form = await anna.get(`/api/tools/sleeper/build?version=2&landing_uuid=${uuid}`);
  expect(form.body.state_inputs).toMatchObject({ seconds: '7', 'how|kind': 'some', 'how|lines': '12' });
  expect((await other.get(`/api/tools/sleeper/build?landing_uuid=${uuid}`)).status).toBe(403);
});

it('a public request stays available to all users after one has claimed it', async () => {
  const { uuid } = (await site.post('/api/tool_landings', { tool_id: 'sleeper', public: true })).body;
  const path = `/api/tool_landings/${uuid}`;
  expect((await anna.post(`${path}/claim`)).body).toMatchObject({ state: 'claimed', request_state: {} });
  for (const user of [other, site]) expect((await user.get(path)).body.state).toBe('unclaimed');
});

it('rejects a state that is invalid for the tool, and names the parameter', async () => {
  const left = async (request_state: unknown, tool_id = 'sleeper') =>
    site.post('/api/tool_landings', { tool_id, request_state });
  for (const [state, parameter] of [
    [{ minutes: 1 }, 'minutes'],
    [{ seconds: 'long' }, 'seconds'],
    [{ how: { kind: 'all', lines: '1' } }, 'how|lines'],
    [{ more: [{ other: null }, { other: 'x' }] }, 'more_1|other'],
  ] as const) {
    expect(await left(state)).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining(parameter) } });
  }
  expect((await left({}, 'nothing')).status).toBe(404);
  expect((await site.post('/api/tool_landings', { tool_id: 'sleeper', request: {} })).status).toBe(400);
  expect((await left({ how: { kind: 'some', lines: 'x'.repeat(LANDING_REQUEST_BYTES_MAX) } })).status).toBe(413);
  expect((await anna.get('/api/tool_landings/12')).status).toBe(400);
  expect((await anna.get('/api/tool_landings/5b0e4c1c-7f0e-4c8e-9d0a-0a4b5c60001c')).status).toBe(404);
});

it('accepts data landing requests as upload targets or as files and collections', async () => {
  const targets = [{ destination: { type: 'hdas' }, elements: [{ src: 'url', url: LINK, ext: 'txt' }] }];
  const { body } = await site.post('/api/data_landings', { request_state: { targets } });
  expect(body).toMatchObject({ tool_id: '__DATA_FETCH__', request_state: { request_json: { targets } } });
  const file = { class: 'File', url: LINK, ext: 'txt' };
  const list = {
    class: 'Collection',
    collection_type: 'list',
    name: 'Reads',
    elements: [{ ...file, identifier: 'a' }],
  };
  const files = await site.post('/api/file_landings', { request_state: [file, list] });
  const created = {
    ...{ destination: { type: 'hdca' }, collection_type: 'list', name: 'Reads' },
    elements: [{ src: 'url', url: LINK, ext: 'txt', name: 'a' }],
  };
  expect(files.body.request_state).toMatchObject({ request_json: { targets: [targets[0], created] } });
  expect((await site.post('/api/data_landings', { request_state: { targets: [{ elements: [] }] } })).status).toBe(400);
  expect((await site.post('/api/file_landings', { request_state: [{ class: 'File' }] })).status).toBe(400);
});

it('imports a workflow from a TRS registry or a URL into the user’s account only once', async () => {
  for (const [type, path] of [
    ['trs_url', '/api/ga4gh/trs/v2/tools/x/versions/1'],
    ['url', '/tutorial.ga'],
  ]) {
    const left = { workflow_id: address + path, workflow_target_type: type, public: true };
    const state = { Reads: { class: 'File', url: LINK, filetype: 'txt' } };
    const created = (await site.post('/api/workflow_landings', { ...left, request_state: state })).body;
    expect(created).toMatchObject({ workflow_id: address + path, workflow_target_type: type, state: 'unclaimed' });
    const landing = `/api/workflow_landings/${created.uuid}`;
    expect((await site.get(landing)).status).toBe(403);
    const { body } = await anna.get(landing);
    expect(body.workflow_target_type).toBe('workflow');
    expect(body.request_state).toEqual({ Reads: { class: 'File', url: LINK, location: LINK, ext: 'txt' } });
    expect((await anna.get(`/api/workflows/${body.workflow_id}?instance=true`)).body.name).toBe('From a tutorial');
    expect((await anna.post(`${landing}/claim`)).body.workflow_id).toBe(body.workflow_id);
    // Submit the request state as the client's run form does.
    const sent = { inputs: { ...Object.values(body.request_state) }, inputs_by: 'step_index', new_history_name: 'run' };
    const [run] = [(await anna.post(`/api/workflows/${body.workflow_id}/invocations`, sent)).body].flat();
    const input = (await anna.get(`/api/datasets/${run?.inputs[0].id}`)).body;
    expect(input).toMatchObject({ name: 'reads.txt', file_ext: 'txt' });
  }
  expect((await anna.get('/api/workflows')).body).toHaveLength(2);
  const wrong = { workflow_id: 'nothing', workflow_target_type: 'stored_workflow' };
  expect((await site.post('/api/workflow_landings', wrong)).status).toBe(400);
});

it('shows a workflow’s public request only to users, with the `location` that the run form reads', async () => {
  const state = { Reads: { src: 'url', url: LINK, ext: 'txt' } };
  const left = {
    workflow_id: `${address}/tutorial.ga`,
    workflow_target_type: 'url',
    public: true,
    request_state: state,
  };
  const { body } = await anna.get(
    `/api/workflow_landings/${(await site.post('/api/workflow_landings', left)).body.uuid}`,
  );
  expect(body.request_state).toEqual({ Reads: { ...state.Reads, location: LINK } });
  const sent = { inputs: { ...Object.values(body.request_state) }, inputs_by: 'step_index', new_history_name: 'run' };
  expect((await anna.post(`/api/workflows/${body.workflow_id}/invocations`, sent)).status).toBe(200);
  const stored = { workflow_id: body.workflow_id, workflow_target_type: 'stored_workflow', public: true };
  const { uuid } = (await site.post('/api/workflow_landings', stored)).body;
  expect((await site.get(`/api/workflow_landings/${uuid}`)).status).toBe(403);
});

it('requests expire, and one address cannot use all of the storage', async () => {
  const [clock, store] = [new ManualClock(), new MemoryStore()];
  const log = { append: () => Promise.reject(new Error('nothing is claimed')) };
  const deps = {
    store,
    log,
    clock,
    random: systemRandom,
    ids: { nodeNumber: 5 },
    elsewhere: () => standaloneNetworkClient.accountCalls,
    secrets: undefined,
  };
  const landings = new LandingRequests(deps, { roomBytes: 16 * 1024 });
  await landings.start();
  const content = { runs: 'tool', target: 'cat1', state: {} } as const;
  const createFrom = (from: string) => landings.create(content, { isPublic: false, from });
  const query = { uuid: await createFrom('a'), runs: 'tool', account: '00000000000000a1', claim: {} } as const;
  await createFrom('a');
  await expect(createFrom('a')).rejects.toMatchObject({ code: 'landings/too-many' });
  await createFrom('b');
  const again = new LandingRequests(deps);
  await again.start();
  expect(await again.answer(query)).toEqual(content);
  await expect(again.answer({ ...query, account: '00000000000000b2' })).rejects.toMatchObject({
    code: 'landings/claimed',
  });
  clock.advance(LANDING_REQUEST_LIFETIME_MS);
  expect(await again.answer(query)).toBeUndefined();
  await again.create(content, { isPublic: true, from: 'a' });
  const left: string[] = [];
  for await (const [uuid] of store.iterate('landings')) left.push(uuid);
  expect(left).toHaveLength(1);
});

it('the UUID identifies the node that stores the request', async () => {
  const queriedNodes: number[] = [];
  const remote = { landing: async (node: number) => void queriedNodes.push(node) };
  const deps = { store: new MemoryStore(), log: { append: () => Promise.reject() }, random: systemRandom };
  const landings = new LandingRequests({
    secrets: undefined,
    ...deps,
    clock: new ManualClock(),
    ids: { nodeNumber: 5 },
    elsewhere: () => remote,
  });
  for (const node of [5, 0, 262_143]) {
    const uuid = generateLandingUuid(node, systemRandom);
    expect(uuid).toMatch(/^[0-9a-f]{8}-[0-9a-f]{4}-4[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/);
    const caller = { account: undefined, view: undefined };
    await expect(landings.get(caller, 'tool', uuid)).rejects.toMatchObject({ code: 'landings/not-found' });
  }
  expect(queriedNodes).toEqual([0, 262_143]);
});
