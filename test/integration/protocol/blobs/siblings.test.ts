import { chmod, mkdir, readdir, rm, stat, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { IncomingBlob, IncomingBlobCallback } from '../../../../protocol/blobs/blob.js';
import { SHARED_MANIFEST_BLOB_BYTES_MIN } from '../../../../protocol/blobs/shared-folder-importer.js';
import { BlobFixture, content, MiB, put, someBytes } from '../../../fixtures/protocol/blobs/fixture.js';

const NEVER = new AbortController().signal;
const BYTES = Buffer.from(someBytes(5000));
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

const take = (blob: string, onComing?: IncomingBlobCallback, signal = NEVER) =>
  b.blobs.takeFromSibling?.(blob, signal, onComing);
const inodeOf = async (fixture: BlobFixture, blob: string) => (await stat(fixture.blobs.path(blob))).ino;

async function spoil(path: string, length: number): Promise<void> {
  await chmod(path, 0o644);
  await writeFile(path, someBytes(length, 99));
  await chmod(path, 0o444);
}

/** A large blob of the sibling, whose link is held back until `go`. */
async function heldLarge() {
  const bytes = Buffer.from(someBytes(SHARED_MANIFEST_BLOB_BYTES_MIN + 10));
  const { blob } = await put(a.blobs, bytes, MiB);
  await a.restart();
  let go = () => {};
  const held = new Promise<void>((resolve) => (go = resolve));
  b.beforeLink = () => held;
  return { bytes, blob, go };
}

describe("a sibling's file", () => {
  it('is taken without a byte written, also from a dead sibling on a full share, and outlasts a start', async () => {
    const { blob } = await put(a.blobs, BYTES);
    const inode = await inodeOf(a, blob);
    await a.crash();
    b.freeBytes = 0;
    expect(await Promise.all([take(blob), take(blob)])).toEqual([true, true]);
    expect(b.lines.filter(({ message }) => message.includes('was taken'))).toHaveLength(1);
    await b.restart();
    expect(await inodeOf(b, blob)).toBe(inode);
    expect(await content(b.blobs.read(blob))).toEqual(BYTES);
  });

  it('stays when the sibling deletes it or is wiped, and is not found once all have deleted it', async () => {
    const { blob } = await put(a.blobs, BYTES);
    await take(blob);
    expect(await a.blobs.remove(blob, async () => true)).toBe(true);
    await rm(a.folder, { recursive: true });
    expect(await content(b.blobs.read(blob))).toEqual(BYTES);
    await b.blobs.remove(blob, async () => true);
    expect(await take(blob)).toBe(false);
  });

  it('is copied where links are refused, if there is room', async () => {
    const { blob } = await put(a.blobs, BYTES);
    b.linkError = new Error('EPERM');
    b.freeBytes = 2000;
    expect(await take(blob)).toBe(false);
    b.freeBytes = undefined;
    expect(await take(blob)).toBe(true);
    expect(await inodeOf(b, blob)).not.toBe(await inodeOf(a, blob));
    expect(await content(b.blobs.read(blob))).toEqual(BYTES);
  });

  it('is copied when somebody may write to it', async () => {
    const { blob } = await put(a.blobs, BYTES);
    await chmod(a.blobs.path(blob), 0o644);
    expect(await take(blob)).toBe(true);
    expect(await inodeOf(b, blob)).not.toBe(await inodeOf(a, blob));
  });

  it.each(['linked', 'copied'])('is not %s when its bytes are wrong, and not read again at once', async (how) => {
    const { blob } = await put(a.blobs, BYTES);
    await spoil(a.blobs.path(blob), BYTES.length);
    if (how === 'copied') b.linkError = new Error('EPERM');
    expect([await take(blob), await take(blob)]).toEqual([false, false]);
    expect(b.lines.filter(({ level }) => level === 'warn')).toHaveLength(1);
    expect(b.blobs.usage().blobs).toBe(0);
    expect(await readdir(join(b.folder, 'tmp'))).toEqual([]);
  });

  it('is no symbolic link', async () => {
    const { blob } = await put(a.blobs, BYTES);
    await rm(a.blobs.path(blob));
    await writeFile(join(a.root, 'elsewhere'), BYTES);
    await symlink(join(a.root, 'elsewhere'), a.blobs.path(blob));
    expect(await take(blob)).toBe(false);
  });

  it('that is damaged under both names is moved aside by each alone, and healed from a third sibling', async () => {
    const { blob } = await put(a.blobs, BYTES);
    await take(blob);
    await spoil(a.blobs.path(blob), BYTES.length);
    await b.blobs.quarantine(blob, 'its bytes do not match its name any more');
    expect((await stat(a.blobs.path(blob))).isFile()).toBe(true);
    expect(await take(blob)).toBe(false);
    await mkdir(join(share, 'node-c', blob.slice(-2)), { recursive: true });
    await writeFile(join(share, 'node-c', blob.slice(-2), blob), BYTES, { mode: 0o444 });
    expect(await take(blob)).toBe(true);
    expect(b.blobs.damaged()).toEqual([]);
    expect(await content(b.blobs.read(blob))).toEqual(BYTES);
  });
});

describe('a large file of a sibling', () => {
  it('is read before it is hashed, and still comes when its first reader has given up', async () => {
    const { bytes, blob, go } = await heldLarge();
    const impatient = new AbortController();
    const coming = await new Promise<IncomingBlob>((resolve) => take(blob, resolve, impatient.signal)?.catch(() => {}));
    expect(Buffer.from((await coming.chunk(8, NEVER)) ?? [])).toEqual(bytes.subarray(SHARED_MANIFEST_BLOB_BYTES_MIN));
    const added = new Promise((resolve) => b.blobs.onAdded(resolve));
    impatient.abort();
    go();
    await added;
    expect(await coming.chunk(0, NEVER)).toBeUndefined();
    await b.blobs.stop?.();
    expect(await readdir(join(b.folder, 'manifests'))).toEqual([blob]);
    await a.blobs.remove(blob, async () => true);
    expect(await readdir(join(a.folder, 'manifests'))).toEqual([]);
  });

  it('gives a reader no wrong chunk', async () => {
    const { bytes, blob, go } = await heldLarge();
    await spoil(a.blobs.path(blob), bytes.length);
    let taken: Promise<boolean> | undefined;
    const coming = await new Promise<IncomingBlob>((resolve) => (taken = take(blob, resolve)));
    await expect(coming.chunk(0, NEVER)).rejects.toMatchObject({ code: 'blobs/unavailable' });
    go();
    expect(await taken).toBe(false);
  });
});

it('users have the room of the fuller file system, and copies of others that of the share', () => {
  a.freeBytes = 9000;
  a.workFreeBytes = 3000;
  expect([a.blobs.room(), a.blobs.usage().freeBytes]).toEqual([2000, 8000]);
  a.freeBytes = 1500;
  expect(a.blobs.room()).toBe(500);
});
