import { expect, it } from 'vitest';
import { PeerStatusBroadcaster } from '../../../coordinator/peers/status-broadcaster.js';
import { ManualClock } from '../../support/manual-clock.js';
import { createRegistryPeer } from './registry-peer.js';

it.each([
  [3, [['a'], ['b'], ['c']]],
  [50, [['a'], ['b', 'c']]],
])('tells %i nodes of the first change at once, and loses none of a burst', (nodes, expected) => {
  const clock = new ManualClock();
  const told: string[][] = [];
  const broadcaster = new PeerStatusBroadcaster({
    clock,
    listeners: () => nodes,
    tell: (statuses) => told.push(statuses.map(({ peerId }) => peerId)),
  });
  for (const peerId of ['a', 'b', 'c']) broadcaster.changed(createRegistryPeer(peerId));
  expect(told[0]).toEqual(['a']);
  clock.advance(10_000);
  expect(told).toEqual(expected);
  expect(clock.timersLeft).toBe(0);
});

it('ignores job counts, unless a node that members know as full has a free slot again', () => {
  const told: number[] = [];
  const broadcaster = new PeerStatusBroadcaster({
    clock: new ManualClock(),
    listeners: () => 3,
    tell: (statuses) => told.push(...statuses.map(({ running }) => running)),
  });
  for (const running of [2, 1, 0, 1]) {
    const load = { state: 'serving', slots: 2, running, queued: 0, freeBytes: 0, atRiskBytes: 0, sequence: 1 } as const;
    broadcaster.changed({ ...createRegistryPeer('a'), load });
  }
  expect(told).toEqual([2, 1]);
});
