import { expect, it } from 'vitest';
import { runSimScenario } from '../../sim/mutations/scenario.js';

const DAY_MS = 86_400_000;

it('members that stay registered for a year have their credentials renewed and keep working', () =>
  runSimScenario({
    nodes: 2,
    async play(scene) {
      const { world } = scene;
      for (let month = 0; month < 12; month++) {
        for (const { calendar } of world.machines) calendar.offsetMs += 31 * DAY_MS;
        await world.pass(5000);
      }
      const [first] = world.nodes;
      const { credential } = first?.parts.neighbours.now.facts()?.diagnosis ?? {};
      expect(credential?.expiresAt).toBeGreaterThan((first?.parts.clock.now() ?? 0) + 89 * DAY_MS);
      const user = await scene.user('ada', first as NonNullable<typeof first>);
      await scene.upload(user);
      await scene.untilSafe(user, first as NonNullable<typeof first>);
    },
  }));

it('a coordinator whose date is briefly wrong issues no future-dated credential', () =>
  runSimScenario({
    nodes: 2,
    async play({ world }) {
      const getInfo = () => world.nodes.map((node) => node.parts.neighbours.now.facts());
      const before = getInfo().map((known) => known?.diagnosis?.credential);
      world.coordinator.calendar.offsetMs += 31 * DAY_MS;
      await world.pass(5000);
      world.coordinator.calendar.offsetMs -= 31 * DAY_MS;
      await world.pass(90_000);
      expect(getInfo().map((known) => known?.diagnosis?.credential)).toEqual(before);
      expect(getInfo().map((known) => known?.registered)).toEqual([true, true]);
    },
  }));
