/** Tests that the accounts of a lost home node get a new home node without any user request. */
import { expect, it } from 'vitest';
import { getPreferredHome } from '../../../coordinator/directory/directory.js';
import { isLostNodeGraceExpired, type LostNodeCheckInput } from '../../../coordinator/homes/lost-homes.js';
import { runSimScenario } from '../../sim/mutations/scenario.js';
import { createRegistryPeer } from './registry-peer.js';

it.each<[string, Partial<LostNodeCheckInput>, boolean]>([
  ['dead for the grace period', {}, true],
  ['dead for less than the grace period', { home: createRegistryPeer('a', {}, 71) }, false],
  ['lost to the coordinator, and reached by another node', { isReached: true }, false],
  [
    'revoked, and reached by another node',
    { home: createRegistryPeer('a', { state: 'revoked' }, 0), isReached: true },
    true,
  ],
  ['alive', { home: createRegistryPeer('a') }, false],
  ['revoked a moment ago', { home: createRegistryPeer('a', { state: 'revoked' }, 99) }, true],
  ['a little late from an announced absence', { home: createRegistryPeer('a', { awayUntil: 971 }, 0) }, false],
  ['very late from an announced absence', { home: createRegistryPeer('a', { awayUntil: 970 }, 0) }, true],
  ['dead to a coordinator that reaches no node', { hearsSinceMs: undefined }, false],
  ['dead to a coordinator that has just reconnected', { hearsSinceMs: 71 }, false],
])('decides whether the grace period has expired for a home node that is %s', (_, change, expected) => {
  const input = { home: createRegistryPeer('a', {}, 70), hearsSinceMs: 0, nowMs: 100, now: 1000, graceMs: 30 };
  expect(isLostNodeGraceExpired({ ...input, ...change })).toBe(expected);
});

it('an idle account of a lost node gets a new home node that makes its data safe, and retains its preferred node', () =>
  runSimScenario({
    nodes: 3,
    async play(scene) {
      const { world } = scene;
      Object.assign(world.coordinator, { options: { 'liveness.graceMinutes': 1 } });
      await scene.restart(world.coordinator);
      await world.pass(15_000);
      const lost = scene.node('Uppsala');
      const anna = await scene.user('anna', lost);
      await scene.upload(anna);
      await world.pass(10_000);
      scene.lose(lost);
      await world.pass(50_000);
      expect(scene.homeOf(anna)).toBeUndefined();
      await world.pass(30_000);
      const other = scene.homeOf(anna);
      if (other === undefined) throw new Error('the account has no new home node');
      await scene.untilAt(anna, other);
      await scene.untilSafe(anna, other);
      const account = await world.until(world.coordinator.parts.directory.find('anna'));
      expect(account && getPreferredHome(account)).toBe(lost.key.peerId);
    },
  }));
