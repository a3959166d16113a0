import { afterEach, expect, it } from 'vitest';
import { checkAccountViewsEqual, checkNoDataLost } from '../../sim/checks.js';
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

it('a random simulation exercises every activity, so no check passes vacuously', async () => {
  const lines: string[] = [];
  const { broken } = await simulate({ seed: 3, minutes: 1, nodes: 3, users: 16, write: (line) => lines.push(line) });
  expect(broken).toBeUndefined();
  const steps = [
    / submits a job /,
    /200 for PUT \/api\/invocations/,
    / shares history /,
    / unshares history /,
    /200 for GET \/api\/histories/,
    /200 for POST \/api\/folders\/\w+\/contents/,
  ];
  expect(steps.filter((step) => !lines.some((line) => step.test(line)))).toEqual([]);
});
