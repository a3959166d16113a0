/** What "nothing was stored" means in the story: it must see what is stored, and not see what changes by itself. */
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { diffDiskSnapshots, takeDiskSnapshot } from '../../../bin/demo/disk-snapshot.js';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../protocol/runtime/random.js';
import { DataFolderLineage } from '../../../protocol/runtime/store/lineage.js';
import { openStore, type Store } from '../../../protocol/runtime/store/store.js';
import { IdSource } from '../../../protocol/wire/ids.js';

let folder: string;
let store: Store;
beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-footprint-'));
  mkdirSync(join(folder, 'node', 'blobs'), { recursive: true });
  writeFileSync(join(folder, 'node', 'peers.json'), '{}');
  writeFileSync(join(folder, 'node', 'blobs', 'one'), 'bytes');
  store = await openStore(join(folder, 'node', 'store'));
  await store.commit([{ ns: 'a', key: 'b', value: 'c' }]);
});
afterEach(async () => {
  await store.close();
  rmSync(folder, { recursive: true, force: true });
});

const look = () => takeDiskSnapshot([join(folder, 'node')], folder);

it('nothing changed, nothing is seen', async () => {
  expect(diffDiskSnapshots(await look(), await look())).toEqual([]);
});

it('a new, a changed and a lost file are seen', async () => {
  const before = await look();
  writeFileSync(join(folder, 'node', 'blobs', 'two'), 'more');
  writeFileSync(join(folder, 'node', 'peers.json'), '[]');
  rmSync(join(folder, 'node', 'blobs', 'one'));
  expect(diffDiskSnapshots(before, await look()).sort()).toEqual([
    'node/blobs/one is gone',
    'node/blobs/two is new',
    'node/peers.json changed',
  ]);
});

it('one record in the store is seen, and LevelDB’s own log is not', async () => {
  const before = await look();
  appendFileSync(join(folder, 'node', 'store', 'LOG'), 'something\n');
  expect(diffDiskSnapshots(before, await look())).toEqual([]);
  await store.commit([{ ns: 'invitation', key: 'x', value: 'y' }]);
  expect(diffDiskSnapshots(before, await look())).toEqual([expect.stringMatching(/store\/\d+\.log got invitation x$/)]);
});

it('the marks of how far a process has come are not seen', async () => {
  const lineage = await DataFolderLineage.open(store, clock, 'a1');
  await lineage.store.commit([{ ns: 'a', key: 'b', value: 'd' }]);
  const before = await look();
  await lineage.announce();
  await lineage.note('witness', 'of another');
  expect(diffDiskSnapshots(before, await look())).toEqual([]);
  await lineage.stop();
});

it('the horizon of ids, which a node renews by itself, is not seen; what comes beside it is', async () => {
  const ids = new IdSource({ store, clock, random, log }, { namespace: 'ids', nodeNumber: undefined });
  await ids.start();
  await ids.stop();
  const before = await look();
  for (let times = 0; times < 20; times++) {
    await ids.start();
    await ids.stop();
  }
  expect(diffDiskSnapshots(before, await look())).toEqual([]);
  await store.commit([{ ns: 'member', key: 'x', value: '' }]);
  await ids.start();
  await ids.stop();
  expect(diffDiskSnapshots(before, await look())).toHaveLength(1);
});

it('what members report of themselves and who has copies is not seen, another’s row is', async () => {
  const before = await look();
  await store.commit([
    { ns: 'peers', key: 'member', value: '{}' },
    { ns: 'ledger.blobs', key: 'b', value: '' },
    { ns: 'ledger.index', key: '1/000/b', value: '' },
  ]);
  expect(diffDiskSnapshots(before, await look(), ['member'])).toEqual([]);
  await store.commit([{ ns: 'peers', key: 'stranger', value: '{}' }]);
  expect(diffDiskSnapshots(before, await look(), ['member'])).toEqual([expect.stringMatching(/got peers stranger$/)]);
});

it('the bytes of a small blob are seen when they come, and not when they leave for its synced file', async () => {
  const empty = await look();
  await store.commit([{ ns: 'blob-bytes', key: 'small', value: 'bytes' }]);
  const before = await look();
  expect(diffDiskSnapshots(empty, before)).toEqual([expect.stringMatching(/got blob-bytes small$/)]);
  await store.commit([{ ns: 'blob-bytes', key: 'small', delete: true }]);
  expect(diffDiskSnapshots(before, await look())).toEqual([]);
  await store.commit([{ ns: 'blob', key: 'small', delete: true }]);
  expect(diffDiskSnapshots(before, await look())).toEqual([expect.stringMatching(/got blob small$/)]);
});
