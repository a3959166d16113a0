/** Ten nodes restart in turn and seven of them drain, while users work at the network's address. No request fails. */

import { rm } from 'node:fs/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { LargeNetwork } from '../bench/network/large-network.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { eventually } from '../support/stand-alone.js';
import { SteadyUser } from '../support/steady-user.js';

const NODES = 10;
const DRAINS = 7;

const scratch = scratchFolder('galaxy-rolling-departures-');
const network = new LargeNetwork(scratch.path, new AbortController().signal);
const { demo, ids } = network;
const users: SteadyUser[] = [];

/** Waits until each user has finished the round that was under way, and returns the failures since the last call. */
async function takeFailures(): Promise<string[]> {
  const before = users.map(({ roundCount }) => roundCount);
  await eventually('all users work', () => users.every(({ roundCount }, index) => roundCount > (before[index] ?? 0)));
  return users.flatMap(({ failures }) => failures.splice(0));
}

beforeAll(async () => {
  await network.growTo(NODES);
  await network.untilServing();
  for (const [index, id] of ids.entries()) {
    const via = index % 2 === 0 ? 'key' : 'session';
    users.push(await SteadyUser.start(`user${index}`, via, demo.node(id).ready.url, demo.networkUrl));
  }
}, PROCESS_HANG_MS);

afterAll(async () => {
  await Promise.all(users.map((user) => user.stop()));
  await killAllPrograms();
  scratch.remove();
});

it('serves every request while each node restarts', { timeout: 2 * PROCESS_HANG_MS }, async () => {
  for (const id of ids) {
    await demo.node(id).program.stop('SIGTERM');
    await network.restartNode(id);
    await network.untilServing([id]);
  }
  expect(await takeFailures()).toEqual([]);
});

it('serves every request while seven nodes drain', { timeout: 3 * PROCESS_HANG_MS }, async () => {
  for (const id of ids.slice(0, DRAINS)) {
    expect(await demo.node(id).command('drain')).toMatchObject({ safe: true });
    await demo.stopNode(id);
    await rm(demo.folderOf(id), { recursive: true });
  }
  expect(await takeFailures()).toEqual([]);
});

it('has every acknowledged dataset, without the drained folders', async () => {
  await Promise.all(users.map((user) => user.stop()));
  expect((await Promise.all(users.map((user) => user.listWrongDatasets()))).flat()).toEqual([]);
});
