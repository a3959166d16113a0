import { expect, it } from 'vitest';
import { runSimScenario } from '../../sim/mutations/scenario.js';

it.each([
  ['before its response', 'join/unreachable', false],
  ['after its response', 'join/not-registered', true],
])('a join fails with a specific error if the coordinator loses power %s', (_when, code, isAnswered) =>
  runSimScenario({
    nodes: 1,
    async play(scene) {
      const { world } = scene;
      const { coordinator } = world;
      const node = world.addNode();
      const joined = world.join(node).catch((error: unknown) => error);
      const isMember = () => coordinator.parts.registry.get(node.key.peerId) !== undefined;
      const takesPart = () => node.isServing && !node.parts.neighbours.isAlone;
      await scene.until('the join reaches the fault point', isAnswered ? takesPart : isMember);
      coordinator.cutPower();
      expect(await world.until(joined)).toMatchObject({ code });
    },
  }),
);

it('a node that crashes before storing its credential can join with the same invitation', () =>
  runSimScenario({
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

it('a node that has not joined yet serves no user of the network', () =>
  runSimScenario({
    nodes: 1,
    async play(scene) {
      const { world } = scene;
      const anna = await scene.user('anna', scene.node('Uppsala'));
      const account = anna.account as string;
      const node = world.addNode();
      await world.until(node.start());

      const creating = anna.ask('creates a history', ({ histories }) => histories.create(account, { name: 'x' }), node);
      await expect(world.until(creating)).rejects.toThrow('Freiburg does not know anna');
      expect(await world.until(node.ask(({ log }) => log.vector(account)))).toEqual({});
      expect(world.nodes.filter((one) => one.isHomeOf(account)).map(({ name }) => name)).toEqual(['Uppsala']);
      await world.until(world.join(node));
    },
  }));
