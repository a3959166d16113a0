import { chmod, mkdir, readdir, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { InFlightBlobReader, InFlightBlobReaderCallback } from '../../../../protocol/blobs/blob.js';
import { PUBLISH_MANIFEST_BLOB_BYTES_MIN } from '../../../../protocol/blobs/shared-folder-importer.js';
import {
  BlobFixture,
  generateTestBytes,
  MiB,
  putTestBlob,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';

const NEVER = new AbortController().signal;
const BYTES = Buffer.from(generateTestBytes(5000));
let a: BlobFixture;
let b: BlobFixture;
let share = '';

beforeEach(async () => {
  [a, b] = [await BlobFixture.create(), await BlobFixture.create()];
  share = join(a.root, 'share');
  a.subfolder = join(share, 'node-a');
  b.subfolder = join(share, 'node-b');
  await a.open();
  await b.open();
});

afterEach(async () => {
  await b.remove();
  await a.remove();
});

const importBlob = (blob: string, onComing?: InFlightBlobReaderCallback, signal = NEVER) =>
  b.blobs.takeFromSibling?.(blob, signal, onComing);
const inodeOf = async (fixture: BlobFixture, blob: string) => (await stat(fixture.blobs.path(blob))).ino;

async function corruptFile(path: string, length: number): Promise<void> {
  await chmod(path, 0o644);
  await writeFile(path, generateTestBytes(length, 99));
  await chmod(path, 0o444);
}

/** Stores a large blob on node A, and blocks node B from linking it until `go` is called. */
async function prepareBlockedImport() {
  const bytes = Buffer.from(generateTestBytes(PUBLISH_MANIFEST_BLOB_BYTES_MIN + 10));
  const { blob } = await putTestBlob(a.blobs, bytes, MiB);
  await a.restart();
  let go = () => {};
  const held = new Promise<void>((resolve) => (go = resolve));
  b.beforeLink = () => held;
  return { bytes, blob, go };
}

describe("another node's file in the shared folder", () => {
  it('is imported without writing content, even from a crashed node on a full disk, and survives a restart', async () => {
    const { blob } = await putTestBlob(a.blobs, BYTES);
    const inode = await inodeOf(a, blob);
    await a.crash();
    b.freeBytes = 0;
    expect(await Promise.all([importBlob(blob), importBlob(blob)])).toEqual([true, true]);
    expect(b.lines.filter(({ message }) => message.includes('imported a blob'))).toHaveLength(1);
    await b.restart();
    expect(await inodeOf(b, blob)).toBe(inode);
    expect(await readStreamToBuffer(b.blobs.read(blob))).toEqual(BYTES);
  });

  it('remains after the other node deletes it or is wiped, and is gone once all nodes have deleted it', async () => {
    const { blob } = await putTestBlob(a.blobs, BYTES);
    await importBlob(blob);
    expect(await a.blobs.remove(blob, async () => true)).toBe(true);
    await rm(a.folder, { recursive: true });
    expect(await readStreamToBuffer(b.blobs.read(blob))).toEqual(BYTES);
    await b.blobs.remove(blob, async () => true);
    expect(await importBlob(blob)).toBe(false);
  });

  it('is copied when hard links are not permitted, if there is enough space', async () => {
    const { blob } = await putTestBlob(a.blobs, BYTES);
    b.linkError = new Error('EPERM');
    b.freeBytes = 2000;
    expect(await importBlob(blob)).toBe(false);
    b.freeBytes = undefined;
    expect(await importBlob(blob)).toBe(true);
    expect(await inodeOf(b, blob)).not.toBe(await inodeOf(a, blob));
    expect(await readStreamToBuffer(b.blobs.read(blob))).toEqual(BYTES);
  });

  it('is copied when it is writable', async () => {
    const { blob } = await putTestBlob(a.blobs, BYTES);
    await chmod(a.blobs.path(blob), 0o644);
    expect(await importBlob(blob)).toBe(true);
    expect(await inodeOf(b, blob)).not.toBe(await inodeOf(a, blob));
  });

  it.each(['linked', 'copied'])('is not %s when it is corrupt, and is not read again immediately', async (how) => {
    const { blob } = await putTestBlob(a.blobs, BYTES);
    await corruptFile(a.blobs.path(blob), BYTES.length);
    if (how === 'copied') b.linkError = new Error('EPERM');
    expect([await importBlob(blob), await importBlob(blob)]).toEqual([false, false]);
    expect(b.lines.filter(({ level }) => level === 'warn')).toHaveLength(1);
    expect(b.blobs.usage().blobs).toBe(0);
    expect(await readdir(join(b.folder, 'tmp'))).toEqual([]);
  });

  it('is not imported when it is a symbolic link', async () => {
    const { blob } = await putTestBlob(a.blobs, BYTES);
    await rm(a.blobs.path(blob));
    await writeFile(join(a.root, 'elsewhere'), BYTES);
    await symlink(join(a.root, 'elsewhere'), a.blobs.path(blob));
    expect(await importBlob(blob)).toBe(false);
  });

  it('is quarantined separately by each node when both links are corrupt, and repaired from a third node', async () => {
    const { blob } = await putTestBlob(a.blobs, BYTES);
    await importBlob(blob);
    await corruptFile(a.blobs.path(blob), BYTES.length);
    await b.blobs.quarantine(blob, 'its content no longer matches its hash');
    expect((await stat(a.blobs.path(blob))).isFile()).toBe(true);
    expect(await importBlob(blob)).toBe(false);
    await mkdir(join(share, 'node-c', blob.slice(-2)), { recursive: true });
    await writeFile(join(share, 'node-c', blob.slice(-2), blob), BYTES, { mode: 0o444 });
    expect(await importBlob(blob)).toBe(true);
    expect(b.blobs.damaged()).toEqual([]);
    expect(await readStreamToBuffer(b.blobs.read(blob))).toEqual(BYTES);
  });
});

describe("another node's large file in the shared folder", () => {
  it('can be read before it is hashed, and is still imported when its first reader aborts', async () => {
    const { bytes, blob, go } = await prepareBlockedImport();
    const impatient = new AbortController();
    const incoming = await new Promise<InFlightBlobReader>((resolve) =>
      importBlob(blob, resolve, impatient.signal)?.catch(() => {}),
    );
    expect(Buffer.from((await incoming.chunk(8, NEVER)) ?? [])).toEqual(
      bytes.subarray(PUBLISH_MANIFEST_BLOB_BYTES_MIN),
    );
    const added = new Promise((resolve) => b.blobs.onAdded(resolve));
    impatient.abort();
    go();
    await added;
    expect(await incoming.chunk(0, NEVER)).toBeUndefined();
    await b.blobs.stop?.();
    expect(await readdir(join(b.folder, 'manifests'))).toEqual([blob]);
    await a.blobs.remove(blob, async () => true);
    expect(await readdir(join(a.folder, 'manifests'))).toEqual([]);
  });

  it('never returns a corrupt chunk to a reader', async () => {
    const { bytes, blob, go } = await prepareBlockedImport();
    await corruptFile(a.blobs.path(blob), bytes.length);
    let taken: Promise<boolean> | undefined;
    const incoming = await new Promise<InFlightBlobReader>((resolve) => (taken = importBlob(blob, resolve)));
    await expect(incoming.chunk(0, NEVER)).rejects.toMatchObject({ code: 'blobs/unavailable' });
    go();
    expect(await taken).toBe(false);
  });
});

it('limits user data by the fuller file system, and replicas by the shared folder', () => {
  a.freeBytes = 9000;
  a.workFreeBytes = 3000;
  expect([a.blobs.room(), a.blobs.usage().freeBytes]).toEqual([2000, 8000]);
  a.freeBytes = 1500;
  expect(a.blobs.room()).toBe(500);
});
