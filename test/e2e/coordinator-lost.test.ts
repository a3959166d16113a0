/** The repository's files are lost, then the coordinator's whole disk and a node with it: the others have everything. */
import { copyFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import { callControl } from '../../protocol/runtime/control.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_PASSWORDS, eventually, passwordOf } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-lost-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_PASSWORDS],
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
  await visitor.signUp(`${name}@example.org`, name, passwordOf(name));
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
const status = async () => (await callControl(folder(), 'status', {})) as CoordinatorStatus;

/** Everybody's file, and what little else accounts have. */
const isWhole = async () => {
  const { repository, rebuild } = await status();
  return rebuild === null && repository.bytes > users.length * FILE_BYTES;
};

const pauseCopying = (isPaused: boolean) =>
  Promise.all(IDS.map((id) => network.node(id).command('config', 'set', 'replication.paused', String(isPaused))));

it('files that are gone from the repository come back, and nodes know meanwhile that they are not there', async () => {
  expect(await isWhole()).toBe(true);
  // Otherwise a file could be back before anybody has seen that it was gone.
  await pauseCopying(true);
  await network.coordinator?.killGroup();
  rmSync(join(folder(), 'blobs'), { recursive: true });
  await network.startCoordinator();
  // Small files of the last minutes come back from the store at once.
  expect((await status()).repository.bytes).toBeLessThan(FILE_BYTES);
  await pauseCopying(false);
  await eventually('the repository is whole', isWhole);
  await eventually('nodes count on it again', async () => {
    const atRisk = await Promise.all(IDS.map(async (id) => (await network.node(id).status()).copies.atRisk.objects));
    return atRisk.every((objects) => objects === 0);
  });
});

describe('a coordinator of which only the key is left, in a network that lost a node as well', () => {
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

  it('gets everybody and everything back from the other nodes', async () => {
    await eventually('the repository is whole', isWhole);
    for (const { name, key, account, dataset, sha256 } of users) {
      const visitor = new SimulatedUser(network.networkUrl);
      // The account of the dead node gets a home when she asks for one.
      await eventually(`${name} is served`, async () => {
        const answer = await fetch(`${network.networkUrl}/api/users/current?key=${key}`);
        return ((await answer.json()) as { id?: string }).id === account;
      });
      await visitor.open('/');
      await visitor.signIn(`${name}@example.org`, passwordOf(name));
      expect((await visitor.whoAmI()).id).toBe(account);
      expect((await visitor.download(dataset)).sha256).toBe(sha256);
    }
  });

  it('knows who was signed in', async () => {
    const { visitor, account } = users[0] as User;
    await visitor.open(network.networkUrl);
    expect((await visitor.whoAmI()).id).toBe(account);
  });

  it('admits new nodes, under numbers that nobody has, and lets others leave with a receipt', async () => {
    await network.startNode('guest', { name: 'Guest Institute', at: '50,10', address: '127.0.1.14' });
    const joined = await network.join('guest');
    expect(joined.nodeNumber).toBeGreaterThan(IDS.length);
    const { receipt } = await network.node('uppsala').command('drain');
    expect(receipt).toBeDefined();
  });
});
