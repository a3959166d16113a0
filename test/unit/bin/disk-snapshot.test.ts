/**
 * Tests the disk snapshots with which the demo verifies that nothing was stored. They must detect new data and ignore
 * background writes.
 */
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { diffFileFingerprints, fingerprintFolderFiles } from '../../../bin/demo/disk-snapshot.js';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { silentLogger as log } from '../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../protocol/runtime/random.js';
import { DataFolderStartHistory } from '../../../protocol/runtime/store/lineage.js';
import { type KeyValueStore, openStore } from '../../../protocol/runtime/store/store.js';
import { EntityIdGenerator } from '../../../protocol/wire/ids.js';

let folder: string;
let store: KeyValueStore;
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

const snapshot = () => fingerprintFolderFiles([join(folder, 'node')], folder);

it('reports no difference if nothing changed', async () => {
  expect(diffFileFingerprints(await snapshot(), await snapshot())).toEqual([]);
});

it('detects new, changed and deleted files', async () => {
  const before = await snapshot();
  writeFileSync(join(folder, 'node', 'blobs', 'two'), 'more');
  writeFileSync(join(folder, 'node', 'peers.json'), '[]');
  rmSync(join(folder, 'node', 'blobs', 'one'));
  expect(diffFileFingerprints(before, await snapshot()).sort()).toEqual([
    'node/blobs/one was deleted',
    'node/blobs/two is new',
    'node/peers.json changed',
  ]);
});

it('detects a new record in the store, and ignores LevelDB’s own log', async () => {
  const before = await snapshot();
  appendFileSync(join(folder, 'node', 'store', 'LOG'), 'something\n');
  expect(diffFileFingerprints(before, await snapshot())).toEqual([]);
  await store.commit([{ ns: 'invitation', key: 'x', value: 'y' }]);
  expect(diffFileFingerprints(before, await snapshot())).toEqual([
    expect.stringMatching(/store\/\d+\.log has new rows: invitation x$/),
  ]);
});

it('ignores the progress marks of the data folder lineage', async () => {
  const lineage = await DataFolderStartHistory.open(store, clock, 'a1');
  await lineage.store.commit([{ ns: 'a', key: 'b', value: 'd' }]);
  const before = await snapshot();
  await lineage.announce();
  await lineage.note('witness', 'of another');
  expect(diffFileFingerprints(before, await snapshot())).toEqual([]);
  await lineage.stop();
});

it('ignores renewals of the id horizon, but detects other writes in between', async () => {
  const ids = new EntityIdGenerator({ store, clock, random, log }, { namespace: 'ids', nodeNumber: undefined });
  await ids.start();
  await ids.stop();
  const before = await snapshot();
  for (let times = 0; times < 20; times++) {
    await ids.start();
    await ids.stop();
  }
  expect(diffFileFingerprints(before, await snapshot())).toEqual([]);
  await store.commit([{ ns: 'member', key: 'x', value: '' }]);
  await ids.start();
  await ids.stop();
  expect(diffFileFingerprints(before, await snapshot())).toHaveLength(1);
});

it('ignores status rows of members and ledger rows, but detects the row of a non-member', async () => {
  const before = await snapshot();
  await store.commit([
    { ns: 'peers', key: 'member', value: '{}' },
    { ns: 'ledger.blobs', key: 'b', value: '' },
    { ns: 'ledger.index', key: '1/000/b', value: '' },
  ]);
  expect(diffFileFingerprints(before, await snapshot(), ['member'])).toEqual([]);
  await store.commit([{ ns: 'peers', key: 'stranger', value: '{}' }]);
  expect(diffFileFingerprints(before, await snapshot(), ['member'])).toEqual([
    expect.stringMatching(/has new rows: peers stranger$/),
  ]);
});

it('detects the inline content of a new small blob, and ignores its move to a synced file', async () => {
  const empty = await snapshot();
  await store.commit([{ ns: 'blob-bytes', key: 'small', value: 'bytes' }]);
  const before = await snapshot();
  expect(diffFileFingerprints(empty, before)).toEqual([expect.stringMatching(/has new rows: blob-bytes small$/)]);
  await store.commit([{ ns: 'blob-bytes', key: 'small', delete: true }]);
  expect(diffFileFingerprints(before, await snapshot())).toEqual([]);
  await store.commit([{ ns: 'blob', key: 'small', delete: true }]);
  expect(diffFileFingerprints(before, await snapshot())).toEqual([expect.stringMatching(/has new rows: blob small$/)]);
});

it('ignores an audit, which renews the rows of stored blobs, but detects the row of another blob', async () => {
  const before = await snapshot();
  await store.commit([
    { ns: 'blob', key: 'one', value: '{}' },
    { ns: 'blob-summary', key: 'totals', value: '{}' },
    { ns: 'ledger.compared', key: 'member', value: '{}' },
  ]);
  expect(diffFileFingerprints(before, await snapshot())).toEqual([]);
  await store.commit([{ ns: 'blob', key: 'two', value: '{}' }]);
  expect(diffFileFingerprints(before, await snapshot())).toEqual([expect.stringMatching(/new rows: blob two$/)]);
});
