import { describe, expect, it } from 'vitest';
import {
  type AccountLocationReport,
  chooseServingNodeDuringOutage,
} from '../../../../../node/network/failover/choose-route.js';
import { searchMembersForAccount } from '../../../../../node/network/failover/search.js';
import type { ReplicaHolder } from '../../../../../node/network/replication/holders.js';
import { rankLikelyHolders } from '../../../../../node/network/replication/placement.js';
import type { AccountLocationResponse } from '../../../../../protocol/calls/fallback-routing.js';
import type { Liveness } from '../../../../../protocol/membership/liveness.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { BackgroundTasks } from '../../../../../protocol/runtime/lifecycle.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { NodeKey } from '../../../../../protocol/trust/identity.js';
import { issueLease } from '../../../../../protocol/trust/lease.js';

const account = '00000000000000a1';

describe('the route to an account while the coordinator is unreachable', () => {
  const report = (
    peer: string,
    role: AccountLocationReport['role'],
    lease: Partial<AccountLocationReport['lease']> = {},
  ): AccountLocationReport => ({
    ...{ peer, role },
    lease: { account, epoch: 5, home: 'home', token: '', ...lease },
  });
  const route = (reports: AccountLocationReport[], liveness: Liveness = 'dead') =>
    chooseServingNodeDuringOutage({ words: reports, isCoordinatorHeard: false }, { livenessOf: () => liveness });

  it('leads to a home node that responds, even if it is considered dead', () => {
    expect(route([report('a', 'ready'), report('home', 'home')])).toMatchObject({ to: 'home', peer: 'home' });
  });

  it('does not lead to a former home node that is unaware of its successor', () => {
    const former = report('former', 'home', { epoch: 4, home: 'former' });
    expect(route([former, report('a', 'ready')])).toMatchObject({ to: 'stand-in', peer: 'a' });
  });

  it('does not fail over while the home node is only suspected', () => {
    expect(route([report('a', 'ready')], 'suspect').to).toBe('wait');
  });

  it('stays with a temporary home until that node has handed the account back', () => {
    expect(route([report('home', 'home'), report('a', 'stand-in')], 'alive')).toMatchObject({ peer: 'a' });
  });

  it('is the same from every node, and spreads the users of one home node', () => {
    const chosen = Array.from({ length: 40 }, (_, index) => {
      const reports = ['a', 'b', 'c'].map((peer) => report(peer, 'ready', { account: String(index) }));
      expect(route(reports.toReversed())).toEqual(route(reports));
      return JSON.stringify(route(reports));
    });
    expect(new Set(chosen).size).toBe(3);
  });

  it('does not exist if only leaving nodes have a copy', () => {
    expect(route([report('a', 'holder')]).to).toBe('nobody');
  });
});

it('a search among a thousand members finds a log partner of the dead home node, and ignores a forged lease', async () => {
  const key = (digit: number) => NodeKey.fromSeed(new Uint8Array(32).fill(digit));
  const [coordinator, origin, home] = await Promise.all([key(1), key(2), key(3)]);
  const members = [...Array.from({ length: 1000 }, (_, index) => `node ${index}`), origin.peerId].map(
    (peer, index): ReplicaHolder => ({
      ...{ peer, domain: peer, kind: 'node', capacityBytes: 1, freeBytes: 1 },
      ...{ serving: true, connected: index < 50, reachable: true },
    }),
  );
  const partner = rankLikelyHolders(home.peerId, members, 2).find(({ connected }) => !connected)?.peer ?? '';
  const lease = (signer: NodeKey, epoch: number, { peerId }: NodeKey) =>
    issueLease(signer, { account, epoch, node: peerId }, 0);
  const known: Record<string, AccountLocationResponse['known']> = {
    'node 0': { role: 'home', lease: lease(origin, 9, origin) },
    [origin.peerId]: { role: 'ready', lease: lease(coordinator, 1, origin), movedTo: { epoch: 2, home: home.peerId } },
    [partner]: { role: 'ready', lease: lease(coordinator, 2, home) },
  };
  let queries = 0;
  const result = await searchMembersForAccount(
    {
      ...{ self: 'self', coordinator: coordinator.peerId, clock: systemClock, logger: silentLogger },
      holders: { list: () => members },
      hints: async () => [origin.peerId],
      ask: async (peer) => {
        queries += 1;
        return { hearsCoordinator: false, known: known[peer] };
      },
    },
    { account },
    new BackgroundTasks({ log: silentLogger }).signal,
  );
  expect(chooseServingNodeDuringOutage(result, { livenessOf: () => 'dead' })).toMatchObject({
    peer: partner,
  });
  expect(queries).toBeLessThan(70);
});

it.each([
  ['answers', undefined],
  ['connects too late to answer', true],
])('a search says whether it is partial when a postponed contact %s', async (outcome, isPartial) => {
  const contact: ReplicaHolder = {
    ...{ peer: 'late', domain: 'late', kind: 'node', capacityBytes: 1, freeBytes: 1 },
    ...{ serving: true, connected: false, reachable: true, isPostponed: true },
  };
  const ask = async (peer: string) => {
    if (peer !== contact.peer) return { hearsCoordinator: false };
    delete contact.isPostponed;
    if (outcome !== 'answers') throw new Error('timed out');
    return { hearsCoordinator: false };
  };
  const rest = { self: 'self', coordinator: 'coordinator', clock: systemClock, logger: silentLogger };
  const deps = { ...rest, holders: { list: () => [contact] }, hints: async () => [], ask };
  const result = await searchMembersForAccount(deps, { account }, new AbortController().signal);
  expect(result.isPartial).toBe(isPartial);
});
