/** Small blobs are confirmed once their content is in the database; their files are synced later. */
import { chmod, type FileHandle, mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { SMALL_BLOB_FSYNC_BACKLOG_LIMITS, SMALL_BLOB_FSYNC_DELAY_MS } from '../../../../protocol/blobs/backlog.js';
import type { BlobStore } from '../../../../protocol/blobs/blob.js';
import { BlobCommitter } from '../../../../protocol/blobs/blob-committer.js';
import {
  BlobIndex,
  SMALL_BLOB_BYTES_MAX,
  SMALL_BLOB_CONTENT_DB_NAMESPACE,
} from '../../../../protocol/blobs/blob-index.js';
import { type BlobStoreOptions, openBlobStore } from '../../../../protocol/blobs/blob-store.js';
import { type DiskOperations, systemDisk } from '../../../../protocol/blobs/disk.js';
import { hashSmallBlob } from '../../../../protocol/blobs/manifest.js';
import { silentLogger as log } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import {
  enospc,
  generateTestBytes,
  putTestBlob,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { PowerLossDisk } from '../../../support/forgetful-disk.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStore, MemoryStoreRows } from '../../../support/memory-store.js';

// Start-up creates 256 fan-out folders, again after each power cut. Four are enough for these tests and much faster.
const FANS = ['aa', 'ba', 'ca', 'da'];

type Step = 'create' | 'write' | 'folder' | 'commit' | 'committed';

let root: string;
let disk: PowerLossDisk;
let rows: MemoryStoreRows;
let clock: ManualClock;
let blobs: BlobStore;
let steps: Step[];
/** Hook awaited at each step that writes to disk. */
let onStep: (step: Step) => Promise<void> | void;
let seed: number;
/** File handles to close after the test, because a simulated crash during a write leaves them open. */
const written: FileHandle[] = [];

beforeEach(async () => {
  vi.spyOn(BlobCommitter, 'fans').mockReturnValue(FANS);
  root = await mkdtemp(join(tmpdir(), 'galaxy-small-'));
  disk = await PowerLossDisk.watch(root);
  rows = new MemoryStoreRows();
  seed = 0;
  onStep = () => {};
  await start();
});

afterEach(async () => {
  vi.restoreAllMocks();
  for (const file of written.splice(0)) await file.close();
  disk.release();
  await rm(root, { recursive: true, force: true });
});

/** Opens a new blob store. The previous one is abandoned without being stopped, and its clock no longer advances. */
async function start(options: Partial<BlobStoreOptions> = {}): Promise<void> {
  clock = new ManualClock();
  const step = async (name: Step) => {
    steps.push(name);
    await onStep(name);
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
    const bytes = generateTestBytes(size, ++seed);
    const described = hashSmallBlob(bytes);
    if (FANS.includes(described.blob.slice(-2))) return { ...described, bytes };
  }
}

async function stored(size?: number) {
  const one = small(size);
  await putTestBlob(blobs, one.bytes);
  return { ...one, path: blobs.path(one.blob) };
}

const blobsInDatabase = () => rows.range(SMALL_BLOB_CONTENT_DB_NAMESPACE, {}).map(([blob]) => blob);

async function expectIntact({ blob, bytes }: { blob: string; bytes: Uint8Array }): Promise<void> {
  expect(Buffer.compare(await readFile(blobs.path(blob)), bytes)).toBe(0);
  expect((await stat(blobs.path(blob))).mode & 0o777).toBe(0o444);
}

async function overwrite(path: string, bytes: Uint8Array): Promise<void> {
  await chmod(path, 0o644);
  await writeFile(path, bytes);
}

/** Pauses at the given step, and resolves with a function that resumes it. */
function pauseAt(wanted: Step): Promise<() => void> {
  return new Promise((reached) => {
    onStep = (step) => {
      if (step !== wanted) return;
      onStep = () => {};
      return new Promise((resume) => reached(resume));
    };
  });
}

const INGEST_METHODS: Record<string, (one: ReturnType<typeof small>) => Promise<unknown>> = {
  'an upload': ({ bytes }) => putTestBlob(blobs, bytes, 500),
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

describe.each(Object.entries(INGEST_METHODS))('%s that is small', (_, ingest) => {
  it('needs one database batch and no other sync, and survives a power cut', async () => {
    const one = small(SMALL_BLOB_BYTES_MAX);
    const synced = vi.spyOn(disk, 'synced');
    await ingest(one);
    expect(steps).toEqual(['create', 'commit', 'committed']);
    expect(synced).not.toHaveBeenCalled();
    await expectIntact(one);
    await cutPower();
    await expectIntact(one);
    expect(blobsInDatabase()).toEqual([]);
  });

  it.each(['create', 'commit'])(
    'leaves nothing behind when the disk is full at the step %s, and can be retried',
    async (full) => {
      const one = small();
      onStep = (step) => (step === full ? Promise.reject(enospc()) : undefined);
      await expect(ingest(one)).rejects.toMatchObject({ code: 'blobs/no-space' });
      expect(await readdir(join(root, 'blobs', one.blob.slice(-2)))).toEqual([]);
      onStep = () => {};
      await start();
      expect(blobs.has(one.blob)).toBe(false);
      await ingest(one);
      await expectIntact(one);
    },
  );
});

describe('a power cut', () => {
  it('at any step of storing, syncing, deleting or starting loses no confirmed blob', async () => {
    let isOver = false;
    let cuts = 0;
    for (; !isOver; cuts++) {
      const confirmed = new Set<ReturnType<typeof small>>();
      const [first, second, deleted] = [small(), small(), small()];
      let isDeleted = false;
      const scenario = async () => {
        for (const one of [first, deleted]) await putTestBlob(blobs, one.bytes).then(() => confirmed.add(one));
        confirmed.delete(deleted);
        isDeleted = await blobs.remove(deleted.blob, async () => true);
        await cutPower();
        await putTestBlob(blobs, second.bytes).then(() => confirmed.add(second));
        await blobs.stop?.();
        isOver = true;
      };
      let left = cuts;
      await new Promise<void>((cut, fail) => {
        onStep = () => {
          if (left-- > 0) return;
          cut();
          return new Promise(() => {});
        };
        scenario().then(cut, fail);
      });
      onStep = () => {};
      await cutPower();
      // The second cut checks that start-up synced every file whose content it removed from the database.
      await cutPower();
      for (const one of confirmed) await expectIntact(one);
      if (isDeleted) expect(blobs.has(deleted.blob)).toBe(false);
      expect(blobs.damaged()).toEqual([]);
      expect(blobsInDatabase()).toEqual([]);
      for (const { blob } of [first, second, deleted]) await blobs.remove(blob, async () => true);
    }
    expect(cuts).toBeGreaterThan(15);
  });

  it('may leave a file missing, empty, short, long or corrupt, and start-up recreates it', async () => {
    const all = [await stored()];
    await rm(all[0]!.path);
    for (const left of [0, 100, 2048, 4096]) {
      const one = await stored();
      await overwrite(one.path, left === 2048 ? new Uint8Array(left) : Buffer.concat([one.bytes, one.bytes], left));
      all.push(one);
    }
    await start();
    for (const one of all) await expectIntact(one);
  });

  it('does not lose a file that was recovered after a crash', async () => {
    const one = small();
    const reached = pauseAt('commit');
    void putTestBlob(blobs, one.bytes);
    await reached;
    await start();
    await cutPower();
    await expectIntact(one);
  });

  it('may leave an empty, unrecorded file, which is not treated as damage', async () => {
    const { blob } = small();
    await writeFile(join(root, 'blobs', blob.slice(-2), blob), '');
    await start();
    expect(await readdir(join(root, 'blobs'), { recursive: true })).not.toContainEqual(expect.stringContaining(blob));
  });

  it('with a full disk: the store starts, serves no corrupt data, and repairs the file once there is space', async () => {
    const one = await stored();
    await overwrite(one.path, new Uint8Array(2048));
    onStep = (step) => (step === 'write' ? Promise.reject(enospc()) : undefined);
    await start();
    await expect(readStreamToBuffer(blobs.read(one.blob))).rejects.toMatchObject({ code: 'blobs/not-found' });
    expect(blobs.damaged()).toMatchObject([{ id: one.blob }]);
    onStep = () => {};
    expect(await blobs.reinstate(one.blob)).toBe('whole');
    await cutPower();
    await expectIntact(one);
  });
});

describe('the database copy of a small blob', () => {
  it('is deleted after a minute, once the file and folder are synced', async () => {
    const one = await stored();
    const reached = pauseAt('committed');
    clock.advance(SMALL_BLOB_FSYNC_DELAY_MS);
    await reached;
    expect(blobsInDatabase()).toEqual([]);
    await cutPower();
    await expectIntact(one);
  });

  it('is retained when the folder cannot be synced', async () => {
    const one = await stored();
    onStep = (step) => (step === 'folder' ? Promise.reject(new Error('EIO')) : undefined);
    await blobs.stop?.();
    expect(blobsInDatabase()).toEqual([one.blob]);
  });

  it('is retained when the blob was deleted and stored again while its first file was being synced', async () => {
    const one = await stored();
    const reached = pauseAt('folder');
    clock.advance(SMALL_BLOB_FSYNC_DELAY_MS);
    const resume = await reached;
    await blobs.remove(one.blob, async () => true);
    await putTestBlob(blobs, one.bytes);
    const settledAgain = pauseAt('folder');
    const stopped = blobs.stop?.();
    resume();
    const end = await settledAgain;
    expect(blobsInDatabase()).toEqual([one.blob]);
    end();
    await stopped;
  });

  it('does not resurrect a deleted blob', async () => {
    const one = await stored();
    await blobs.remove(one.blob, async () => true);
    expect(blobsInDatabase()).toEqual([]);
    await blobs.stop?.();
    expect(await readdir(dirname(one.path))).toEqual([]);
  });

  it('does not restore a quarantined blob until it is reinstated', async () => {
    const one = await stored();
    await blobs.quarantine(one.blob, 'a bit fell over');
    await blobs.stop?.();
    await cutPower();
    expect(blobs.has(one.blob)).toBe(false);
    expect(await blobs.reinstate(one.blob)).toBe('whole');
    await expectIntact(one);
  });

  it('has a limited backlog: syncing starts at half the limit, and beyond it each file is synced immediately', async () => {
    const usual = SMALL_BLOB_FSYNC_BACKLOG_LIMITS.blobs;
    SMALL_BLOB_FSYNC_BACKLOG_LIMITS.blobs = 4;
    try {
      const reached = pauseAt('folder');
      const all = [await stored(), await stored()];
      await reached;
      for (let more = 0; more < 4; more++) all.push(await stored());
      expect(blobsInDatabase()).toHaveLength(4);
      await cutPower();
      for (const one of all) await expectIntact(one);
    } finally {
      SMALL_BLOB_FSYNC_BACKLOG_LIMITS.blobs = usual;
    }
  });

  it('is deleted once the disk recovers, even when the backlog is full', async () => {
    const usual = SMALL_BLOB_FSYNC_BACKLOG_LIMITS.blobs;
    SMALL_BLOB_FSYNC_BACKLOG_LIMITS.blobs = 1;
    try {
      onStep = (step) => (step === 'folder' ? Promise.reject(new Error('EIO')) : undefined);
      await stored();
      await vi.waitUntil(() => steps.includes('folder'), HANG_MS);
      onStep = () => {};
      await vi.waitUntil(() => {
        clock.advance(SMALL_BLOB_FSYNC_DELAY_MS);
        return blobsInDatabase().length === 0;
      }, HANG_MS);
    } finally {
      SMALL_BLOB_FSYNC_BACKLOG_LIMITS.blobs = usual;
    }
  });

  it('is not written for a shared folder, where other nodes rely on the file', async () => {
    await start({ shared: { workFolder: root } });
    const one = await stored();
    expect(blobsInDatabase()).toEqual([]);
    await cutPower();
    await expectIntact(one);
  });
});

it('stores a blob when it has more than a Map could hold', async () => {
  vi.spyOn(BlobIndex.prototype, 'blobs', 'get').mockReturnValue(2 ** 24);
  const one = await stored();
  await start();
  await expectIntact(one);
});
