/**
 * Failover among three real nodes of one institution that share a storage folder, while another institution's node is
 * nearer.
 */

import { mkdirSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';

const INSTITUTION_NODES = ['one', 'two', 'three'];
const TEXT = 'GATTACA\n'.repeat(50_000);
const scratch = scratchFolder('galaxy-institution-');
const share = join(scratch.path, 'share');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0, publicUrls: false },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
  // Locate all clients next to the other institution.
  coordinatorArguments: ['--set', `locations=${JSON.stringify({ '127.0.0.0/8': DEMO_INSTITUTIONS.freiburg.at })}`],
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

async function listHomeNodes(): Promise<string[]> {
  const peers = (await network.peers()).filter(({ accounts }) => accounts > 0);
  return [...network.nodes]
    .filter(([, { ready }]) => peers.some(({ peerId }) => peerId === ready.peerId))
    .map(([id]) => id);
}

/** Returns the hard link count of each file in `folder` that has the size of the test dataset. */
function getLinkCounts(folder: string): number[] {
  const files = readdirSync(folder, { recursive: true, encoding: 'utf8' }).map((name) => statSync(join(folder, name)));
  return files.filter(({ size }) => size === TEXT.length).map(({ nlink }) => nlink);
}

it('when a node is killed, another node of its institution transparently serves the user from the shared folder', async () => {
  mkdirSync(share);
  const options = ['--set', `storage.sharedFolder=${share}`];
  // No other holder has capacity for a copy, so the content exists only in the shared folder.
  await Promise.all([
    // Shorten the grace period in which a newly started coordinator waits for nodes to return.
    network.startCoordinator(['--set', 'liveness.startGraceMs=1000', '--set', 'repository.capacityBytes=1']),
    network.startNode('other', DEMO_INSTITUTIONS.freiburg, ['--set', 'storage.capacityBytes=1']),
    ...INSTITUTION_NODES.map((id, at) =>
      network.startNode(id, { ...DEMO_INSTITUTIONS.uppsala, address: getLoopbackAddress(1, 21 + at) }, options),
    ),
  ]);
  await Promise.all(INSTITUTION_NODES.map((id) => network.join(id)));

  const routingCookies = new Set<string | null>();
  for (const _ of INSTITUTION_NODES)
    routingCookies.add((await fetch(`${network.networkUrl}/api/version`)).headers.getSetCookie()[0] ?? null);
  expect(routingCookies.size).toBe(INSTITUTION_NODES.length);

  const ada = new SimulatedUser(network.networkUrl);
  await ada.signUp('ada@example.org', 'ada', getTestPassword('ada'));
  await network.join('other');
  const history = await ada.currentHistory();
  const untilOk = (count: number) =>
    eventually(`${count} datasets are ok`, async () => {
      const items = await ada.contents(history.id);
      return (
        items.filter(({ state }) => state === 'ok').length === count && items.map(({ id, name }) => ({ id, name }))
      );
    });
  const { id } = await ada.paste(history.id, TEXT, { name: 'reads', ext: 'txt' });
  const before = await untilOk(1);
  const bytes = await ada.download(id);
  const [home = ''] = await listHomeNodes();
  expect(INSTITUTION_NODES).toContain(home);
  await eventually(
    'the account log is replicated',
    async () => (await network.node(home).status()).copies.logEntriesAtRisk === 0,
  );
  expect((await network.node(home).status()).copies.atRisk.bytes).toBeGreaterThanOrEqual(TEXT.length);

  await network.node(home).program.killGroup();

  // No retries: each request must succeed on the first attempt.
  expect((await ada.contents(history.id)).map(({ id, name }) => ({ id, name }))).toEqual(before);
  expect((await ada.currentHistory()).id).toBe(history.id);
  expect(await ada.download(id)).toEqual(bytes);
  const { outputs } = await ada.runTool(history.id, 'cat1', { input1: { src: 'hda', id } });
  await untilOk(2);
  expect(await ada.download(outputs[0]?.id ?? '')).toEqual(bytes);

  const [next = ''] = await listHomeNodes();
  expect(INSTITUTION_NODES.filter((one) => one !== home)).toContain(next);
  expect(await sendControlCommand(network.folderOf(next), 'status', {})).toMatchObject({
    fetched: { asked: 0, dht: 0 },
  });
  expect(getLinkCounts(share)).toEqual([2, 2]);
  for (const holder of ['coordinator', 'other'])
    expect(getLinkCounts(join(network.folderOf(holder), 'blobs'))).toEqual([]);
});
