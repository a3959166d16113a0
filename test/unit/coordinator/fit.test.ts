import { expect, it } from 'vitest';
import { AccountToolAndReferenceNeedsStore } from '../../../coordinator/homes/demands.js';
import { decideFailbackTiming } from '../../../coordinator/homes/fit.js';
import { chooseBestNodeForUser, type UserRoutingCandidateNode } from '../../../coordinator/members/routing.js';
import { AdvertisedToolsAndReferenceData, fingerprintToolOrReference } from '../../../protocol/account/catalog.js';
import type { ToolOrDataRequirement } from '../../../protocol/account/needs.js';
import { ManualClock } from '../../support/manual-clock.js';
import { MemoryStore } from '../../support/memory-store.js';

const tool = (id: string, version = '1.0'): ToolOrDataRequirement => ({ kind: 'tool', id, version });
const needs = (ids: Iterable<string>) => [...ids].map((id) => fingerprintToolOrReference(tool(id)));

it('a catalog uses 8 bytes per tool, and distinguishes tool versions', () => {
  const ids = Array.from({ length: 3000 }, (_, index) => `tool ${index}`);
  const catalog = AdvertisedToolsAndReferenceData.of(ids.map((id) => tool(id)));
  expect(catalog.bytes).toHaveLength(24_000);
  const found = (version: string) =>
    ids.filter((id) => catalog.has(fingerprintToolOrReference(tool(id, version)))).length;
  expect([found('1.0'), found(''), found('2.0')]).toEqual([3000, 3000, 0]);
  expect(catalog.has(fingerprintToolOrReference(tool('other', '')))).toBe(false);
});

it('a home is chosen by open work, then recent work, then distance', () => {
  const load = { state: 'serving', routable: true, slots: 1, queued: 0, running: 0, assigned: 0 } as const;
  const bestFirst = [
    { open: 0, recent: 0 },
    { open: 0, recent: 9 },
    { open: 1, recent: 0 },
  ].map(
    (gap, rank): UserRoutingCandidateNode => ({
      ...load,
      peerId: `${rank}`,
      name: `${rank}`,
      gap,
      measuredRttMs: 400 - 100 * rank,
    }),
  );
  expect(bestFirst.map((_, rank) => chooseBestNodeForUser({}, bestFirst.slice(rank)).node)).toEqual(['0', '1', '2']);
});

// Each letter is a tool. The home node has h and b, the preferred node has p and b, and no node has n.
it.each([
  { open: 'p', time: 'at once' },
  { open: 'b', recent: 'p', time: 'at once' },
  { open: 'bn', recent: 'h', time: 'when idle' },
  { open: 'h', recent: 'p', time: 'after open work' },
  { open: 'hp', next: 'h', time: 'after open work' },
  { open: 'hp', next: 'p', time: 'at once' },
  { open: 'p', isUnknown: true, time: 'when idle' },
  { open: 'p', isUnknown: true, isPinned: true, time: 'after open work' },
])(
  'decides when an account fails back: %j',
  ({ open, recent = '', next = '', isUnknown = false, isPinned = false, time }) => {
    const of = (peer: string) =>
      isUnknown && peer === 'p' ? undefined : AdvertisedToolsAndReferenceData.of([tool(peer), tool('b')]);
    const demand = { open: needs(open), recent: needs(recent), next: needs(next), isPinned };
    expect(decideFailbackTiming(demand, { home: 'h', preferred: 'p' }, { of })).toBe(time);
  },
);

it('recent requirements are limited in number, expire, and are erased with the account', async () => {
  const clock = new ManualClock();
  const demands = new AccountToolAndReferenceNeedsStore({ store: new MemoryStore(), isErased: () => false, clock });
  const many = needs(Array.from({ length: 200 }, (_, index) => `tool ${index}`));
  await demands.record({ account: 'anna', open: needs('a'), used: [] });
  await demands.record({ account: 'anna', used: many });
  expect((await demands.of('anna')).recent).toEqual(many.slice(-128));
  clock.advance(31 * 24 * 3600 * 1000);
  expect(await demands.of('anna')).toMatchObject({ open: needs('a'), recent: [] });
  await demands.erase('anna');
  expect((await demands.of('anna')).open).toEqual([]);
});
