import { describe, expect, it, vi } from 'vitest';
import { BlobReplicator } from '../../../../../node/network/replication/blob-replicator.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { PUSH_BURST, PUSH_INTERVAL_MS } from '../../../../../protocol/log/push-allowance.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import {
  advanceClockUntil,
  advanceUntilSettled,
  constantRandom,
} from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openBlobGuards } from '../../../../support/placement-guards.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

async function createFixture(
  overrides: { copies?: number; hours?: string; maySendTo?: string[]; holders?: FakeHolder[] } = {},
) {
  const clock = new ManualClock();
  const store = new MemoryStore();
  const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
  await ledger.start();
  const holders = new FakeHolders(
    overrides.holders ?? [new FakeHolder('repo', 'repository', 'repository'), new FakeHolder('b'), new FakeHolder('c')],
  );
  const lanes = new FakeReplicationTransport(holders);
  const here = new Set<string>();
  const replicator = new BlobReplicator(
    {
      ...(await openBlobGuards()),
      blobs: { has: (blob) => here.has(blob) },
      ledger,
      lane: lanes,
      holders,
      clock,
      random: constantRandom,
      logger: silentLogger,
    },
    {
      copies: overrides.copies ?? 2,
      maySendTo: overrides.maySendTo ?? null,
      pushDeadlineMs: 60_000,
      hours: overrides.hours ?? null,
      paused: false,
    },
  );
  await replicator.start();
  const track = async (...blobs: string[]) => {
    for (const blob of blobs) here.add(blob);
    return ledger.track(blobs.map((blob) => ({ blob, size: 10 })));
  };
  const copies = async (blob: string) =>
    ((await ledger.blob(blob))?.confirmations ?? []).map(({ peer }) => peer).sort();
  const safe = () => ledger.count(overrides.copies ?? 2, (peer) => peer).atRisk.blobs === 0;
  return { clock, store, ledger, holders, lanes, here, replicator, track, copies, safe };
}

const names = (count: number, prefix = 'blob') =>
  Array.from({ length: count }, (_, index) => `${prefix}${String(index).padStart(6, '0')}`);

describe('blob replication', () => {
  it('copies each blob to two institutions, and batches small blobs', async () => {
    const { clock, lanes, replicator, track, safe } = await createFixture();
    await track(...names(1000));
    await advanceClockUntil(clock, safe);
    expect(lanes.sent.filter(({ peer }) => peer === 'repo')).toHaveLength(2);
    expect(lanes.sent.every(({ blobs }) => blobs.length <= 512)).toBe(true);
    expect(lanes.sent.flatMap(({ blobs }) => blobs)).toHaveLength(2000);
    await replicator.stop();
  });

  it('sends the first copies of a stream of small blobs immediately, and the second ones in batches', async () => {
    const { clock, lanes, replicator, track, safe, copies } = await createFixture();
    for (const blob of names(100)) {
      await track(blob);
      await advanceClockUntil(clock, async () => (await copies(blob)).length > 0, 0);
    }
    clock.advance(PUSH_INTERVAL_MS);
    await advanceClockUntil(clock, safe, 0);
    expect(lanes.sent.length).toBeLessThanOrEqual(100 + 2 * (PUSH_BURST + 2));
    await replicator.stop();
  });

  it('examines only the changed blobs among twenty thousand', async () => {
    const { clock, ledger, lanes, replicator, track, safe, holders } = await createFixture();
    replicator.setPaused(true);
    await track(...names(20_000));
    for (const peer of ['repo', 'b']) await ledger.confirmBlobs(peer, `store of ${peer}`, names(20_000));
    replicator.setPaused(false);
    expect(safe()).toBe(true);
    await track('the first');
    await advanceClockUntil(clock, safe);
    const sliceSpy = vi.spyOn(ledger, 'slice');
    const findSpy = vi.spyOn(ledger, 'find');
    lanes.sent.length = 0;
    await track('one more');
    await advanceClockUntil(clock, safe);
    // The peer book emits a change every second, mostly for load updates.
    for (let i = 0; i < 100; i++) {
      holders.of('b').freeBytes -= 1;
      holders.changed();
      await new Promise((resolve) => setImmediate(resolve));
    }
    // A new holder that does not affect the safe blobs must not trigger a scan either.
    holders.all.push(new FakeHolder('late'));
    holders.changed();
    await new Promise((resolve) => setImmediate(resolve));
    expect(sliceSpy).not.toHaveBeenCalled();
    expect(findSpy.mock.calls.flatMap(([blobs]) => [...blobs]).filter((blob) => blob.startsWith('blob'))).toEqual([]);
    expect(lanes.sent.flatMap(({ blobs }) => blobs)).toEqual(['one more', 'one more']);
    await replicator.stop();
  });

  it('sends first copies before additional copies', async () => {
    const { clock, ledger, lanes, replicator, track, safe } = await createFixture({ copies: 3 });
    replicator.setPaused(true);
    await track(...names(300, 'old'), ...names(20, 'new'));
    await ledger.confirmBlobs('repo', 'store of repo', names(300, 'old'));
    replicator.setPaused(false);
    await advanceClockUntil(clock, safe);
    const toB = lanes.sent.filter(({ peer }) => peer === 'b').flatMap(({ blobs }) => blobs);
    expect(toB.slice(0, 20).sort()).toEqual(names(20, 'new'));
    await replicator.stop();
  });

  it('is not blocked by thousands of blobs that every holder rejects', async () => {
    const { clock, holders, copies, replicator, track } = await createFixture();
    for (const peer of ['repo', 'b', 'c']) {
      holders.of(peer).refuses = (blob) => (blob.startsWith('blob') ? 'blobs/not-allowed' : undefined);
    }
    await track(...names(6000));
    await track('late');
    await advanceClockUntil(clock, async () => (await copies('late')).length === 2, 10);
    expect(replicator.refusals().length).toBeGreaterThan(0);
    await replicator.stop();
  });

  it('reports rejections, uses another holder, and offers the blob again after a minute', async () => {
    const { clock, holders, copies, lanes, replicator, track } = await createFixture();
    holders.of('repo').refuses = () => 'blobs/no-space';
    await track('x');
    await advanceClockUntil(clock, async () => (await copies('x')).length === 2, 10);
    expect(await copies('x')).toEqual(['b', 'c']);
    expect(replicator.refusals()).toEqual([{ peer: 'repo', blob: 'x', reason: 'blobs/no-space' }]);
    holders.of('b').refuses = () => 'blobs/no-space';
    await track('y');
    await advanceClockUntil(clock, async () => (await copies('y')).length === 1, 10);
    const attempts = lanes.sent.length;
    holders.of('repo').refuses = () => undefined;
    clock.advance(50_000);
    await new Promise((resolve) => setImmediate(resolve));
    expect(lanes.sent).toHaveLength(attempts);
    await advanceClockUntil(clock, async () => (await copies('y')).length === 2);
    await replicator.stop();
  });

  it('sends a blob as soon as a full holder has free space again', async () => {
    const holders = [new FakeHolder('b'), new FakeHolder('c')];
    const { clock, copies, replicator, track, holders: all, lanes } = await createFixture({ holders });
    all.of('c').freeBytes = 5;
    all.changed();
    await track('x');
    await advanceClockUntil(clock, async () => (await copies('x')).length === 1, 1);
    all.of('c').freeBytes = 1e9;
    all.changed();
    const before = clock.now();
    await advanceClockUntil(clock, async () => (await copies('x')).length === 2, 1);
    expect(clock.now() - before).toBeLessThan(1000);
    expect(lanes.sent).toHaveLength(2);
    await replicator.stop();
  });

  it('waits briefly for a blob that the holder is receiving from another node', async () => {
    const { clock, holders, copies, replicator, track } = await createFixture();
    let busy = 3;
    holders.of('repo').refuses = () => (busy-- > 0 ? 'blobs/busy' : undefined);
    await track('x');
    await advanceClockUntil(clock, async () => (await copies('x')).length === 2);
    expect(await copies('x')).toContain('repo');
    expect(replicator.refusals()).toEqual([]);
    await replicator.stop();
  });

  it('backs off from a failing holder, and uses another one if the failures continue', async () => {
    const { clock, holders, copies, lanes, replicator, track } = await createFixture();
    holders.of('repo').failing = true;
    await track('x');
    await advanceClockUntil(clock, async () => (await copies('x')).length === 2);
    expect(await copies('x')).toEqual(['b', 'c']);
    const attempts = lanes.sent.filter(({ peer }) => peer === 'repo').length;
    expect(attempts).toBeGreaterThanOrEqual(3);
    expect(attempts).toBeLessThan(8);
    await replicator.stop();
  });

  it('does not count a copy on a node of its own institution', async () => {
    const holders = [new FakeHolder('sister', 'own'), new FakeHolder('b'), new FakeHolder('c')];
    const { clock, ledger, copies, replicator, track } = await createFixture({ holders });
    await track('x');
    await ledger.confirmBlobs('sister', 'store of sister', ['x']);
    await advanceClockUntil(clock, async () => (await copies('x')).length === 3);
    expect(await copies('x')).toEqual(['b', 'c', 'sister']);
    await replicator.stop();
  });

  it('resends the blobs that a holder lost with its old store', async () => {
    const { clock, ledger, holders, copies, replicator, track, safe } = await createFixture();
    await track(...names(10));
    await advanceClockUntil(clock, safe);
    holders.of('repo').storeId = 'another';
    holders.of('repo').blobs.clear();
    expect(await ledger.lapse('repo', 'another')).toBe(10);
    await advanceClockUntil(clock, safe);
    expect(holders.of('repo').blobs.size).toBe(10);
    expect(await copies('blob000000')).toContain('repo');
    await replicator.stop();
  });

  it('sends nothing while it is paused', async () => {
    const { clock, lanes, replicator, track, safe } = await createFixture();
    replicator.setPaused(true);
    await track('x');
    clock.advance(200_000);
    await new Promise((resolve) => setImmediate(resolve));
    expect(lanes.sent).toEqual([]);
    replicator.setPaused(false);
    await advanceClockUntil(clock, safe);
    await replicator.stop();
  });

  it('sends only first copies outside the replication hours, except in an urgent drain', async () => {
    const at = (hour: number) => `${String(hour % 24).padStart(2, '0')}:00`;
    const hour = new Date(new ManualClock().now()).getHours();
    const { clock, copies, lanes, replicator, track, safe } = await createFixture({
      hours: `${at(hour + 3)}-${at(hour + 4)}`,
    });
    const startedAt = clock.now();
    await track('x');
    await advanceClockUntil(clock, async () => (await copies('x')).length === 1);
    expect(lanes.sent).toHaveLength(1);
    await advanceClockUntil(clock, safe, 60_000);
    expect(clock.now() - startedAt).toBeGreaterThan(2 * 3_600_000);
    await advanceClockUntil(clock, () => clock.now() - startedAt > 5 * 3_600_000, 600_000);
    await track('y');
    await advanceClockUntil(clock, async () => (await copies('y')).length === 1);
    replicator.setCopies(2, true);
    const late = clock.now();
    await advanceClockUntil(clock, safe);
    expect(clock.now() - late).toBeLessThan(60_000);
    await replicator.stop();
  });

  it('stops in the middle of a push that hangs', async () => {
    const { holders, lanes, replicator, track } = await createFixture();
    holders.of('repo').hold = new Promise(() => {});
    await track('x');
    await new Promise((resolve) => setImmediate(resolve));
    expect(lanes.sent.length).toBeGreaterThan(0);
    await replicator.stop();
  });

  it('recovers after its own disk was full, without permanently blaming the holder', async () => {
    const { clock, store, lanes, replicator, track, safe } = await createFixture();
    await track('x');
    store.failure = new Error('no space left');
    await advanceUntilSettled(clock, Promise.resolve());
    for (let i = 0; i < 20; i++) {
      clock.advance(250);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(lanes.sent.length).toBeGreaterThan(0);
    expect(safe()).toBe(false);
    store.failure = undefined;
    await advanceClockUntil(clock, safe);
    await replicator.stop();
  });
});

describe('the blobs of an adopted account', () => {
  it('are looked up at holders before anything is sent or fetched', async () => {
    const { clock, ledger, holders, lanes, replicator, copies, safe } = await createFixture();
    const blobs = names(5000);
    for (const peer of ['repo', 'c']) for (const blob of blobs) holders.of(peer).blobs.add(blob);
    replicator.survey(await ledger.track(blobs.map((blob) => ({ blob, size: 1 }))));
    await advanceClockUntil(clock, safe);
    expect(await copies('blob000000')).toEqual(['c', 'repo']);
    expect(lanes.sent).toEqual([]);
    expect(lanes.fetched).toEqual([]);
    expect(lanes.asked.every(({ blobs: ids }) => ids.length <= 4096)).toBe(true);
    await replicator.stop();
  });

  it('are copied if they lack copies, and fetched first unless stored locally', async () => {
    const { clock, ledger, holders, lanes, here, replicator, safe } = await createFixture();
    holders.of('c').blobs.add('far');
    lanes.onFetch = async (blob) => {
      here.add(blob);
    };
    here.add('near');
    replicator.survey(
      await ledger.track([
        { blob: 'far', size: 1 },
        { blob: 'near', size: 1 },
      ]),
    );
    await advanceClockUntil(clock, safe);
    expect(lanes.fetched).toEqual(['far']);
    await replicator.stop();
  });

  it('are also looked up after a restart, which loses the pending lookups', async () => {
    const first = await createFixture();
    first.replicator.setPaused(true);
    await first.ledger.track([{ blob: 'far', size: 1 }]);
    await first.replicator.stop();
    const { clock, holders, lanes, store } = first;
    const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
    await ledger.start();
    for (const peer of ['repo', 'b']) holders.of(peer).blobs.add('far');
    const replicator = new BlobReplicator(
      {
        ...(await openBlobGuards()),
        blobs: { has: () => false },
        ledger,
        lane: lanes,
        holders,
        clock,
        random: constantRandom,
        logger: silentLogger,
      },
      { copies: 2, maySendTo: null, pushDeadlineMs: 1000, paused: false },
    );
    await replicator.start();
    await advanceClockUntil(clock, () => ledger.count(2, (peer) => peer).safe.blobs === 1);
    expect(lanes.fetched).toEqual([]);
    await replicator.stop();
  });

  it('are retried with backoff after a failed fetch, and looked up again when a holder appears', async () => {
    const { clock, ledger, holders, lanes, here, replicator, safe } = await createFixture();
    lanes.onFetch = () => Promise.reject(new Error('nobody has it'));
    replicator.survey(await ledger.track([{ blob: 'far', size: 1 }]));
    await advanceClockUntil(clock, () => lanes.fetched.length > 0);
    const startedAt = clock.now();
    await advanceClockUntil(clock, () => lanes.fetched.length >= 6);
    expect(clock.now() - startedAt).toBeGreaterThan(5000);
    const late = new FakeHolder('late');
    late.blobs.add('far');
    holders.all.push(late);
    lanes.onFetch = async (blob) => {
      here.add(blob);
    };
    holders.changed();
    await advanceClockUntil(clock, safe);
    expect(lanes.asked.some(({ peer }) => peer === 'late')).toBe(true);
    await replicator.stop();
  });

  it('do not wait indefinitely for an unresponsive holder', async () => {
    const { clock, ledger, holders, replicator, safe } = await createFixture();
    holders.of('b').hold = new Promise(() => {});
    for (const peer of ['repo', 'c']) holders.of(peer).blobs.add('far');
    replicator.survey(await ledger.track([{ blob: 'far', size: 1 }]));
    await advanceClockUntil(clock, safe);
    await replicator.stop();
  });
});
