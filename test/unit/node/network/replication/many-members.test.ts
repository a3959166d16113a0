/** Tests with 200 members that the cost of replication does not grow with the size of the network. */
import { afterEach, describe, expect, it, vi } from 'vitest';
import { isBlobHeldByAnyPeer } from '../../../../../node/network/replication/blob-finder.js';
import { BlobReplicator } from '../../../../../node/network/replication/blob-replicator.js';
import { HolderAbsenceMonitor } from '../../../../../node/network/replication/holder-watch.js';
import {
  createServingFailureDomainLookup,
  excludeOfflineHolders,
} from '../../../../../node/network/replication/holders.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import { rankLikelyHolders } from '../../../../../node/network/replication/placement.js';
import { silentLogger as logger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil, constantRandom as random } from '../../../../fixtures/node/network/drain/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openBlobGuards } from '../../../../support/placement-guards.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

const running: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const part of running.splice(0)) await part.stop();
});

async function createFixture() {
  const clock = new ManualClock();
  const ledger = new ReplicationLedger({ store: new MemoryStore(), clock, logger });
  await ledger.start();
  const nodes = Array.from({ length: 200 }, (_, n) => new FakeHolder(`node ${n}`));
  const all = new FakeHolders([...nodes, new FakeHolder('repo', 'repository', 'repository')]);
  const peers = Object.assign(all, {
    get: (peer: string) => all.of(peer).holder,
    liveness: (peer: string) => (all.of(peer).connected ? ('alive' as const) : ('dead' as const)),
    status: () => undefined,
  });
  const holders = new HolderAbsenceMonitor({ peers, clock, log: logger }, { graceMs: 60_000 });
  const lane = new FakeReplicationTransport(all);
  const replicator = new BlobReplicator(
    { ...(await openBlobGuards()), blobs: { has: () => true }, ledger, lane, holders, clock, random, logger },
    { copies: 2, maySendTo: null, pushDeadlineMs: 1e8, paused: false },
  );
  for (const part of [holders, replicator]) await part.start();
  running.push(replicator, holders);
  const track = (blobs: string[]) => ledger.track(blobs.map((blob) => ({ blob, size: 10 })));
  const atRisk = () => ledger.count(2, createServingFailureDomainLookup(holders)).atRisk.blobs;
  const pass = (ms: number, end = clock.monotonic() + ms) =>
    advanceClockUntil(clock, () => clock.monotonic() >= end, 1000);
  return { clock, ledger, nodes, peers, holders, lane, replicator, track, atRisk, pass };
}

const names = (count: number, prefix = 'blob') => Array.from({ length: count }, (_, n) => `${prefix} ${n}`);

describe('with many members', () => {
  it('neither reports nor a missing holder cause repeated scans of the member list', async () => {
    const { clock, peers, holders, pass } = await createFixture();
    peers.of('node 1').connected = false;
    peers.changed();
    await pass(20_000);
    const list = vi.spyOn(peers, 'list');
    const get = vi.spyOn(peers, 'get');
    await pass(10_000);
    expect(get.mock.calls.length).toBeLessThanOrEqual(11);
    for (const some of [holders, excludeOfflineHolders(holders)]) {
      expect(['node 1', 'node 2'].map(createServingFailureDomainLookup(some))).toEqual([undefined, 'node 2']);
    }
    expect(list).not.toHaveBeenCalled();
    await advanceClockUntil(clock, () => holders.missing()[0]?.repairInMs === 0, 1000);
  });
});

describe('a new home node among many members', () => {
  it('queries the likely holders of each blob, and resends nothing', async () => {
    const { clock, peers, holders, lane, replicator, track, atRisk } = await createFixture();
    const blobs = names(20);
    for (const blob of blobs) {
      peers.of('repo').blobs.add(blob);
      for (const { peer } of rankLikelyHolders(blob, peers.list(), 1)) peers.of(peer).blobs.add(blob);
    }
    replicator.survey(blobs);
    await track(blobs);
    await advanceClockUntil(clock, () => atRisk() === 0, 1);
    expect(lane.sent).toEqual([]);
    expect(lane.asked.flatMap((one) => one.blobs)).toHaveLength(20 * 17);
    peers.of('repo').blobs.clear();
    const { signal } = new AbortController();
    for (const blob of blobs) expect(await isBlobHeldByAnyPeer({ lane, holders, clock }, blob, signal)).toBe(true);
  });
});

describe('pushes to many members', () => {
  it('run eight at a time, reserve one slot for the repository, and eventually reach every member', async () => {
    const { clock, nodes, peers, lane, track, atRisk, pass } = await createFixture();
    let open = () => {};
    const hold = new Promise<void>((resolve) => {
      open = resolve;
    });
    for (const node of nodes) node.hold = hold;
    await track(names(50));
    await pass(5000);
    expect(lane.sent).toHaveLength(8);
    await track(['late']);
    await advanceClockUntil(clock, () => peers.of('repo').blobs.has('late'));
    open();
    await advanceClockUntil(clock, () => atRisk() === 0);
  });
});
