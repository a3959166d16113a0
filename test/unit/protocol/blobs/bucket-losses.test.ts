/** Tests a bucket that is reachable but has lost objects. */
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { eventually } from '../../../fixtures/coordinator/support.js';
import {
  BlobFixture,
  generateTestBytes,
  putTestBlob,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';

let fixture: BlobFixture;
let objects: Map<string, Uint8Array>;
let isFailing: boolean;
let [first, second] = ['', ''];

const compared = () => eventually(() => !fixture.blobs.comparison?.().isUnderWay);

beforeEach(async () => {
  fixture = await BlobFixture.create();
  [objects, isFailing] = [new Map(), false];
  fixture.bucket = {
    put: async (name, file) => void objects.set(name, await readFile(file)),
    read: async (name, { start, end }) => {
      const bytes = objects.get(name)?.subarray(start, end);
      if (isFailing || bytes?.length !== end - start) throw new Error('it was not answered as asked');
      return bytes;
    },
    remove: async (name) => void objects.delete(name),
    has: async (name) => objects.has(name),
    size: async (name) => objects.get(name)?.length ?? 0,
    async *list() {
      for (const name of [...objects.keys()].sort()) yield { name, size: objects.get(name)?.length ?? 0 };
    },
  };
  const blobs = await fixture.open();
  [first, second] = [
    (await putTestBlob(blobs, generateTestBytes(100, 1))).blob,
    (await putTestBlob(blobs, generateTestBytes(100, 2))).blob,
  ];
  await eventually(() => !existsSync(blobs.path(first)) && !existsSync(blobs.path(second)));
});

afterEach(() => fixture.remove());

it.each([
  ['missing', () => objects.delete(first)],
  ['truncated', () => objects.set(first, new Uint8Array(10))],
])('treats a %s object as damage rather than an outage, and can store it again', async (_, harm) => {
  const { blobs } = fixture;
  harm();
  await expect(readStreamToBuffer(blobs.read(first))).rejects.toMatchObject({ code: 'blobs/damaged' });
  await compared();
  expect([blobs.damaged().map(({ id }) => id), blobs.problem?.()]).toEqual([[first], null]);
  await putTestBlob(blobs, generateTestBytes(100, 1));
  expect([blobs.damaged(), objects.get(first)?.length]).toEqual([[], 100]);
});

it('checks the whole bucket after finding one missing object', async () => {
  objects.clear();
  await expect(readStreamToBuffer(fixture.blobs.read(first))).rejects.toMatchObject({ code: 'blobs/damaged' });
  await compared();
  expect([fixture.blobs.has(second), fixture.blobs.comparison?.().missing]).toEqual([false, 1]);
});

it('does not mark an existing object as damaged when a read fails', async () => {
  isFailing = true;
  await expect(readStreamToBuffer(fixture.blobs.read(first))).rejects.toMatchObject({ code: 'blobs/bucket-away' });
  expect(fixture.blobs.damaged()).toEqual([]);
});

it('confirms no lost object while the bucket is still being listed', async () => {
  let beginListing = () => {};
  const mayList = new Promise<void>((resolve) => (beginListing = resolve));
  const bucket = fixture.bucket as NonNullable<typeof fixture.bucket>;
  fixture.bucket = {
    ...bucket,
    async *list(signal) {
      await mayList;
      yield* bucket.list(signal);
    },
  };
  objects.delete(first);
  await fixture.restart();
  const kept = await fixture.blobs.keep([first, second]);
  beginListing();
  expect(kept).toEqual(new Set([second]));
});

it('erases what is left of a damaged object', async () => {
  objects.set(first, new Uint8Array(10));
  await expect(readStreamToBuffer(fixture.blobs.read(first))).rejects.toMatchObject({ code: 'blobs/damaged' });
  await compared();
  expect([await fixture.blobs.removeRemnants?.(first), objects.has(first)]).toEqual([true, false]);
});

it('does not report a blob as erased while the bucket refuses to delete it', async () => {
  const { blobs, bucket } = fixture;
  Object.assign(bucket ?? {}, { remove: () => Promise.reject(new Error('access denied')) });
  await blobs.remove(first, async () => true);
  await expect(blobs.removeRemnants?.(first)).rejects.toMatchObject({ code: 'blobs/bucket-away' });
});
