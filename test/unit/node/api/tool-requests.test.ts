/** Tests that `POST /api/jobs` stores a tool request, which can be queried and lists its jobs. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { closeTestApis, openTestApi, type TestUser } from '../../../fixtures/node/api/data-api.js';

let user: TestUser;
let other: TestUser;
let history: string;

beforeAll(async () => {
  const api = await openTestApi();
  [user, other] = [await api.user('runner'), await api.user('other')];
  history = (await user.post('/api/histories', { name: 'runs' })).body.id;
});
afterAll(closeTestApis);

it('runs the tool and lists the resulting jobs', async () => {
  const { body: pasted } = await user.paste(history, 'text');
  const inputs = { input1: { src: 'hda', id: pasted.outputs[0].id } };
  const payload = { tool_id: 'cat1', history_id: history, inputs, strict: true, send_email_notification: false };
  const response = (await user.post('/api/jobs', payload)).body;
  const path = `/api/tool_requests/${response.tool_request_id}`;
  const { body: request } = await user.get(path);
  expect(request).toMatchObject({ state: 'submitted', request: { tool_id: 'cat1', inputs }, implicit_collections: [] });
  expect(request.jobs).toHaveLength(1);
  expect((await user.get(`/api/jobs/${request.jobs[0].id}`)).body).toMatchObject({ tool_id: 'cat1' });
  expect((await user.get(`${path}/state`)).text).toBe('"submitted"');
  expect((await user.get(`/api/histories/${history}/tool_requests`)).body).toHaveLength(1);
  expect((await other.get(path)).status).toBe(404);
  const task = `/api/tasks/${response.tool_request_id}/state`;
  expect([(await user.get(task)).text, (await other.get(task)).text]).toEqual(['"SUCCESS"', '"PENDING"']);
});

it('rejects an invalid request with per-parameter errors, and does not store it', async () => {
  const rejected = await user.post('/api/jobs', { tool_id: 'cat1', history_id: history, inputs: {} });
  expect(rejected).toMatchObject({ status: 400, body: { err_data: { input1: 'Please choose a dataset.' } } });
  expect((await user.post('/api/jobs', { history_id: history })).status).toBe(400);
  // Excessive nesting is rejected both in the JSON body and in a JSON string inside it.
  const brackets = `${'['.repeat(20_000)}${']'.repeat(20_000)}`;
  for (const [url, inputs] of [
    ['/api/jobs', `{"x":${brackets}}`],
    ['/api/tools', JSON.stringify(`{"x":${brackets}}`)],
  ] as const) {
    const body = Buffer.from(`{"tool_id":"cat1","history_id":"${history}","inputs":${inputs}}`);
    const deep = await user.request('POST', url, body, { 'content-type': 'application/json' });
    expect(deep).toMatchObject({ status: 400, body: { err_msg: expect.stringContaining('nested deeper') } });
  }
  expect((await user.post('/api/jobs', { tool_id: 'nothing', history_id: history })).status).toBe(404);
  expect((await user.get(`/api/histories/${history}/tool_requests`)).body).toHaveLength(1);
});
