import { describe, expect, it, vi } from 'vitest';
import { BlobReplicator } from '../../../../../node/network/replication/blob-replicator.js';
import { Ledger } from '../../../../../node/network/replication/ledger.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { drive, driveUntil, evenRandom } from '../../../../fixtures/node/network/drain/world.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { FakeHolder, FakeHolders, FakeLanes } from './lanes.js';

async function world(change: { copies?: number; hours?: string; maySendTo?: string[]; holders?: FakeHolder[] } = {}) {
  const clock = new ManualClock();
  const store = new MemoryStore();
  const ledger = new Ledger({ store, clock });
  await ledger.start();
  const holders = new FakeHolders(
    change.holders ?? [new FakeHolder('repo', 'repository', 'repository'), new FakeHolder('b'), new FakeHolder('c')],
  );
  const lanes = new FakeLanes(holders);
  const here = new Set<string>();
  const replicator = new BlobReplicator(
    {
      blobs: { has: (blob) => here.has(blob) },
      ledger,
      lane: lanes,
      holders,
      clock,
      random: evenRandom,
      logger: silentLogger,
    },
    {
      copies: change.copies ?? 2,
      maySendTo: change.maySendTo ?? null,
      pushDeadlineMs: 60_000,
      hours: change.hours ?? null,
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
  const safe = () => ledger.count(change.copies ?? 2, (peer) => peer).atRisk.blobs === 0;
  return { clock, store, ledger, holders, lanes, here, replicator, track, copies, safe };
}

const names = (count: number, prefix = 'blob') =>
  Array.from({ length: count }, (_, index) => `${prefix}${String(index).padStart(6, '0')}`);

describe('copying blobs', () => {
  it('brings each to two institutions, many small ones to a push', async () => {
    const { clock, lanes, replicator, track, safe } = await world();
    await track(...names(1000));
    await driveUntil(clock, safe);
    expect(lanes.sent.filter(({ peer }) => peer === 'repo')).toHaveLength(2);
    expect(lanes.sent.every(({ blobs }) => blobs.length <= 512)).toBe(true);
    expect(lanes.sent.flatMap(({ blobs }) => blobs)).toHaveLength(2000);
    await replicator.stop();
  });

  it('looks at nothing but the blobs that changed, with twenty thousand of them', async () => {
    const { clock, ledger, lanes, replicator, track, safe, holders } = await world();
    replicator.setPaused(true);
    await track(...names(20_000));
    for (const peer of ['repo', 'b']) await ledger.confirmBlobs(peer, `store of ${peer}`, names(20_000));
    replicator.setPaused(false);
    expect(safe()).toBe(true);
    await track('the first');
    await driveUntil(clock, safe);
    const walked = vi.spyOn(ledger, 'slice');
    const looked = vi.spyOn(ledger, 'find');
    lanes.sent.length = 0;
    await track('one more');
    await driveUntil(clock, safe);
    // The peer book speaks each second, of loads mostly.
    for (let i = 0; i < 100; i++) {
      holders.of('b').freeBytes -= 1;
      holders.changed();
      await new Promise((resolve) => setImmediate(resolve));
    }
    // Nor when a holder comes that changes nothing for them.
    holders.all.push(new FakeHolder('late'));
    holders.changed();
    await new Promise((resolve) => setImmediate(resolve));
    expect(walked).not.toHaveBeenCalled();
    expect(looked.mock.calls.flatMap(([blobs]) => [...blobs]).filter((blob) => blob.startsWith('blob'))).toEqual([]);
    expect(lanes.sent.flatMap(({ blobs }) => blobs)).toEqual(['one more', 'one more']);
    await replicator.stop();
  });

  it('sends what nobody has before further copies of what somebody has', async () => {
    const { clock, ledger, lanes, replicator, track, safe } = await world({ copies: 3 });
    replicator.setPaused(true);
    await track(...names(300, 'old'), ...names(20, 'new'));
    await ledger.confirmBlobs('repo', 'store of repo', names(300, 'old'));
    replicator.setPaused(false);
    await driveUntil(clock, safe);
    const toB = lanes.sent.filter(({ peer }) => peer === 'b').flatMap(({ blobs }) => blobs);
    expect(toB.slice(0, 20).sort()).toEqual(names(20, 'new'));
    await replicator.stop();
  });

  it('is not held up by thousands that nobody may take', async () => {
    const { clock, holders, copies, replicator, track } = await world();
    for (const peer of ['repo', 'b', 'c']) {
      holders.of(peer).refuses = (blob) => (blob.startsWith('blob') ? 'blobs/not-allowed' : undefined);
    }
    await track(...names(6000));
    await track('late');
    await driveUntil(clock, async () => (await copies('late')).length === 2, 10);
    expect(replicator.refusals().length).toBeGreaterThan(0);
    await replicator.stop();
  });

  it('says who refuses what, goes elsewhere, and offers it again after a minute', async () => {
    const { clock, holders, copies, lanes, replicator, track } = await world();
    holders.of('repo').refuses = () => 'blobs/no-space';
    await track('x');
    await driveUntil(clock, async () => (await copies('x')).length === 2, 10);
    expect(await copies('x')).toEqual(['b', 'c']);
    expect(replicator.refusals()).toEqual([{ peer: 'repo', blob: 'x', reason: 'blobs/no-space' }]);
    holders.of('b').refuses = () => 'blobs/no-space';
    await track('y');
    await driveUntil(clock, async () => (await copies('y')).length === 1, 10);
    const tries = lanes.sent.length;
    holders.of('repo').refuses = () => undefined;
    clock.advance(50_000);
    await new Promise((resolve) => setImmediate(resolve));
    expect(lanes.sent).toHaveLength(tries);
    await driveUntil(clock, async () => (await copies('y')).length === 2);
    await replicator.stop();
  });

  it('offers at once what was refused for want of room when a holder has more', async () => {
    const holders = [new FakeHolder('b'), new FakeHolder('c')];
    const { clock, copies, replicator, track, holders: all, lanes } = await world({ holders });
    all.of('c').freeBytes = 5;
    all.changed();
    await track('x');
    await driveUntil(clock, async () => (await copies('x')).length === 1, 1);
    all.of('c').freeBytes = 1e9;
    all.changed();
    const before = clock.now();
    await driveUntil(clock, async () => (await copies('x')).length === 2, 1);
    expect(clock.now() - before).toBeLessThan(1000);
    expect(lanes.sent).toHaveLength(2);
    await replicator.stop();
  });

  it('waits a little for a blob that is coming to the holder from somebody else', async () => {
    const { clock, holders, copies, replicator, track } = await world();
    let busy = 3;
    holders.of('repo').refuses = () => (busy-- > 0 ? 'blobs/busy' : undefined);
    await track('x');
    await driveUntil(clock, async () => (await copies('x')).length === 2);
    expect(await copies('x')).toContain('repo');
    expect(replicator.refusals()).toEqual([]);
    await replicator.stop();
  });

  it('lets a holder that fails rest, longer each time, and goes elsewhere when it goes on failing', async () => {
    const { clock, holders, copies, lanes, replicator, track } = await world();
    holders.of('repo').failing = true;
    await track('x');
    await driveUntil(clock, async () => (await copies('x')).length === 2);
    expect(await copies('x')).toEqual(['b', 'c']);
    const tries = lanes.sent.filter(({ peer }) => peer === 'repo').length;
    expect(tries).toBeGreaterThanOrEqual(3);
    expect(tries).toBeLessThan(8);
    await replicator.stop();
  });

  it('counts a machine of its own institution for nothing', async () => {
    const holders = [new FakeHolder('sister', 'own'), new FakeHolder('b'), new FakeHolder('c')];
    const { clock, ledger, copies, replicator, track } = await world({ holders });
    await track('x');
    await ledger.confirmBlobs('sister', 'store of sister', ['x']);
    await driveUntil(clock, async () => (await copies('x')).length === 3);
    expect(await copies('x')).toEqual(['b', 'c', 'sister']);
    await replicator.stop();
  });

  it('copies again what a holder lost with its old store', async () => {
    const { clock, ledger, holders, copies, replicator, track, safe } = await world();
    await track(...names(10));
    await driveUntil(clock, safe);
    holders.of('repo').storeId = 'another';
    holders.of('repo').blobs.clear();
    expect(await ledger.lapse('repo', 'another')).toBe(10);
    await driveUntil(clock, safe);
    expect(holders.of('repo').blobs.size).toBe(10);
    expect(await copies('blob000000')).toContain('repo');
    await replicator.stop();
  });

  it('sends nothing while it is paused', async () => {
    const { clock, lanes, replicator, track, safe } = await world();
    replicator.setPaused(true);
    await track('x');
    clock.advance(200_000);
    await new Promise((resolve) => setImmediate(resolve));
    expect(lanes.sent).toEqual([]);
    replicator.setPaused(false);
    await driveUntil(clock, safe);
    await replicator.stop();
  });

  it('outside its hours sends only what nobody has, and in an urgent drain everything', async () => {
    const at = (hour: number) => `${String(hour % 24).padStart(2, '0')}:00`;
    const hour = new Date(new ManualClock().now()).getHours();
    const { clock, copies, lanes, replicator, track, safe } = await world({ hours: `${at(hour + 3)}-${at(hour + 4)}` });
    const begun = clock.now();
    await track('x');
    await driveUntil(clock, async () => (await copies('x')).length === 1);
    expect(lanes.sent).toHaveLength(1);
    await driveUntil(clock, safe, 60_000);
    expect(clock.now() - begun).toBeGreaterThan(2 * 3_600_000);
    await driveUntil(clock, () => clock.now() - begun > 5 * 3_600_000, 600_000);
    await track('y');
    await driveUntil(clock, async () => (await copies('y')).length === 1);
    replicator.setCopies(2, true);
    const late = clock.now();
    await driveUntil(clock, safe);
    expect(clock.now() - late).toBeLessThan(60_000);
    await replicator.stop();
  });

  it('stops in the middle of a push that hangs', async () => {
    const { holders, lanes, replicator, track } = await world();
    holders.of('repo').hold = new Promise(() => {});
    await track('x');
    await new Promise((resolve) => setImmediate(resolve));
    expect(lanes.sent.length).toBeGreaterThan(0);
    await replicator.stop();
  });

  it('does not take a full disk of its own for a fault of the holder’s for ever', async () => {
    const { clock, store, lanes, replicator, track, safe } = await world();
    await track('x');
    store.failure = new Error('no space left');
    await drive(clock, Promise.resolve());
    for (let i = 0; i < 20; i++) {
      clock.advance(250);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(lanes.sent.length).toBeGreaterThan(0);
    expect(safe()).toBe(false);
    store.failure = undefined;
    await driveUntil(clock, safe);
    await replicator.stop();
  });
});

describe('blobs of an account that came here', () => {
  it('are asked for before anything is sent or fetched', async () => {
    const { clock, ledger, holders, lanes, replicator, copies, safe } = await world();
    const blobs = names(5000);
    for (const peer of ['repo', 'c']) for (const blob of blobs) holders.of(peer).blobs.add(blob);
    replicator.survey(await ledger.track(blobs.map((blob) => ({ blob, size: 1 }))));
    await driveUntil(clock, safe);
    expect(await copies('blob000000')).toEqual(['c', 'repo']);
    expect(lanes.sent).toEqual([]);
    expect(lanes.fetched).toEqual([]);
    expect(lanes.asked.every(({ blobs: ids }) => ids.length <= 4096)).toBe(true);
    await replicator.stop();
  });

  it('are brought, and copied, when too few have them; those here are not brought', async () => {
    const { clock, ledger, holders, lanes, here, replicator, safe } = await world();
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
    await driveUntil(clock, safe);
    expect(lanes.fetched).toEqual(['far']);
    await replicator.stop();
  });

  it('are asked for also after a restart, which has forgotten that they came', async () => {
    const first = await world();
    first.replicator.setPaused(true);
    await first.ledger.track([{ blob: 'far', size: 1 }]);
    await first.replicator.stop();
    const { clock, holders, lanes, store } = first;
    const ledger = new Ledger({ store, clock });
    await ledger.start();
    for (const peer of ['repo', 'b']) holders.of(peer).blobs.add('far');
    const replicator = new BlobReplicator(
      { blobs: { has: () => false }, ledger, lane: lanes, holders, clock, random: evenRandom, logger: silentLogger },
      { copies: 2, maySendTo: null, pushDeadlineMs: 1000, paused: false },
    );
    await replicator.start();
    await driveUntil(clock, () => ledger.count(2, (peer) => peer).safe.blobs === 1);
    expect(lanes.fetched).toEqual([]);
    await replicator.stop();
  });

  it('that cannot be fetched are tried again with growing pauses, and asked for anew when somebody comes', async () => {
    const { clock, ledger, holders, lanes, here, replicator, safe } = await world();
    lanes.onFetch = () => Promise.reject(new Error('nobody has it'));
    replicator.survey(await ledger.track([{ blob: 'far', size: 1 }]));
    await driveUntil(clock, () => lanes.fetched.length > 0);
    const begun = clock.now();
    await driveUntil(clock, () => lanes.fetched.length >= 6);
    expect(clock.now() - begun).toBeGreaterThan(5000);
    const late = new FakeHolder('late');
    late.blobs.add('far');
    holders.all.push(late);
    lanes.onFetch = async (blob) => {
      here.add(blob);
    };
    holders.changed();
    await driveUntil(clock, safe);
    expect(lanes.asked.some(({ peer }) => peer === 'late')).toBe(true);
    await replicator.stop();
  });

  it('are not waited for at a holder that does not answer', async () => {
    const { clock, ledger, holders, replicator, safe } = await world();
    holders.of('b').hold = new Promise(() => {});
    for (const peer of ['repo', 'c']) holders.of(peer).blobs.add('far');
    replicator.survey(await ledger.track([{ blob: 'far', size: 1 }]));
    await driveUntil(clock, safe);
    await replicator.stop();
  });
});
