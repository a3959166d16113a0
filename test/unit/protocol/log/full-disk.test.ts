/** Tests the account log on a full disk: reads work, no entry builds on a failed write, and recovery is automatic. */
import { afterEach, expect, it } from 'vitest';
import { ACCOUNT_LOG_DB_NAMESPACES } from '../../../../protocol/log/namespaces.js';
import type { KeyValueStore, KeyValueWriteOp } from '../../../../protocol/runtime/store/store.js';
import { keyValueStoreErrors } from '../../../../protocol/runtime/store/store.js';
import {
  ACCOUNT,
  HISTORY,
  historyCreated,
  historyRenamed,
  openTestLog,
  removeTestLogs,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

/** Simulates a store on a full disk: commits are rejected and failure listeners are notified. */
class FullDisk {
  isFull = false;
  private readonly listeners = new Set<() => void>();

  wrap = (store: KeyValueStore): KeyValueStore => ({
    get: (...args) => store.get(...args),
    getSync: (...args) => store.getSync(...args),
    iterate: (...args) => store.iterate(...args),
    commit: async (ops: readonly KeyValueWriteOp[]) => {
      if (!this.isFull || ops.length === 0) return store.commit(ops);
      for (const listener of this.listeners) listener();
      throw keyValueStoreErrors('full', { folder: '/data' });
    },
    onFailure: (listener) => {
      this.listeners.add(listener);
      return () => this.listeners.delete(listener);
    },
    close: () => store.close(),
  });
}

async function openOnFullDisk() {
  const disk = new FullDisk();
  const test = await openTestLog({ wrap: disk.wrap });
  const { log } = test;
  await log.append(ACCOUNT, () => [historyCreated()]);
  disk.isFull = true;
  await expect(log.append(ACCOUNT, () => [historyRenamed('lost')])).rejects.toMatchObject({ code: 'store/full' });
  const name = async () => (await log.view(ACCOUNT)).get('history', HISTORY)?.name;
  return { ...test, disk, name };
}

it('shows saved changes but not rejected ones', async () => {
  const { log, name } = await openOnFullDisk();
  expect(await name()).toBe('a history');
  await expect(log.append(ACCOUNT, () => [historyRenamed('again')])).rejects.toMatchObject({ code: 'store/full' });
  expect(await name()).toBe('a history');
});

it('accepts an append that produces no entries', async () => {
  const { log } = await openOnFullDisk();
  const { entries, view } = await log.append(ACCOUNT, () => []);
  expect([entries, view.get('history', HISTORY)?.name]).toEqual([[], 'a history']);
});

it('continues in a new segment once there is space', async () => {
  const { log, disk, name } = await openOnFullDisk();
  const before = log.writer;
  await name();
  disk.isFull = false;
  await log.append(ACCOUNT, () => [historyRenamed('with room')]);
  expect([await name(), log.writer === before]).toEqual(['with room', false]);
  expect(Object.keys(await log.vector(ACCOUNT))).toHaveLength(2);
});

it("rebuilds an earlier version's records in memory, and saves them once there is space", async () => {
  const { store, disk, folder, close } = await openOnFullDisk();
  disk.isFull = false;
  const row = JSON.parse(
    Buffer.from((await store.get(ACCOUNT_LOG_DB_NAMESPACES.account, ACCOUNT)) as Uint8Array).toString(),
  );
  await store.commit([
    { ns: ACCOUNT_LOG_DB_NAMESPACES.account, key: ACCOUNT, value: JSON.stringify({ ...row, reducer: 0 }) },
    { ns: ACCOUNT_LOG_DB_NAMESPACES.record, key: `${ACCOUNT}/history/${HISTORY}`, delete: true },
  ]);
  await close();
  const full = new FullDisk();
  const again = await openTestLog({ folder, wrap: full.wrap });
  full.isFull = true;
  expect((await again.log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('a history');
  full.isFull = false;
  await again.log.append(ACCOUNT, () => [historyRenamed('with room')]);
  expect(
    JSON.parse(
      Buffer.from((await again.store.get(ACCOUNT_LOG_DB_NAMESPACES.account, ACCOUNT)) as Uint8Array).toString(),
    ).reducer,
  ).not.toBe(0);
});
