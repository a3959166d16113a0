/** Writing to a real S3-compatible server. */
import { randomBytes } from 'node:crypto';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { sendBucketRequest } from '../../../../../node/data/file-sources/bucket-requests.js';
import { expectFailure, SourceClient, stopAfterTest, streamOf } from '../../../../fixtures/node/data/source-client.js';
import { buildBucketSource } from '../../../../support/file-servers/bucket-server.js';
import { FULL_FAULT, STUCK_FAULT, startFaultyFront } from '../../../../support/file-servers/faulty-front.js';
import { type S3Server, SEAWEEDFS_PATH, startS3 } from '../../../../support/s3-server.js';

/** More than one part. */
const LARGE = randomBytes(9 * 2 ** 20);

describe.skipIf(SEAWEEDFS_PATH === undefined)('a bucket (needs SeaweedFS)', () => {
  let folder: string;
  let server: S3Server;
  const open = (prefix: string, endpoint = server.endpoint, deps = {}) =>
    new SourceClient(buildBucketSource({ endpoint }, { prefix }), { environment: {}, ...deps });

  beforeAll(async () => {
    folder = mkdtempSync(join(tmpdir(), 'bucket-'));
    server = await startS3(folder);
  });

  afterAll(async () => {
    await server.stop();
    rmSync(folder, { recursive: true });
  });

  it('stores small, empty and large files under its prefix without rclone, and keeps existing ones', async () => {
    const client = open('one/');
    await client.write('a/r+s & é%20.txt', 'small');
    await client.write('a/empty', '');
    expect((await client.write('a/large', streamOf(LARGE, LARGE))).size).toBe(2 * LARGE.length);
    await expectFailure(client.write('a/r+s & é%20.txt', 'other'), 'exists');
    await expectFailure(
      client.write(
        'a/late',
        streamOf('mine', () => client.write('a/late', 'hers')),
      ),
      'exists',
    );
    await client.createFolder('new');
    expect(await client.list()).toEqual(['a/', 'new/']);
    expect(await client.list('new')).toEqual([]);
    expect(await client.list('a')).toEqual(['a/empty', 'a/large', 'a/late', 'a/r+s & é%20.txt']);
    expect(String(await client.read('a/late'))).toBe('hers');
    expect((await client.read('a/large')).equals(Buffer.concat([LARGE, LARGE]))).toBe(true);
    await expectFailure(open('two/').read('../one/a/late'), 'bad-path');
  });

  it('aborts the upload of a stream that fails, and that of an earlier process', async () => {
    const client = open('three/');
    const countUploads = async () => {
      const request = { method: 'GET', query: { uploads: '' }, signal: new AbortController().signal } as const;
      const { text } = await sendBucketRequest(client.deps, { source: buildBucketSource(server), path: '' }, request);
      return text.split('<UploadId>').length - 1;
    };
    await expect(
      client.write(
        'a',
        streamOf(LARGE, () => Promise.reject(new Error('lost'))),
      ),
    ).rejects.toThrow('lost');
    expect(await countUploads()).toBe(0);
    const stop = new AbortController();
    await new Promise((stalled) => {
      const content = streamOf(LARGE, () => new Promise(() => stalled(undefined)));
      client.write('a', content, { transferId: 'same', signal: stop.signal }).catch(() => {});
    });
    expect([await countUploads(), await client.list()]).toEqual([1, []]);
    for (const _ of [1, 2]) await client.write('a', 'whole', { transferId: 'same' });
    expect([await countUploads(), await client.list()]).toEqual([0, ['a']]);
    stop.abort();
  });

  it('names a server that is full, stuck, down or rejects the key', async () => {
    const front = await stopAfterTest(startFaultyFront(server.endpoint));
    front.fault = FULL_FAULT;
    await expectFailure(open('four/', front.url).write('a', streamOf(LARGE)), 'full');
    front.fault = STUCK_FAULT;
    await expectFailure(open('four/', front.url, { idleMs: 500 }).write('a', 'x'), 'slow');
    await front.stop();
    await expectFailure(open('four/', front.url).write('a', 'x'), 'down');
    const source = buildBucketSource(server, { accessKey: { id: 'galaxy', secret: 'wrong' } });
    await expectFailure(new SourceClient(source).check(), 'credentials-rejected');
    expect(await open('four/').list()).toEqual([]);
  });

  it("applies the address check to a user's endpoint", async () => {
    const source = buildBucketSource(server, { hasUserHost: true });
    const client = new SourceClient(source);
    for (const use of [() => client.list(), () => client.read('a'), () => client.write('a', 'x'), () => client.check()])
      await expect(use()).rejects.toThrow('127.0.0.1 is in a private network');
    await new SourceClient(source, { privateHosts: ['127.0.0.1'] }).check();
  });
});
