/**
 * Runs both programs in one process with injected hosts, stores, blob stores and job executors, as the simulator
 * requires.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createNode, openCore } from '../../../node/node.js';
import { NODE_OPTIONS, type NodeOptions } from '../../../node/options.js';
import { openBlobStore } from '../../../protocol/blobs/blob-store.js';
import { systemClock } from '../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { createDefaultLibp2pHost } from '../../../protocol/runtime/p2p/create-host.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { initFolder } from '../../../protocol/trust/init-folder.js';
import { startCoordinator, temporaryFolder } from '../../fixtures/coordinator/support.js';
import { MemoryStore, MemoryStoreRows } from '../../support/memory-store.js';
import { eventually } from '../../support/stand-alone.js';

const LOOPBACK = ['/ip4/127.0.0.1/tcp/0'];

/** Returns injectable dependencies that record in `used` which of them the program created. */
function createRecordingDeps(used: Set<string>) {
  const rows = new MemoryStoreRows();
  return {
    stores: { refuseDamaged: () => {}, open: async () => new MemoryStore(rows) },
    createHost: (...given: Parameters<typeof createDefaultLibp2pHost>) => {
      used.add(given[1].gossip ? 'network' : 'lobby');
      return createDefaultLibp2pHost(...given);
    },
    openBlobs: (...given: Parameters<typeof openBlobStore>) => {
      used.add('blobs');
      return openBlobStore(...given);
    },
  };
}

it('a coordinator and a node use their injected dependencies', async () => {
  const { path, remove } = await temporaryFolder();
  onTestFinished(remove);
  const used = { coordinator: new Set<string>(), node: new Set<string>() };
  const coordinator = await startCoordinator(join(path, 'coordinator'), {}, createRecordingDeps(used.coordinator));
  onTestFinished(() => coordinator.stop());

  const dataFolder = join(path, 'node');
  await initFolder('node', dataFolder, { name: 'node.yml', text: '' }, new Date(0));
  const defaults = Object.fromEntries(Object.entries(NODE_OPTIONS).map(([name, { default: value }]) => [name, value]));
  const options = {
    ...(defaults as NodeOptions),
    ...{ dataFolder, listen: '127.0.0.1:0', 'network.listen': LOOPBACK, 'storage.minFreeBytes': 0 },
  };
  const runtime = {
    ...{ clock: systemClock, random: systemRandom, logger: silentLogger },
    ...createRecordingDeps(used.node),
    createExecutor: () => {
      used.node.add('executor');
      return { slots: () => 7, free: () => 7, run: () => false, cancel: () => {}, onFree: () => () => {} };
    },
  };
  const core = await openCore(options, DataFolder.open(dataFolder, 'node'), runtime);
  await core.join((await coordinator.invite({ name: 'Uppsala' })).line, () => {});
  await core.close();
  const node = await createNode(options, DataFolder.open(dataFolder, 'node'), runtime);
  onTestFinished(() => node.stop());
  await node.start();

  await eventually('the node serves', () => coordinator.peers().peers.some(({ slots }) => slots === 7));
  expect([...used.coordinator].sort()).toEqual(['blobs', 'lobby', 'network']);
  expect([...used.node].sort()).toEqual(['blobs', 'executor', 'lobby', 'network']);
  expect(existsSync(join(dataFolder, 'store'))).toBe(false);
});
