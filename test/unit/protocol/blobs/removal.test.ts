/** Tests that deleting a blob is atomic, and is cancelled by a concurrent upload, retention request or reference. */
import { existsSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import {
  BlobFixture,
  generateTestBytes,
  MiB,
  putTestBlob,
  readManifestBytes,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';
import { PowerLossDb } from '../../../support/forgetful-db.js';
import { PowerLossDisk } from '../../../support/forgetful-disk.js';
import { ManualClock } from '../../../support/manual-clock.js';

const HOUR_MS = 3_600_000;
let fixture: BlobFixture;
let clock: ManualClock;

beforeEach(async () => {
  fixture = await BlobFixture.create();
  clock = new ManualClock();
  fixture.clock = clock;
});

afterEach(() => fixture.remove());

/** Returns a deletion check that runs inside the lock and stays pending until the test resolves it. */
function pendingCheck() {
  let answer: (may: boolean) => void = () => {};
  let asked: () => void = () => {};
  const isAsked = new Promise<void>((resolve) => (asked = resolve));
  const mayGo = () => {
    asked();
    return new Promise<boolean>((resolve) => (answer = resolve));
  };
  return { mayGo, isAsked, answer: (may: boolean) => answer(may) };
}

describe('the removal of a blob', () => {
  it('deletes its file and record and frees its space, even with a multi-chunk manifest', async () => {
    const blobs = await fixture.open();
    const { blob } = await putTestBlob(blobs, generateTestBytes(2.5 * MiB));
    const path = blobs.path(blob);
    expect(await blobs.remove(blob, async () => true)).toBe(true);
    expect([blobs.has(blob), existsSync(path), blobs.usage().bytes]).toEqual([false, false, 0]);
    await expect(readStreamToBuffer(blobs.read(blob))).rejects.toMatchObject({ code: 'blobs/not-found' });
    const again = await fixture.restart();
    expect([again.has(blob), again.damaged()]).toEqual([false, []]);
    expect(await again.remove(blob, async () => true)).toBe(false);
  });

  it('can be vetoed by the callback, which receives the time when the blob was stored', async () => {
    const blobs = await fixture.open();
    const { blob, size } = await putTestBlob(blobs, generateTestBytes(10));
    const since = clock.now();
    clock.advance(HOUR_MS);
    expect(await blobs.remove(blob, async (kept) => kept.keptAt !== since || kept.size !== size)).toBe(false);
    expect(blobs.has(blob)).toBe(true);
  });

  it("is cancelled by an upload of the same content, which renews the blob's timestamp", async () => {
    const blobs = await fixture.open();
    const bytes = generateTestBytes(1000);
    const { blob } = await putTestBlob(blobs, bytes);
    clock.advance(HOUR_MS);
    const { mayGo, isAsked, answer } = pendingCheck();
    const removal = blobs.remove(blob, mayGo);
    await isAsked;
    const upload = putTestBlob(blobs, bytes);
    // The upload waits for the lock: it must not be acknowledged before the deletion is decided.
    await expect(Promise.race([upload, blobs.keep([]).then(() => 'waits')])).resolves.toBe('waits');
    await new Promise((resolve) => setImmediate(resolve));
    let isStored = blobs.has(blob);
    answer(true);
    await Promise.all([removal, upload]);
    isStored &&= blobs.has(blob);
    expect(isStored).toBe(true);
    expect(Buffer.compare(await readStreamToBuffer(blobs.read(blob)), bytes)).toBe(0);
    expect(await blobs.remove(blob, async ({ keptAt }) => keptAt < clock.now())).toBe(false);
  });

  it('is cancelled by a retention request, and by a log entry that references the blob', async () => {
    const blobs = await fixture.open();
    for (const [seed, act] of [
      [1, (blob: string) => void blobs.keep([blob])],
      [2, (blob: string) => blobs.refer([blob])],
    ] as const) {
      const { blob } = await putTestBlob(blobs, generateTestBytes(1000, seed));
      const { mayGo, isAsked, answer } = pendingCheck();
      const removal = blobs.remove(blob, mayGo);
      await isAsked;
      act(blob);
      answer(true);
      expect(await removal).toBe(false);
      expect(blobs.has(blob)).toBe(true);
    }
  });

  it('is decided before the blob is reported as present, and the blob can be stored again', async () => {
    const blobs = await fixture.open();
    const bytes = generateTestBytes(1.5 * MiB);
    const { blob } = await putTestBlob(blobs, bytes);
    const manifest = await readManifestBytes(blobs, blob);
    const [wasRemoved, kept] = await Promise.all([blobs.remove(blob, async () => true), blobs.keep([blob])]);
    expect(kept.has(blob)).toBe(!wasRemoved);
    await blobs.remove(blob, async () => true);
    const partial = await blobs.partial(blob, manifest);
    await partial.write(0, bytes.subarray(0, MiB));
    await partial.write(1, bytes.subarray(MiB));
    await partial.finish();
    expect(Buffer.compare(await readStreamToBuffer(blobs.read(blob)), bytes)).toBe(0);
  });

  it('leaves the blob intact when the commit fails', async () => {
    const blobs = await fixture.open();
    const { blob } = await putTestBlob(blobs, generateTestBytes(1000));
    fixture.commitError = new Error('the disk is full');
    await expect(blobs.remove(blob, async () => true)).rejects.toThrow('the disk is full');
    fixture.commitError = undefined;
    expect((await readStreamToBuffer(blobs.read(blob))).length).toBe(1000);
  });

  it('is atomic across a power cut, and a retention request survives the cut', async () => {
    const db = new PowerLossDb();
    fixture.openDb = db.openDb;
    const disk = await PowerLossDisk.watch(fixture.root, ['store']);
    try {
      const blobs = await fixture.open();
      const [gone, retained] = [
        await putTestBlob(blobs, generateTestBytes(1000, 1)),
        await putTestBlob(blobs, generateTestBytes(1000, 2)),
      ];
      clock.advance(HOUR_MS);
      expect(await blobs.remove(gone.blob, async () => true)).toBe(true);
      await blobs.keep([retained.blob]);
      await db.cut();
      await fixture.crash();
      disk.cut();
      const after = await fixture.open();
      // The unlink was not synced, so recovery may register the intact file again, to be deleted later.
      expect(after.damaged()).toEqual([]);
      if (after.has(gone.blob)) expect((await readStreamToBuffer(after.read(gone.blob))).length).toBe(1000);
      const seen: number[] = [];
      await after.remove(retained.blob, async ({ keptAt }) => seen.push(keptAt) < 0);
      expect(seen).toEqual([clock.now()]);
    } finally {
      disk.release();
    }
  });
});
