/** A blob is deleted only when nobody brings it, is promised it or refers to it meanwhile, and whole or not at all. */
import { existsSync } from 'node:fs';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { BlobFixture, content, MiB, manifestOf, put, someBytes } from '../../../fixtures/protocol/blobs/fixture.js';
import { ForgetfulDb } from '../../../support/forgetful-db.js';
import { ForgetfulDisk } from '../../../support/forgetful-disk.js';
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

/** Asked inside the lock, and answered when the test says so. */
function question() {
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
  it('takes its file, its record and its room, also of one with a long manifest', async () => {
    const blobs = await fixture.open();
    const { blob } = await put(blobs, someBytes(2.5 * MiB));
    const path = blobs.path(blob);
    expect(await blobs.remove(blob, async () => true)).toBe(true);
    expect([blobs.has(blob), existsSync(path), blobs.usage().bytes]).toEqual([false, false, 0]);
    await expect(content(blobs.read(blob))).rejects.toMatchObject({ code: 'blobs/not-found' });
    const again = await fixture.restart();
    expect([again.has(blob), again.damaged()]).toEqual([false, []]);
    expect(await again.remove(blob, async () => true)).toBe(false);
  });

  it('is refused by who decides, and told since when the blob is kept', async () => {
    const blobs = await fixture.open();
    const { blob, size } = await put(blobs, someBytes(10));
    const since = clock.now();
    clock.advance(HOUR_MS);
    expect(await blobs.remove(blob, async (kept) => kept.keptAt !== since || kept.size !== size)).toBe(false);
    expect(blobs.has(blob)).toBe(true);
  });

  it('is called off by an upload of the same bytes, which then stay as if they had just come', async () => {
    const blobs = await fixture.open();
    const bytes = someBytes(1000);
    const { blob } = await put(blobs, bytes);
    clock.advance(HOUR_MS);
    const { mayGo, isAsked, answer } = question();
    const removal = blobs.remove(blob, mayGo);
    await isAsked;
    const upload = put(blobs, bytes);
    // It waits at the lock: nothing is said of these bytes before it is known whether they stay.
    await expect(Promise.race([upload, blobs.keep([]).then(() => 'waits')])).resolves.toBe('waits');
    await new Promise((resolve) => setImmediate(resolve));
    let isHere = blobs.has(blob);
    answer(true);
    await Promise.all([removal, upload]);
    isHere &&= blobs.has(blob);
    expect(isHere).toBe(true);
    expect(Buffer.compare(await content(blobs.read(blob)), bytes)).toBe(0);
    expect(await blobs.remove(blob, async ({ keptAt }) => keptAt < clock.now())).toBe(false);
  });

  it('is called off by a promise, and by an entry that refers to the blob', async () => {
    const blobs = await fixture.open();
    for (const [seed, act] of [
      [1, (blob: string) => void blobs.keep([blob])],
      [2, (blob: string) => blobs.refer([blob])],
    ] as const) {
      const { blob } = await put(blobs, someBytes(1000, seed));
      const { mayGo, isAsked, answer } = question();
      const removal = blobs.remove(blob, mayGo);
      await isAsked;
      act(blob);
      answer(true);
      expect(await removal).toBe(false);
      expect(blobs.has(blob)).toBe(true);
    }
  });

  it('is over before anybody is told that the blob is here, and the bytes can come again', async () => {
    const blobs = await fixture.open();
    const bytes = someBytes(1.5 * MiB);
    const { blob } = await put(blobs, bytes);
    const manifest = await manifestOf(blobs, blob);
    const [went, kept] = await Promise.all([blobs.remove(blob, async () => true), blobs.keep([blob])]);
    expect(kept.has(blob)).toBe(!went);
    await blobs.remove(blob, async () => true);
    const partial = await blobs.partial(blob, manifest);
    await partial.write(0, bytes.subarray(0, MiB));
    await partial.write(1, bytes.subarray(MiB));
    await partial.finish();
    expect(Buffer.compare(await content(blobs.read(blob)), bytes)).toBe(0);
  });

  it('that the disk did not take leaves the blob as it was', async () => {
    const blobs = await fixture.open();
    const { blob } = await put(blobs, someBytes(1000));
    fixture.commitError = new Error('the disk is full');
    await expect(blobs.remove(blob, async () => true)).rejects.toThrow('the disk is full');
    fixture.commitError = undefined;
    expect((await content(blobs.read(blob))).length).toBe(1000);
  });

  it('leaves a whole blob or none when the power is cut, and a promise outlives the cut', async () => {
    const db = new ForgetfulDb();
    fixture.openDb = db.openDb;
    const disk = await ForgetfulDisk.watch(fixture.root, ['store']);
    try {
      const blobs = await fixture.open();
      const [gone, promised] = [await put(blobs, someBytes(1000, 1)), await put(blobs, someBytes(1000, 2))];
      clock.advance(HOUR_MS);
      expect(await blobs.remove(gone.blob, async () => true)).toBe(true);
      await blobs.keep([promised.blob]);
      await db.cut();
      await fixture.crash();
      disk.cut();
      const after = await fixture.open();
      // The file's name was not synced away: it is taken in again, whole, and goes another time.
      expect(after.damaged()).toEqual([]);
      if (after.has(gone.blob)) expect((await content(after.read(gone.blob))).length).toBe(1000);
      const seen: number[] = [];
      await after.remove(promised.blob, async ({ keptAt }) => seen.push(keptAt) < 0);
      expect(seen).toEqual([clock.now()]);
    } finally {
      disk.release();
    }
  });
});
