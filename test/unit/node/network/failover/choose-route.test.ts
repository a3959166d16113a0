import { describe, expect, it } from 'vitest';
import { decideBusyReport } from '../../../../../node/network/failover/busy-reports.js';
import {
  type AccountLocationReport,
  chooseServingNodeDuringOutage,
  rankFallbackEntrances,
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

  it.each(['a', 'b', 'c'])('leads to %s if it is the only candidate that is not busy', (idle) => {
    const reports = ['a', 'b', 'c'].map((peer) => ({ ...report(peer, 'ready'), isBusy: peer !== idle }));
    expect(route(reports)).toMatchObject({ to: 'stand-in', peer: idle });
  });

  it('leads to a busy node that is the only candidate, knows a newer lease or already serves the account', () => {
    const busy = (role: 'ready' | 'stand-in') => ({ ...report('a', role), isBusy: true });
    expect(route([busy('ready')])).toMatchObject({ peer: 'a' });
    expect(route([busy('ready'), report('b', 'ready', { epoch: 4 })])).toMatchObject({ peer: 'a' });
    expect(route([busy('stand-in'), report('b', 'ready')])).toMatchObject({ peer: 'a' });
  });

  it('does not exist if only leaving nodes have a copy', () => {
    expect(route([report('a', 'holder')]).to).toBe('nobody');
  });
});

describe("a candidate's report of its load", () => {
  it.each([
    { isHomeAlive: true, holdMs: 20_000 },
    { isHomeAlive: false, holdMs: 120_000 },
  ])('changes only after $holdMs ms without a query', ({ isHomeAlive, holdMs }) => {
    const idle = { isBusy: false, isHomeAlive };
    const first = decideBusyReport(undefined, { isBusy: true, isHomeAlive }, 0);
    const second = decideBusyReport(first, idle, holdMs - 1);
    expect([first.isBusy, second.isBusy]).toEqual([true, true]);
    expect(decideBusyReport(second, idle, holdMs).isBusy).toBe(true);
    expect(decideBusyReport(first, idle, holdMs).isBusy).toBe(false);
  });
});

it('an open page is offered log partners first, and in each group the nodes that are not busy', () => {
  const ranked = [true, false].flatMap((isLogPartner) => [false, true].map((isBusy) => ({ isLogPartner, isBusy })));
  expect(rankFallbackEntrances(ranked.toReversed())).toEqual(ranked);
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
