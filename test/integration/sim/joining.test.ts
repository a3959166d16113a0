import { expect, it } from 'vitest';
import { playScript } from '../../sim/mutations/scene.js';

it.each([
  ['before its answer', 'join/unreachable', false],
  ['after its answer', 'join/not-registered', true],
])('a join whose coordinator loses its power %s says what to do', (_when, code, isAnswered) =>
  playScript({
    nodes: 1,
    async play(scene) {
      const { world } = scene;
      const { coordinator } = world;
      const node = world.addNode();
      const joined = world.join(node).catch((error: unknown) => error);
      const isMember = () => coordinator.parts.registry.get(node.key.peerId) !== undefined;
      const takesPart = () => node.isServing && !node.parts.neighbours.isAlone;
      await scene.until('it is time', isAnswered ? takesPart : isMember);
      coordinator.cutPower();
      expect(await world.until(joined)).toMatchObject({ code });
    },
  }),
);

it('a node that dies before it has stored its credential joins with the same invitation', () =>
  playScript({
    nodes: 1,
    async play(scene) {
      const { world } = scene;
      const node = world.addNode();
      world.join(node).catch(() => {});
      await scene.until('it is admitted', () => world.coordinator.parts.registry.get(node.key.peerId) !== undefined);
      await scene.restart(node);
      expect(node.parts.neighbours.isAlone).toBe(true);
      await world.until(world.join(node));
      expect(node.parts.neighbours.isAlone).toBe(false);
    },
  }));
