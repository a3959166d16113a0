/** Tests the order of a node's copies with its real log and ledger, on one link of 1 MB/s that all holders share. */
import { afterEach, describe, expect, it } from 'vitest';
import { BlobReplicator, type BlobReplicatorOptions } from '../../../../../node/network/replication/blob-replicator.js';
import { FileWorthTracker } from '../../../../../node/network/replication/file-worth.js';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import type { DraftLogEntry } from '../../../../../protocol/account/entry.js';
import { BlobUseReader } from '../../../../../protocol/log/blob-uses.js';
import { silentLogger as logger } from '../../../../../protocol/runtime/logging/logger.js';
import { ThroughputLimiter } from '../../../../../protocol/runtime/waiting/throttle.js';
import { advanceClockUntil, constantRandom as random } from '../../../../fixtures/node/network/drain/fixture.js';
import {
  ACCOUNT,
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  singleFileContent,
  toHexEntityId,
} from '../../../../fixtures/protocol/log/fixture.js';
import { computeTextBlobId as blobOf } from '../../../../sim/executor.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openBlobGuards } from '../../../../support/placement-guards.js';
import { FakeHolder, FakeHolders, FakeReplicationTransport } from './fake-transport.js';

const MB = 1e6;
const PACKET_BYTES = 100_000;
const running: { stop(): Promise<void> }[] = [];

afterEach(async () => {
  for (const part of running.splice(0)) await part.stop();
  await removeTestLogs();
});

/** Replication starts paused, so that a test can build a backlog. */
async function createFixture(options: Partial<BlobReplicatorOptions> = {}) {
  const clock = new ManualClock();
  const { log, store } = await openTestLog({ wrap: () => new MemoryStore() });
  const append = (...drafts: DraftLogEntry[]) => log.append(ACCOUNT, () => drafts);
  await append(historyCreated());
  const ledger = new ReplicationLedger({ store, clock, logger });
  await ledger.start();
  const holders = new FakeHolders([new FakeHolder('repo', 'repository', 'repository'), new FakeHolder('b')]);
  const files = new Map<string, { name: string; size: number }>();
  const state = { sentBytes: 0, isServed: true, refusesRefills: false, speeds: new Map<string, number>() };
  /** The bytes on the link by the time of each arrival, by file and holder. */
  const arrivals = new Map<string, number>();
  const [received, receiving] = [new Map<string, number>(), new Map<string, AbortSignal>()];
  const link = new ThroughputLimiter(clock, MB);
  const ownLinks = new Map<string, ThroughputLimiter>();
  const lane = new FakeReplicationTransport(holders);
  const confirm = lane.send.bind(lane);
  lane.send = async (peer, blobs, signal, pace, isRefill?: boolean) => {
    const { storeId } = await lane.have(peer, [], signal);
    if (isRefill && state.refusesRefills)
      return { storeId, confirmed: [], refused: blobs.map((blob) => ({ blob, code: 'blobs/no-space', reason: '' })) };
    for (const { name, size } of blobs.flatMap((blob) => files.get(blob) ?? [])) {
      const copy = `${name} at ${peer}`;
      receiving.set(copy, signal);
      for (let sent = received.get(copy) ?? 0; sent < size; sent += PACKET_BYTES) {
        await pace?.(PACKET_BYTES, signal);
        await (ownLinks.get(peer) ?? link).take(PACKET_BYTES, signal);
        received.set(copy, sent + PACKET_BYTES);
        state.sentBytes += PACKET_BYTES;
      }
      if (!arrivals.has(copy)) arrivals.set(copy, state.sentBytes);
    }
    return confirm(peer, blobs, signal);
  };
  const uses = new BlobUseReader(store);
  const fileWorth = new FileWorthTracker({
    uses,
    accountLog: log,
    isServed: () => state.isServed,
    hasMoved: () => !state.isServed,
    logger,
  });
  const speedTo = (peer: string) => state.speeds.get(peer);
  const replicator = new BlobReplicator(
    { ...(await openBlobGuards()), fileWorth, speedTo, blobs: files, ledger, lane, holders, clock, random, logger },
    { copies: 2, maySendTo: null, pushDeadlineMs: 1e8, paused: true, ...options },
  );
  for (const part of [fileWorth, replicator]) await part.start();
  running.push(replicator, fileWorth);

  /** Runs the job that creates a dataset, and returns the dataset's id. A name with "upload" makes it an upload. */
  const add = async (name: string, size: number, whileRunning?: (id: string) => Promise<unknown>) => {
    const [blob, id, job] = [blobOf(name), toHexEntityId(100 + files.size), toHexEntityId(500 + files.size)];
    files.set(blob, { name, size });
    const submitted = jobSubmitted(job, id);
    if (name.includes('upload')) submitted.payload.tool = '__DATA_FETCH__';
    await append(submitted, datasetCreated(id, files.size, { job, output: 'out' }));
    await whileRunning?.(id);
    await append(jobEnded(job, { outputs: { out: singleFileContent(blob, size) } }));
    await ledger.track([{ blob, size }]);
    return id;
  };
  const until = (condition: () => boolean) => {
    replicator.setPaused(false);
    return advanceClockUntil(clock, condition, 100);
  };
  return {
    clock,
    ledger,
    holders,
    replicator,
    state,
    files,
    arrivals,
    receiving,
    ownLinks,
    append,
    add,
    until,
    pass: (ms: number, end = clock.monotonic() + ms) => until(() => clock.monotonic() >= end),
    purge: (id: string) => append({ type: 'dataset.purged', payload: { id } }),
    remove: (id: string) => append({ type: 'dataset.updated', payload: { id, deleted: true } }),
    heldAtNode: (name: string) => ledger.confirmBlobs('b', 'store of b', [blobOf(name)]),
    /** Returns the megabytes that cross the link from now until a copy arrives. */
    async costOf(copy: string, before = state.sentBytes) {
      await until(() => arrivals.has(copy));
      return ((arrivals.get(copy) ?? 0) - before) / MB;
    },
  };
}

describe('a node with a backlog', () => {
  it('sends first copies of uploads, then of results, then further copies, and deleted data last', async () => {
    const { add, remove, until, arrivals } = await createFixture();
    await remove(await add('deleted upload', 5 * MB));
    await add('result', 5 * MB);
    await add('upload', 5 * MB);
    await until(() => arrivals.size === 6);
    expect([...arrivals.keys()]).toEqual([
      ...['upload at repo', 'result at repo', 'result at b', 'upload at b'],
      ...['deleted upload at repo', 'deleted upload at b'],
    ]);
  });

  it.each([1, 9, 100])('copies a new upload of %i MB within 1.5 times its size', async (size) => {
    const { add, pass, costOf } = await createFixture();
    for (let n = 0; n < 30; n++) await add(`result ${n}`, (n % 2 ? 1 : 50) * MB);
    await pass(21_000);
    await add('upload', size * MB);
    expect(await costOf('upload at repo')).toBeLessThanOrEqual(1.5 * size);
  });

  it('sends the files of a history last once it is deleted', async () => {
    const { add, append, pass, replicator, costOf } = await createFixture();
    await add('upload', 50 * MB);
    await add('result', 9 * MB);
    await pass(1000);
    const copy = { history: toHexEntityId(7), job: toHexEntityId(501), output: 'out' };
    replicator.setPaused(true);
    await append(historyCreated(copy.history), datasetCreated(toHexEntityId(8), 1, copy));
    await append({ type: 'history.updated', payload: { id: HISTORY, deleted: true } });
    expect(await costOf('result at b')).toBeLessThan(20);
  });

  it.each([
    ['an upload', 20, 25],
    ['a result', 0.5, 10],
  ])('lets %s of %d MB pass a huge upload', async (name, size, costMax) => {
    const { add, pass, costOf } = await createFixture();
    await add('huge upload', 10_000 * MB);
    await pass(1000);
    await add(name, size * MB);
    expect(await costOf(`${name} at repo`)).toBeLessThan(costMax);
  });

  it('starves nothing', async () => {
    const { add, remove, costOf } = await createFixture();
    await remove(await add('deleted', 2 * MB));
    for (let n = 0; n < 100; n++) await add(`upload ${n}`, 8 * MB);
    expect(await costOf('deleted at b')).toBeLessThan(400);
  });

  it.each([1, 2])('gives the first of %i copies to another holder when one stalls', async (copies) => {
    const { add, holders, clock, costOf } = await createFixture({ copies });
    holders.of('repo').hold = new Promise(() => {});
    await add('result', 50 * MB);
    await add('upload', 9 * MB);
    const begun = clock.monotonic();
    expect(await costOf('upload at b')).toBeLessThan(10);
    expect(clock.monotonic() - begun).toBeLessThan(15_000);
  });

  it('gives the first copy to a far faster holder', async () => {
    const { add, state, costOf } = await createFixture();
    state.speeds.set('repo', MB / 10).set('b', MB);
    await add('upload', 9 * MB);
    expect(await costOf('upload at b')).toBe(9);
  });

  it.each([false, true])('finds out that only its first holder is slow (stopping: %s)', async (isStopping) => {
    const { add, clock, ownLinks, replicator, costOf } = await createFixture();
    ownLinks.set('repo', new ThroughputLimiter(clock, (isStopping ? 0.1 : 0.3) * MB));
    replicator.allowance.isStopping = isStopping;
    await add('upload', 40 * MB);
    const begun = clock.monotonic();
    await costOf('upload at b');
    expect(clock.monotonic() - begun).toBeLessThan(90_000);
  });

  it('ends a push that stays paused, so that its holder can fetch the file, and resumes it later', async () => {
    const { add, pass, receiving, costOf } = await createFixture({ copies: 1 });
    await add('result', 50 * MB);
    await pass(5000);
    await add('later result', 50 * MB);
    await add('upload', 15 * MB);
    await pass(12_000);
    expect(receiving.get('result at repo')?.aborted).toBe(true);
    expect(await costOf('result at repo', 0)).toBe(65);
  });

  it('sends the first copy for an account that has moved, but leaves its repairs to the new home', async () => {
    const { add, ledger, heldAtNode, state, pass, arrivals } = await createFixture();
    await add('new', MB);
    await add('old', MB);
    await heldAtNode('old');
    await ledger.confirmBlobs('repo', 'lost store', [blobOf('old')]);
    await ledger.lapse('repo');
    state.isServed = false;
    await pass(10_000);
    expect([[...arrivals.keys()].sort(), await ledger.blob(blobOf('old'))]).toEqual([
      ['new at b', 'new at repo'],
      undefined,
    ]);
  });

  it('stops sending a file whose reference was not a dataset', async () => {
    const { append, files, ledger, state, pass } = await createFixture();
    const [id, lengths] = [toHexEntityId(9), { blob: blobOf('lengths'), size: 9 * MB }];
    files.set(lengths.blob, { name: 'lengths', size: lengths.size });
    await append({
      type: 'genome_build.created',
      payload: { id, key: 'own', name: 'Own', lengths, chromosomes: 1, createdAt: 1 },
    });
    await ledger.track([lengths]);
    await pass(2000);
    await append({ type: 'genome_build.deleted', payload: { id } });
    await pass(10_000);
    expect(state.sentBytes / MB).toBeCloseTo(2, 0);
  });

  it('pauses files for a slow push of log entries, but not for a stalled one', async () => {
    const { add, pass, replicator, state } = await createFixture();
    await add('upload', 50 * MB);
    void replicator.yieldToLog('b', new Promise(() => {}), 50_000);
    await pass(1700);
    const before = state.sentBytes;
    await pass(1000);
    expect(state.sentBytes).toBe(before);
    await pass(2000);
    expect(state.sentBytes).toBeGreaterThan(before);
  });

  it('sends every first copy whole before any second one while it stops', async () => {
    const { add, remove, replicator, costOf } = await createFixture();
    await remove(await add('deleted', 9 * MB));
    await add('result', 60 * MB);
    await add('upload', 2 * MB);
    replicator.allowance.isStopping = true;
    expect(await costOf('deleted at repo')).toBe(71);
  });
});

describe('a purged file', () => {
  it('is not sent or counted, whether it was purged during its job, in the queue or in transfer', async () => {
    const { add, purge, pass, ledger, state } = await createFixture();
    await add('unfinished', 9 * MB, purge);
    const ids = [await add('queued', 9 * MB), await add('upload', 9 * MB)];
    await pass(2000);
    for (const id of ids) await purge(id);
    await pass(30_000);
    expect(state.sentBytes).toBeLessThan(3 * MB);
    expect(ledger.count(1, (peer) => peer).atRisk.blobs).toBe(0);
  });

  it('is still sent while another dataset has it, or once it is uploaded again', async () => {
    const { add, append, purge, pass, arrivals } = await createFixture();
    const original = await add('copied', MB);
    await append(datasetCreated(toHexEntityId(8), 9, { content: singleFileContent(blobOf('copied'), MB) }));
    await purge(original);
    await purge(await add('upload', MB));
    await pass(5000);
    await add('upload', MB);
    await pass(5000);
    expect([...arrivals.keys()].sort()).toEqual(['copied at b', 'copied at repo', 'upload at b', 'upload at repo']);
  });

  it('stays in the ledger of a draining node, whose receipt covers it', async () => {
    const { add, purge, replicator, costOf } = await createFixture();
    await purge(await add('purged', MB));
    replicator.setCopies(2, false, true);
    expect(await costOf('purged at b')).toBe(2);
  });
});

describe('a safe file that the repository lacks', () => {
  async function createSafeFile(options: Partial<BlobReplicatorOptions> = {}) {
    const fixture = await createFixture({ copies: 1, ...options });
    const id = await fixture.add('safe upload', 5 * MB);
    await fixture.heldAtNode('safe upload');
    return { ...fixture, id };
  }

  it('is sent after everything else, at the rate of repairs', async () => {
    const { add, remove, pass, arrivals, replicator } = await createSafeFile({ repairBytesPerSecond: MB / 10 });
    await remove(await add('deleted', 5 * MB));
    await pass(50_000);
    expect([[...arrivals], replicator.hasFilesFor('repo')]).toEqual([[['deleted at repo', 5 * MB]], true]);
    await pass(10_000);
    expect([arrivals.has('safe upload at repo'), replicator.hasFilesFor('repo')]).toEqual([true, false]);
  });

  it('is fetched from a node at the rate of repairs, and more slowly while that sends a first copy', async () => {
    const { add, pass, replicator } = await createFixture({ repairBytesPerSecond: MB / 2 });
    let fetchedBytes = 0;
    const fetch = async () => {
      for (; fetchedBytes < 100 * MB; fetchedBytes += PACKET_BYTES) await replicator.paceRefill(PACKET_BYTES);
    };
    fetch().catch(() => {});
    await pass(10_000);
    expect(fetchedBytes / MB).toBeCloseTo(5, 0);
    await add('upload', 50 * MB);
    await pass(10_000);
    expect(fetchedBytes / MB).toBeLessThan(6.5);
  });

  it('is offered again after a rejection, which keeps no new file from the repository', async () => {
    const { add, pass, state, costOf } = await createSafeFile();
    state.refusesRefills = true;
    await pass(10_000);
    await add('new', MB);
    expect(await costOf('new at repo')).toBe(1);
    state.refusesRefills = false;
    expect(await costOf('safe upload at repo')).toBe(5);
  });

  it.each(['it is purged', 'its account has moved', 'the node stops'])('is not sent if %s', async (reason) => {
    const { id, purge, pass, state, replicator } = await createSafeFile();
    if (reason === 'it is purged') await purge(id);
    state.isServed = reason !== 'its account has moved';
    replicator.allowance.isStopping = reason === 'the node stops';
    await pass(10_000);
    expect(state.sentBytes).toBe(0);
  });
});
