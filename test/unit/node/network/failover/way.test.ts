import { describe, expect, it } from 'vitest';
import { type AccountLocationReport, chooseFallbackRoute } from '../../../../../node/network/failover/choose-route.js';
import { searchMembersForAccount } from '../../../../../node/network/failover/search.js';
import type { Holder } from '../../../../../node/network/replication/holders.js';
import { rankLikelyHolders } from '../../../../../node/network/replication/placement.js';
import type { AccountLocationResponse } from '../../../../../protocol/calls/fallback-routing.js';
import type { Liveness } from '../../../../../protocol/membership/liveness.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { issueLease } from '../../../../../protocol/trust/lease.js';

const account = '00000000000000a1';

describe('the way to an account while the coordinator is away', () => {
  const word = (
    peer: string,
    role: AccountLocationReport['role'],
    lease: Partial<AccountLocationReport['lease']> = {},
  ): AccountLocationReport => ({
    ...{ peer, role },
    lease: { account, epoch: 5, home: 'home', token: '', ...lease },
  });
  const way = (words: AccountLocationReport[], liveness: Liveness = 'dead', allReadGuests = true) =>
    chooseFallbackRoute({ words, isCoordinatorHeard: false }, { livenessOf: () => liveness, allReadGuests });

  it('leads to a home that answers, whatever is said of it', () => {
    expect(way([word('a', 'ready'), word('home', 'home')])).toMatchObject({ to: 'home', peer: 'home' });
  });

  it('does not lead to a former home that has not heard of its successor', () => {
    const former = word('former', 'home', { epoch: 4, home: 'former' });
    expect(way([former, word('a', 'ready')])).toMatchObject({ to: 'stand-in', peer: 'a' });
  });

  it('opens no guest segment on a mere suspicion', () => {
    expect(way([word('a', 'ready')], 'suspect').to).toBe('wait');
  });

  it('stays with a stand-in until that has handed back', () => {
    expect(way([word('home', 'home'), word('a', 'stand-in')], 'alive')).toMatchObject({ peer: 'a' });
  });

  it('is the same from every node, and spreads the users of one home', () => {
    const chosen = Array.from({ length: 40 }, (_, index) => {
      const words = ['a', 'b', 'c'].map((peer) => word(peer, 'ready', { account: String(index) }));
      expect(way(words.toReversed())).toEqual(way(words));
      return JSON.stringify(way(words));
    });
    expect(new Set(chosen).size).toBe(3);
  });

  it('leads nowhere when only leaving nodes have a copy, or a member would refuse guest segments', () => {
    expect(way([word('a', 'holder')]).to).toBe('nobody');
    expect(way([word('a', 'ready')], 'dead', false)).toMatchObject({
      reason: expect.stringContaining('older version'),
    });
  });
});

it('a search among a thousand members follows the account to a log partner of its dead home, and believes no forged lease', async () => {
  const key = (digit: number) => NodeKey.fromSeed(new Uint8Array(32).fill(digit));
  const [coordinator, maker, home] = await Promise.all([key(1), key(2), key(3)]);
  const members = [...Array.from({ length: 1000 }, (_, index) => `node ${index}`), maker.peerId].map(
    (peer, index): Holder => ({
      ...{ peer, domain: peer, kind: 'node', capacityBytes: 1, freeBytes: 1 },
      ...{ serving: true, connected: index < 50, reachable: true },
    }),
  );
  const partner = rankLikelyHolders(home.peerId, members, 2).find(({ connected }) => !connected)?.peer ?? '';
  const lease = (signer: NodeKey, epoch: number, { peerId }: NodeKey) =>
    issueLease(signer, { account, epoch, node: peerId }, 0);
  const known: Record<string, AccountLocationResponse['known']> = {
    'node 0': { role: 'home', lease: lease(maker, 9, maker) },
    [maker.peerId]: { role: 'ready', lease: lease(coordinator, 1, maker), movedTo: { epoch: 2, home: home.peerId } },
    [partner]: { role: 'ready', lease: lease(coordinator, 2, home) },
  };
  let asked = 0;
  const heard = await searchMembersForAccount(
    {
      ...{ self: 'self', coordinator: coordinator.peerId, clock: systemClock, logger: silentLogger },
      holders: { list: () => members },
      hints: async () => [maker.peerId],
      ask: async (peer) => {
        asked += 1;
        return { hearsCoordinator: false, known: known[peer] };
      },
    },
    { account },
    new BackgroundTasks({ log: silentLogger }).signal,
  );
  expect(chooseFallbackRoute(heard, { livenessOf: () => 'dead', allReadGuests: true })).toMatchObject({
    peer: partner,
  });
  expect(asked).toBeLessThan(70);
});
