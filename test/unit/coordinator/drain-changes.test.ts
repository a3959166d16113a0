import { describe, expect, it, onTestFinished } from 'vitest';
import { AccountMoveRateLimiter } from '../../../coordinator/http/move-rate-limiter.js';
import {
  CoordinatorDrainFixture,
  computeMerkleRootHex,
  createBlobItem,
  DRAINING_NODE,
  FREIBURG,
  FREIBURG_SIBLING,
  MELBOURNE,
} from '../../fixtures/coordinator/drain-fixture.js';
import { ManualClock } from '../../support/manual-clock.js';

const ITEMS = [createBlobItem('b')];
const ROOT = computeMerkleRootHex(ITEMS);

/** Starts a comparison whose query to the repository is blocked until `answer` is called. */
async function startBlockedComparison() {
  const world = await CoordinatorDrainFixture.create();
  world.held.set('repository', new Set(['b']));
  let answer: () => void = () => {};
  const asked = new Promise<void>((resolve) => {
    answer = resolve;
  });
  world.hold = () => asked;
  await world.drains.announce(DRAINING_NODE, 1);
  await world.send(ITEMS, 10);
  await world.drains.compare(DRAINING_NODE, ROOT, 1);
  await world.until(() => world.asked.length === 1);
  return { world, answer };
}

it('a comparison counts two nodes of one institution as one copy', async () => {
  const world = await CoordinatorDrainFixture.create();
  onTestFinished(() => world.drains.stop());
  for (const peer of [FREIBURG, FREIBURG_SIBLING]) world.addHolder(peer, ['b'], 'Freiburg');
  await world.drains.announce(DRAINING_NODE, 2);
  await world.send(ITEMS, 10);
  expect(await world.compared(ITEMS, 1)).toMatchObject({ state: 'unsafe', missing: { objects: 1 } });
  world.addHolder(MELBOURNE, ['b'], 'Melbourne');
  expect(await world.compared(ITEMS, 2)).toMatchObject({ state: 'safe' });
});

describe('a drain announcement while too few other nodes serve', () => {
  const tryAnnounce = (world: CoordinatorDrainFixture, copies?: number) =>
    world.drains.announce(DRAINING_NODE, copies).then(
      () => 'accepted',
      (error: { code: string; message: string }) => [error.code, error.message],
    );

  it('waits a minute for unreachable nodes that may return, and is then rejected', async () => {
    const world = await CoordinatorDrainFixture.create();
    world.addHolder(FREIBURG, []);
    world.away.add(FREIBURG);
    world.lostAtMs = world.clock.now();
    expect(await tryAnnounce(world)).toEqual(['handover/others-away', expect.stringContaining(FREIBURG)]);
    world.clock.advance(59_999);
    expect(await tryAnnounce(world)).toContain('handover/others-away');
    expect(await tryAnnounce(world, 1)).toBe('accepted');
    world.clock.advance(1);
    expect(await tryAnnounce(world)).toContain('handover/too-few-domains');
    world.away.clear();
    expect(await tryAnnounce(world)).toBe('accepted');
    await world.drains.stop();
  });

  it('waits for a node that has just registered, regardless of wall clock changes', async () => {
    const world = await CoordinatorDrainFixture.create();
    world.setState(FREIBURG, 'joining');
    expect(await tryAnnounce(world)).toEqual(['handover/others-away', expect.stringContaining(FREIBURG)]);
    world.away.add(FREIBURG);
    world.lostAtMs = world.clock.monotonic();
    world.clock.setBy(3_600_000);
    expect(await tryAnnounce(world)).toContain('handover/others-away');
    world.clock.setBy(-7_200_000);
    world.clock.advance(60_000);
    expect(await tryAnnounce(world)).toContain('handover/too-few-domains');
    await world.drains.stop();
  });

  it('is rejected immediately if the unreachable nodes would not be enough either', async () => {
    const world = await CoordinatorDrainFixture.create();
    world.lostAtMs = world.clock.now();
    expect(await tryAnnounce(world)).toContain('handover/too-few-domains');
    // Add another node of the draining node's institution, and a node that has left permanently.
    world.addHolder(FREIBURG, []);
    Object.assign(world.records.get(FREIBURG) as object, { name: DRAINING_NODE });
    world.setState(MELBOURNE, 'drained');
    for (const peer of [FREIBURG, MELBOURNE]) world.away.add(peer);
    expect(await tryAnnounce(world)).toContain('handover/too-few-domains');
    await world.drains.stop();
  });
});

describe("changes during a drain's comparison", () => {
  it.each([
    ['a restart of the node', 'handover/not-draining', async (world) => world.setState(DRAINING_NODE, 'draining', 2)],
    ['a cancellation', 'handover/not-draining', async ({ drains }) => drains.cancel(DRAINING_NODE)],
    [
      'a cancellation and a new announcement',
      'handover/not-compared',
      async (world) => {
        await world.drains.cancel(DRAINING_NODE);
        await world.drains.announce(DRAINING_NODE, 1);
        await world.send(ITEMS, 10);
      },
    ],
    ['another inventory', 'handover/inventory-order', async (world) => world.send([createBlobItem('c')], 10)],
    [
      'a newly arrived account',
      'handover/accounts-left',
      async (world) => {
        world.homes = 1;
      },
    ],
  ] as [string, string, (world: CoordinatorDrainFixture) => Promise<void>][])(
    '%s prevents the receipt',
    async (_what, code, change) => {
      const { world, answer } = await startBlockedComparison();
      await change(world);
      answer();
      await expect(world.drains.receipt(DRAINING_NODE, ROOT)).rejects.toMatchObject({ code });
      expect(world.commits).toBe(0);
      await world.drains.stop();
    },
  );

  it('an unchanged drain gets a receipt', async () => {
    const { world, answer } = await startBlockedComparison();
    answer();
    expect((await world.compared(ITEMS, 1)).state).toBe('safe');
    expect(await world.drains.receipt(DRAINING_NODE, ROOT)).toContain('.');
    await world.drains.stop();
  });

  it('a holder that does not respond in time does not count', async () => {
    const { world } = await startBlockedComparison();
    world.clock.advance(15_000);
    expect(await world.compared(ITEMS, 1)).toMatchObject({ state: 'unsafe', missing: { objects: 1 } });
    // A holder that timed out is not queried again for a while.
    world.hold = () => Promise.resolve();
    expect((await world.compared(ITEMS, 2)).state).toBe('unsafe');
    world.clock.advance(60_000);
    expect((await world.compared(ITEMS, 3)).state).toBe('safe');
    await world.drains.stop();
  });
});

describe('account moves triggered by unauthenticated requests', () => {
  it('are limited to one per account every two seconds, and limited per client', () => {
    const clock = new ManualClock();
    const moves = new AccountMoveRateLimiter({ clock });
    expect([moves.take('a', 'x'), moves.take('a', 'x'), moves.take('a', 'y')]).toEqual([true, false, false]);
    const taken = Array.from({ length: 50 }, (_, n) => moves.take(`account${n}`, 'x'));
    expect(taken.filter(Boolean)).toHaveLength(19);
    clock.advance(2000);
    expect(moves.take('a', 'x')).toBe(true);
  });
});
