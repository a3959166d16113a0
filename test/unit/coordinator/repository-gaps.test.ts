/** Tests what the repository reports as missing, and which of those files it fetches itself. */
import { afterEach, describe, expect, it } from 'vitest';
import type { CoordinatorPeerView } from '../../../coordinator/members/peer.js';
import { describeCompleteness } from '../../../coordinator/repository/completeness.js';
import { RepositoryGapFiller } from '../../../coordinator/repository/gap-filler.js';
import { RepositoryGapIndex } from '../../../coordinator/repository/gap-index.js';
import { MemberFileFetcher } from '../../../coordinator/repository/member-files.js';
import { NodeToCoordinatorLogWatermarks } from '../../../coordinator/repository/reports.js';
import type { BlobRef } from '../../../protocol/blobs/blob.js';
import type { DeliveryReport } from '../../../protocol/calls/register.js';
import { BlobUseReader } from '../../../protocol/log/blob-uses.js';
import { silentLogger as log } from '../../../protocol/runtime/logging/logger.js';
import { Listeners } from '../../../protocol/runtime/waiting/listeners.js';
import { advanceClockUntil } from '../../fixtures/node/network/drain/fixture.js';
import {
  ACCOUNT,
  datasetCreated,
  historyCreated,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../fixtures/protocol/log/fixture.js';
import { computeTextBlobId } from '../../sim/executor.js';
import { ManualClock } from '../../support/manual-clock.js';
import { MemoryStore } from '../../support/memory-store.js';
import { NO_DOUBTS } from '../../support/open-guards.js';

const SIZE = 1000;
const running: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const part of running.splice(0)) await part.stop();
  await removeTestLogs();
});

/** The repository lacks `count` files of an account at Uppsala, which Lyon holds. Uppsala is still sending. */
async function createFixture(count = 1, listedMax = 100) {
  const clock = new ManualClock();
  const { log: accounts, store } = await openTestLog({ wrap: () => new MemoryStore() });
  await accounts.append(ACCOUNT, () => [historyCreated()]);
  const [stored, held, added] = [new Set<string>(), new Set<string>(), new Listeners<BlobRef>()];
  const refer = (n: number) => {
    const blob = computeTextBlobId(String(n));
    held.add(blob);
    return accounts.append(ACCOUNT, () => [
      datasetCreated(toHexEntityId(n), n, { content: singleFileContent(blob, SIZE) }),
    ]);
  };
  for (let n = 1; n <= count; n++) await refer(n);
  const state = {
    home: 'Uppsala',
    storeId: 'first',
    isStored: true,
    isRebuilding: false,
    spareBytes: 1e9,
    onFetch: () => {},
  };
  const createPeer = () => ({
    presence: 'alive',
    record: { state: 'serving' },
  });
  const peers = { Uppsala: createPeer(), Lyon: createPeer() };
  const registry = {
    startedAtMs: 0,
    rows: () => Object.keys(peers).map((name) => ({ peerId: name, name, state: 'serving' })) as never,
    get: (name: string) => peers[name as keyof typeof peers] as CoordinatorPeerView,
  };
  const reports = new NodeToCoordinatorLogWatermarks({ registry, storeId: () => state.storeId, doubts: NO_DOUBTS });
  const report = (delivery: Partial<DeliveryReport>, peer = 'Uppsala') =>
    reports.observe(peer, undefined, { storeId: state.storeId, lagMs: 0, isSending: false, ...delivery });
  report({ isSending: true });
  report({}, 'Lyon');
  const blobs = {
    has: (blob: string) => stored.has(blob),
    remove: async (blob: string) => stored.delete(blob),
    onAdded: (listener: (ref: BlobRef) => void) => added.add(listener),
    damaged: () => [],
  };
  const common = { repository: { blobs, accounts }, clock, log };
  const gapIndex = new RepositoryGapIndex(
    { ...common, uses: new BlobUseReader(store), isStored: () => state.isStored, generation: () => state.storeId },
    { listedMax },
  );
  const sources = {
    held: async () => held,
    fetch: async (blob: string) => {
      state.onFetch();
      stored.add(blob);
      added.tell({ blob, size: SIZE });
      state.spareBytes -= SIZE;
      return SIZE;
    },
  };
  const gapFiller = new RepositoryGapFiller(
    {
      ...common,
      gapIndex,
      reports,
      registry,
      directory: { homeOf: () => state.home, homes: (peer) => Number(peer === state.home) },
      memberFiles: new MemberFileFetcher({ sources, members: () => ['Lyon'], clock, log }, { bytesPerSecond: 1e9 }),
      spareBytes: () => state.spareBytes,
      isRebuilding: () => state.isRebuilding,
    },
    { startGraceMs: 0 },
  );
  const missing = () => describeCompleteness(gapFiller.status());
  expect(missing()).toBe('unknown while its files are being counted');
  for (const part of [gapIndex, gapFiller]) await part.start();
  running.push(gapFiller, gapIndex);
  const pass = (ms = 20_000, end = clock.monotonic() + ms) =>
    advanceClockUntil(clock, () => clock.monotonic() >= end, 500);
  await pass();
  const purge = (n: number) =>
    accounts.append(ACCOUNT, () => [{ type: 'dataset.purged', payload: { id: toHexEntityId(n) } }]);
  return { clock, gapFiller, state, peers, reports, stored, held, refer, purge, report, missing, pass };
}

type Fixture = Awaited<ReturnType<typeof createFixture>>;

describe('the amount that the repository lacks', () => {
  it('follows references and purges', async () => {
    const { gapFiller, refer, purge, report, missing, pass } = await createFixture(2);
    expect(gapFiller.status().missing).toEqual({ files: 2, bytes: 2 * SIZE });
    await refer(3);
    expect(gapFiller.status().missing?.files).toBe(3);
    await pass();
    for (const n of [1, 2, 3]) await purge(n);
    await pass();
    expect(missing()).toBe('nothing');
    report({ lagMs: 500 });
    expect(missing()).toBe('only the changes of the last seconds');
  });

  it.each<[string, (fixture: Fixture) => unknown]>([
    ['has not reported', ({ reports }) => reports.observe('Uppsala', undefined)],
    ['has reported only its watermark', ({ reports }) => reports.observe('Uppsala', { until: 1, storeId: 'first' })],
    ['reports about an earlier store', ({ report }) => report({ storeId: 'lost' })],
    ['is still sending old logs', ({ report }) => report({ lagMs: null })],
    ['has stopped sending its logs', ({ report }) => report({ lagMs: 60_000 })],
    ['is unreachable', ({ peers }) => Object.assign(peers.Uppsala, { presence: 'dead' })],
    [
      'is unreachable, and has lost its accounts to another node',
      ({ peers, state }) => {
        peers.Uppsala.presence = 'dead';
        state.home = 'Lyon';
      },
    ],
  ])('is unknown while a home %s', async (_case, cause) => {
    const fixture = await createFixture(0);
    cause(fixture);
    expect(fixture.gapFiller.status()).toMatchObject({ isComplete: false, missing: null });
    expect(fixture.missing()).toBe('unknown until Uppsala has reported');
  });
});

describe('the repository', () => {
  it.each<[string, (fixture: Fixture) => unknown]>([
    ['has sent all that it stores', ({ report }) => report({})],
    ['is down', ({ peers }) => Object.assign(peers.Uppsala, { presence: 'dead' })],
  ])('fetches a file once its home %s', async (_case, cause) => {
    const fixture = await createFixture();
    expect(fixture.stored.size).toBe(0);
    cause(fixture);
    await fixture.pass();
    expect([fixture.stored.size, fixture.gapFiller.status().known]).toEqual([1, { files: 0, bytes: 0 }]);
  });

  it.each<[string, (fixture: Fixture) => unknown]>([
    ['that was purged', ({ purge }) => purge(1)],
    ['of an erased or local-only account', ({ state }) => Object.assign(state, { isStored: false })],
    ['whose purge may be in a log that it is recovering', ({ state }) => Object.assign(state, { isRebuilding: true })],
    ['whose purge may be in a log that its home is sending', ({ report }) => report({ lagMs: null })],
    ['from a draining node', ({ peers }) => Object.assign(peers.Lyon.record, { state: 'draining' })],
  ])('fetches no file %s', async (_case, cause) => {
    const fixture = await createFixture();
    fixture.report({});
    await cause(fixture);
    await fixture.pass();
    expect(fixture.state.spareBytes).toBe(1e9);
  });

  it('says that no node has a file only until its home is back', async () => {
    const { peers, held, missing, pass } = await createFixture();
    held.clear();
    peers.Uppsala.presence = 'dead';
    await pass();
    expect(missing()).toContain('no reachable node has 1');
    peers.Uppsala.presence = 'alive';
    await pass();
    expect(missing()).toBe('1 file, 1.0 kB');
  });

  it('deletes a file whose account was erased during the fetch', async () => {
    const { state, stored, report, pass } = await createFixture();
    state.onFetch = () => {
      state.isStored = false;
    };
    report({});
    await pass();
    expect([state.isStored, stored.size]).toEqual([false, 0]);
  });

  it('uses only spare space, says so, and goes on when there is more', async () => {
    const { state, report, missing, pass } = await createFixture(3);
    state.spareBytes = 1.5 * SIZE;
    report({});
    await pass();
    expect(missing()).toMatch(/^2 files.*repository.capacityBytes/);
    state.spareBytes = 1e9;
    await pass();
    expect(missing()).toBe('nothing');
  });

  it('fills more gaps than fit in memory, although no node has the first ones', async () => {
    const { gapFiller, held, stored, report, pass } = await createFixture(10, 3);
    expect(gapFiller.status().missing).toEqual({ files: 10, bytes: 10 * SIZE });
    for (const blob of [...held].sort().slice(0, 3)) held.delete(blob);
    report({});
    await pass(600_000);
    expect(stored).toEqual(held);
    expect(gapFiller.status()).toMatchObject({ missing: { files: 3 }, unavailableFiles: 3 });
  });
});
