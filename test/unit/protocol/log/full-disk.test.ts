/** A disk that takes no more bytes: everything can be read, nothing is built on what is in doubt, and it goes on by itself. */
import { afterEach, expect, it } from 'vitest';
import { LOG_NAMESPACE } from '../../../../protocol/log/namespaces.js';
import type { Store, StoreOp } from '../../../../protocol/runtime/store/store.js';
import { storeErrors } from '../../../../protocol/runtime/store/store.js';
import {
  ACCOUNT,
  HISTORY,
  historyCreated,
  historyRenamed,
  openTestLog,
  removeTestLogs,
} from '../../../fixtures/protocol/log/fixture.js';

afterEach(removeTestLogs);

/** Fails like a store on a full disk: everybody in the batch, and whoever listens. */
class FullDisk {
  isFull = false;
  private readonly listeners = new Set<() => void>();

  wrap = (store: Store): Store => ({
    get: (...asked) => store.get(...asked),
    getSync: (...asked) => store.getSync(...asked),
    iterate: (...asked) => store.iterate(...asked),
    commit: async (ops: readonly StoreOp[]) => {
      if (!this.isFull || ops.length === 0) return store.commit(ops);
      for (const listener of this.listeners) listener();
      throw storeErrors('full', { folder: '/data' });
    },
    onFailure: (listener) => {
      this.listeners.add(listener);
      return () => this.listeners.delete(listener);
    },
    close: () => store.close(),
  });
}

async function filled() {
  const disk = new FullDisk();
  const test = await openTestLog({ wrap: disk.wrap });
  const { log } = test;
  await log.append(ACCOUNT, () => [historyCreated()]);
  disk.isFull = true;
  await expect(log.append(ACCOUNT, () => [historyRenamed('lost')])).rejects.toMatchObject({ code: 'store/full' });
  const name = async () => (await log.view(ACCOUNT)).get('history', HISTORY)?.name;
  return { ...test, disk, name };
}

it('shows what is saved, and not what was refused', async () => {
  const { log, name } = await filled();
  expect(await name()).toBe('a history');
  await expect(log.append(ACCOUNT, () => [historyRenamed('again')])).rejects.toMatchObject({ code: 'store/full' });
  expect(await name()).toBe('a history');
});

it('refuses a change, and not the question whether one is needed', async () => {
  const { log } = await filled();
  const { entries, view } = await log.append(ACCOUNT, () => []);
  expect([entries, view.get('history', HISTORY)?.name]).toEqual([[], 'a history']);
});

it('goes on in a new segment when there is room', async () => {
  const { log, disk, name } = await filled();
  const before = log.writer;
  await name();
  disk.isFull = false;
  await log.append(ACCOUNT, () => [historyRenamed('with room')]);
  expect([await name(), log.writer === before]).toEqual(['with room', false]);
  expect(Object.keys(await log.vector(ACCOUNT))).toHaveLength(2);
});

it('folds anew in memory what an earlier version had folded, and saves it when there is room', async () => {
  const { store, disk, folder, close } = await filled();
  disk.isFull = false;
  const row = JSON.parse(Buffer.from((await store.get(LOG_NAMESPACE.account, ACCOUNT)) as Uint8Array).toString());
  await store.commit([
    { ns: LOG_NAMESPACE.account, key: ACCOUNT, value: JSON.stringify({ ...row, reducer: 0 }) },
    { ns: LOG_NAMESPACE.record, key: `${ACCOUNT}/history/${HISTORY}`, delete: true },
  ]);
  await close();
  const full = new FullDisk();
  const again = await openTestLog({ folder, wrap: full.wrap });
  full.isFull = true;
  expect((await again.log.view(ACCOUNT)).get('history', HISTORY)?.name).toBe('a history');
  full.isFull = false;
  await again.log.append(ACCOUNT, () => [historyRenamed('with room')]);
  expect(
    JSON.parse(Buffer.from((await again.store.get(LOG_NAMESPACE.account, ACCOUNT)) as Uint8Array).toString()).reducer,
  ).not.toBe(0);
});
