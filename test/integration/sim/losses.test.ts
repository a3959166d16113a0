import { expect, it, vi } from 'vitest';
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
