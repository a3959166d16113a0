import { afterEach, describe, expect, it } from 'vitest';
import { ReplicationLedger } from '../../../../../node/network/replication/ledger.js';
import {
  getReferencedBlobs,
  ReplicationDurabilityTracker,
} from '../../../../../node/network/replication/replication.js';
import { listNeededBlobs } from '../../../../../protocol/account/records.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { advanceClockUntil } from '../../../../fixtures/node/network/drain/fixture.js';
import {
  ACCOUNT,
  collect,
  copyAccountLog,
  datasetCreated,
  HISTORY,
  historyCreated,
  jobEnded,
  jobSubmitted,
  openTestLog,
  removeTestLogs,
  singleFileContent,
} from '../../../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../../../support/manual-clock.js';
import { MemoryStore } from '../../../../support/memory-store.js';
import { openDurabilityGuards } from '../../../../support/placement-guards.js';
import { FakeHolder, FakeHolders } from './fake-transport.js';

afterEach(removeTestLogs);

const content = (...blobs: string[]) => ({
  content: {
    state: 'ok',
    extension: 'txt',
    files: blobs.map((blob, index) => ({ role: index === 0 ? 'primary' : 'extra', path: `f${index}`, blob, size: 10 })),
    size: 10,
    peek: '',
    blurb: '',
    info: '',
    metadata: {},
  },
});

async function createFixture() {
  const clock = new ManualClock();
  // Use separate stores, so that the ledger's store can fail while the log's still works.
  const store = new MemoryStore();
  const mine = await openTestLog({ node: 'me', clock: Object.assign(clock, { ms: 0 }), wrap: () => new MemoryStore() });
  const ledger = new ReplicationLedger({ store, clock, logger: silentLogger });
  await ledger.start();
  const holders = new FakeHolders([new FakeHolder('repo', 'repository', 'repository'), new FakeHolder('b')]);
  const foreign = { atRisk: 3, isSafe: true, uploadsLeft: 0 };
  const guards = await openDurabilityGuards();
  const make = (tracked = ledger, log = mine.log) =>
    new ReplicationDurabilityTracker(
      {
        ...guards,
        log,
        ledger: tracked,
        holders,
        blobs: { size: () => 10 },
        clock,
        logger: silentLogger,
        paused: () => false,
        foreignAtRisk: () => foreign.atRisk,
        isForeignSafe: () => foreign.isSafe,
        uploadsLeft: () => foreign.uploadsLeft,
      },
      { copies: 2 },
    );
  /** Records that both holders have the journal up to `position`. */
  const confirmLog = async (position: number, writer = mine.log.writer) => {
    for (const peer of ['repo', 'b']) await ledger.confirmLog(writer, peer, position, 's');
  };
  return { clock, store, mine, ledger, holders, make, replication: make(), foreign, confirmLog };
}

describe('durability tracking', () => {
  it("tracks every blob that this node's entries refer to, and reports when a dataset is safe", async () => {
    const { clock, mine, ledger, replication, confirmLog } = await createFixture();
    await replication.start();
    await mine.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1, content('x', 'y'))]);
    await advanceClockUntil(clock, async () => (await ledger.blob('y')) !== undefined);
    const view = await mine.log.view(ACCOUNT);
    const dataset = view.items(HISTORY).datasets[0];
    if (dataset === undefined) throw new Error('no dataset');
    expect(await replication.durability(view, dataset)).toEqual({ state: 'at-risk', holders: [], copies: 2 });
    await ledger.confirmBlobs('repo', 's', ['x', 'y']);
    await ledger.confirmBlobs('b', 's', ['x']);
    expect(await replication.durability(view, dataset)).toMatchObject({
      state: 'at-risk',
      holders: [{ peer: 'repo' }],
    });
    await ledger.confirmBlobs('b', 's', ['y']);
    expect(replication.status()).toMatchObject({
      safe: { blobs: 2, bytes: 20 },
      atRisk: { blobs: 0 },
      logAtRisk: 2 + 3,
    });
    await confirmLog(2);
    expect(await replication.durability(view, dataset)).toMatchObject({
      state: 'safe',
      holders: [{ peer: 'repo' }, { peer: 'b' }],
    });
    await replication.stop();
  });

  it('does not count a copy on another node of the same institution', async () => {
    const { ledger, holders, replication } = await createFixture();
    holders.all.push(new FakeHolder('sister', 'own'));
    await ledger.track([{ blob: 'x', size: 10 }]);
    await ledger.confirmBlobs('sister', 's', ['x']);
    expect(replication.onlyHere()).toMatchObject({ objects: 1 });
    await ledger.confirmBlobs('b', 's', ['x']);
    expect([replication.onlyHere().objects, replication.status().atRisk.blobs]).toEqual([0, 1]);
    await ledger.confirmBlobs('repo', 's', ['x']);
    expect(replication.status().atRisk.blobs).toBe(0);
  });

  it('never reports a linked file as safe', async () => {
    const { mine, replication, confirmLog } = await createFixture();
    await replication.start();
    const linked = { node: 'here', nodeName: 'Uppsala', uri: 'gxfiles://runs/a', size: 1, changedAt: 1 };
    const created = { content: { ...content().content, linked } };
    await mine.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1, created)]);
    await confirmLog(2);
    const view = await mine.log.view(ACCOUNT);
    const dataset = view.items(HISTORY).datasets[0];
    expect(dataset && (await replication.durability(view, dataset))).toEqual({
      state: 'at-risk',
      holders: [],
      copies: 2,
    });
    await replication.stop();
  });

  describe('reports a dataset as safe only when its log entries are safe', () => {
    const [FIRST, SECOND] = ['00000000000000c1', '00000000000000c2'];

    async function withOneSafe() {
      const created = await createFixture();
      const { clock, mine, ledger, make, confirmLog } = created;
      const replication = make();
      await replication.start();
      await mine.log.append(ACCOUNT, () => [historyCreated(), datasetCreated(FIRST, 1, content('x'))]);
      await advanceClockUntil(clock, async () => (await ledger.blob('x')) !== undefined);
      for (const peer of ['repo', 'b']) await ledger.confirmBlobs(peer, 's', ['x']);
      await confirmLog(2);
      const getState = async (id: string, by = replication) => {
        const view = await mine.log.view(ACCOUNT);
        return (await by.durability(view, view.get('dataset', id) as never)).state;
      };
      expect(await getState(FIRST)).toBe('safe');
      return { ...created, replication, getState };
    }

    it('a copy of a safe dataset is at risk until its own entry is replicated, and the original stays safe', async () => {
      const { mine, confirmLog, replication, getState } = await withOneSafe();
      const states: Promise<string>[] = [];
      const copying = mine.log.append(ACCOUNT, () => {
        // Readers can see the new dataset in memory before it is on disk.
        queueMicrotask(() => states.push(getState(SECOND)));
        return [datasetCreated(SECOND, 2, content('x'))];
      });
      await copying;
      expect(await Promise.all(states)).toEqual(['at-risk']);
      expect([await getState(FIRST), await getState(SECOND)]).toEqual(['safe', 'at-risk']);
      expect(replication.status().logAtRisk).toBe(1 + 3);
      await confirmLog(3);
      expect(await getState(SECOND)).toBe('safe');
      await replication.stop();
    });

    it('an update puts the dataset at risk until that entry is replicated', async () => {
      const { mine, confirmLog, replication, getState } = await withOneSafe();
      await mine.log.append(ACCOUNT, () => [{ type: 'dataset.updated', payload: { id: FIRST, name: 'new' } }]);
      expect(await getState(FIRST)).toBe('at-risk');
      await confirmLog(3);
      expect(await getState(FIRST)).toBe('safe');
      await replication.stop();
    });

    it('entries that other nodes wrote for the account must be safe too', async () => {
      const { foreign, replication, getState } = await withOneSafe();
      foreign.isSafe = false;
      expect(await getState(FIRST)).toBe('at-risk');
      await replication.stop();
    });

    it('entries from before a restart must be safe too', async () => {
      const { mine, make, replication, ledger, getState, confirmLog } = await withOneSafe();
      await replication.stop();
      await mine.log.append(ACCOUNT, () => [datasetCreated(SECOND, 2, content('x'))]);
      const former = mine.log.writer;
      const log = Object.assign(Object.create(mine.log), { writtenBy: () => ({ writer: 'next', position: 0 }) });
      const again = make(ledger, log);
      await again.start();
      expect(await getState(SECOND, again)).toBe('at-risk');
      await confirmLog(3, former);
      expect(await getState(SECOND, again)).toBe('safe');
      await again.stop();
    });

    it('the confirmations of a holder that stops serving do not count', async () => {
      const { holders, replication, getState } = await withOneSafe();
      holders.of('b').serving = false;
      expect(await getState(FIRST)).toBe('at-risk');
      await replication.stop();
    });
  });

  it('counts an accepted upload that is not processed yet as at risk', async () => {
    const { foreign, replication } = await createFixture();
    foreign.uploadsLeft = 2;
    expect(replication.status().atRisk).toMatchObject({ blobs: 2 });
  });

  it('counts an entry whose blobs are not in the ledger yet as at risk', async () => {
    const { store, mine, replication, ledger, confirmLog, clock } = await createFixture();
    await replication.start();
    store.failure = new Error('no space left');
    await mine.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1, content('x'))]);
    store.failure = undefined;
    await confirmLog(2);
    expect([replication.status().atRisk.blobs, replication.status().logAtRisk]).toEqual([0, 2 + 3]);
    await advanceClockUntil(clock, async () => (await ledger.blob('x')) !== undefined);
    expect([replication.status().atRisk.blobs, replication.status().logAtRisk]).toEqual([1, 3]);
    await replication.stop();
  });

  it('resumes after ledger writes have failed for a while', async () => {
    const { clock, store, mine, ledger, replication } = await createFixture();
    await replication.start();
    store.failure = new Error('no space left');
    await mine.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1, content('x'))]);
    for (let i = 0; i < 20; i++) {
      clock.advance(500);
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(await ledger.blob('x')).toBeUndefined();
    store.failure = undefined;
    await advanceClockUntil(clock, async () => (await ledger.blob('x')) !== undefined);
    await replication.stop();
  });

  it('tracks blobs at startup that were not recorded before a crash', async () => {
    const { mine, ledger, replication } = await createFixture();
    await mine.log.append(ACCOUNT, () => [historyCreated(), datasetCreated('00000000000000c1', 1, content('x'))]);
    expect(await ledger.blob('x')).toBeUndefined();
    await replication.start();
    expect(await ledger.blob('x')).toMatchObject({ size: 10 });
    await replication.stop();
  });

  it('tracks the blobs of an adopted account, and reports which are new', async () => {
    const { mine, replication } = await createFixture();
    const former = await openTestLog({ node: 'former', wrap: () => new MemoryStore() });
    const build = { id: '00000000000000d1', createdAt: 1, key: 'mine', name: 'Mine', chromosomes: 1 };
    await former.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated('00000000000000c1', 1, content('x', 'y')),
      { type: 'genome_build.created', payload: { ...build, lengths: { blob: 'z', size: 3 } } },
    ]);
    await copyAccountLog(former.log, mine.log);
    const view = await mine.log.view(ACCOUNT);
    const fresh = async () => (await collect(replication.adopt(listNeededBlobs(view)))).flat().sort();
    expect(await fresh()).toEqual(['x', 'y', 'z']);
    expect(await fresh()).toEqual([]);
  });

  it("uses the file size from the dataset's entry, even if a job log is the same blob", async () => {
    const { mine, ledger, replication } = await createFixture();
    const former = await openTestLog({ node: 'former', wrap: () => new MemoryStore() });
    const [job, output] = ['00000000000000e1', '00000000000000c1'];
    await former.log.append(ACCOUNT, () => [
      historyCreated(),
      datasetCreated(output, 1, { content: singleFileContent('x', 7) }),
      jobSubmitted(job, output),
      jobEnded(job, { stdoutBlob: 'x', stderrBlob: 'y' }),
    ]);
    await copyAccountLog(former.log, mine.log);
    await collect(replication.adopt(listNeededBlobs(await mine.log.view(ACCOUNT))));
    expect([...(await ledger.find(['x', 'y'])).values()].map(({ size }) => size)).toEqual([7, 10]);
  });

  it('finds all blob references in an entry', () => {
    const files = content('x').content;
    expect(getReferencedBlobs({ type: 'dataset.created', payload: { content: files } })).toEqual([
      { blob: 'x', size: 10 },
    ]);
    expect(
      getReferencedBlobs({
        type: 'job.outcome',
        payload: { outputs: { out: files }, stdoutBlob: 'o', stderrBlob: 'e' },
      }),
    ).toEqual([
      { blob: 'x', size: 10 },
      { blob: 'o', size: undefined },
      { blob: 'e', size: undefined },
    ]);
    expect(getReferencedBlobs({ type: 'history.updated', payload: { name: 'x' } })).toEqual([]);
  });
});
