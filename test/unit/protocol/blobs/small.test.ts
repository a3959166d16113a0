/** Small blobs are confirmed with their bytes in the store, and their files are synced later. */
import { chmod, type FileHandle, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { SMALL_BLOB_SYNC_DELAY_MS, SYNC_BACKLOG_MAX } from '../../../../protocol/blobs/backlog.js';
import type { BlobStore } from '../../../../protocol/blobs/blob.js';
import { BlobCommitter } from '../../../../protocol/blobs/blob-committer.js';
import { BLOB_CONTENT_NAMESPACE, SMALL_BLOB_BYTES_MAX } from '../../../../protocol/blobs/blob-index.js';
import { type BlobStoreOptions, openBlobStore } from '../../../../protocol/blobs/blob-store.js';
import { type DiskOperations, systemDisk } from '../../../../protocol/blobs/disk.js';
import { writeOutSmallBlobs } from '../../../../protocol/blobs/format-2.js';
import { hashSmallBlob } from '../../../../protocol/blobs/manifest.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import { content, enospc, put, someBytes } from '../../../fixtures/protocol/blobs/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { ForgetfulDisk } from '../../../support/forgetful-disk.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore, Rows } from '../../../support/memory-store.js';

// A start makes 256 folders and a cut makes them again. Four are enough for the blobs here, and many times faster.
const FANS = ['aa', 'ba', 'ca', 'da'];

type Step = 'create' | 'write' | 'folder' | 'commit' | 'committed';

let root: string;
let disk: ForgetfulDisk;
let rows: Rows;
let clock: ManualClock;
let blobs: BlobStore;
let steps: Step[];
/** Awaited at each step that changes a disk. */
let at: (step: Step) => Promise<void> | void;
let seed: number;
/** A process that is cut off in a write closes nothing. */
const written: FileHandle[] = [];

beforeEach(async () => {
  vi.spyOn(BlobCommitter, 'fans').mockReturnValue(FANS);
  root = await mkdtemp(join(tmpdir(), 'galaxy-small-'));
  disk = await ForgetfulDisk.watch(root);
  rows = new Rows();
  seed = 0;
  at = () => {};
  await start();
});

afterEach(async () => {
  vi.restoreAllMocks();
  for (const file of written.splice(0)) await file.close();
  disk.release();
  await rm(root, { recursive: true, force: true });
});

/** The process before it is left as it is: its clock stands still. */
async function start(options: Partial<BlobStoreOptions> = {}): Promise<void> {
  clock = new ManualClock();
  const step = async (name: Step) => {
    steps.push(name);
    await at(name);
  };
  const watched: DiskOperations = {
    freeBytes: systemDisk.freeBytes,
    create: (...given) => step('create').then(() => systemDisk.create(...given)),
    write: (file, ...given) => {
      written.push(file);
      return step('write').then(() => systemDisk.write(file, ...given));
    },
    syncFolder: (folder) => step('folder').then(() => systemDisk.syncFolder(folder)),
  };
  const store = new MemoryStore(rows, (save) =>
    step('commit')
      .then(save)
      .then(() => step('committed')),
  );
  steps = [];
  const given = { folder: join(root, 'blobs'), minFreeBytes: 0, capacityBytes: null, ...options };
  blobs = await openBlobStore({ store, clock, log, random, disk: watched }, given);
  steps = [];
}

function cutPower(): Promise<void> {
  disk.cut();
  return start();
}

function small(size = 2048) {
  while (true) {
    const bytes = someBytes(size, ++seed);
    const described = hashSmallBlob(bytes);
    if (FANS.includes(described.blob.slice(-2))) return { ...described, bytes };
  }
}

async function stored(size?: number) {
  const one = small(size);
  await put(blobs, one.bytes);
  return { ...one, path: blobs.path(one.blob) };
}

const withRows = () => rows.range(BLOB_CONTENT_NAMESPACE, {}).map(([blob]) => blob);

async function expectWhole({ blob, bytes }: { blob: string; bytes: Uint8Array }): Promise<void> {
  expect(Buffer.compare(await readFile(blobs.path(blob)), bytes)).toBe(0);
  expect((await stat(blobs.path(blob))).mode & 0o777).toBe(0o444);
}

async function overwrite(path: string, bytes: Uint8Array): Promise<void> {
  await chmod(path, 0o644);
  await writeFile(path, bytes);
}

/** Resolves when the step is reached, which then waits for the function that is given. */
function holdAt(wanted: Step): Promise<() => void> {
  return new Promise((reached) => {
    at = (step) => {
      if (step !== wanted) return;
      at = () => {};
      return new Promise((goOn) => reached(goOn));
    };
  });
}

const WAYS: Record<string, (one: ReturnType<typeof small>) => Promise<unknown>> = {
  'an upload': ({ bytes }) => put(blobs, bytes, 500),
  "a job's output": async ({ bytes }) => {
    await writeFile(join(root, 'output'), bytes);
    await blobs.adopt(join(root, 'output'));
  },
  'a copy from a peer': async ({ blob, bytes, manifest }) => {
    const partial = await blobs.partial(blob, manifest);
    await partial.write(0, [bytes.subarray(0, 5), bytes.subarray(5)]);
    await partial.finish();
  },
};

describe.each(Object.entries(WAYS))('%s that is small', (_, take) => {
  it('costs one batch and no other sync, and outlives a power cut', async () => {
    const one = small(SMALL_BLOB_BYTES_MAX);
    const synced = vi.spyOn(disk, 'synced');
    await take(one);
    expect(steps).toEqual(['create', 'commit', 'committed']);
    expect(synced).not.toHaveBeenCalled();
    await expectWhole(one);
    await cutPower();
    await expectWhole(one);
    expect(withRows()).toEqual([]);
  });

  it.each(['create', 'commit'])(
    'leaves nothing when the disk is full at the step %s, and can come again',
    async (full) => {
      const one = small();
      at = (step) => (step === full ? Promise.reject(enospc()) : undefined);
      await expect(take(one)).rejects.toMatchObject({ code: 'blobs/no-space' });
      expect(await readdir(join(root, 'blobs', one.blob.slice(-2)))).toEqual([]);
      at = () => {};
      await start();
      expect(blobs.has(one.blob)).toBe(false);
      await take(one);
      await expectWhole(one);
    },
  );
});

describe('a power cut', () => {
  it('at any step of taking in, settling, deleting and starting loses no confirmed blob', async () => {
    let isOver = false;
    let cuts = 0;
    for (; !isOver; cuts++) {
      const confirmed = new Set<ReturnType<typeof small>>();
      const [first, second, deleted] = [small(), small(), small()];
      let isDeleted = false;
      const life = async () => {
        for (const one of [first, deleted]) await put(blobs, one.bytes).then(() => confirmed.add(one));
        confirmed.delete(deleted);
        isDeleted = await blobs.remove(deleted.blob, async () => true);
        await cutPower();
        await put(blobs, second.bytes).then(() => confirmed.add(second));
        await blobs.stop?.();
        isOver = true;
      };
      let left = cuts;
      await new Promise<void>((cut, fail) => {
        at = () => {
          if (left-- > 0) return;
          cut();
          return new Promise(() => {});
        };
        life().then(cut, fail);
      });
      at = () => {};
      await cutPower();
      // The second shows that the start has made durable whatever it took out of the store.
      await cutPower();
      for (const one of confirmed) await expectWhole(one);
      if (isDeleted) expect(blobs.has(deleted.blob)).toBe(false);
      expect(blobs.damaged()).toEqual([]);
      expect(withRows()).toEqual([]);
      for (const { blob } of [first, second, deleted]) await blobs.remove(blob, async () => true);
    }
    expect(cuts).toBeGreaterThan(15);
  });

  it('may leave a file missing, empty, short, long or wrong: the start makes it again', async () => {
    const all = [await stored()];
    await rm(all[0]!.path);
    for (const left of [0, 100, 2048, 4096]) {
      const one = await stored();
      await overwrite(one.path, left === 2048 ? new Uint8Array(left) : Buffer.concat([one.bytes, one.bytes], left));
      all.push(one);
    }
    await start();
    for (const one of all) await expectWhole(one);
  });

  it('after a crash does not take a file that the start took in', async () => {
    const one = small();
    const reached = holdAt('commit');
    void put(blobs, one.bytes);
    await reached;
    await start();
    await cutPower();
    await expectWhole(one);
  });

  it('may leave an empty file that was never recorded, which is no damage', async () => {
    const { blob } = small();
    await writeFile(join(root, 'blobs', blob.slice(-2), blob), '');
    await start();
    expect(await readdir(join(root, 'blobs'), { recursive: true })).not.toContainEqual(expect.stringContaining(blob));
  });

  it('and a full disk: the process starts, serves nothing wrong, and mends the file when there is room', async () => {
    const one = await stored();
    await overwrite(one.path, new Uint8Array(2048));
    at = (step) => (step === 'write' ? Promise.reject(enospc()) : undefined);
    await start();
    await expect(content(blobs.read(one.blob))).rejects.toMatchObject({ code: 'blobs/not-found' });
    expect(blobs.damaged()).toMatchObject([{ id: one.blob }]);
    at = () => {};
    expect(await blobs.reinstate(one.blob)).toBe('whole');
    await cutPower();
    await expectWhole(one);
  });

  it('and `upgrade --undo`: the files are written out for the older program', async () => {
    const all = [await stored(), await stored()];
    disk.cut();
    const folder = { path: root, file: (name: string) => join(root, name) };
    await writeOutSmallBlobs.run({ store: new MemoryStore(rows), folder, clock, log, progress: () => {} });
    expect(withRows()).toEqual([]);
    disk.cut();
    for (const one of all) await expectWhole(one);
  });
});

describe('the bytes in the store', () => {
  it('go after a minute, when file and folder are synced', async () => {
    const one = await stored();
    const reached = holdAt('committed');
    clock.advance(SMALL_BLOB_SYNC_DELAY_MS);
    await reached;
    expect(withRows()).toEqual([]);
    await cutPower();
    await expectWhole(one);
  });

  it('stay when the folder cannot be synced', async () => {
    const one = await stored();
    at = (step) => (step === 'folder' ? Promise.reject(new Error('EIO')) : undefined);
    await blobs.stop?.();
    expect(withRows()).toEqual([one.blob]);
  });

  it('stay for a blob that was deleted and came again while its first file was settled', async () => {
    const one = await stored();
    const reached = holdAt('folder');
    clock.advance(SMALL_BLOB_SYNC_DELAY_MS);
    const goOn = await reached;
    await blobs.remove(one.blob, async () => true);
    await put(blobs, one.bytes);
    const settledAgain = holdAt('folder');
    const stopped = blobs.stop?.();
    goOn();
    const end = await settledAgain;
    expect(withRows()).toEqual([one.blob]);
    end();
    await stopped;
  });

  it('do not bring a deleted blob back', async () => {
    const one = await stored();
    await blobs.remove(one.blob, async () => true);
    expect(withRows()).toEqual([]);
    await blobs.stop?.();
    expect(await readdir(dirname(one.path))).toEqual([]);
  });

  it('do not bring a blob back from quarantine, until it is reinstated', async () => {
    const one = await stored();
    await blobs.quarantine(one.blob, 'a bit fell over');
    await blobs.stop?.();
    await cutPower();
    expect(blobs.has(one.blob)).toBe(false);
    expect(await blobs.reinstate(one.blob)).toBe('whole');
    await expectWhole(one);
  });

  it('are bounded: settling begins at half, and beyond the bound each file is synced as it comes', async () => {
    const usual = SYNC_BACKLOG_MAX.blobs;
    SYNC_BACKLOG_MAX.blobs = 4;
    try {
      const reached = holdAt('folder');
      const all = [await stored(), await stored()];
      await reached;
      for (let more = 0; more < 4; more++) all.push(await stored());
      expect(withRows()).toHaveLength(4);
      await cutPower();
      for (const one of all) await expectWhole(one);
    } finally {
      SYNC_BACKLOG_MAX.blobs = usual;
    }
  });

  it('go when the disk is well again, also when so many wait that no new one joins them', async () => {
    const usual = SYNC_BACKLOG_MAX.blobs;
    SYNC_BACKLOG_MAX.blobs = 1;
    try {
      at = (step) => (step === 'folder' ? Promise.reject(new Error('EIO')) : undefined);
      await stored();
      await vi.waitUntil(() => steps.includes('folder'), HANG_MS);
      at = () => {};
      await vi.waitUntil(() => {
        clock.advance(SMALL_BLOB_SYNC_DELAY_MS);
        return withRows().length === 0;
      }, HANG_MS);
    } finally {
      SYNC_BACKLOG_MAX.blobs = usual;
    }
  });

  it('are not written in a shared folder, where siblings count on the file', async () => {
    await start({ shared: { workFolder: root } });
    const one = await stored();
    expect(withRows()).toEqual([]);
    await cutPower();
    await expectWhole(one);
  });
});
