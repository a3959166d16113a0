import { describe, expect, it } from 'vitest';
import {
  getHeartbeatIntervalMs,
  getHeartbeatRoundMs,
  HeartbeatTable,
  isBusy,
  type WantedHeartbeat,
} from '../../../../protocol/membership/heartbeats.js';
import { HEARTBEATS_PER_RESPONSE_MAX } from '../../../../protocol/wire/limits.js';

const LOAD = { slots: 4, freeSlots: 3, running: 1, queued: 0, atRiskBytes: 5 };

function createHeartbeat({ nodeNumber = 1, boot = 1, beat = 1, signedAt = 0, freeSlots = LOAD.freeSlots }) {
  const announcement = {
    ...{ peer: `node ${nodeNumber}`, boot, refutation: 0, sequence: 1, state: 'serving' as const },
    ...{ publicUrl: null, addresses: [], capacityBytes: 100, freeBytes: 50, version: '0.7.0' },
    heartbeat: { ...LOAD, freeSlots, beat },
  };
  return { announcement, token: `${nodeNumber}.${boot}.${beat}`, nodeNumber, signedAt };
}

it('the interval is 10 s, or one second for each member if that is longer', () => {
  expect([1, 10, 11, 30, 1000].map(getHeartbeatIntervalMs)).toEqual([10_000, 10_000, 11_000, 30_000, 1_000_000]);
});

it('a member asks for heartbeats at least once in an interval, and at most once a second', () => {
  for (let members = 0; members <= 2000; members++) {
    expect(getHeartbeatRoundMs(members)).toBeGreaterThanOrEqual(1000);
    expect(getHeartbeatRoundMs(members)).toBeLessThanOrEqual(getHeartbeatIntervalMs(members));
  }
});

describe('the table of heartbeats', () => {
  it("gives a member's state, load and age", () => {
    const table = new HeartbeatTable();
    table.keep(createHeartbeat({ signedAt: 1000 }));
    expect(table.get('node 1', 3500)).toEqual({ state: 'serving', ...LOAD, freeBytes: 50, ageMs: 2500 });
    table.forget('node 1');
    expect(table.get('node 1', 3500)).toBeUndefined();
  });

  it.each([
    ['the same heartbeat', { boot: 2, beat: 5 }, 9000],
    ['an earlier beat', { boot: 2, beat: 4 }, 9000],
    ['a later beat of an earlier boot', { boot: 1, beat: 900 }, 9000],
    ['the next beat', { boot: 2, beat: 6 }, 1000],
    ['the first beat of the next boot', { boot: 3, beat: 1 }, 1000],
  ])('becomes younger only through a newer heartbeat: %s', (_, position, ageMs) => {
    const table = new HeartbeatTable();
    table.keep(createHeartbeat({ boot: 2, beat: 5 }));
    table.keep(createHeartbeat({ ...position, signedAt: 8000 }));
    expect(table.get('node 1', 9000)?.ageMs).toBe(ageMs);
  });

  it('ignores an announcement without a load', () => {
    const table = new HeartbeatTable();
    const dated = createHeartbeat({});
    table.keep({ ...dated, announcement: { ...dated.announcement, heartbeat: undefined } });
    expect(table.listNewer([[1, 0, 0]], 0)).toEqual([]);
  });

  it('lists only the heartbeats that a caller lacks', () => {
    const table = new HeartbeatTable();
    for (const nodeNumber of [1, 2, 3, 4, 5]) table.keep(createHeartbeat({ nodeNumber, beat: 2 }));
    const wanted = [1, 2, 3].map((nodeNumber): WantedHeartbeat => [nodeNumber, 1, nodeNumber]);
    expect(table.listNewer([...wanted, [4, 0, 0]], 700)).toEqual([
      { peer: 'node 1', sent: [1, 700, '1.1.2'] },
      { peer: 'node 4', sent: [4, 700, '4.1.2'] },
    ]);
  });

  it('lists no more than fit in a response', () => {
    const table = new HeartbeatTable();
    for (let nodeNumber = 0; nodeNumber < 1000; nodeNumber++) table.keep(createHeartbeat({ nodeNumber }));
    const wanted = Array.from({ length: 1000 }, (_, nodeNumber): WantedHeartbeat => [nodeNumber, 0, 0]);
    expect(table.listNewer(wanted, 0)).toHaveLength(HEARTBEATS_PER_RESPONSE_MAX);
  });

  it('shows a member as busy only if it reported no free slot', () => {
    const table = new HeartbeatTable();
    for (const freeSlots of [0, 1]) table.keep(createHeartbeat({ nodeNumber: freeSlots, freeSlots }));
    expect(['node 0', 'node 1', 'unknown'].map((peer) => isBusy(table.get(peer, 0)))).toEqual([true, false, false]);
  });
});
