/** Importing files from a real S3-compatible server. */
import { join } from 'node:path';
import { S3mini } from 's3mini';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { FileHarness } from '../../../../fixtures/node/import/file-harness.js';
import { MiB } from '../../../../fixtures/protocol/blobs/fixture.js';
import { S3_TEST_CREDENTIALS, type S3Server, SEAWEEDFS_PATH, startS3 } from '../../../../support/s3-server.js';

const { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey } = S3_TEST_CREDENTIALS;

describe.skipIf(SEAWEEDFS_PATH === undefined)('an object store in a bucket (needs SeaweedFS)', () => {
  let harness: FileHarness;
  let server: S3Server;
  let client: S3mini;

  const configure = (secret: string, bucket = 'galaxy') =>
    harness.galaxy.writeSettings({
      object_store_config: {
        type: 'boto3',
        auth: { access_key: accessKeyId, secret_key: secret },
        bucket: { name: bucket },
        connection: { endpoint_url: server.endpoint },
      },
    });

  beforeAll(async () => {
    harness = await FileHarness.create();
    server = await startS3(join(harness.galaxy.root, 's3'));
    client = new S3mini({ accessKeyId, secretAccessKey, endpoint: `${server.endpoint}/galaxy`, region: 'us-east-1' });
    for (const id of [1, 2]) await harness.galaxy.insert('dataset', { id });
    await harness.galaxy.insert('metadata_file');
  });

  afterAll(async () => {
    await server.stop();
    await harness.close();
  });

  it('brings objects once, notices a change by the ETag, and outlives their deletion', async () => {
    configure(secretAccessKey);
    const large = 'x'.repeat(MiB + 1);
    await client.putObject('000/dataset_1.dat', 'main');
    await client.putObject('000/dataset_20.dat', 'another row');
    await client.putObject('000/dataset_1_files/a b+ä/large.txt', large);
    await client.putObject('_metadata_files/000/metadata_1.dat', 'index');
    const expected = { primary: 'main', 'metadata i': 'index', 'extra a b+ä/large.txt': large };
    const bring = async () => harness.readTexts(await harness.bring(1, {}, { i: 1 }));
    const dry = await harness.start({ isDryRun: true });
    await dry.bring([1, 2], { i: 1 });
    expect(dry.source.totals()).toMatchObject({ files: 3, copiedBytes: MiB + 10, missing: 1 });
    expect(await bring()).toEqual(expected);

    const put = vi.spyOn(harness.blobs, 'put');
    await client.putObject('_metadata_files/000/metadata_1.dat', 'INDEX');
    await client.deleteObject('000/dataset_1_files/a b+ä/large.txt');
    expect(await bring()).toEqual({ ...expected, 'metadata i': 'INDEX' });
    expect(put).toHaveBeenCalledTimes(1);
  });

  it('stops at a wrong key or bucket, instead of calling every file missing', async () => {
    for (const [secret, bucket] of [['a-wrong-secret'], [secretAccessKey, 'absent']]) {
      configure(secret as string, bucket);
      await expect(harness.bring(2)).rejects.toMatchObject({
        code: 'import-files/bucket-away',
        message: expect.not.stringContaining('secret'),
      });
    }
  });
});
