/** Tests rare S3 responses with a mock server. The bucket tests in blobs/ use a real S3 server. */
import { once } from 'node:events';
import { writeFile } from 'node:fs/promises';
import { createServer, type IncomingHttpHeaders } from 'node:http';
import type { AddressInfo } from 'node:net';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { openBucket } from '../../../coordinator/repository/bucket.js';
import type { ObjectStorageClient } from '../../../protocol/blobs/bucket-storage.js';
import { type Clock, systemClock } from '../../../protocol/runtime/clock.js';
import { testOptions } from '../../fixtures/coordinator/support.js';
import { scratchFolder } from '../../support/processes.js';
import { S3_TEST_CREDENTIALS } from '../../support/s3-server.js';

const HEAD = '<?xml version="1.0" encoding="UTF-8"?>\n   ';
const FAILURE = `${HEAD}<Error><Code>InternalError</Code><Message>Try again.</Message></Error>`;
const LARGE_BYTES = 16 * 2 ** 20 + 1;

const scratch = scratchFolder();
const { signal } = new AbortController();
const methods: (string | undefined)[] = [];
/** Skips the delays between attempts, but not the timeouts. */
const clock: Clock = { ...systemClock, after: (ms, run) => systemClock.after(ms < 60_000 ? 0 : ms, run) };
const parts: string[] = [];
/** The failures of the next requests for part 2. Status 0 closes the connection. */
let failures: [status: number, code?: string][] = [];
let headers: IncomingHttpHeaders = {};
let responseBody = '';
let bucket: ObjectStorageClient;

const server = createServer((request, response) => {
  request.resume().on('end', () => {
    const query = new URL(request.url ?? '', 'http://127.0.0.1').searchParams;
    methods.push(request.method);
    headers = request.headers;
    parts.push(...query.getAll('partNumber'));
    const [status, code = ''] = (query.get('partNumber') === '2' && failures.shift()) || [];
    if (status === 0) return void request.socket.destroy();
    if (status) return void response.writeHead(status).end(FAILURE.replace('InternalError', code));
    if (request.method === 'HEAD') response.setHeader('content-length', responseBody.length);
    response.writeHead(200, { 'content-type': 'application/xml', etag: '"1"' });
    if (query.has('uploads'))
      response.end('<InitiateMultipartUploadResult><UploadId>u</UploadId></InitiateMultipartUploadResult>');
    else response.end(query.has('partNumber') ? '' : responseBody);
  });
});

async function open(settings = {}, environment: Record<string, string> = S3_TEST_CREDENTIALS) {
  const endpoint = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const options = testOptions(scratch.path, { 'repository.s3.endpoint': endpoint, ...settings });
  return (await openBucket(options, { clock, environment })) as ObjectStorageClient;
}

beforeAll(async () => {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  bucket = await open();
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

it('repeats only the failed part, and only after a temporary failure', async () => {
  const put = () => bucket.put('a', `${scratch.path}/large`, LARGE_BYTES, signal);
  responseBody = '<CompleteMultipartUploadResult><ETag>"1"</ETag></CompleteMultipartUploadResult>';
  parts.length = 0;
  failures = [[503, 'SlowDown'], [0], [400, 'RequestTimeout'], [500, 'InternalError']];
  await put();
  expect(parts.join('')).toBe('122222');
  failures = [[400, 'ExpiredToken']];
  await expect(put()).rejects.toThrow('400 ExpiredToken: Try again.');
});

const profile = (name: string) => `[${name}]\r\naws_access_key_id = ${name}\r\naws_secret_access_key=secret\r\n`;
const file = `${scratch.path}/credentials`;
const fromFile = { 'repository.s3.credentialsFile': file };

it('selects the named profile, else the default one, else the first', async () => {
  const keyOf = async (text: string, name: string | null = null, environment = {}) => {
    await writeFile(file, text);
    await open({ ...fromFile, 'repository.s3.profile': name }, environment);
    return /Credential=(\w+)/.exec(headers.authorization ?? '')?.[1];
  };
  const all = ['a', 'default', 'b'].map(profile).join('');
  expect(await keyOf(all)).toBe('default');
  expect(await keyOf(all, null, { AWS_PROFILE: 'b' })).toBe('b');
  expect(await keyOf(all, 'a', { AWS_PROFILE: 'b' })).toBe('a');
  expect(await keyOf(profile('a') + profile('b'))).toBe('a');
  expect(await keyOf(profile('a').replace('[a]', ''), null, { AWS_PROFILE: 'b' })).toBe('a');
  await expect(keyOf(all, 'c')).rejects.toThrow('the profile [c]');
});

it('signs the session token, and uses a renewed one without a restart', async () => {
  await open({}, { ...S3_TEST_CREDENTIALS, AWS_SESSION_TOKEN: 'first' });
  expect(headers['x-amz-security-token']).toBe('first');
  expect(headers.authorization).toMatch(/SignedHeaders=\S*x-amz-security-token/);
  await writeFile(file, `${profile('default')}aws_session_token = old`);
  const renewing = await open(fromFile);
  for (const text of [`${profile('default')}aws_session_token = new/+==`, '']) {
    await writeFile(file, text);
    await renewing.has('a', signal);
    expect(headers['x-amz-security-token']).toBe('new/+==');
  }
});
