/** Tests which accounts a node with many accounts loads into memory at start-up and for user and admin requests. */
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { listUserStorageSummaries } from '../../../../node/accounts/user-summary.js';
import { openNodeCore } from '../../../../node/app/core.js';
import { createNode, type GalaxyNode } from '../../../../node/node.js';
import { NODE_OPTIONS } from '../../../../node/options.js';
import type { DraftLogEntry } from '../../../../protocol/account/entry.js';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../protocol/log/namespaces.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { loadConfig } from '../../../../protocol/runtime/config/config.js';
import { DataFolder } from '../../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { levelStoreFactory } from '../../../../protocol/runtime/store/store.js';
import { initFolder } from '../../../../protocol/trust/init-folder.js';
import {
  datasetCreated,
  historyCreated,
  jobEnded,
  jobSubmitted,
  singleFileContent,
  toHexEntityId,
} from '../../../fixtures/protocol/log/fixture.js';
import { AccountLoadCounter } from '../../../support/load-count.js';
import { scratchFolder } from '../../../support/processes.js';
import { eventually } from '../../../support/stand-alone.js';

const USERS = 30;
/** Index of the user whose job has no outcome and no local record, as if the account had moved from another node. */
const WAITING_USER = 20;
/** Index of the user who has a workflow invocation in progress. */
const INVOKING_USER = 21;
/** Indexes of the users who have a finished invocation. */
const INVOKED_USERS = [10, 11, 12];

const scratch = scratchFolder();
const count = new AccountLoadCounter();
const accounts: string[] = [];
const keys = { admin: '', stranger: '' };
const historyOf = (user: number) => toHexEntityId(0x1000 + user);
const jobOf = (user: number) => toHexEntityId(0x2000 + user);
let node: GalaxyNode;
let loadedAtStart: number[];

const takeLoaded = () => count.take().map((account) => accounts.indexOf(account));

function createEntries(user: number): DraftLogEntry[] {
  const [history, job, dataset] = [historyOf(user), jobOf(user), toHexEntityId(0x3000 + user)];
  const submitted = jobSubmitted(job, dataset);
  const invocation = {
    id: toHexEntityId(0x4000 + user),
    createdAt: 1,
    workflow: toHexEntityId(1),
    version: toHexEntityId(2),
    history,
    inputs: {},
  };
  return [
    historyCreated(history),
    { ...submitted, payload: { ...submitted.payload, history } },
    datasetCreated(dataset, 1, { history, job, output: 'out' }),
    ...(user === WAITING_USER
      ? []
      : [jobEnded(job, { outputs: { out: singleFileContent(`bafkr4i${'a'.repeat(52)}`, user + 1) } })]),
    ...(user === INVOKING_USER ? [{ type: 'invocation.created', payload: invocation }] : []),
    ...(INVOKED_USERS.includes(user)
      ? [
          { type: 'invocation.created', payload: invocation },
          { type: 'invocation.ended', payload: { id: invocation.id, state: 'scheduled', endedAt: 2 } },
        ]
      : []),
  ];
}

async function get<T>(path: string, key: string): Promise<{ status: number; body: T }> {
  const response = await fetch(node.describe().url + path, { headers: { 'x-api-key': key } });
  return { status: response.status, body: (await response.json()) as T };
}

beforeAll(async () => {
  const dataFolder = join(scratch.path, 'node');
  await initFolder('node', dataFolder, { name: 'node.yml', text: '' }, new Date(0));
  const flags = {
    ...{ dataFolder, listen: '127.0.0.1:0', 'storage.minFreeBytes': 0 },
    passwordHashing: { memoryKiB: 8, iterations: 1, parallelism: 1 },
  };
  const options = loadConfig(NODE_OPTIONS, { environment: {}, environmentPrefix: '-', flags });
  // The clock advances on every read, so jobs finish in the order of their users.
  let now = systemClock.now() - 3_600_000;
  const clock = { ...systemClock, now: () => ++now };
  const runtime = { random: systemRandom, logger: silentLogger, bundledTools: false, visualizations: false };
  const core = await openNodeCore(options, DataFolder.open(dataFolder, 'node'), { ...runtime, clock });
  for (let user = 0; user < USERS; user++) {
    const credentials = { email: `user${user}@example.org`, username: `user${user}`, password: 'a long password' };
    const { account } = await core.accounts.signUp(credentials);
    accounts.push(account);
    if (user < 2) keys[user === 0 ? 'admin' : 'stranger'] = await core.accounts.keys.create(account);
    await core.log.append(account, () => createEntries(user));
  }
  await core.accounts.grantAdmin(accounts[0] as string);
  // Add a corrupt account whose key sorts first, so that every scan of the accounts encounters it.
  await core.store.commit([{ ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: toHexEntityId(1), value: 'damaged' }]);
  await core.lifecycle.stop();

  const stores = {
    ...levelStoreFactory,
    open: async (folder: string) => count.wrap(await levelStoreFactory.open(folder)),
  };
  const executor = { slots: () => 1, free: () => 1, isReady: () => true, run: () => true };
  const createExecutor = () => ({ ...executor, cancel: () => {}, onFree: () => () => {} });
  const given = { ...runtime, clock: systemClock, stores, createExecutor };
  node = await createNode(options, DataFolder.open(dataFolder, 'node'), given);
  await node.start();
  loadedAtStart = [];
  await eventually('both accounts are loaded', () => loadedAtStart.push(...takeLoaded()) >= 2);
  // The job's tool is not installed, so the recovered job waits. The tests need the job to have failed.
  await eventually('the job is recovered', () => node.parts.jobs.local(jobOf(WAITING_USER))?.state === 'waiting');
  await node.parts.log.append(accounts[WAITING_USER] as string, () => [
    jobEnded(jobOf(WAITING_USER), { state: 'error', outputs: {} }),
  ]);
  await node.parts.jobs.jobSide.store.commit([
    { ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: toHexEntityId(1), delete: true },
  ]);
  loadedAtStart.push(...takeLoaded());
  for (const key of Object.values(keys)) await get('/api/users/current', key);
  count.take();
});

afterAll(async () => {
  await node.stop();
  scratch.remove();
});

it('start-up loads only accounts with a job or workflow in progress', () => {
  expect(loadedAtStart.sort()).toEqual([WAITING_USER, INVOKING_USER]);
});

it('another user’s item id loads only its owner’s account, and an unknown id loads none', async () => {
  for (const key of Object.values(keys)) {
    for (const kind of ['histories', 'datasets', 'jobs', 'dataset_collections', 'workflows', 'pages', 'invocations']) {
      expect((await get(`/api/${kind}/${toHexEntityId(0x404)}`, key)).status).toBe(404);
    }
  }
  expect((await get(`/api/invocations?job_id=${toHexEntityId(0x404)}`, keys.admin)).body).toEqual([]);
  expect(takeLoaded()).toEqual([]);
  expect((await get(`/api/histories/${historyOf(5)}`, keys.stranger)).status).toBe(403);
  expect((await get(`/api/jobs?history_id=${historyOf(6)}`, keys.admin)).body).toMatchObject([{ id: jobOf(6) }]);
  expect(takeLoaded()).toEqual([5, 6]);
});

it('listing users and looking up logins loads no accounts', async () => {
  const { accounts: all } = node.parts;
  const summaries = await listUserStorageSummaries(all);
  expect(summaries).toHaveLength(USERS);
  expect(summaries[0]).toMatchObject({ username: `user${USERS - 1}`, bytes: USERS, histories: 1, openJobs: 0 });
  expect((await get('/api/users?f_name=user17', keys.admin)).body).toMatchObject([{ id: accounts[17] }]);
  expect(await all.heldByLogin('USER18@example.org')).toBe(accounts[18]);
  const { passes } = count;
  await all.rename(accounts[1] as string, { username: 'renamed' });
  expect([await all.heldByLogin('renamed'), await all.heldByLogin('user1')]).toEqual([accounts[1], undefined]);
  expect([count.passes, takeLoaded()]).toEqual([passes, []]);
});

it('listing all users’ jobs loads only accounts that can have matching jobs', async () => {
  expect((await get('/api/jobs?view=admin_job_list&state=running&state=new', keys.admin)).body).toEqual([]);
  expect(takeLoaded()).toEqual([]);
  const { body } = await get<{ id: string }[]>('/api/jobs?limit=3&offset=1', keys.admin);
  expect(body.map(({ id }) => id)).toEqual([29, 28, 27].map(jobOf));
  expect(takeLoaded()).toEqual([29, 28, 27]);
});

it('listing all users’ histories or invocations loads only the accounts on the page', async () => {
  const histories = await get('/api/histories?all=true&limit=2&offset=14', keys.admin);
  expect(histories.body).toMatchObject([14, 15].map((user) => ({ id: historyOf(user), count: 1 })));
  expect(takeLoaded()).toEqual([14, 15]);
  const invocations = await get('/api/invocations?limit=1&offset=2', keys.admin);
  expect(invocations.body).toMatchObject([{ history_id: historyOf(11) }]);
  expect(takeLoaded()).toEqual([11]);
});
