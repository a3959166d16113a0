import { hash } from 'node:crypto';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { assertCompactable } from '../../../../protocol/runtime/store/compaction.js';
import { deleteRows } from '../../../../protocol/runtime/store/delete-rows.js';
import { type KeyValueStore, openStore } from '../../../../protocol/runtime/store/store.js';
import { scratchFolder } from '../../../support/processes.js';
import { findTextsInFiles } from '../../../support/traces.js';

const [KEY, VALUE] = ['QZXKWJVY', 'MPTGHRLN'];
let folder: ReturnType<typeof scratchFolder>;
let store: KeyValueStore;

beforeEach(async () => {
  folder = scratchFolder();
  store = await openStore(folder.path);
});

afterEach(async () => {
  await store.close();
  folder.remove();
});

it.each([1, 200])(
  'removes deleted keys and values from all files while an iterator is open (%i batches)',
  async (batches) => {
    for (let batch = 0; batch < batches; batch++) {
      const keys = Array.from({ length: 500 }, (_, row) => hash('sha512', `${batch} ${row}`));
      const personal = { ns: 'names', key: `${KEY}${batch}`, value: VALUE };
      await store.commit([personal, ...keys.map((key) => ({ ns: 'rows', key, value: key }))]);
    }
    // Reopening writes a table whose first key is personal data, and copies that key into MANIFEST.
    await store.close();
    store = await openStore(folder.path);
    const read: string[] = [];
    for await (const [key] of store.iterate('rows')) {
      if (read.push(key) > 1) continue;
      await deleteRows(store, 'names', {});
      expect(findTextsInFiles(folder.path, [KEY]).join()).toContain('MANIFEST');
      await store.compact?.(['names']);
      expect(findTextsInFiles(folder.path, [KEY, VALUE])).toEqual([]);
    }
    expect([read.length, new Set(read).size]).toEqual([batches * 500, batches * 500]);
  },
);

it('fails while a backup reads the store, and succeeds afterwards', async () => {
  await store.commit([{ ns: 'rows', key: 'one', value: VALUE }]);
  const snapshot = store.snapshot?.();
  await deleteRows(store, 'rows', {});
  await expect(store.compact?.([])).rejects.toThrow('a backup is reading it');
  await snapshot?.close();
  await store.compact?.([]);
  expect(findTextsInFiles(folder.path, [VALUE])).toEqual([]);
});

it('does not make concurrent iterators skip or repeat rows', async () => {
  const keys = Array.from({ length: 5000 }, (_, row) => hash('sha256', String(row))).sort();
  await store.commit(keys.map((key) => ({ ns: 'rows', key, value: key })));
  let isOver = false;
  const readAgainAndAgain = async () => {
    while (!isOver) {
      const read: string[] = [];
      for await (const [key] of store.iterate('rows')) read.push(key);
      expect(read.join()).toBe(keys.join());
    }
  };
  const compact = async () => {
    for (let round = 0; round < 5; round++) await store.compact?.([]);
    isOver = true;
  };
  await Promise.all([readAgainAndAgain(), readAgainAndAgain(), compact()]);
});

it('postpones a routine compaction that could fill the disk, but not that of an erasure', async () => {
  await store.commit([{ ns: 'names', key: KEY, value: VALUE }]);
  await store.compact?.([], { isRoutine: true });
  const nearlyFull = async () => ({ bavail: 1, bsize: 1 });
  await expect(assertCompactable(folder.path, { isRoutine: true }, nearlyFull)).rejects.toThrow('free space');
  await expect(assertCompactable(folder.path, {}, nearlyFull)).resolves.toBeUndefined();
});

it('begins no further pass once its caller stops', async () => {
  await expect(store.compact?.([], { signal: AbortSignal.abort(new Error('stopping')) })).rejects.toThrow('stopping');
});
