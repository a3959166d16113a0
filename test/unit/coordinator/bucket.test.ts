/** Tests rare S3 responses with a mock server. The bucket tests in blobs/ use a real S3 server. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openBucket } from '../../../coordinator/repository/bucket.js';
import type { ObjectStorageClient } from '../../../protocol/blobs/bucket-storage.js';
import { systemClock as clock } from '../../../protocol/runtime/clock.js';
import { testOptions } from '../../fixtures/coordinator/support.js';
import { scratchFolder } from '../../support/processes.js';
import { S3_TEST_CREDENTIALS } from '../../support/s3-server.js';

const HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n   ';
const FAILURE = `${HEAD}<Error><Code>InternalError</Code><Message>Try again.</Message></Error>`;
const LARGE_BYTES = 16 * 2 ** 20 + 1;

const scratch = scratchFolder();
const { signal } = new AbortController();
const methods: (string | undefined)[] = [];
let responseBody = '';
let bucket: ObjectStorageClient;

const server = createServer((request, response) => {
  request.resume().on('end', () => {
    const query = new URL(request.url ?? '', 'http://127.0.0.1').searchParams;
    methods.push(request.method);
    if (request.method === 'HEAD') response.setHeader('content-length', responseBody.length);
    response.writeHead(200, { 'content-type': 'application/xml', etag: '"1"' });
    if (query.has('uploads'))
      response.end('<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>');
    else response.end(query.has('partNumber') ? '' : responseBody);
  });
});

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const options = testOptions(scratch.path, { 'repository.s3.endpoint': endpoint });
  bucket = (await openBucket(options, { clock, environment: S3_TEST_CREDENTIALS })) as ObjectStorageClient;
  await writeFile(`${scratch.path}/large`, Buffer.alloc(LARGE_BYTES));
  await writeFile(`${scratch.path}/small`, 'x');
});

afterAll(() => {
  server.close().closeAllConnections();
  scratch.remove();
});

it.each([
  ['an error inside', FAILURE, /InternalError/],
  ['no result', `${HEAD}<CompleteMultipartUploadResult></CompleteMultipartUploadResult>`, /did not confirm/],
])(
  'a multipart upload that completes with status 200 and %s fails, and its parts are removed',
  async (_, body, reason) => {
    responseBody = body;
    await expect(bucket.put('a', `${scratch.path}/large`, LARGE_BYTES, signal)).rejects.toThrow(reason);
    expect(methods.at(-1)).toBe('DELETE');
  },
);

it('status 200 with an error body fails put, remove and list, but the same text can be read as file content', async () => {
  responseBody = FAILURE;
  await expect(bucket.put('a', `${scratch.path}/small`, 1, signal)).rejects.toThrow(/InternalError/);
  await expect(bucket.remove('a', signal)).rejects.toThrow(/InternalError/);
  await expect(bucket.list(signal)[Symbol.asyncIterator]().next()).rejects.toThrow(/InternalError/);
  expect(Buffer.from(await bucket.read('a', { start: 0, end: FAILURE.length }, signal)).toString()).toBe(FAILURE);
});

it('reports the size of an object', async () => {
  responseBody = 'seven b';
  expect(await bucket.size?.('a', signal)).toBe(7);
});
