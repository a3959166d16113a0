/** A user's most recent changes reach the next home node, after a clean stop and after a drain. */

import { createHash, randomBytes } from 'node:crypto';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';
import { createDatasetFromUpload, tusCreate, tusOffset, tusSend } from '../support/tus.js';

const FIRST = { name: 'First', at: '59,17', address: getLoopbackAddress(1, 51) };
const SECOND = { name: 'Second', at: '48,7', address: getLoopbackAddress(1, 52) };

const scratch = scratchFolder('galaxy-last-things-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
/** The user's API client. It calls the network's address, which routes to the current home node. */
let script: SimulatedUser;

beforeAll(async () => {
  const { url } = await network.startCoordinator();
  for (const [id, place] of [
    ['first', FIRST],
    ['second', SECOND],
  ] as const) {
    await network.startNode(id, place);
    await network.join(id);
  }
  const { visitor } = await signUpTestUser(network.node('first').ready.url, 'ada');
  const { id } = await visitor.whoAmI();
  script = new SimulatedUser(url);
  script.apiKey = await visitor.api(`/api/users/${id}/api_key`, { method: 'POST', headers: { origin: visitor.base } });
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

const histories = async () => (await script.api<{ id: string }[]>('/api/histories')).map(({ id }) => id);

it('histories created just before a clean stop are available at the next home node', async () => {
  const created: string[] = [];
  for (let n = 0; n < 6; n++) {
    created.push((await script.api<{ id: string }>('/api/histories', { method: 'POST', json: { name: `${n}` } })).id);
  }
  expect((await network.node('first').program.stop('SIGINT')).code).toBe(0);
  const atNewHome = await eventually('the account has a new home node', histories);
  expect(atNewHome).toEqual(expect.arrayContaining(created));
});

it('complete and partial uploads that no job has used yet move with the account during a drain', async () => {
  await network.startNode('first', FIRST);
  const [history] = await histories();
  const bytes = randomBytes(300_000);
  const [whole, half] = [await tusCreate(script, bytes.length), await tusCreate(script, bytes.length)];
  expect((await tusSend(script, whole, 0, bytes)).status).toBe(204);
  expect((await tusSend(script, half, 0, bytes.subarray(0, 100_000))).status).toBe(204);
  await eventually('the other node serves', async () =>
    (await network.peers()).every(({ state, presence }) => state === 'serving' && presence === 'alive'),
  );
  const drainResult = await sendControlCommand(network.folderOf('second'), 'drain', {});
  expect(drainResult).toMatchObject({ safe: true });
  expect(await tusOffset(script, half)).toBe(100_000);
  expect((await tusSend(script, half, 100_000, bytes.subarray(100_000))).status).toBe(204);
  for (const upload of [whole, half]) {
    const id = await createDatasetFromUpload(script, history as string, upload);
    expect((await script.waitForDataset(id)).state).toBe('ok');
    expect((await script.download(id)).sha256).toBe(createHash('sha256').update(bytes).digest('hex'));
  }
});
