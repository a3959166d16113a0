import { expect, it, vi } from 'vitest';
import { Chance } from '../../sim/chance.js';
import { Losses } from '../../sim/losses.js';
import { playScript } from '../../sim/mutations/scene.js';
import { Operator } from '../../sim/operator.js';

it.each([
  { when: 'before', stays: true },
  { when: 'after', stays: false },
])('a node that crashes $when recording its drain remains a member: $stays', ({ stays }) =>
  playScript({
    nodes: 5,
    async play(scene) {
      const { world } = scene;
      const node = scene.node('Uppsala');
      const chance = new Chance('losses');
      const operator = new Operator(world, chance);
      const losses = new Losses(world, operator, chance);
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
  playScript({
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
