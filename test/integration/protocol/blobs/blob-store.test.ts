import { link, mkdir, readdir, readFile, rename, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { computeBlobId } from '../../../../protocol/blobs/manifest.js';
import { keyValueStoreErrors } from '../../../../protocol/runtime/store/store.js';
import {
  BlobFixture,
  enospc,
  generateTestBytes,
  MiB,
  putTestBlob,
  readManifestBytes,
  readStreamToBuffer,
  streamInParts,
} from '../../../fixtures/protocol/blobs/fixture.js';

let fixture: BlobFixture;

beforeEach(async () => {
  fixture = await BlobFixture.create();
  await fixture.open();
});

afterEach(() => fixture.remove());

async function listed(): Promise<string[]> {
  const ids: string[] = [];
  for await (const { blob } of fixture.blobs.list()) ids.push(blob);
  return ids;
}

const leftovers = async () => [
  ...(await readdir(join(fixture.folder, 'tmp'))),
  ...(await readdir(join(fixture.folder, 'partial'))),
];

describe('storing content', () => {
  it.each([0, 1, MiB - 1, MiB, MiB + 1, 3.5 * MiB])('stores %i bytes as one read-only file', async (size) => {
    const bytes = generateTestBytes(size);
    const ref = await putTestBlob(fixture.blobs, bytes, 333_333);
    expect(ref.size).toBe(size);
    const path = fixture.blobs.path(ref.blob);
    expect(Buffer.compare(await readFile(path), bytes)).toBe(0);
    expect((await stat(path)).mode & 0o777).toBe(0o444);
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(ref.blob)), bytes)).toBe(0);
    expect((await fixture.blobs.manifest(ref.blob)).chunks).toHaveLength(Math.ceil(size / MiB));
    expect(fixture.blobs.size(ref.blob)).toBe(size);
    expect(fixture.blobs.usage()).toMatchObject({ blobs: 1, bytes: size });
    expect(await leftovers()).toEqual([]);
  });

  it('gives equal content the same id however it is split, and stores it once', async () => {
    const bytes = generateTestBytes(2.5 * MiB);
    const refs = await Promise.all(
      [7_001, 65_536, MiB, 3 * MiB].map((part) => putTestBlob(fixture.blobs, bytes, part)),
    );
    expect(new Set(refs.map((ref) => ref.blob)).size).toBe(1);
    expect(fixture.blobs.usage()).toMatchObject({ blobs: 1, bytes: bytes.length });
    expect(await leftovers()).toEqual([]);
  });

  it('preserves all blobs across a restart', async () => {
    const refs = [
      await putTestBlob(fixture.blobs, generateTestBytes(10)),
      await putTestBlob(fixture.blobs, generateTestBytes(2 * MiB, 2)),
    ];
    await fixture.restart();
    expect(await listed()).toEqual(refs.map((ref) => ref.blob).sort());
    expect(fixture.blobs.usage()).toMatchObject({ blobs: 2, bytes: 10 + 2 * MiB });
    expect(computeBlobId(await readManifestBytes(fixture.blobs, refs[1]!.blob))).toBe(refs[1]!.blob);
  });

  it('accepts a thousand small files concurrently and reports each one', async () => {
    const added: string[] = [];
    fixture.blobs.onAdded(({ blob }) => added.push(blob));
    const refs = await Promise.all(
      Array.from({ length: 1000 }, (_, seed) => putTestBlob(fixture.blobs, generateTestBytes(2048, seed))),
    );
    expect(added.sort()).toEqual(refs.map((ref) => ref.blob).sort());
    expect(await listed()).toEqual(added);
  });

  it('leaves no files behind when the content is too large', async () => {
    const tooLarge = fixture.blobs.put(streamInParts(generateTestBytes(2 * MiB), 100_000), { sizeMax: 1.5 * MiB });
    await expect(tooLarge).rejects.toMatchObject({ code: 'blobs/too-large' });
    expect(await leftovers()).toEqual([]);
    expect(await listed()).toEqual([]);
  });

  it('can be aborted while the source is stalled', async () => {
    const stop = new AbortController();
    const silent = async function* () {
      yield generateTestBytes(MiB + 5);
      stop.abort(new Error('enough'));
      await new Promise(() => {});
    };
    await expect(fixture.blobs.put(silent(), { signal: stop.signal })).rejects.toThrow('enough');
    expect(await leftovers()).toEqual([]);
  });

  it('aborts uploads when the store stops, and rejects new ones', async () => {
    let started = () => {};
    const isStarted = new Promise<void>((resolve) => {
      started = resolve;
    });
    const endless = async function* () {
      yield generateTestBytes(MiB);
      started();
      await new Promise(() => {});
    };
    const upload = expect(fixture.blobs.put(endless())).rejects.toMatchObject({ code: 'blobs/stopped' });
    await isStarted;
    await fixture.blobs.stop?.();
    await upload;
    await expect(putTestBlob(fixture.blobs, generateTestBytes(1))).rejects.toMatchObject({ code: 'blobs/stopped' });
    expect(await leftovers()).toEqual([]);
  });

  it('propagates an error of the source and stores nothing', async () => {
    const broken = async function* () {
      yield generateTestBytes(2 * MiB);
      throw new Error('connection lost');
    };
    await expect(fixture.blobs.put(broken())).rejects.toThrow('connection lost');
    expect(await leftovers()).toEqual([]);
  });
});

describe('reading', () => {
  it('returns any byte range, with an exclusive end', async () => {
    const bytes = generateTestBytes(2 * MiB + 77);
    const { blob } = await putTestBlob(fixture.blobs, bytes);
    for (const [start, end] of [
      [0, 0],
      [0, 1],
      [MiB - 3, MiB + 3],
      [bytes.length - 1, bytes.length],
    ] as const) {
      const read = await readStreamToBuffer(fixture.blobs.read(blob, { start, end }));
      expect(Buffer.compare(read, bytes.subarray(start, end))).toBe(0);
    }
  });

  it('rejects invalid ranges and unknown blobs', async () => {
    const { blob } = await putTestBlob(fixture.blobs, generateTestBytes(10));
    await expect(readStreamToBuffer(fixture.blobs.read(blob, { start: 5, end: 11 }))).rejects.toMatchObject({
      code: 'blobs/bad-range',
    });
    await expect(readStreamToBuffer(fixture.blobs.read(blob, { start: -1, end: 1 }))).rejects.toMatchObject({
      code: 'blobs/bad-range',
    });
    await expect(readStreamToBuffer(fixture.blobs.read('nothing'))).rejects.toMatchObject({ code: 'blobs/not-found' });
    expect(() => fixture.blobs.path('nothing')).toThrow(expect.objectContaining({ code: 'blobs/not-found' }));
  });

  it('quarantines a blob whose file was truncated', async () => {
    const { blob } = await putTestBlob(fixture.blobs, generateTestBytes(2000));
    await rm(fixture.blobs.path(blob));
    await writeFile(fixture.blobs.path(blob), generateTestBytes(1000));
    await expect(readStreamToBuffer(fixture.blobs.read(blob))).rejects.toMatchObject({ code: 'blobs/damaged' });
    expect(fixture.blobs.has(blob)).toBe(false);
  });
});

describe('adopting an existing file', () => {
  const source = () => join(fixture.root, 'output.dat');

  it('renames the file instead of copying it', async () => {
    const bytes = generateTestBytes(MiB + 9);
    await writeFile(source(), bytes);
    const { ino } = await stat(source());
    const ref = await fixture.blobs.adopt(source());
    expect(ref).toEqual(await putTestBlob(fixture.blobs, bytes));
    expect(await stat(fixture.blobs.path(ref.blob))).toMatchObject({ ino });
    expect((await stat(fixture.blobs.path(ref.blob))).mode & 0o777).toBe(0o444);
    await expect(stat(source())).rejects.toThrow('ENOENT');
  });

  it('succeeds when the same content is already stored', async () => {
    const bytes = generateTestBytes(5000);
    const { blob } = await putTestBlob(fixture.blobs, bytes);
    await writeFile(source(), bytes);
    expect(await fixture.blobs.adopt(source())).toEqual({ blob, size: 5000 });
    await expect(stat(source())).rejects.toThrow('ENOENT');
    expect(Buffer.compare(await readFile(fixture.blobs.path(blob)), bytes)).toBe(0);
  });

  it('copies a file that has another hard link, through which it could still be modified', async () => {
    const other = join(fixture.root, 'other-name');
    await writeFile(source(), generateTestBytes(4000));
    await link(source(), other);
    const { blob } = await fixture.blobs.adopt(source());
    await writeFile(other, 'changed');
    expect(Buffer.compare(await readFile(fixture.blobs.path(blob)), generateTestBytes(4000))).toBe(0);
    expect(await stat(fixture.blobs.path(blob))).toMatchObject({ nlink: 1 });
  });

  it.each([
    [['own'], true],
    [['unknown'], false],
    [['own', 'unknown'], false],
  ])('moves a large file with the other links %j only if the caller named them all', async (names, isMoved) => {
    await writeFile(source(), generateTestBytes(MiB));
    const { ino } = await stat(source());
    for (const name of names) await link(source(), join(fixture.root, name));
    const own = { otherName: join(fixture.root, 'own'), hashed: { manifest: '', stamp: 'outdated' } };
    const { blob } = await fixture.blobs.adopt(source(), undefined, undefined, own);
    expect((await stat(fixture.blobs.path(blob))).ino === ino).toBe(isMoved);
    expect(blob).toBe((await putTestBlob(fixture.blobs, generateTestBytes(MiB))).blob);
  });

  it("rejects symbolic links, folders, missing files and the store's own files", async () => {
    await writeFile(source(), 'x');
    await symlink(source(), join(fixture.root, 'a-link'));
    await mkdir(join(fixture.root, 'a-folder'));
    const { blob } = await putTestBlob(fixture.blobs, generateTestBytes(10));
    for (const file of ['a-link', 'a-folder', 'nothing'].map((name) => join(fixture.root, name))) {
      await expect(fixture.blobs.adopt(file)).rejects.toMatchObject({ code: 'blobs/not-a-file' });
    }
    await expect(fixture.blobs.adopt(fixture.blobs.path(blob))).rejects.toMatchObject({ code: 'blobs/not-a-file' });
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(blob)), generateTestBytes(10))).toBe(0);
  });

  it('moves the file back when the database commit fails', async () => {
    await writeFile(source(), generateTestBytes(3000));
    fixture.commitError = enospc();
    await expect(fixture.blobs.adopt(source())).rejects.toMatchObject({ code: 'blobs/no-space' });
    expect(Buffer.compare(await readFile(source()), generateTestBytes(3000))).toBe(0);
    fixture.commitError = undefined;
    expect(await fixture.blobs.adopt(source())).toMatchObject({ size: 3000 });
  });

  it('leaves the file in the store when the outcome of the commit is unknown', async () => {
    await writeFile(source(), generateTestBytes(3000));
    fixture.commitError = keyValueStoreErrors('unknown', { folder: '', reason: 'EIO' });
    await expect(fixture.blobs.adopt(source())).rejects.toMatchObject({ code: 'store/unknown' });
    fixture.commitError = undefined;
    await fixture.restart();
    const [blob = ''] = await listed();
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(blob)), generateTestBytes(3000))).toBe(0);
  });
});

describe('a full disk', () => {
  it('rejects a blob that would leave too little free space, and accepts it once space is available', async () => {
    fixture.freeBytes = 1.5 * MiB;
    await expect(putTestBlob(fixture.blobs, generateTestBytes(3 * MiB))).rejects.toMatchObject({
      code: 'blobs/no-space',
    });
    expect(await leftovers()).toEqual([]);
    fixture.freeBytes = 10 * MiB;
    expect(await putTestBlob(fixture.blobs, generateTestBytes(3 * MiB))).toMatchObject({ size: 3 * MiB });
  });

  it('gives the same error whether the write or the commit failed, and leaves no files behind', async () => {
    fixture.writeError = enospc();
    await expect(putTestBlob(fixture.blobs, generateTestBytes(3 * MiB))).rejects.toMatchObject({
      code: 'blobs/no-space',
    });
    fixture.writeError = undefined;
    fixture.commitError = enospc();
    await expect(putTestBlob(fixture.blobs, generateTestBytes(3 * MiB))).rejects.toMatchObject({
      code: 'blobs/no-space',
    });
    fixture.commitError = undefined;
    expect(await leftovers()).toEqual([]);
    expect(await listed()).toEqual([]);
    const { blob } = await putTestBlob(fixture.blobs, generateTestBytes(3 * MiB));
    await fixture.restart();
    expect(await listed()).toEqual([blob]);
  });
});

describe('recovery after a crash', () => {
  it('deletes partly written files', async () => {
    await writeFile(join(fixture.folder, 'tmp', 'half'), 'half');
    await fixture.restart();
    expect(await leftovers()).toEqual([]);
    expect(await listed()).toEqual([]);
  });

  it('registers a complete file that was moved into place but not recorded', async () => {
    const donor = await BlobFixture.create();
    try {
      const { blob } = await putTestBlob(await donor.open(), generateTestBytes(MiB + 1));
      await rename(donor.blobs.path(blob), join(fixture.folder, blob.slice(-2), blob));
      expect(fixture.blobs.has(blob)).toBe(false);
      await fixture.restart();
      expect(await listed()).toEqual([blob]);
      expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(blob)), generateTestBytes(MiB + 1))).toBe(0);
    } finally {
      await donor.remove();
    }
  });

  it('quarantines a file whose content does not match its blob id', async () => {
    const { blob } = await putTestBlob(fixture.blobs, generateTestBytes(10));
    const name = `${blob.slice(0, 20)}${blob.slice(20, 30).split('').reverse().join('')}${blob.slice(30)}`;
    await writeFile(join(fixture.folder, blob.slice(-2), name), 'other bytes');
    await fixture.restart();
    expect(await listed()).toEqual([blob]);
    expect(await readdir(join(fixture.folder, 'quarantine'))).toEqual([name]);
  });

  it('does not touch a file that is not a blob', async () => {
    const foreign = join(fixture.folder, 'aa', 'README');
    await writeFile(foreign, 'mine');
    await fixture.restart();
    expect(await readFile(foreign, 'utf8')).toBe('mine');
    expect(fixture.lines.some(({ level }) => level === 'warn')).toBe(true);
  });

  it('reports a recorded blob whose file is missing, and serves it again once the file is back', async () => {
    const { blob } = await putTestBlob(fixture.blobs, generateTestBytes(500));
    // Restart first: until then the database holds the content of a small blob and would recreate its file.
    await fixture.restart();
    const path = fixture.blobs.path(blob);
    await rename(path, join(fixture.root, 'elsewhere'));
    await fixture.restart();
    expect(fixture.blobs.has(blob)).toBe(false);
    expect(await listed()).toEqual([]);
    expect(fixture.blobs.damaged()).toEqual([{ id: blob, size: 500, reason: 'its file is missing' }]);
    expect(fixture.lines.some(({ level }) => level === 'error')).toBe(true);
    await rename(join(fixture.root, 'elsewhere'), path);
    await fixture.restart();
    expect(fixture.blobs.has(blob)).toBe(true);
  });
});

describe('quarantine', () => {
  it('stops serving a damaged blob, even after a restart, until it is stored again', async () => {
    const { blob } = await putTestBlob(fixture.blobs, generateTestBytes(500));
    await fixture.blobs.quarantine(blob, 'a bit fell over');
    expect(fixture.blobs.has(blob)).toBe(false);
    expect(fixture.blobs.usage()).toMatchObject({ blobs: 0, bytes: 0 });
    await fixture.restart();
    expect(fixture.blobs.damaged()).toEqual([{ id: blob, size: 500, reason: 'a bit fell over' }]);
    expect(await readdir(join(fixture.folder, 'quarantine'))).toEqual([blob]);
    await putTestBlob(fixture.blobs, generateTestBytes(500));
    expect(fixture.blobs.has(blob)).toBe(true);
    expect(fixture.blobs.damaged()).toEqual([]);
    expect(await readdir(join(fixture.folder, 'quarantine'))).toEqual([]);
  });
});
