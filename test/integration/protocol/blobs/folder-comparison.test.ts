/** A store that serves while it compares its folders. The comparison stands still until a test advances the clock. */
import { existsSync } from 'node:fs';
import { copyFile, mkdir, rename, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { RepositoryLostBlobTracker } from '../../../../coordinator/repository/losses.js';
import { DatasetContentReader } from '../../../../node/data/datasets/dataset-files.js';
import { listCheckedBlobs } from '../../../../node/network/drain/checked-blobs.js';
import { BLOB_INDEX_LIMITS, SMALL_BLOB_CONTENT_DB_NAMESPACE } from '../../../../protocol/blobs/blob-index.js';
import { readBlobLocations, updateBlobLocations } from '../../../../protocol/blobs/location-file.js';
import { hashSmallBlob } from '../../../../protocol/blobs/manifest.js';
import type { StorageFolders } from '../../../../protocol/blobs/storage-folders.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { type KeyValueStore, keyValueStoreErrors } from '../../../../protocol/runtime/store/store.js';
import {
  BlobFixture,
  generateTestBytes,
  putTestBlob,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

const SIZE = 40_000;
const COUNT = 12;
const indexLimits = { cachedRecords: 4, pageSize: 2, listedDamages: 2, smallStoreRecords: 1, pauseMs: 1 };

let fixture: BlobFixture;
let clock: ManualClock;
let boot: number;
/** Sorted. The start itself checks only the first page. */
let ids: string[];
let last: string;

const store = () => fixture.store as KeyValueStore;
const folders = () => fixture.blobs.folders as StorageFolders;
const at = (name: string) => join(fixture.root, name);
const firstPath = (id: string) => join(fixture.folder, id.slice(-2), id);
const put = async (seed: number) => (await putTestBlob(fixture.blobs, generateTestBytes(SIZE, seed))).blob;
const isUnderWay = () => fixture.blobs.comparison?.().isUnderWay;
const wasDamaged = (id: string) => fixture.blobs.wasDamaged?.([id], 3_600_000);
const totals = (blobs: number) => ({ blobs, bytes: blobs * SIZE });

async function count(items: AsyncIterable<unknown> | undefined): Promise<number> {
  let length = 0;
  for await (const _ of items ?? []) length += 1;
  return length;
}

async function restart(storeId = 'one'): Promise<void> {
  boot += 1;
  fixture.options = { indexLimits, start: { storeId, boot } };
  await fixture.restart();
}

async function finish(): Promise<void> {
  while (isUnderWay()) await pause(1).then(() => clock.advance(1));
}

async function fill(): Promise<void> {
  ids = (await Promise.all(Array.from({ length: COUNT }, (_, seed) => put(seed + 1)))).sort();
  last = ids.at(-1) as string;
}

async function leaveUnrecorded(text: string): Promise<string> {
  const { blob } = hashSmallBlob(Buffer.from(text));
  await writeFile(firstPath(blob), text);
  return blob;
}

beforeEach(async () => {
  fixture = await BlobFixture.create();
  clock = new ManualClock();
  boot = 0;
  await mkdir(at('data'));
  fixture.clock = clock;
  fixture.owner = { dataFolder: at('data'), peerId: 'self' };
  await restart();
});

afterEach(() => fixture.remove());

describe('one folder', () => {
  beforeEach(fill);

  it('serves at once after a crash, with the right totals', async () => {
    await fixture.blobs.remove(ids[3] as string, async () => true);
    await fixture.blobs.quarantine(ids[8] as string, 'rotten');
    fixture.commitError = new Error('disk failure');
    await expect(put(99)).rejects.toThrow();
    fixture.commitError = undefined;
    await put(98);
    await fixture.crash();
    await restart();
    expect([isUnderWay(), fixture.blobs.usage()]).toMatchObject([true, totals(COUNT - 1)]);
    expect(await readStreamToBuffer(fixture.blobs.read(last))).toHaveLength(SIZE);
    expect([fixture.blobs.countDamaged?.().files, await count(fixture.blobs.listDamaged?.())]).toEqual([1, 1]);
  });

  it('confirms no missing or truncated file, and lists none for a drain', async () => {
    const [intact, unlisted, truncated] = ids.slice(-4) as [string, string, string];
    for (const id of [last, unlisted, truncated]) await rm(firstPath(id));
    await writeFile(firstPath(truncated), 'x');
    await restart();
    expect([fixture.blobs.has(last), folders().lostAt]).toEqual([true, undefined]);
    expect(await fixture.blobs.keep([intact, truncated, last])).toEqual(new Set([intact]));
    expect(await count(listCheckedBlobs(fixture.blobs))).toBe(COUNT - 3);
    expect([isUnderWay(), folders().lostAt]).toEqual([true, clock.now()]);
  });

  it('finds a missing file whose subfolder has an unrecorded one instead', async () => {
    let text = 0;
    while (!hashSmallBlob(Buffer.from(String(text))).blob.endsWith(last.slice(-2))) text += 1;
    const unrecorded = await leaveUnrecorded(String(text));
    await rm(firstPath(last));
    await restart();
    await finish();
    expect([fixture.blobs.has(unrecorded), fixture.blobs.damaged()]).toMatchObject([true, [{ id: last }]]);
  });

  it('finds an unrecorded file on demand, so that an output is not lost and an erasure is not undone', async () => {
    const [output, erased] = [await leaveUnrecorded('output'), await leaveUnrecorded('erased')];
    await restart();
    await fixture.blobs.checkFiles?.([output]);
    expect(fixture.blobs.has(output)).toBe(true);
    expect(await fixture.blobs.removeRemnants?.(erased)).toBe(false);
  });

  it('erases a file that outlived its record, as after a failed deletion', async () => {
    await finish();
    const blob = await leaveUnrecorded('erased');
    expect([await fixture.blobs.removeRemnants?.(blob), existsSync(firstPath(blob))]).toEqual([true, false]);
  });

  it('erases a file that counted as missing, but is there', async () => {
    await rename(firstPath(last), at('hidden'));
    await restart();
    await finish();
    await rename(at('hidden'), firstPath(last));
    expect(await fixture.blobs.removeRemnants?.(last)).toBe(true);
    expect(existsSync(firstPath(last))).toBe(false);
  });

  it('does not record again a file that is being deleted', async () => {
    await restart();
    let checked: Promise<void> | undefined;
    fixture.beforeCommit = async () => {
      checked ??= fixture.blobs.checkFiles?.([last]);
    };
    expect(await fixture.blobs.remove(last, async () => true)).toBe(true);
    await checked;
    expect([fixture.blobs.has(last), existsSync(firstPath(last)), fixture.blobs.damaged()]).toEqual([false, false, []]);
  });

  it('corrects the totals after an earlier version, while files come and go', async () => {
    await store().commit([{ ns: 'blob', key: last, delete: true }]);
    await rm(firstPath(last));
    await restart();
    for (const [seed, id] of ids.slice(0, -1).reverse().entries()) {
      clock.advance(1);
      await Promise.all([put(100 + seed), put(200 + seed), fixture.blobs.remove(id, async () => true)]);
    }
    await finish();
    const expected = totals(await count(fixture.blobs.list()));
    expect([fixture.blobs.usage(), fixture.blobs.damaged()]).toMatchObject([expected, []]);
    await restart();
    expect(fixture.blobs.usage()).toMatchObject(expected);
  });

  it.each(['an upgrade', 'a restore'])('compares before it serves after %s', async (event) => {
    if (event === 'an upgrade') await store().commit([{ ns: 'blob-summary', key: 'totals', delete: true }]);
    await rm(firstPath(last));
    await restart(event === 'a restore' ? 'another' : 'one');
    expect([isUnderWay(), fixture.blobs.usage()]).toMatchObject([false, totals(COUNT - 1)]);
  });

  it('keeps few of many missing files in memory, and finds them all when they return', async () => {
    await rename(fixture.folder, at('unmounted'));
    await restart();
    expect(folders().lostAt).toBeDefined();
    await finish();
    expect([fixture.blobs.damaged().length, await count(fixture.blobs.listDamaged?.())]).toEqual([4, COUNT]);
    await rm(fixture.folder, { recursive: true });
    await rename(at('unmounted'), fixture.folder);
    await restart();
    await finish();
    expect([fixture.blobs.usage(), fixture.blobs.damaged()]).toMatchObject([totals(COUNT), []]);
  });

  it('answers from the files while the store is reopened, but confirms only afterwards', async () => {
    await restart();
    let reopen = (_: undefined) => {};
    const get = vi.spyOn(store(), 'get').mockReturnValue(new Promise((resolve) => (reopen = resolve)));
    const getSync = vi.spyOn(store(), 'getSync').mockImplementation(() => {
      throw keyValueStoreErrors('failed', { folder: '', reason: 'it is not open' });
    });
    expect([fixture.blobs.size(last), fixture.blobs.path(last)]).toEqual([SIZE, firstPath(last)]);
    const kept = fixture.blobs.keep([last]);
    await expect.poll(() => get.mock.calls.length).toBe(1);
    for (const spy of [get, getSync]) spy.mockRestore();
    reopen(undefined);
    expect(await kept).toEqual(new Set([last]));
  });

  it('voids a job whose input vanished, whether the start or the comparison notices', async () => {
    const [sampled, intact] = ids as [string, string];
    for (const id of [sampled, last]) await rm(firstPath(id));
    await restart();
    await finish();
    expect(await Promise.all([sampled, last, intact].map(wasDamaged))).toEqual([true, true, false]);
    expect(await count(fixture.blobs.listDamaged?.(new Set([last, intact])))).toBe(1);
  });

  it('has the first loss of a repository announced at once, and the others at the end', async () => {
    await restart();
    const renewStore = vi.fn(async () => {});
    const losses = new RepositoryLostBlobTracker({
      store: store(),
      repository: fixture,
      terms: { renewStore },
      onRenewed: () => {},
      log: silentLogger,
    });
    await losses.start();
    for (const id of ids.slice(-2)) {
      await rm(firstPath(id));
      await fixture.blobs.checkFiles?.([id]);
      await losses.look();
      expect(renewStore).toHaveBeenCalledTimes(1);
    }
    await finish();
    await losses.look();
    expect(renewStore).toHaveBeenCalledTimes(2);
  });

  it('gives a user a file that the comparison has not reached', async () => {
    const id = await leaveUnrecorded('restored');
    await restart();
    const reader = new DatasetContentReader({ clock, blobs: fixture.blobs });
    expect(await reader.bring({ id, size: 8 }, { account: 'a', name: 'n', ms: 1 })).toEqual({
      id,
      path: firstPath(id),
    });
  });

  it('compares a large store before it opens for an older program', async () => {
    const value = JSON.stringify({ size: 1, addedAt: 0, state: 'quarantined' });
    const length = BLOB_INDEX_LIMITS.smallStoreRecords;
    await store().commit(
      Array.from({ length }, (_, n) => ({ ns: 'blob', key: hashSmallBlob(Buffer.from(String(n))).blob, value })),
    );
    await rm(firstPath(last));
    fixture.options = {};
    await fixture.restart();
    expect([fixture.blobs.has(last), fixture.blobs.damaged().length]).toEqual([false, length + 1]);
  });
});

describe('an old copy that the comparison has not reached', () => {
  let old: string;

  function markEmptied(): void {
    const { added = [] } = readBlobLocations(at('data'));
    updateBlobLocations(at('data'), {
      added: added.map((one) => (one.path === at('a') ? { ...one, use: 'emptied' } : one)),
    });
  }

  beforeEach(async () => {
    for (const name of ['a', 'c']) {
      await mkdir(at(name));
      await folders().add(at(name), { isUrgent: true });
    }
    for (const name of ['data', 'a']) await folders().beginEmptying(at(name));
    await fill();
    old = join(at('a'), `blobs-${readBlobLocations(at('data')).added?.[0]?.id}`, last.slice(-2), last);
    await copyFile(fixture.blobs.path(last), old);
  });

  it('voids only the job that reads it when its disk fails', async () => {
    await restart();
    folders().createMovingService(() => ({ texts: [old], preparingMs: 0, runNames: [], canRead: () => false }));
    expect(await wasDamaged(last)).toBe(false);
    await rename(at('a'), at('unplugged'));
    expect([await wasDamaged(last), await wasDamaged(ids[5] as string)]).toEqual([true, false]);
  });

  it('is not preferred because its record still names a disk that an earlier version has emptied', async () => {
    const moved = fixture.blobs.path(last);
    const folder = readBlobLocations(at('data')).added?.[0]?.id;
    const value = JSON.stringify({ size: SIZE, addedAt: 0, state: 'here', folder });
    await store().commit([{ ns: 'blob', key: last, value }]);
    markEmptied();
    boot += 1;
    await restart();
    expect(fixture.blobs.path(last)).toBe(moved);
  });

  it('is erased on an emptied disk', async () => {
    markEmptied();
    await restart();
    await fixture.blobs.remove(last, async () => true);
    expect(existsSync(old)).toBe(false);
  });

  it.each(['intact', 'corrupt', 'on an emptied disk'])('replaces a missing disk only if it can: %s', async (state) => {
    if (state === 'corrupt') await rm(old).then(() => writeFile(old, Buffer.alloc(SIZE)));
    if (state === 'on an emptied disk') markEmptied();
    await rename(at('c'), at('unplugged'));
    await restart();
    expect((await fixture.blobs.keep([last])).has(last)).toBe(state === 'intact');
    expect(folders().isAway(last)).toBe(state !== 'intact');
  });
});

describe('an added folder', () => {
  beforeEach(async () => {
    await mkdir(at('b'));
    await folders().add(at('b'), { isUrgent: true });
    await folders().beginEmptying(at('data'));
    await fill();
  });

  it('is read and written at once, and a file that was moved by hand is followed', async () => {
    await rename(fixture.blobs.path(last), firstPath(last));
    await restart();
    for (const id of [ids[5] as string, await put(99)]) expect(fixture.blobs.path(id)).toContain(`${at('b')}/`);
    expect(await readStreamToBuffer(fixture.blobs.read(last))).toHaveLength(SIZE);
    expect([isUnderWay(), fixture.blobs.damaged()]).toEqual([true, []]);
  });

  it('voids a job whose input was moved by hand', async () => {
    await rename(fixture.blobs.path(last), firstPath(last));
    await restart();
    await fixture.blobs.checkFiles?.([last]);
    expect(await wasDamaged(last)).toBe(true);
  });

  it.each([false, true])('does not take an old copy with it when it fails (already in use: %s)', async (isInUse) => {
    await copyFile(fixture.blobs.path(last), firstPath(last));
    await restart();
    await rename(at('b'), at('unplugged'));
    await folders().measure();
    if (isInUse) await fixture.blobs.checkFiles?.([last]);
    await fixture.blobs.quarantine(last, 'the disk cannot read it');
    expect(fixture.blobs.path(last)).toBe(firstPath(last));
  });

  it('starts on a full disk with a small file that was moved before it was flushed', async () => {
    const value = Buffer.from('small');
    const { blob } = await putTestBlob(fixture.blobs, value);
    await store().commit([{ ns: SMALL_BLOB_CONTENT_DB_NAMESPACE, key: blob, value }]);
    fixture.commitError = new Error('disk full');
    await restart();
    expect(await readStreamToBuffer(fixture.blobs.read(blob))).toEqual(value);
  });

  it.each([false, true])('is found before serving if an earlier version has run (unplugged: %s)', async (isAway) => {
    const path = fixture.blobs.path(last);
    const value = JSON.stringify({ size: SIZE, addedAt: 0, state: 'here' });
    await store().commit(ids.map((key) => ({ ns: 'blob', key, value })));
    boot += 1;
    if (isAway) await rename(at('b'), at('unplugged'));
    await restart();
    expect([isUnderWay(), folders().status().unavailable.files]).toEqual([false, isAway ? COUNT : 0]);
    if (!isAway) expect(fixture.blobs.path(last)).toBe(path);
  });

  it('can be unplugged during the comparison, and return with less', async () => {
    const lost = fixture.blobs.path(last).replace(at('b'), at('unplugged'));
    await restart();
    await rename(at('b'), at('unplugged'));
    await finish();
    expect([folders().status().unavailable.files, await count(fixture.blobs.listRecorded?.())]).toEqual([COUNT, COUNT]);
    const erased = ids[5] as string;
    expect(await fixture.blobs.removeRemnants?.(erased)).toBe(true);
    await rm(lost);
    await rename(at('unplugged'), at('b'));
    await folders().measure();
    expect(await fixture.blobs.keep(ids)).toEqual(new Set(ids.filter((id) => id !== last && id !== erased)));
    await finish();
    expect([fixture.blobs.has(erased), fixture.blobs.usage()]).toMatchObject([false, totals(COUNT - 2)]);
  });
});
