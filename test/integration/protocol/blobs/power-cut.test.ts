/** Tests that acknowledged blobs survive a power cut in which all unsynced writes are lost. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { computeBlobId, encodeBlobManifest } from '../../../../protocol/blobs/manifest.js';
import { blake3 } from '../../../../protocol/runtime/blake3.js';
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

let fixture: BlobFixture;
let disk: PowerLossDisk;
const db = new PowerLossDb();

beforeEach(async () => {
  fixture = await BlobFixture.create();
  fixture.openDb = db.openDb;
  disk = await PowerLossDisk.watch(fixture.root, ['store']);
  await fixture.open();
});

afterEach(async () => {
  disk.release();
  await fixture.remove();
});

async function cutPower(): Promise<void> {
  await db.cut();
  await fixture.crash();
  disk.cut();
  await fixture.open();
}

describe('a blob that was acknowledged before the power was cut', () => {
  it.each([0, 10, MiB, 2.5 * MiB])('survives when it was stored with put (%d bytes)', async (size) => {
    const bytes = generateTestBytes(size);
    const { blob } = await putTestBlob(fixture.blobs, bytes);
    await cutPower();
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(blob)), bytes)).toBe(0);
    expect(fixture.blobs.damaged()).toEqual([]);
  });

  it('survives when it was adopted from a file or received in chunks', async () => {
    const [taken, fetched] = [generateTestBytes(3000, 2), generateTestBytes(1.5 * MiB, 3)];
    const { blob: other } = await putTestBlob(fixture.blobs, fetched);
    const manifest = await readManifestBytes(fixture.blobs, other);
    await fixture.blobs.quarantine(other, 'to be fetched again');
    const partial = await fixture.blobs.partial(other, manifest);
    await partial.write(0, fetched.subarray(0, MiB));
    await partial.write(1, fetched.subarray(MiB));
    await partial.finish();
    await writeFile(join(fixture.root, 'output'), taken);
    const { blob } = await fixture.blobs.adopt(join(fixture.root, 'output'));
    await cutPower();
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(blob)), taken)).toBe(0);
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(other)), fetched)).toBe(0);
  });

  it('survives when it was written with direct I/O, even with a power cut during the transfer', async () => {
    const bytes = generateTestBytes(20.5 * MiB, 4);
    const chunks = Array.from({ length: 21 }, (_, chunk) => bytes.subarray(chunk * MiB, (chunk + 1) * MiB));
    const manifest = encodeBlobManifest(bytes.length, Buffer.concat(chunks.map(blake3)));
    const blob = computeBlobId(manifest);
    const receive = async (chunksMax: number) => {
      const partial = await fixture.blobs.partial(blob, manifest, { isCold: true });
      const missing = partial.missing();
      for (const chunk of missing.slice(0, chunksMax)) await partial.write(chunk, chunks[chunk] as Uint8Array);
      return { partial, missing };
    };
    await (await receive(18)).partial.release();
    await cutPower();
    const { partial, missing } = await receive(3);
    expect(missing).toEqual([18, 19, 20]);
    await partial.finish();
    await cutPower();
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(blob)), bytes)).toBe(0);
  });
});
