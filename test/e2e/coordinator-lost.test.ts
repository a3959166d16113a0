/**
 * Recovery from the surviving nodes after losing the repository's files, and then the coordinator's disk together with
 * a node.
 */

import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-lost-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
const FILE_BYTES = 3_000_000;
const IDS = ['uppsala', 'freiburg', 'melbourne'] as const;

interface User {
  name: string;
  visitor: SimulatedUser;
  account: string;
  history: string;
  dataset: string;
  sha256: string;
  key: string;
}
const users: User[] = [];

async function newUser(name: string, url: string): Promise<User> {
  const visitor = new SimulatedUser(url);
  await visitor.signUp(`${name}@example.org`, name, getTestPassword(name));
  const { id: account } = await visitor.whoAmI();
  const { id: history } = await visitor.currentHistory();
  const { id: dataset } = await visitor.paste(history, `${name}\t${'x'.repeat(FILE_BYTES)}\n`, { name });
  await eventually('it is uploaded', async () => (await visitor.contents(history))[0]?.state === 'ok');
  const { sha256 } = await visitor.download(dataset);
  const key = await visitor.api<string>(`/api/users/${account}/api_key`, { method: 'POST' });
  return { name, visitor, account, history, dataset, sha256, key };
}

beforeAll(async () => {
  await network.startCoordinator();
  for (const id of IDS) {
    await network.startNode(id, DEMO_INSTITUTIONS[id]);
    await network.join(id);
  }
  for (const [index, id] of IDS.entries()) users.push(await newUser(`user${index}`, network.node(id).ready.url));
  for (const id of IDS) {
    await eventually(`all of ${id} is safe`, async () => {
      const { accepted, atRisk, logEntriesAtRisk } = (await network.node(id).status()).copies;
      return accepted.objects > 0 && atRisk.objects === 0 && logEntriesAtRisk === 0;
    });
  }
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

const folder = () => network.folderOf('coordinator');
const status = async () => (await sendControlCommand(folder(), 'status', {})) as CoordinatorStatus;

/** Whether the repository has finished rebuilding and is large enough to contain every user's file. */
const isRepositoryComplete = async () => {
  const { repository, rebuild } = await status();
  return rebuild === null && repository.bytes > users.length * FILE_BYTES;
};

const pauseReplication = (isPaused: boolean) =>
  Promise.all(IDS.map((id) => network.node(id).command('config', 'set', 'replication.paused', String(isPaused))));

it('files lost from the repository are replicated to it again', async () => {
  expect(await isRepositoryComplete()).toBe(true);
  // Pause replication, or the files could be restored before the test sees that they are missing.
  await pauseReplication(true);
  await network.coordinator?.killGroup();
  rmSync(join(folder(), 'blobs'), { recursive: true });
  await network.startCoordinator();
  // The repository need not be empty: recent small blobs are restored from the store immediately.
  expect((await status()).repository.bytes).toBeLessThan(FILE_BYTES);
  await pauseReplication(false);
  await eventually('the repository is complete', isRepositoryComplete);
  await eventually('no node has data at risk', async () => {
    const atRisk = await Promise.all(IDS.map(async (id) => (await network.node(id).status()).copies.atRisk.objects));
    return atRisk.every((objects) => objects === 0);
  });
});

describe('a coordinator rebuilt from its key alone, in a network that also lost a node', () => {
  beforeAll(async () => {
    const key = join(scratch.path, 'key');
    copyFileSync(join(folder(), 'coordinator.key'), key);
    await network.node('melbourne').program.killGroup();
    await network.coordinator?.killGroup();
    rmSync(folder(), { recursive: true });
    await runJsonCommand('galaxy-coordinator', ['init', '--key', key, '--network', 'demo', '--data', folder()]);
    await network.startCoordinator();
    await eventually('the other two serve', async () => (await status()).serving === 2);
  });

  it('recovers all accounts and data from the other nodes', async () => {
    await eventually('the repository is complete', isRepositoryComplete);
    for (const { name, key, account, dataset, sha256 } of users) {
      const visitor = new SimulatedUser(network.networkUrl);
      // The dead node's account gets a new home node on the user's first request.
      await eventually(`${name} is served`, async () => {
        const response = await fetch(`${network.networkUrl}/api/users/current?key=${key}`);
        return ((await response.json()) as { id?: string }).id === account;
      });
      await visitor.open('/');
      await visitor.signIn(`${name}@example.org`, getTestPassword(name));
      expect((await visitor.whoAmI()).id).toBe(account);
      expect((await visitor.download(dataset)).sha256).toBe(sha256);
    }
  });

  it('keeps existing sessions valid', async () => {
    const { visitor, account } = users[0] as User;
    await visitor.open(network.networkUrl);
    expect((await visitor.whoAmI()).id).toBe(account);
  });

  it('admits new nodes with unused node numbers, and issues drain receipts', async () => {
    await network.startNode('guest', { name: 'Guest Institute', at: '50,10', address: getLoopbackAddress(1, 14) });
    const joined = await network.join('guest');
    expect(joined.nodeNumber).toBeGreaterThan(IDS.length);
    const { receipt } = await network.node('uppsala').command('drain');
    expect(receipt).toBeDefined();
  });
});
