import { expect, it, vi } from 'vitest';
import { computeTextBlobId } from '../../sim/executor.js';
import { DataLossInjector } from '../../sim/losses.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import { SimOperator } from '../../sim/operator.js';
import { SimRandom } from '../../sim/random.js';

it.each([
  { when: 'before', stays: true },
  { when: 'after', stays: false },
])('a node that crashes $when recording its drain remains a member: $stays', ({ stays }) =>
  runSimScenario({
    nodes: 5,
    async play(scene) {
      const { world } = scene;
      const node = scene.node('Uppsala');
      const chance = new SimRandom('losses');
      const operator = new SimOperator(world, chance);
      const losses = new DataLossInjector(world, operator, chance);
      await scene.user('anna', node);
      losses.drain(node);
      if (!stays) await scene.until('the drain is recorded', () => node.hasRow('drain', 'state'));
      await scene.restart(node);
      await world.until(losses.untilDrained());
      expect(operator.failures).toEqual([]);
      expect(world.nodes.includes(node)).toBe(stays);
    },
  }),
);

it('a file that a copy of a node accepted is sent to the original when that returns', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const [home, original] = [scene.node('Uppsala'), scene.node('Freiburg')];
      const anna = await scene.user('anna', home);
      await scene.dataset(anna);
      await scene.untilSafe(anna, home);
      await world.pass(300_000);
      anna.staysAt = home;
      world.coordinator.kill();
      const reconnect = scene.cutOff(original);
      await world.pass(30_000);
      const copy = world.copyOf(original);
      await world.until(copy.start());
      await world.pass(10_000);
      const blob = computeTextBlobId('reads\n');
      await scene.dataset(anna, 'reads\n');
      await scene.until('the copy has the file', () => copy.hasBlob(blob));
      await world.pass(1000);
      copy.kill();
      reconnect();
      await scene.restart(world.coordinator);
      await world.pass(60_000);
      expect(original.hasBlob(blob)).toBe(true);
    },
  }));

it('an already aborted dial to a dead node causes no unhandled rejection', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      const dead = scene.node('Freiburg');
      const listen = vi.spyOn(world.network, 'listen');
      dead.kill();
      await scene.restart(scene.node('Uppsala'));
      await world.pass(60_000);
      const dial = listen.mock.lastCall?.[0].connect(dead.key.peerId, [], AbortSignal.abort());
      await expect(dial).rejects.toThrow();
      // No assertion is needed: vitest fails the run on an unhandled rejection.
      await world.pass(1000);
    },
  }));
