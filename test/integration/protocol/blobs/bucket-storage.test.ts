/** Blobs in a real S3-compatible server, with the folder as a cache. */
import { existsSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { openBucket } from '../../../../coordinator/repository/bucket.js';
import { VerifyingBlobChunkReader } from '../../../../protocol/blobs/chunk-reader.js';
import { systemClock as clock } from '../../../../protocol/runtime/clock.js';
import { DataFolder } from '../../../../protocol/runtime/data-folder.js';
import { testOptions } from '../../../fixtures/coordinator/support.js';
import {
  BlobFixture,
  generateTestBytes,
  MiB,
  putTestBlob,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';
import { S3_TEST_CREDENTIALS, type S3Server, SEAWEEDFS_PATH, startS3 } from '../../../support/s3-server.js';
import { eventually } from '../../../support/stand-alone.js';

describe.skipIf(SEAWEEDFS_PATH === undefined)('a bucket (needs SeaweedFS)', () => {
  let fixture: BlobFixture;
  let server: S3Server;

  beforeEach(async () => {
    fixture = await BlobFixture.create();
    server = await startS3(join(fixture.root, 's3'));
    const options = testOptions(fixture.root, {
      'repository.s3.endpoint': server.endpoint,
      'repository.s3.prefix': 'our files+(ä)/',
    });
    fixture.bucket = await openBucket(options, { clock, environment: S3_TEST_CREDENTIALS });
    fixture.cacheBytes = 3 * MiB;
    await fixture.open();
  });

  afterEach(async () => {
    await server.stop();
    await fixture.remove();
  });

  it('stores and serves blobs that exceed the cache, survives the loss of the disk, and reports an outage', async () => {
    const options = testOptions(fixture.root, { 'repository.s3.endpoint': server.endpoint });
    const environment = { ...S3_TEST_CREDENTIALS, AWS_SECRET_ACCESS_KEY: 'wrong' };
    await expect(openBucket(options, { clock, environment })).rejects.toThrow(/403 SignatureDoesNotMatch: .+\w\.$/);

    const small = generateTestBytes(100_000, 1);
    const large = generateTestBytes(20 * MiB + 5, 2);
    const refs = [await putTestBlob(fixture.blobs, small), await putTestBlob(fixture.blobs, large)];
    const ids = refs.map(({ blob }) => blob);
    await eventually('the large file is in the bucket alone', () => !existsSync(fixture.blobs.path(ids[1] as string)));
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(ids[1] as string)), large)).toBe(0);
    const chunks = new VerifyingBlobChunkReader(fixture.blobs);
    const manifest = await fixture.blobs.manifest(ids[1] as string);
    expect((await chunks.read(ids[1] as string, manifest, 20)).length).toBe(5);
    await chunks.close();

    await fixture.crash();
    await rm(join(fixture.root, 'store'), { recursive: true });
    await rm(fixture.folder, { recursive: true });
    await fixture.open();
    await eventually('it is taken in again', () => ids.every((id) => fixture.blobs.has(id)));
    expect(Buffer.compare(await readStreamToBuffer(fixture.blobs.read(ids[0] as string)), small)).toBe(0);

    expect(await fixture.blobs.remove(ids[0] as string, async () => true)).toBe(true);
    await server.stop();
    await expect(putTestBlob(fixture.blobs, generateTestBytes(10, 3))).rejects.toMatchObject({
      code: 'blobs/bucket-away',
    });
    expect(fixture.blobs.problem?.()).not.toBeNull();
    expect(fixture.blobs.usage().blobs).toBe(1);
  });

  it('is read, and never changed, by a copy of the data folder', async () => {
    const bytes = generateTestBytes(4 * MiB, 1);
    const { blob } = await putTestBlob(fixture.blobs, bytes);
    DataFolder.create(fixture.root, { kind: 'coordinator', peerId: 'self', storeId: '0'.repeat(32), createdAt: '' });
    const isInBucket = (id: string) => fixture.bucket?.has(id, new AbortController().signal);
    const copy = await BlobFixture.create();
    onTestFinished(() => copy.remove());
    copy.bucket = fixture.bucket;
    await copy.open();
    await eventually('the copy knows the file', () => copy.blobs.has(blob));
    expect(Buffer.compare(await readStreamToBuffer(copy.blobs.read(blob)), bytes)).toBe(0);
    expect(copy.blobs.ownerProblem?.()).toContain('storage take-over');

    const own = await putTestBlob(copy.blobs, generateTestBytes(MiB, 2));
    expect(await copy.blobs.remove(blob, async () => true)).toBe(true);
    expect([await isInBucket(blob), await isInBucket(own.blob)]).toEqual([true, false]);
    expect((await readStreamToBuffer(copy.blobs.read(own.blob))).length).toBe(MiB);
    await copy.blobs.quarantine(own.blob, 'it has changed');
    expect(copy.blobs.damaged()).toMatchObject([{ id: own.blob }]);
    await fixture.restart();
    expect(await isInBucket((await putTestBlob(fixture.blobs, generateTestBytes(10, 3))).blob)).toBe(true);
  });
});
