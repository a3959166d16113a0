import { createHook } from 'node:async_hooks';
import { join } from 'node:path';
import { afterEach, expect, it } from 'vitest';
import { readUsageStatsFolderState } from '../../../protocol/ops/usage/files.js';
import { USAGE_STATS_FOLDER } from '../../../protocol/ops/usage/layout.js';
import { USAGE_STATS_FILE_MERGE_DELAY_MS } from '../../../protocol/ops/usage/usage.js';
import { checkAccountViewsEqual, checkNoDataLost } from '../../sim/checks.js';
import type { NodeMachine } from '../../sim/node-machine.js';
import { SimRandom } from '../../sim/random.js';
import { simulate } from '../../sim/simulation.js';
import { SimUser } from '../../sim/user.js';
import { SimCluster } from '../../sim/world.js';

let world: SimCluster | undefined;

afterEach(async () => {
  await world?.end();
  world = undefined;
});

async function uploads(world: SimCluster, user: SimUser, count: number): Promise<void> {
  while (user.memory.uploads.size < count) {
    await world.until(user.act());
    await world.pass(2000);
  }
}

it("three nodes join and replicate, and acknowledged data survives a home's crash and restart", async () => {
  world = await SimCluster.create({ seed: 'a first network', nodes: 3 });
  await world.found();
  const anna = new SimUser('anna', world, new SimRandom('anna'));
  await uploads(world, anna, 3);
  await world.pass(20_000);
  const first = world.nodes.find(({ parts }) => parts.homes.status(anna.account as string).at === 'here');
  first?.kill();
  await uploads(world, anna, 6);
  await world.pass(60_000);
  await world.until(checkNoDataLost(world, anna));
  await world.until(first?.start() ?? Promise.reject(new Error('the user had no home node')));
  await world.pass(60_000);
  await world.until(checkNoDataLost(world, anna));
  await world.until(checkAccountViewsEqual(world, anna));
});

it('the same seed reproduces a simulation, and another seed gives a different one', async () => {
  const play = (seed: number) => simulate({ seed, minutes: 1, nodes: 2, users: 2, roundMs: 30_000 });
  const first = await play(1);
  expect(first.broken).toBeUndefined();
  expect(await play(1)).toEqual(first);
  expect((await play(2)).digest).not.toBe(first.digest);
});

it('the usage tables start no real thread or process, which virtual time would not wait for', async () => {
  world = await SimCluster.create({ seed: 'usage tables', nodes: 1 });
  await world.found();
  const anna = new SimUser('anna', world, new SimRandom('anna'));
  await uploads(world, anna, 1);
  await world.pass(5000);
  const [node] = world.nodes as [NodeMachine];
  // Synchronous zlib calls create a resource too, so only the resources that call back count.
  const types = new Map<number, string>();
  const calledBack = new Set<string>();
  const hook = createHook({
    init: (id, type) => void (/ZLIB|FSREQ|PROCESS|WORKER/.test(type) && types.set(id, type)),
    before: (id) => void (types.has(id) && calledBack.add(types.get(id) as string)),
  }).enable();
  try {
    expect(await world.until(node.command('usage-refresh', {}))).toEqual({ lacking: null });
    await world.until(world.coordinator.parts.usage.refresh());
    await world.pass(USAGE_STATS_FILE_MERGE_DELAY_MS + 1000);
  } finally {
    hook.disable();
  }
  expect([...calledBack]).toEqual([]);
  for (const { folder } of world.machines)
    expect((await readUsageStatsFolderState(join(folder, USAGE_STATS_FOLDER)))?.merged).toBeGreaterThan(0);
});

it('a random simulation exercises every activity, so no check passes vacuously', async () => {
  const lines: string[] = [];
  const { broken } = await simulate({ seed: 4, minutes: 1, nodes: 3, users: 16, write: (line) => lines.push(line) });
  expect(broken).toBeUndefined();
  const steps = [
    / submits a job /,
    / invites pc1, /,
    /200 for PUT \/api\/invocations/,
    / shares history /,
    / unshares history /,
    /200 for GET \/api\/histories/,
    /200 for POST \/api\/folders\/\w+\/contents/,
  ];
  expect(steps.filter((step) => !lines.some((line) => step.test(line)))).toEqual([]);
});
