import { afterEach, describe, expect, it, vi } from 'vitest';
import { BlobReplicator } from '../../../../../node/network/replication/blob-replicator.js';
import {
  getNextStaggeredTimeSlot,
  HolderBlobInventoryAuditor,
} from '../../../../../node/network/replication/inventories.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger as logger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil, constantRandom as random } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openBlobGuards } from '../../../../support/placement-guards.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;
const running: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const part of running.splice(0)) await part.stop();
});

/**
 * Creates the fixture. Each key of `held` is a set of holders, one letter each; its value lists the blobs they have
 * confirmed.
 */
async function createFixture(held: Record<string, string[]>) {
  const clock = new ManualClock();
  const store = new MemoryStore();
  const ledger = new ReplicationLedger({ store, clock, logger });
  await ledger.start();
  const holders = new FakeHolders([...'abc'].map((peer) => new FakeHolder(peer)));
  for (const [peers, blobs] of Object.entries(held)) {
    await ledger.track(blobs.map((blob) => ({ blob, size: 10 })));
    for (const peer of peers) {
      await ledger.confirmBlobs(peer, `store of ${peer}`, blobs);
      for (const blob of blobs) holders.of(peer).blobs.add(blob);
    }
  }
  const lane = new FakeReplicationTransport(holders);
  const deps = { store, ledger, lane, holders, clock, logger };
  const start = async () => {
    const auditor = new HolderBlobInventoryAuditor(deps, { self: 'self', intervalMs: DAY_MS });
    await auditor.start();
    running.push(auditor);
    return auditor;
  };
  const until = (condition: () => boolean | Promise<boolean>) => advanceClockUntil(clock, condition, 300_000);
  const pass = (ms: number, end = clock.monotonic() + ms) => until(() => clock.monotonic() >= end);
  const askedOf = (peer: string) => lane.asked.filter((one) => one.peer === peer).flatMap(({ blobs }) => blobs);
  const copies = async (blob: string) => (await ledger.blob(blob))?.confirmations.map(({ peer }) => peer).join('');
  return { ...deps, start, until, pass, askedOf, copies };
}

describe('holder audits', () => {
  it('run once a day, and query each holder for the blobs it has confirmed', async () => {
    const { start, pass, askedOf } = await createFixture({ ab: ['x'], ac: ['y'] });
    const auditor = await start();
    expect(auditor.endedAgoMs()).toBeNull();
    await pass(2 * DAY_MS);
    expect([...'abc'].map((peer) => askedOf(peer).join(''))).toEqual(['xyxy', 'xx', 'yy']);
    expect(auditor.endedAgoMs()).toBeLessThan(DAY_MS);
  });

  it('leave a holder that has lost files in doubt until it has answered', async () => {
    const { start, pass, holders } = await createFixture({ ab: ['x'] });
    const auditor = await start();
    await pass(HOUR_MS);
    const list = holders.list.bind(holders);
    let reachable = false;
    holders.list = () => list().map((one) => (one.peer === 'a' ? { ...one, lostAt: 1, reachable } : one));
    expect(await auditor.listDoubtedHolders()).toHaveLength(1);
    reachable = true;
    await pass(HOUR_MS);
    expect(await auditor.listDoubtedHolders()).toEqual([]);
  });

  it('are spread over the day', () => {
    const hours = Array.from({ length: 1000 }, (_, n) =>
      Math.floor(getNextStaggeredTimeSlot(`peer ${n}`, 0, DAY_MS) / HOUR_MS),
    );
    expect([new Set(hours).size, Math.max(...hours)]).toEqual([24, 23]);
  });

  it('detect blobs that a holder has lost, which are then replicated again', async () => {
    const { start, until, ...deps } = await createFixture({ ab: ['x', 'y'] });
    const replicator = new BlobReplicator(
      { ...(await openBlobGuards()), ...deps, blobs: { has: () => true }, random },
      { copies: 2, maySendTo: null, pushDeadlineMs: DAY_MS, paused: false },
    );
    await replicator.start();
    running.push(replicator);
    deps.holders.of('b').blobs.delete('x');
    await start();
    await until(() => deps.lane.sent.length > 0);
    expect(deps.lane.sent.flatMap(({ blobs }) => blobs)).toEqual(['x']);
  });

  it('run at once when a boot number goes back, as after a copy of the folder has stopped', async () => {
    const { start, pass, askedOf, copies, holders } = await createFixture({ ab: ['x'] });
    const announce = async (change: Partial<FakeHolder>) => {
      Object.assign(holders.of('b'), change);
      holders.changed();
      await pass(1);
    };
    const first = await start();
    await announce({ boot: 2 });
    await first.stop();
    expect(askedOf('b')).toEqual([]);
    await start();
    holders.of('b').blobs.delete('x');
    await announce({ boot: 1, connected: false });
    expect(await copies('x')).toBe('ab');
    await announce({ connected: true });
    expect(await copies('x')).toBe('a');
    await announce({});
    expect([askedOf('a'), askedOf('b')]).toEqual([[], ['x']]);
  });

  it('run once a holder has registered, if a copy may have used the same boot number before', async () => {
    const { start, pass, askedOf, copies, holders } = await createFixture({ ab: ['x'] });
    const announce = async (change: Partial<FakeHolder>) => {
      Object.assign(holders.of('b'), change);
      holders.changed();
      await pass(1);
    };
    const first = await start();
    await announce({ boot: 2, isUnregistered: true });
    await first.stop();
    await start();
    await announce({ isUnregistered: undefined });
    expect(askedOf('b')).toEqual([]);
    holders.of('b').blobs.delete('x');
    await announce({ isUnregistered: false });
    expect(await copies('x')).toBe('a');
    await announce({ boot: 3 });
    expect([askedOf('a'), askedOf('b')]).toEqual([[], ['x']]);
  });

  it('run at once, and once, when a holder announces the loss of a disk', async () => {
    const { start, pass, askedOf, copies, holders } = await createFixture({ ab: ['x'] });
    await start();
    holders.of('b').blobs.delete('x');
    Object.assign(holders.of('b'), { lostAt: 5 });
    Object.assign(holders.of('a'), { lostAt: 7 });
    for (let times = 0; times < 3; times++) {
      holders.changed();
      await pass(1);
    }
    expect([await copies('x'), askedOf('a')]).toEqual(['a', ['x']]);
  });

  it("follow a loss within seconds after this node's own disk was full", async () => {
    const { start, copies, holders, store, clock } = await createFixture({ ab: ['x'] });
    const commit = vi.spyOn(store, 'commit').mockRejectedValueOnce(new Error('the disk is full'));
    await start();
    await advanceClockUntil(clock, () => commit.mock.calls.length > 0 && clock.timersLeft > 0, 0);
    holders.of('b').blobs.delete('x');
    Object.assign(holders.of('b'), { lostAt: 5 });
    holders.changed();
    const end = clock.monotonic() + 60_000;
    await advanceClockUntil(clock, () => clock.monotonic() >= end, 500);
    expect(await copies('x')).toBe('a');
  });

  it('resume where they stopped after a restart', async () => {
    const blobs = Array.from({ length: 1500 }, (_, n) => `blob ${n}`);
    const { start, until, askedOf, lane, clock } = await createFixture({ a: blobs });
    const first = await start();
    await advanceClockUntil(clock, () => clock.timersLeft > 0, 0);
    clock.advance(DAY_MS);
    await advanceClockUntil(clock, () => lane.asked.length > 0, 1);
    await first.stop();
    expect(askedOf('a')).toHaveLength(1000);
    const second = await start();
    const startedAt = clock.monotonic();
    await until(() => second.endedAgoMs() !== null);
    expect(askedOf('a').sort()).toEqual(blobs.sort());
    expect(clock.monotonic() - startedAt).toBeLessThan(HOUR_MS);
  });

  it('run at startup if the node was stopped at the scheduled time', async () => {
    const { start, pass, askedOf, clock } = await createFixture({ a: ['x'] });
    await (await start()).stop();
    clock.advance(DAY_MS);
    await start();
    await pass(600_000);
    expect(askedOf('a')).toEqual(['x']);
  });

  it('retain the confirmations of an unresponsive holder, and run soon after it returns', async () => {
    const { start, pass, holders, copies } = await createFixture({ abc: ['x'] });
    for (const holder of holders.all) holder.blobs.clear();
    holders.of('a').connected = false;
    holders.of('b').failing = true;
    holders.of('c').hold = new Promise(() => {});
    await start();
    await pass(DAY_MS + HOUR_MS);
    expect(await copies('x')).toBe('abc');
    for (const holder of holders.all) Object.assign(holder, { connected: true, failing: false, hold: undefined });
    await pass(HOUR_MS);
    expect(await copies('x')).toBe('');
  });

  it('skip blobs that are no longer needed', async () => {
    const { start, pass, askedOf, ledger } = await createFixture({ a: ['needed', 'purged'] });
    await ledger.release(['purged'], async () => false);
    await start();
    await pass(DAY_MS + HOUR_MS);
    expect(new Set(askedOf('a'))).toEqual(new Set(['needed']));
  });
});

describe('an audit response', () => {
  it('does not undo a confirmation or release that happened during the query', async () => {
    const { ledger, copies } = await createFixture({ a: ['again', 'lost', 'purged'] });
    await ledger.compare('a', ['again', 'lost', 'purged'], async () => {
      await ledger.confirmBlobs('a', 'store of a', ['again']);
      await ledger.release(['purged'], async () => false);
      return { storeId: 'store of a', held: [] };
    });
    expect(await Promise.all(['again', 'lost', 'purged'].map(copies))).toEqual(['a', '', undefined]);
  });

  it('from a different store invalidates all confirmations, unless a newer store has confirmed meanwhile', async () => {
    const { ledger, copies } = await createFixture({ ab: ['x', 'y'] });
    await ledger.compare('a', ['x'], async () => ({ storeId: 'new', held: ['x'] }));
    await ledger.compare('b', ['x'], async () => {
      await ledger.confirmBlobs('b', 'new', ['y']);
      return { storeId: 'store of b', held: [] };
    });
    expect([await copies('x'), await copies('y')]).toEqual(['', 'b']);
  });
});
