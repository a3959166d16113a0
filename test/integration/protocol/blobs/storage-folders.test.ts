/** A blob store with several folders, on simulated disks. test/e2e/storage-folders.test.ts uses real mounts. */
import fs, { existsSync, readdirSync, statSync } from 'node:fs';
import { chmod, copyFile, mkdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises';
import { syncBuiltinESMExports } from 'node:module';
import { dirname, join } from 'node:path';
import { setTimeout as pause } from 'node:timers/promises';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { createPathResolver } from '../../../../node/jobs/isolation/path-resolver.js';
import { getStagedInputsFolderName } from '../../../../node/jobs/run-folder/run-state.js';
import { findStorageIssues } from '../../../../node/status/storage-text.js';
import { chooseFolder, sumRoomBytes } from '../../../../protocol/blobs/folder-choice.js';
import { FOLDER_CHECK_INTERVAL_MS } from '../../../../protocol/blobs/folder-monitor.js';
import { listBlobFolders } from '../../../../protocol/blobs/shared-folder.js';
import { FOLDER_PROBE_MS } from '../../../../protocol/blobs/storage-folder.js';
import type { StorageFolders } from '../../../../protocol/blobs/storage-folders.js';
import type { BlobPathUsers } from '../../../../protocol/blobs/surplus-files.js';
import { chownAndSyncTree } from '../../../../protocol/ops/backup/restore-destination.js';
import type { LifecycleService } from '../../../../protocol/runtime/lifecycle.js';
import {
  BlobFixture,
  generateTestBytes,
  MiB,
  putTestBlob,
  readManifestBytes,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';
import { ManualClock } from '../../../support/manual-clock.js';

const SIZE = 100_000;
const NO_USERS: BlobPathUsers = { texts: [], preparingMs: 0, runNames: [], canRead: () => false };

let fixture: BlobFixture;
let clock: ManualClock;
let moving: LifecycleService | undefined;
let users: BlobPathUsers;
/** The size of each simulated disk, and the part that counts as used. */
let capacities: Map<string, number>;
let used: Map<string, number>;
let hang: Promise<void> | undefined;

const at = (name: string) => join(fixture.root, name);
const folders = () => fixture.blobs.folders as StorageFolders;
const stateOf = (name: string) =>
  folders()
    .status()
    .folders.find(({ path }) => path === at(name))?.state;
const put = async (seed: number, size = SIZE) => (await putTestBlob(fixture.blobs, generateTestBytes(size, seed))).blob;
const isOn = (name: string, blob: string) => fixture.blobs.path(blob).startsWith(`${at(name)}/`);
const isIntact = async (blob: string, seed: number) =>
  Buffer.compare(await readStreamToBuffer(fixture.blobs.read(blob)), generateTestBytes(SIZE, seed)) === 0;

function listFiles(folder: string): string[] {
  if (!existsSync(folder)) return [];
  return readdirSync(folder, { recursive: true, encoding: 'utf8' }).filter((name) => name.includes('bafkr4i'));
}

function measure(folder: string) {
  const device = [...capacities.keys()].findIndex((name) => `${folder}/`.startsWith(`${at(name)}/`));
  const [name, sizeBytes] = [...capacities][device] ?? ['', 0];
  return { device, sizeBytes, freeBytes: sizeBytes - (used.get(name) ?? 0) };
}

async function start(): Promise<void> {
  await moving?.stop?.();
  await fixture.restart();
  moving = folders().createMovingService(() => users);
  await moving.start?.();
}

async function add(name: string, bytes = 100 * MiB): Promise<void> {
  capacities.set(name, bytes);
  await mkdir(at(name), { recursive: true });
  await folders().add(at(name));
}

async function unmount(name: string): Promise<void> {
  await rename(at(name), at(`${name}-unplugged`));
  await mkdir(at(name));
}

const mount = (name: string) => rename(at(`${name}-unplugged`), at(name));

/** Advances the clock. Probes finish between the steps, so that none seems to hang. */
async function until(condition: () => boolean): Promise<void> {
  while (!condition()) {
    clock.advance(FOLDER_CHECK_INTERVAL_MS);
    await folders().measure();
    await pause(2);
  }
}

function pass(ms: number): Promise<void> {
  const end = clock.monotonic() + ms;
  return until(() => clock.monotonic() >= end);
}

beforeEach(async () => {
  fixture = await BlobFixture.create();
  clock = new ManualClock();
  users = NO_USERS;
  capacities = new Map([['data', 10 * MiB]]);
  used = new Map();
  hang = undefined;
  await mkdir(at('data'));
  fixture.clock = clock;
  fixture.owner = { dataFolder: at('data'), peerId: 'self' };
  fixture.diskOverrides = {
    freeBytes: (folder) => measure(folder).freeBytes,
    measure: async (folder) => {
      if (!folder.startsWith(at('data'))) await hang;
      statSync(folder);
      return measure(folder);
    },
    link: () => Promise.reject(new Error('EXDEV')),
  };
  await start();
});

afterEach(async () => {
  await moving?.stop?.();
  await fixture.remove();
});

describe('choosing a folder', () => {
  const first = { isFirst: true, roomBytes: 900 * MiB, workBytes: 200 * MiB, device: 1 };
  const other = { isFirst: false, roomBytes: 800 * MiB, workBytes: 0, device: 2 };
  const crowded = { ...first, roomBytes: 100 * MiB };

  it.each([
    ['the most space, apart from the work space', [first, other], { size: MiB }, other],
    ['the first for a small file', [first, other], { size: 10 }, first],
    ["the file's own disk", [first, other], { size: MiB, device: 1 }, first],
    ['another disk once the work space is reached', [crowded, other], { size: MiB, device: 1 }, other],
    ['the work space if nothing else fits', [crowded, { ...other, roomBytes: 1 }], { size: MiB }, crowded],
    ['nothing if no single folder fits', [first, other], { size: 1000 * MiB }, undefined],
  ])('takes %s', (_, all, file, expected) => expect(chooseFolder(all, file)).toBe(expected));

  it('counts a file system once', () => expect(sumRoomBytes([first, first, other])).toBe(1700 * MiB));
});

describe('an added folder', () => {
  it('takes streams, files, small files and fetches when the first disk is full, across a restart', async () => {
    const fetched = await put(1, 2 * MiB);
    const manifest = await readManifestBytes(fixture.blobs, fetched);
    await fixture.blobs.remove(fetched, async () => true);
    await add('b');
    used.set('data', 10 * MiB);
    await writeFile(at('data/output'), generateTestBytes(SIZE, 3));
    const partial = await fixture.blobs.partial(fetched, manifest);
    await partial.write(0, generateTestBytes(2 * MiB, 1).subarray(0, MiB));
    await partial.release();
    const resumed = await fixture.blobs.partial(fetched, manifest);
    expect(resumed.missing()).toEqual([1]);
    await resumed.write(1, generateTestBytes(2 * MiB, 1).subarray(MiB));
    await resumed.finish();
    const all = [fetched, await put(2), (await fixture.blobs.adopt(at('data/output'))).blob, await put(4, 10)];
    await start();
    expect(all.map((blob) => isOn('b', blob))).toEqual([true, true, true, true]);
    expect(await isIntact(all[2] as string, 3)).toBe(true);
    expect(fixture.blobs.usage()).toMatchObject({ blobs: 4, freeBytes: 100 * MiB - 1000 });
    expect(await listBlobFolders(at('data'))).toContain(dirname(dirname(fixture.blobs.path(fetched))));
  });

  it.each<Partial<BlobPathUsers>>([{ canRead: () => true }, { preparingMs: 3_600_000 }])(
    'waits for an earlier job: %o',
    async (job) => {
      users = { ...NO_USERS, ...job };
      await add('b');
      await start();
      await pass(10_000);
      expect([stateOf('b'), isOn('data', await put(1))]).toEqual(['waiting', true]);
      users = NO_USERS;
      await until(() => stateOf('b') === 'ok');
      expect(isOn('b', await put(2))).toBe(true);
    },
  );

  it('loses the staged inputs of jobs that have ended', async () => {
    await add('b');
    const root = join(fixture.blobs.path(await put(1)), '../..');
    const ended = join(root, getStagedInputsFolderName('/jobs/a-1'));
    const running = join(root, getStagedInputsFolderName('/jobs/a-2'));
    for (const folder of [ended, running]) await mkdir(folder);
    users = { ...NO_USERS, runNames: ['a-2'] };
    await start();
    await until(() => !existsSync(ended));
    expect(existsSync(running)).toBe(true);
    users = NO_USERS;
    await until(() => !existsSync(running));
  });

  it('relieves a first disk that has run out of work space', async () => {
    const blob = await put(1);
    const old = fixture.blobs.path(blob);
    used.set('data', 9.5 * MiB);
    await add('b');
    await until(() => !existsSync(old));
    expect([isOn('b', blob), await isIntact(blob, 1)]).toEqual([true, true]);
  });

  it.each([
    ['nowhere', 'storage/not-a-folder'],
    ['data/blobs/tmp', 'storage/overlaps'],
    ['', 'storage/overlaps'],
    ['store', 'storage/not-dedicated'],
  ])('cannot be "%s"', async (name, code) => {
    await expect(folders().add(at(name))).rejects.toMatchObject({ code });
    expect(existsSync(at('data/shared-folder.json'))).toBe(false);
  });
});

describe('a missing folder', () => {
  it.each(['while serving', 'at startup'])('%s is not written, and its files count again later', async (when) => {
    await add('b');
    const blob = await put(1);
    await unmount('b');
    if (when === 'at startup') await start();
    // No periodic check has run: the first use notices the loss, and quarantines nothing.
    expect(await fixture.blobs.verify?.(blob, 'job')).toBe(false);
    expect([stateOf('b'), folders().isAway(blob)]).toEqual(['missing', true]);
    expect(await fixture.blobs.keep([blob])).toEqual(new Set());
    expect(fixture.blobs.damaged()).toMatchObject([{ id: blob }]);
    expect(isOn('data', await put(2))).toBe(true);
    expect(readdirSync(at('b'))).toEqual([]);
    await expect(folders().remove(at('b'))).rejects.toMatchObject({ code: 'storage/not-emptied' });
    const added: string[] = [];
    fixture.blobs.onAdded((ref) => added.push(ref.blob));
    await mount('b');
    await until(() => stateOf('b') === 'ok');
    expect([added, await isIntact(blob, 1), fixture.blobs.damaged()]).toEqual([[blob], true, []]);
  });

  it('voids the jobs that read it, even if it is back when they end', async () => {
    const elsewhere = await put(2);
    await add('b');
    const blob = await put(1);
    await unmount('b');
    await until(() => stateOf('b') === 'missing');
    await mount('b');
    await until(() => stateOf('b') === 'ok');
    expect(await fixture.blobs.wasDamaged?.([blob], 3_600_000)).toBe(true);
    expect(await fixture.blobs.wasDamaged?.([elsewhere], 3_600_000)).toBe(false);
  });

  it.each(['abandoned', 'missing at startup'])('voids the jobs that read it if it was %s', async (how) => {
    await add('b');
    const blob = await put(1);
    await unmount('b');
    await (how === 'abandoned' ? folders().remove(at('b'), { abandon: true }) : start());
    await put(1);
    expect(await fixture.blobs.wasDamaged?.([blob], 3_600_000)).toBe(true);
  });

  it('leaves the space of an emptied first folder to users', async () => {
    await add('b');
    await folders().beginEmptying(at('data'));
    await unmount('b');
    await folders().measure();
    expect(fixture.blobs.room()).toBe(10 * MiB - 1000);
  });

  it('loses the files that were erased, and the duplicates, when it returns after a restart', async () => {
    await add('b');
    const [erased, refetched, kept] = [await put(1), await put(2), await put(3)];
    await unmount('b');
    await until(() => stateOf('b') === 'missing');
    expect(await fixture.blobs.removeRemnants?.(erased)).toBe(true);
    await put(2);
    await mount('b');
    await start();
    expect(fixture.blobs.has(erased)).toBe(false);
    await until(() => listFiles(at('b')).length === 1);
    expect([isOn('data', refetched), isOn('b', kept), fixture.blobs.has(erased)]).toEqual([true, true, false]);
  });

  it('has its mount point hidden from the jobs that start meanwhile', async () => {
    await add('b/galaxy');
    await unmount('b');
    await folders().measure();
    expect(folders().hiddenPaths).toEqual([at('b/galaxy'), at('b')]);
  });

  it('does not fail the sandboxes that hide it, if its disk reports I/O errors', () => {
    const lstat = vi.spyOn(fs, 'lstatSync').mockImplementation(() => {
      throw Object.assign(new Error('i/o error'), { code: 'EIO' });
    });
    syncBuiltinESMExports();
    try {
      expect(createPathResolver()(at('data'))).toBeUndefined();
    } finally {
      lstat.mockRestore();
      syncBuiltinESMExports();
    }
  });

  it('includes one that does not respond', async () => {
    await add('b');
    const blob = await put(1);
    let respond = () => {};
    hang = new Promise((resolve) => (respond = resolve));
    while (stateOf('b') !== 'unresponsive') await pause(1).then(() => clock.advance(FOLDER_PROBE_MS));
    expect([fixture.blobs.has(blob), isOn('data', await put(2))]).toEqual([false, true]);
    respond();
    await until(() => fixture.blobs.has(blob));
  });

  it('is found again under another path, also after it was abandoned', async () => {
    await add('b');
    const blob = await put(1);
    await rename(at('b'), at('c'));
    await add('c');
    expect([folders().paths, isOn('c', blob)]).toEqual([[at('c')], true]);
    await folders().remove(at('c'), { abandon: true });
    expect([fixture.blobs.has(blob), folders().isAway(blob)]).toEqual([false, false]);
    await add('c');
    expect(await isIntact(blob, 1)).toBe(true);
  });
});

describe('emptying a folder', () => {
  it('keeps an old copy while a job or a backup may read it, and then frees the folder', async () => {
    await add('b');
    const [read, other] = [await put(1), await put(2)];
    const [readPath, otherPath] = [fixture.blobs.path(read), fixture.blobs.path(other)];
    users = { ...NO_USERS, texts: [`cat '${readPath}'`] };
    const release = await fixture.blobs.holdAll?.();
    await folders().beginEmptying(at('b'));
    await until(() => isOn('data', read) && isOn('data', other));
    await pass(30_000);
    expect(existsSync(otherPath)).toBe(true);
    release?.();
    await until(() => !existsSync(otherPath));
    expect([existsSync(readPath), stateOf('b')]).toEqual([true, 'emptying']);
    await expect(folders().remove(at('b'))).rejects.toMatchObject({ code: 'storage/not-emptied' });
    users = NO_USERS;
    await until(() => stateOf('b') === 'emptied');
    await folders().remove(at('b'));
    expect([readdirSync(at('b')), await isIntact(read, 1)]).toEqual([[], true]);
    expect(JSON.parse(await readFile(at('data/shared-folder.json'), 'utf8'))).toEqual({ folders: [] });
  });

  it('names a lasting error of the comparison, which delays no other folder', async () => {
    await add('b');
    const unreadable = join(fixture.blobs.path(await put(1)), '../../aa');
    await add('c');
    await rm(unreadable, { recursive: true });
    await writeFile(unreadable, '');
    await start();
    expect(fixture.blobs.comparison?.()).toMatchObject({ isUnderWay: false, hasFailed: true });
    expect(findStorageIssues(folders().status())).toMatchObject([
      { what: expect.stringContaining('cannot be compared') },
    ]);
    for (const name of ['c', 'b']) await folders().beginEmptying(at(name));
    let failure: unknown;
    folders()
      .untilEmptied(at('b'), () => {}, new AbortController().signal)
      .catch((error) => (failure = error));
    await until(() => stateOf('c') === 'emptied' && failure !== undefined);
    expect(failure).toMatchObject({ code: 'storage/stuck', message: expect.stringContaining('ENOTDIR') });
    await rm(unreadable);
    await mkdir(unreadable);
    await until(() => stateOf('b') === 'emptied');
  });

  it('is refused if the others lack space', async () => {
    await add('b');
    await put(1);
    used.set('data', 10 * MiB - SIZE);
    await expect(folders().beginEmptying(at('b'))).rejects.toMatchObject({ code: 'storage/no-room' });
    expect(stateOf('b')).toBe('ok');
  });

  it('uses the old copy if the new one is damaged after a crash', async () => {
    await add('b');
    const blob = await put(1);
    await writeFile(join(fixture.folder, blob.slice(-2), blob), Buffer.alloc(SIZE));
    await start();
    await until(() => fixture.blobs.has(blob) && isOn('b', blob));
    expect(await isIntact(blob, 1)).toBe(true);
  });

  it('moves a damaged file to quarantine, and an unrecorded one into use', async () => {
    const unrecorded = await put(2);
    await copyFile(fixture.blobs.path(unrecorded), at('saved'));
    await fixture.blobs.remove(unrecorded, async () => true);
    await add('b');
    const blob = await put(1);
    const path = fixture.blobs.path(blob);
    await copyFile(at('saved'), join(path, '../..', unrecorded.slice(-2), unrecorded));
    await chmod(path, 0o600);
    await writeFile(path, Buffer.alloc(SIZE));
    await folders().beginEmptying(at('b'));
    await until(() => stateOf('b') === 'emptied');
    expect([fixture.blobs.has(blob), await isIntact(unrecorded, 2), listFiles(at('b'))]).toEqual([false, true, []]);
    expect((await stat(join(fixture.folder, 'quarantine', blob))).size).toBe(SIZE);
  });
});

describe("another program's file", () => {
  it('is linked into the folder on its own file system', async () => {
    await add('b');
    await add('c', 1000 * MiB);
    await writeFile(at('dataset_1.dat'), generateTestBytes(SIZE, 1));
    const stats = await stat(at('dataset_1.dat'));
    const others = fixture.diskOverrides;
    fixture.diskOverrides = {
      freeBytes: (folder) => measure(folder).freeBytes,
      clone: () => Promise.reject(new Error('ENOTSUP')),
      measure: async (folder) => ({
        ...(await (others.measure?.(folder) ?? Promise.reject(new Error('no disk')))),
        device: folder.startsWith(at('b')) ? stats.dev : -1,
      }),
    };
    await start();
    const options = { mayLink: true, signal: new AbortController().signal };
    const stored = await fixture.blobs.storeForeignFile?.({ path: at('dataset_1.dat'), stats }, options);
    expect([stored?.method, isOn('b', stored?.blob ?? '')]).toEqual(['link', true]);
    // A restore gives the surviving folder to the data folder's owner, which only root can change.
    await chownAndSyncTree(at('b'), { uid: stats.uid === 0 ? 1 : stats.uid, gid: stats.gid });
    expect((await stat(at('dataset_1.dat'))).uid).toBe(stats.uid);
  });
});

describe('a disk that reports free space but refuses writes', () => {
  it.each([10, SIZE])(
    'is reported, leaves a file of %i bytes to the next disk, and is used again later',
    async (size) => {
      await add('large', 200 * MiB);
      await add('small');
      await folders().beginEmptying(at('data'));
      fixture.beforeWrite = async (_, file) => {
        if (file && fs.readlinkSync(`/proc/self/fd/${file.fd}`).startsWith(at('large')))
          throw Object.assign(new Error('disk quota exceeded'), { code: 'EDQUOT' });
      };
      await writeFile(at('data/output'), generateTestBytes(size, 1));
      expect(isOn('small', (await fixture.blobs.adopt(at('data/output'))).blob)).toBe(true);
      expect(folders().status().folders[1]).toMatchObject({
        state: 'refusing',
        problem: expect.stringContaining('quota'),
      });

      fixture.beforeWrite = async () => {};
      await until(() => stateOf('large') === 'ok');
      expect(isOn('large', await put(2))).toBe(true);
    },
  );
});
