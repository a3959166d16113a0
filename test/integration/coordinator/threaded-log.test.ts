/** Tests the repository's log on a real worker thread, with real signatures and a real shared database. */

import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { BroadcastChannel } from 'node:worker_threads';
import { afterAll, expect, it, onTestFinished, vi } from 'vitest';
import { ThreadedAccountLog } from '../../../coordinator/repository/threaded-log.js';
import type { DraftLogEntry } from '../../../protocol/account/entry.js';
import { deleteAccountLog } from '../../../protocol/erasure/log-rows.js';
import type { LogSegmentEntryBatch } from '../../../protocol/log/segment.js';
import { createLogSegmentAuthenticator } from '../../../protocol/log/segment-trust.js';
import { openAccountLog } from '../../../protocol/log/store-account-log.js';
import { viewToCanonicalJson } from '../../../protocol/log/view.js';
import { UsageCollectorCheckpoints } from '../../../protocol/ops/usage/checkpoints.js';
import { readNextUsageRows } from '../../../protocol/ops/usage/log-reader.js';
import { StoredAccountLogReader } from '../../../protocol/ops/usage/stored-log.js';
import { silentLogger } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../protocol/runtime/random.js';
import { openSharedStore } from '../../../protocol/runtime/store/shared-store.js';
import { openLevel, openStore } from '../../../protocol/runtime/store/store.js';
import { STORE_THREAD_LIMITS } from '../../../protocol/runtime/store/store-thread.js';
import { createNodeKey, type NodeKey } from '../../../protocol/trust/identity.js';
import { issueLease } from '../../../protocol/trust/lease.js';
import { compileEntry } from '../../fixtures/compile.js';
import {
  ACCOUNT,
  collect,
  datasetCreated,
  historyCreated,
  historyRenamed,
  jobEnded,
  jobSubmitted,
  removeTestLogs,
  singleFileContent,
  temporaryFolder,
  toHexEntityId,
} from '../../fixtures/protocol/log/fixture.js';
import { ManualClock } from '../../support/manual-clock.js';
import { isNeverErased } from '../../support/open-guards.js';

afterAll(removeTestLogs);

const BLOB = `bafkr4i${'a'.repeat(52)}`;
const NO_SPACE = new Error('No space left on device');

/** Writes a script that runs the real worker, and crashes or hangs when it is told to. */
function createFaultyWorker(folder: string) {
  const entry = join(folder, 'worker.mjs');
  writeFileSync(
    entry,
    `import ${JSON.stringify(compileEntry('coordinator/repository/log-thread-main.ts'))};
     const faults = new BroadcastChannel(${JSON.stringify(folder)});
     faults.onmessage = ({ data }) => {
       faults.postMessage('begun');
       while (data === 'hang');
       throw new Error('a bug');
     };
     faults.unref();`,
  );
  const faults = new BroadcastChannel(folder);
  onTestFinished(() => faults.close());
  const inject = (fault: 'crash' | 'hang') =>
    new Promise((resolve) => {
      faults.onmessage = resolve;
      faults.postMessage(fault);
    });
  return { entry, inject };
}

async function openRepository() {
  const root = await temporaryFolder();
  const folder = join(root, 'store');
  const [coordinator, node] = [await createNodeKey(join(root, 'c.key')), await createNodeKey(join(root, 'n.key'))];
  const clock = new ManualClock();
  const common = { clock, random: systemRandom, log: { ...silentLogger, error: vi.fn() } };
  const trustOf = (signer: NodeKey) =>
    createLogSegmentAuthenticator({ signer, coordinator: () => coordinator.peerId, origin: undefined });
  const token = issueLease(coordinator, { account: ACCOUNT, epoch: 1, node: node.peerId }, clock.now());
  const homeStore = await openStore(join(root, 'home'));
  const leases = { current: (account: string) => ({ account, epoch: 1, token }) };
  const home = await openAccountLog(
    {
      ...common,
      store: homeStore,
      leases,
      trust: trustOf(node),
      secrets: undefined,
      releaseGate: undefined,
      isErased: isNeverErased,
    },
    { folder },
  );
  const disk = { write: vi.fn((save: () => Promise<void>) => save()), probe: vi.fn(async () => {}) };
  const store = await openSharedStore(folder, {
    tryDisk: disk.probe,
    async openDb() {
      // An exclusive opening fails while any thread still has the database open.
      await (await openLevel(folder)).close();
      const db = await openLevel(folder, 'owner');
      const batch = db.batch as (...args: unknown[]) => Promise<void>;
      return Object.assign(db, { batch: (...args: unknown[]) => disk.write(() => batch(...args)) });
    },
  });
  const deps = {
    ...common,
    store,
    leases: { current: () => undefined },
    trust: trustOf(coordinator),
    secrets: undefined,
    releaseGate: undefined,
    isErased: vi.fn(() => false),
    withReceived: vi.fn((_key: unknown, writer: string) => [{ ns: 'mark', key: writer, value: '' }]),
  };
  const { entry, inject } = createFaultyWorker(root);
  const log = await ThreadedAccountLog.open(deps, { folder, entry });
  onTestFinished(async () => {
    await Promise.all([log.stop(), home.stop?.()]);
    await Promise.all([store.close(), homeStore.close()]);
  });
  const applied: number[] = [];
  log.onApplied(({ entries }) => applied.push(...entries.map(({ seq }) => seq)));
  return {
    ...{ log, store, deps, disk, clock, folder, node, applied, inject },
    /** Appends at the home, and returns the batch that it would push. */
    async write(...drafts: DraftLogEntry[]) {
      const { entries } = await home.append(ACCOUNT, () => drafts);
      const key = { account: ACCOUNT, epoch: 1, writer: home.writer };
      return (await home.read(key, entries[0]?.seq ?? 1, 2 ** 20)) as LogSegmentEntryBatch;
    },
    /** Compares the worker's memory, and the verified rows on disk, with the home. */
    async expectSameAsHome() {
      for (const copy of [log, await openAccountLog(deps, { folder })]) {
        expect(await copy.vector(ACCOUNT)).toEqual(await home.vector(ACCOUNT));
        expect(viewToCanonicalJson(await copy.view(ACCOUNT))).toBe(viewToCanonicalJson(await home.view(ACCOUNT)));
      }
    },
  };
}

it('verifies and applies entries without reads or signature checks on the main thread', async () => {
  const { log, store, deps, node, applied, write, expectSameAsHome } = await openRepository();
  const run = await write(historyCreated(), datasetCreated(toHexEntityId(1), 1, { content: singleFileContent(BLOB) }));
  const commit = vi.spyOn(store, 'commit');
  const work = [vi.spyOn(store, 'get'), vi.spyOn(store, 'iterate'), vi.spyOn(deps.trust, 'openHead')];
  const needed: unknown[] = [];
  log.needs.onNeeded((blobs) => needed.push({ blobs, commits: commit.mock.calls.length }));
  await expect(log.receive({ ...run, entries: run.entries.toReversed() })).rejects.toMatchObject({
    name: 'DomainError',
    code: 'log/untrusted',
    kind: 'untrusted',
  });
  expect(await log.receive(run)).toMatchObject({ seq: 2 });
  for (const spy of work) expect(spy).not.toHaveBeenCalled();
  expect(needed).toEqual([{ blobs: [BLOB], commits: 0 }]);
  expect(commit.mock.calls.map(([ops]) => ops.filter(({ ns }) => !ns.startsWith('log.')))).toEqual([
    [{ ns: 'mark', key: node.peerId, value: '' }],
  ]);
  expect(applied).toEqual([1, 2]);
  expect([...(await log.needs.of(BLOB)).neededBy]).toEqual([ACCOUNT]);
  await expectSameAsHome();
});

it('derives the same usage rows as the main thread, with current node names', async () => {
  const { log, store, folder, write } = await openRepository();
  const jobs = Array.from({ length: 120 }, (_, number) => toHexEntityId(1000 + number));
  const ended = { startedAt: 2e12, endedAt: 2e12 };
  await log.receive(await write(...jobs.flatMap((id) => [jobSubmitted(id, toHexEntityId(1)), jobEnded(id, ended)])));
  const given = { key: Buffer.alloc(32, 1), generation: 'first', self: undefined };
  const stored = new StoredAccountLogReader({ store, log: () => log }, { folder });
  const [notes, batch] = [new UsageCollectorCheckpoints(store), new UsageCollectorCheckpoints(store)];
  for (const name of ['Uppsala', 'Renamed']) {
    const rows = await log.readUsageRows(ACCOUNT, { ...given, uncommitted: batch.writtenFor(ACCOUNT) }, () => name);
    batch.take(rows);
    expect(rows).toMatchObject(await readNextUsageRows({ ...given, log: stored, notes, nameOf: () => name }, ACCOUNT));
    expect(rows.changes[0]).toMatchObject({ node: name });
  }
  expect(batch.ops()).toEqual(notes.ops());
});

it('acknowledges nothing on a full disk, still reads, and resumes when there is space', async () => {
  const { log, disk, applied, write, expectSameAsHome } = await openRepository();
  await log.receive(await write(historyCreated()));
  const runs = [await write(historyRenamed('second')), await write(historyRenamed('third'))];
  disk.write.mockRejectedValueOnce(NO_SPACE);
  disk.probe.mockRejectedValue(NO_SPACE);
  await Promise.all(runs.map((run) => expect(log.receive(run)).rejects.toMatchObject({ code: 'store/full' })));
  expect([...(await log.view(ACCOUNT)).list('history')]).toMatchObject([{ name: 'a history' }]);
  disk.probe.mockResolvedValue();
  await Promise.all(runs.map((run) => log.receive(run)));
  expect(applied).toEqual([1, 2, 3]);
  await expectSameAsHome();
});

it('stores no entries that follow a failed commit', async () => {
  const { log, store, deps, write, expectSameAsHome } = await openRepository();
  const runs = [await write(historyCreated()), await write(historyRenamed('second'))];
  deps.withReceived.mockImplementationOnce(() => {
    throw new Error('a bug');
  });
  await Promise.all(runs.map((run) => expect(log.receive(run)).rejects.toThrow()));
  expect(await collect(store.iterate('log.entry'))).toEqual([]);
  for (const run of runs) await log.receive(run);
  await expectSameAsHome();
});

it('restarts a worker that crashed during a commit, and reports the saved entries once', async () => {
  const { log, deps, disk, applied, inject, write, expectSameAsHome } = await openRepository();
  const run = await write(historyCreated());
  disk.write.mockImplementationOnce(async (save) => {
    await inject('crash');
    await received.catch(() => {});
    return save();
  });
  const received = log.receive(run);
  await expect(received).rejects.toMatchObject({ code: 'thread/failed', data: { reason: 'a bug' } });
  await log.receive(run);
  expect(applied).toEqual([1]);
  expect(deps.log.error).toHaveBeenCalledOnce();
  await expectSameAsHome();
});

it('limits the calls that wait for a hung worker, and replaces it', async () => {
  const { log, clock, inject, write, expectSameAsHome } = await openRepository();
  const { callsMax, missedPingsMax, pingIntervalMs, closeMs } = STORE_THREAD_LIMITS;
  const run = await write(historyCreated());
  await inject('hang');
  const waiting = Array.from({ length: callsMax }, () => log.unload(ACCOUNT).catch(({ code }) => code));
  await expect(log.receive(run)).rejects.toMatchObject({ code: 'thread/busy' });
  clock.advance((missedPingsMax + 1) * pingIntervalMs + closeMs);
  expect(new Set(await Promise.all(waiting))).toEqual(new Set(['thread/failed']));
  await log.receive(run);
  await expectSameAsHome();
});

it('drops the entries of an erased account, also those that arrive during the compaction', async () => {
  const { log, store, deps, folder, write, expectSameAsHome } = await openRepository();
  const run = await write(historyCreated(undefined, 'Zq8xW3vK'));
  await log.receive(run);
  deps.isErased.mockReturnValue(true);
  await log.unload(ACCOUNT);
  await deleteAccountLog(store, ACCOUNT);
  let isCompacted = false;
  const compaction = store.compact?.(['compaction']).finally(() => {
    isCompacted = true;
  });
  while (!isCompacted) expect(await log.receive(run)).toMatchObject({ seq: 1 });
  await compaction;
  expect(readdirSync(folder).filter((name) => readFileSync(join(folder, name)).includes('Zq8xW3vK'))).toEqual([]);
  // The log of an account that is no longer local-only comes back.
  deps.isErased.mockReturnValue(false);
  await log.receive(run);
  await expectSameAsHome();
});

it('rebuilds an outdated account on the worker, shows the progress, and continues after a crash', async () => {
  const { log, store, disk, inject, write, expectSameAsHome } = await openRepository();
  const content = singleFileContent(BLOB);
  const datasets = Array.from({ length: 1200 }, (_, at) =>
    datasetCreated(toHexEntityId(0x1000 + at), at + 1, { content }),
  );
  await log.receive(await write(historyCreated(), ...datasets));
  await log.unload(ACCOUNT);
  const row = { reducer: 0, clock: toHexEntityId(0), applied: 1 };
  await store.commit([{ ns: 'log.account', key: ACCOUNT, value: JSON.stringify(row) }]);
  const shown: unknown[] = [];
  disk.write.mockImplementationOnce(async (save) => {
    shown.push(log.rebuilds.status());
    await inject('crash');
    await save();
  });
  await expect(log.needs.of(BLOB)).rejects.toMatchObject({ code: 'thread/failed' });
  expect(shown).toEqual([{ accountsLeft: 1, running: [{ account: ACCOUNT, percent: expect.any(Number) }] }]);
  expect((await log.needs.of(BLOB)).neededBy).toEqual(new Set([ACCOUNT]));
  expect(log.rebuilds.status()).toBeUndefined();
  await expectSameAsHome();
});
