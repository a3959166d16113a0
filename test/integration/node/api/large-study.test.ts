/** Takes a study with more items than a collection may have through a real node's copies, archives and bulk changes. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { SimulatedUser } from '../../../../bin/demo/simulated-user.js';
import type { WorkProgress } from '../../../../node/data/bulk/progress.js';
import { createNode } from '../../../../node/node.js';
import { DataFolder } from '../../../../protocol/runtime/data-folder.js';
import { buildStudyWorkflow, countStudyItems, writeStudy } from '../../../fixtures/node/data/study.js';
import { JOBLESS_NODE_RUNTIME, newNodeOptions, TOKEN } from '../../../fixtures/protocol/ops/monitor/support.js';
import { scratchFolder } from '../../../support/processes.js';
import { eventually } from '../../../support/stand-alone.js';

const SIZE = { samples: 2510, steps: 2, files: 20 };
const { datasets: DATASETS, collections: COLLECTIONS } = countStudyItems(SIZE);
const ITEMS = DATASETS + COLLECTIONS;

type Answer = { id: string; [field: string]: unknown };
const scratch = scratchFolder();
let node: Awaited<ReturnType<typeof createNode>>;
let ada: Awaited<ReturnType<typeof createUser>>;
let bob: typeof ada;
let [history, run] = ['', ''];

async function createUser(name: string) {
  const { url } = node.describe();
  const admin = new SimulatedUser(url);
  const asAdmin = { method: 'POST', headers: { 'x-api-key': TOKEN } };
  const json = { email: `${name}@example.org`, username: name, password: `the password of ${name}` };
  const { id: account } = await admin.api<Answer>('/api/users', { ...asAdmin, json });
  const key = await admin.api<string>(`/api/users/${account}/api_key`, asAdmin);
  const request = (method: string, path: string, body?: object) =>
    fetch(url + path, {
      method,
      headers: { 'x-api-key': key, 'content-type': 'application/json' },
      body: body && JSON.stringify(body),
    });
  const send = async <T = Answer>(method: string, path: string, body?: object) => {
    const response = await request(method, path, body);
    if (!response.ok) throw new Error(`${method} ${path}: ${await response.text()}`);
    return (await response.json()) as T;
  };
  const untilPhase = (phase: string) =>
    eventually(`the work is ${phase}`, async () =>
      (await send<WorkProgress[]>('GET', '/api/tasks/progress')).find((work) => work.phase === phase),
    );
  return { account, request, send, untilPhase };
}

const share = (users: string[], option?: string) =>
  ada.request('PUT', `/api/histories/${history}/share_with_users`, { user_ids: users, share_option: option });

beforeAll(async () => {
  const folder = join(scratch.path, 'node');
  const passwordHashing = { memoryKiB: 8, iterations: 1, parallelism: 1 };
  const options = await newNodeOptions(folder, { masterApiKey: TOKEN, passwordHashing });
  node = await createNode(options, DataFolder.open(folder, 'node'), JOBLESS_NODE_RUNTIME);
  await node.start();
  [ada, bob] = [await createUser('ada'), await createUser('bob')];
  ({ id: history } = await ada.send('POST', '/api/histories', { name: 'Study' }));
  const { id: workflow } = await ada.send('POST', '/api/workflows', { workflow: buildStudyWorkflow(SIZE.steps) });
  run = await writeStudy(node.parts, { account: ada.account, history, workflow }, SIZE);
});

afterAll(async () => {
  await node?.stop();
  await scratch.remove();
});

it('is shared with a change of its permissions, after a report that names only the first datasets', async () => {
  await ada.send('POST', '/history/make_private', { history_id: history });
  const asked = await share(['bob@example.org']);
  expect(asked.headers.get('x-galaxy-incomplete')).toBe('limit');
  expect(await asked.json()).toMatchObject({ extra: { can_share: false, can_change: { length: 1000 } } });
  expect(await (await share(['bob@example.org'], 'make_accessible_to_shared')).json()).toMatchObject({
    extra: { can_share: true },
  });
});

it('is not copied in part if its owner withdraws it meanwhile', async () => {
  const copying = bob.request('POST', '/api/histories', { history_id: history });
  await bob.untilPhase('preparing');
  await share([]);
  expect(await (await copying).json()).toMatchObject({ err_msg: expect.stringContaining('was not copied') });
  expect([...(await node.parts.log.view(bob.account)).list('dataset')]).toEqual([]);
  await share(['bob@example.org']);
});

it('is imported by a colleague with its jobs, and only she sees the progress', async () => {
  const copying = bob.send('POST', '/api/histories', { history_id: history });
  expect(await bob.untilPhase('saving')).toMatchObject({ title: 'Copying "Study"', percent: expect.any(Number) });
  expect(await ada.send('GET', '/api/tasks/progress')).toEqual([]);
  expect(await bob.send<Answer[]>('GET', '/api/histories/deleted')).toMatchObject([
    { name: "Incomplete: Copy of 'Study'" },
  ]);
  expect(await copying).toMatchObject({ name: "Copy of 'Study'", deleted: false, count: ITEMS });
  const jobs = [...(await node.parts.log.view(bob.account)).list('job')];
  expect(jobs.filter(({ tool, outcome }) => tool === 'cat' && outcome)).toHaveLength(SIZE.samples * SIZE.steps);
  expect(await bob.send('GET', '/api/tasks/progress')).toEqual([]);
  expect(await bob.send('GET', '/api/notifications')).toContainEqual(
    expect.objectContaining({ content: expect.objectContaining({ message: 'Copying "Study" is done.' }) }),
  );
});

it("has a run whose archive is imported again, beside another request's item", async () => {
  const { storage_request_id: download } = await ada.send('POST', `/api/invocations/${run}/prepare_store_download`, {
    include_hidden: true,
  });
  const archive = await (await ada.request('GET', `/api/short_term_storage/${download}`)).bytes();
  const { id: target } = await bob.send('POST', '/api/histories', { name: 'Imported' });
  const body = { history_id: target, store_content_uri: `base64://${archive.toBase64()}` };
  const importing = bob.send<Answer[]>('POST', '/api/invocations/from_store', body);
  await bob.untilPhase('saving');
  const [first] = await bob.send<Answer[]>('GET', `/api/histories/${history}/contents?v=dev&limit=1&q=hid&qv=1`);
  const added = await bob.send('POST', `/api/histories/${target}/contents`, { source: 'hda', content: first?.id });
  const [imported] = await importing;
  expect(added.hid).toBe(ITEMS + 1);
  expect(await bob.send('GET', `/api/histories/${target}?keys=count`)).toEqual({ count: ITEMS + 1 });
  expect(await bob.send('GET', `/api/invocations/${imported?.id}/jobs_summary`)).toMatchObject({
    states: { ok: SIZE.samples * SIZE.steps },
  });
});

it('has all of its hidden items deleted by a query, and is purged', async () => {
  const path = `/api/histories/${history}`;
  expect(await ada.send('PUT', `${path}/contents/bulk?q=visible&qv=false`, { operation: 'delete' })).toEqual({
    success_count: DATASETS,
    errors: [],
  });
  expect(await ada.send('GET', `${path}?keys=contents_active`)).toMatchObject({
    contents_active: { deleted: DATASETS },
  });
  expect(await ada.send('DELETE', `${path}?purge=true`)).toMatchObject({ purged: true, size: 0 });
});
