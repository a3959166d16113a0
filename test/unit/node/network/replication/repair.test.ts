import { afterEach, describe, expect, it, vi } from 'vitest';
import { BlobReplicator, type BlobReplicatorOptions } from '../../../../../node/network/replication/blob-replicator.js';
import { HolderAbsenceMonitor } from '../../../../../node/network/replication/holder-watch.js';
import { createServingFailureDomainLookup } from '../../../../../node/network/replication/holders.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import type { PeerStatus } from '../../../../../protocol/calls/register.js';
import { silentLogger as logger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil, constantRandom as random } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openBlobGuards } from '../../../../support/placement-guards.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

const MINUTE_MS = 60_000;
const GRACE_MS = 30 * MINUTE_MS;
const BYTES = 100_000;
const running: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const part of running.splice(0)) await part.stop();
});

/**
 * Creates the fixture. `held` maps each blob to its confirmed holders, one letter each. Blobs named "far…" are not
 * stored locally.
 */
async function createFixture(
  held: Record<string, string>,
  options: Partial<BlobReplicatorOptions> = {},
  members = 'abc',
) {
  const clock = new ManualClock();
  const ledger = new ReplicationLedger({ store: new MemoryStore(), clock, logger });
  await ledger.start();
  for (const [blob, by] of Object.entries(held)) {
    await ledger.track([{ blob, size: BYTES }]);
    for (const peer of by) await ledger.confirmBlobs(peer, `store of ${peer}`, [blob]);
  }
  const all = new FakeHolders([...members].map((peer) => new FakeHolder(peer)));
  const statuses = new Map<string, Pick<PeerStatus, 'state' | 'awayUntil'>>();
  const peers = Object.assign(all, {
    liveness: (peer: string) => (all.of(peer).connected ? ('alive' as const) : ('dead' as const)),
    status: (peer: string) => statuses.get(peer),
  });
  const holders = new HolderAbsenceMonitor({ peers, clock, log: logger }, { graceMs: GRACE_MS });
  const lane = Object.assign(new FakeReplicationTransport(all), { blobBytes: BYTES });
  const blobs = { has: (blob: string) => !blob.startsWith('far') || lane.fetched.includes(blob) };
  const users = { areAsking: true };
  const replicator = new BlobReplicator(
    {
      ...(await openBlobGuards()),
      blobs,
      ledger,
      lane,
      holders,
      clock,
      random,
      logger,
      isAsked: () => users.areAsking,
    },
    { copies: 2, maySendTo: null, pushDeadlineMs: 1e8, paused: false, repairBytesPerSecond: 1000, ...options },
  );
  for (const part of [holders, replicator]) await part.start();
  running.push(replicator, holders);
  const connect = (some: string, connected: boolean) => {
    for (const peer of some) all.of(peer).connected = connected;
    all.changed();
  };
  /** Advances the clock until the condition is true, and returns the elapsed milliseconds. */
  const until = async (condition: () => boolean) => {
    const startedAt = clock.monotonic();
    await advanceClockUntil(clock, condition, 1000);
    return clock.monotonic() - startedAt;
  };
  const pass = (ms: number, end = clock.monotonic() + ms) => until(() => clock.monotonic() >= end);
  const atRisk = (copies = options.copies ?? 2) =>
    ledger.count(copies, createServingFailureDomainLookup(holders)).atRisk.blobs;
  return { clock, ledger, all, statuses, lane, replicator, users, connect, until, pass, atRisk };
}

describe('an unresponsive holder', () => {
  it('leaves its copies at risk, and they are replaced after the grace period at the capped rate', async () => {
    const { lane, replicator, connect, until, pass, atRisk } = await createFixture({ x: 'ab', y: 'ab', z: 'ac' });
    connect('b', false);
    expect(await until(() => atRisk() === 2)).toBeLessThan(15_000);
    await pass(GRACE_MS - MINUTE_MS);
    expect(lane.sent).toEqual([]);
    expect(replicator.repairCount()).toMatchObject({ awaited: { objects: 2, bytes: 2 * BYTES }, due: { objects: 0 } });
    await until(() => lane.sent.length > 0);
    expect(replicator.repairCount()).toMatchObject({ awaited: { objects: 0 }, due: { objects: 2 } });
    expect((await until(() => atRisk() === 0)) / 1000).toBeCloseTo(200, -1);
  });

  it('causes no copying if it returns in time, and still counts during an announced absence', async () => {
    const { clock, all, statuses, lane, connect, pass, atRisk } = await createFixture({ x: 'ab' });
    statuses.set('b', { state: 'serving', awayUntil: clock.now() + 40 * MINUTE_MS });
    connect('b', false);
    await pass(39 * MINUTE_MS);
    expect(atRisk()).toBe(0);
    await pass(20 * MINUTE_MS);
    expect(atRisk()).toBe(1);
    for (const state of ['joining', 'serving'] as const) {
      statuses.set('b', { state });
      all.of('b').serving = state === 'serving';
      connect('b', true);
      await pass(2000);
    }
    expect([atRisk(), lane.sent]).toEqual([0, []]);
  });

  it('is not declared lost by a node that was itself disconnected', async () => {
    const { lane, connect, pass } = await createFixture({ x: 'ab' });
    connect('abc', false);
    await pass(GRACE_MS + MINUTE_MS);
    connect('ac', true);
    await pass(MINUTE_MS);
    expect(lane.sent).toEqual([]);
  });

  it.each(['missing', 'away'])('is not waited for by a drain when it is %s', async (absence) => {
    const { clock, all, statuses, replicator, connect, until } = await createFixture({ x: 'ab' });
    if (absence === 'away') statuses.set('b', { state: 'serving', awayUntil: clock.now() + GRACE_MS });
    connect('b', false);
    replicator.setCopies(2, false, true);
    expect(await until(() => all.of('c').blobs.has('x'))).toBeLessThan(15_000);
  });
});

describe('repair', () => {
  it('copies the blobs with the fewest copies first', async () => {
    const { lane, connect, until, atRisk } = await createFixture(
      { common: 'abc', rare: 'acd' },
      { copies: 3 },
      'abcde',
    );
    connect('cd', false);
    await until(() => lane.sent.length > 0 && atRisk() === 0);
    expect(lane.sent.filter(({ peer }) => peer === 'e').flatMap(({ blobs }) => blobs)).toEqual(['rare', 'common']);
  });

  it('delays neither new data nor a blob that loses its last remote copy meanwhile', async () => {
    const { ledger, all, lane, connect, until } = await createFixture({ x: 'ab' });
    connect('b', false);
    await until(() => lane.sent.length > 0);
    await ledger.track([{ blob: 'new', size: BYTES }]);
    expect(await until(() => all.of('c').blobs.has('new'))).toBeLessThan(5000);
    connect('a', false);
    expect(await until(() => all.of('c').blobs.has('x'))).toBeLessThan(15_000);
  });

  it('replaces an invalidated confirmation without the grace period, at the capped rate', async () => {
    const { ledger, until, atRisk } = await createFixture({ x: 'ab' });
    await ledger.lapse('b', undefined, ['x']);
    expect((await until(() => atRisk() === 0)) / 1000).toBeCloseTo(100, -1);
  });

  it('fetches the blobs of a lost home node at the capped rate, and never from a draining node', async () => {
    const { ledger, all, lane, until } = await createFixture({});
    const fetch = vi.spyOn(lane, 'fetch');
    all.of('b').serving = false;
    const far = ['far 1', 'far 2', 'far 3'];
    for (const blob of far) all.of('a').blobs.add(blob);
    await ledger.inherit(far.map((blob) => ({ blob, size: BYTES })));
    expect((await until(() => lane.fetched.length === 3)) / 1000).toBeCloseTo(200, -1);
    expect(fetch).toHaveBeenCalledWith('far 1', expect.anything(), undefined, new Set(['b']));
  });
});

describe('bandwidth limits and replication hours', () => {
  it('apply during a drain until it becomes urgent, which speeds up a push in progress', async () => {
    const { replicator, until, pass, atRisk } = await createFixture({ x: '' }, { maxBytesPerSecond: 1000 });
    replicator.setCopies(2, false, true);
    await pass(MINUTE_MS);
    expect(atRisk(1)).toBe(1);
    replicator.setCopies(2, true);
    expect(await until(() => atRisk() === 0)).toBeLessThan(5000);
  });

  it.each(['the users are idle', 'the node leaves'])('give priority to user requests until %s', async (end) => {
    const { replicator, users, until, pass, atRisk } = await createFixture({ x: '' }, { busyBytesPerSecond: 1000 });
    await pass(MINUTE_MS);
    expect(atRisk(1)).toBe(1);
    if (end === 'the node leaves') replicator.setCopies(2, false, true);
    else users.areAsking = false;
    expect(await until(() => atRisk() === 0)).toBeLessThan(5000);
  });

  it('abort an additional copy in progress when the hours end, even during a drain', async () => {
    const at = (ms: number) => new Date(new ManualClock().now() + ms).toTimeString().slice(0, 5);
    const hours = `${at(0)}-${at(MINUTE_MS)}`;
    const { lane, replicator, pass, atRisk } = await createFixture({ x: 'a' }, { maxBytesPerSecond: 1000, hours });
    replicator.setCopies(2, false, true);
    await pass(5 * MINUTE_MS);
    expect([lane.sent.length, atRisk()]).toEqual([1, 1]);
  });
});

describe('fetches for a repair', () => {
  /** Creates a fixture with `count` inherited remote blobs, each of which takes 100 s at the repair rate limit. */
  async function inherited(count: number) {
    const fixture = await createFixture({});
    const far = Array.from({ length: count }, (_, n) => `far ${n}`);
    for (const blob of far) fixture.all.of('a').blobs.add(blob);
    await fixture.ledger.inherit(far.map((blob) => ({ blob, size: BYTES })));
    return fixture;
  }

  it('do not count against the rate limit when they fail', async () => {
    const { lane, until } = await inherited(3);
    lane.onFetch = () => Promise.reject(new Error('nobody has it'));
    expect(await until(() => lane.fetched.length === 3)).toBeLessThan(20_000);
  });

  it('do not delay other fetches while they wait for the rate limit', async () => {
    const { ledger, all, lane, until, pass } = await inherited(8);
    await pass(10_000);
    all.of('a').blobs.add('far and new');
    await ledger.track([{ blob: 'far and new', size: BYTES }]);
    expect(await until(() => lane.fetched.includes('far and new'))).toBeLessThan(20_000);
  });

  it('ignore the rate limit once replication is urgent', async () => {
    const { lane, replicator, until, pass } = await inherited(8);
    await pass(10_000);
    replicator.setCopies(2, true, false);
    expect(await until(() => lane.fetched.length === 8)).toBeLessThan(20_000);
  });
});
