import { createHash, createHmac } from 'node:crypto';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { fileSourcesSchema, parseFileSourceUri } from '../../../../../node/data/file-sources/file-sources.js';
import { encodeS3UriComponent } from '../../../../../node/data/file-sources/source-store.js';
import { listFileSource, readFromFileSource } from '../../../../../node/data/file-sources/sources.js';
import { systemClock } from '../../../../../protocol/runtime/clock.js';
import { signS3Request } from '../../../../../protocol/runtime/outgoing/s3-signature.js';
import { escapeHtml } from '../../../../../protocol/runtime/text/text.js';

const KEY = { id: 'AKIAIOSFODNN7EXAMPLE', secret: 'wJalrXUtnFEMI/K7MDENG/bPxRfiCYEXAMPLEKEY' };
const FILES: Record<string, string> = {
  'lab/May 2026/a+b (1).txt': 'one',
  'lab/May 2026/c.txt': 'two',
  'lab/readme.txt': 'read me',
  'other/secret.txt': 'secret',
};

let folder: string;
let store: Server;

/** Signs a GET request with a sorted query, independently of `signS3Request`. */
function signedHeaders(url: URL, { id, secret }: typeof KEY, region: string, now: Date): Record<string, string> {
  const sha256 = (text: string) => createHash('sha256').update(text).digest('hex');
  const hmac = (key: Buffer, text: string) => createHmac('sha256', key).update(text).digest();
  const time = now.toISOString().replace(/[-:]|\.\d+/g, '');
  const added = { 'x-amz-content-sha256': sha256(''), 'x-amz-date': time };
  const signed = { host: url.host, ...added };
  const names = Object.keys(signed).join(';');
  const lines = Object.entries(signed).map(([name, value]) => `${name}:${value}`);
  const request = ['GET', url.pathname, url.search.slice(1), ...lines, '', names, sha256('')].join('\n');
  const scope = [time.slice(0, 8), region, 's3', 'aws4_request'];
  const key = scope.reduce(hmac, Buffer.from(`AWS4${secret}`));
  const signature = hmac(key, ['AWS4-HMAC-SHA256', time, scope.join('/'), sha256(request)].join('\n')).toString('hex');
  const credential = [id, ...scope].join('/');
  return {
    ...added,
    authorization: `AWS4-HMAC-SHA256 Credential=${credential}, SignedHeaders=${names}, Signature=${signature}`,
  };
}

/** Handles a request to a mock S3 server with one bucket. It verifies signatures and lists two keys per page. */
function respond(url: URL, headers: NodeJS.Dict<string | string[]>): { status: number; body: string } {
  const time = String(headers['x-amz-date']).replace(/^(\d{4})(\d\d)(\d\dT\d\d)(\d\d)/, '$1-$2-$3:$4:');
  if (headers.authorization !== signedHeaders(url, KEY, 'us-east-1', new Date(time)).authorization) {
    return { status: 403, body: '' };
  }
  const { searchParams: query, pathname } = url;
  if (!query.has('list-type')) {
    const body = FILES[decodeURIComponent(pathname.replace('/bucket/', ''))];
    return body === undefined ? { status: 404, body: '' } : { status: 200, body };
  }
  const prefix = query.get('prefix') ?? '';
  const names = Object.keys(FILES).filter((name) => name.startsWith(prefix));
  const folderOf = (name: string) => /^[^/]*\//.exec(name.slice(prefix.length))?.[0];
  const shown = [
    ...new Set(names.map((name) => (query.has('delimiter') && folderOf(name) ? prefix + folderOf(name) : name))),
  ];
  const from = Number(query.get('continuation-token') ?? 0);
  const items = shown.slice(from, from + 2).map((name) => {
    const text = escapeHtml(encodeS3UriComponent(name).replaceAll('%2F', '/').replaceAll('%20', '+'));
    return name.endsWith('/')
      ? `<CommonPrefixes><Prefix>${text}</Prefix></CommonPrefixes>`
      : `<Contents><Key>${text}</Key><LastModified>2026-05-01T10:00:00.000Z</LastModified><Size>3</Size></Contents>`;
  });
  const isTruncated = from + 2 < shown.length;
  const next = isTruncated ? `<NextContinuationToken>${from + 2}</NextContinuationToken>` : '';
  const body = `<ListBucketResult><IsTruncated>${isTruncated}</IsTruncated>${next}${items.join('')}</ListBucketResult>`;
  return { status: 200, body };
}

beforeAll(async () => {
  folder = mkdtempSync(join(tmpdir(), 'source-store-'));
  writeFileSync(join(folder, 'right'), `${KEY.id}\n${KEY.secret}\n`);
  writeFileSync(join(folder, 'wrong'), `${KEY.id} another`);
  store = createServer((request, response) => {
    const { status, body } = respond(new URL(request.url ?? '/', `http://${request.headers.host}`), request.headers);
    response.writeHead(status, { 'content-length': Buffer.byteLength(body) }).end(body);
  });
  await new Promise<void>((done) => store.listen(0, '127.0.0.1', done));
});
afterAll(async () => {
  store.closeAllConnections();
  await new Promise((done) => store.close(done));
  rmSync(folder, { recursive: true, force: true });
});

function at(path: string, keyFile = 'right') {
  const bucket = `http://127.0.0.1:${(store.address() as AddressInfo).port}/bucket`;
  const source = { id: 'lab', label: 'Lab', bucket, prefix: 'lab/', keyFile: join(folder, keyFile) };
  return parseFileSourceUri(fileSourcesSchema.parse([source]), `gxfiles://lab/${path}`);
}

const list = async (path: string, more: { recursive?: boolean; query?: string; keyFile?: string } = {}) => {
  const { recursive = false, query, keyFile } = more;
  const options = { recursive, query, offset: 0, limit: 100 };
  return (await listFileSource({ clock: systemClock }, at(path, keyFile), options)).entries.map((entry) => entry.path);
};

it('produces the signature from the example in the S3 documentation', async () => {
  const url = new URL('https://examplebucket.s3.amazonaws.com/?max-keys=2&prefix=J');
  const now = new Date('2013-05-24T00:00:00Z');
  const digest = createHash('sha256').digest('hex');
  const request = { url, method: 'GET', region: 'us-east-1', digest, nowMs: now.getTime() };
  const headers = await signS3Request(request, { accessKeyId: KEY.id, secretAccessKey: KEY.secret });
  expect(headers.authorization).toContain('Signature=34b48302e7b5fa45bde8084f4b7868a86f0a534bc59db6670ed5711ef69dc6f7');
  expect(signedHeaders(url, KEY, 'us-east-1', now)).toEqual(headers);
});

it('lists key prefixes as folders, and nothing outside the configured prefix', async () => {
  expect(await list('')).toEqual(['May 2026', 'readme.txt']);
  expect(await list('May 2026')).toEqual(['May 2026/a+b (1).txt', 'May 2026/c.txt']);
  expect(await list('', { recursive: true, query: 'TXT' })).toHaveLength(3);
  await expect(list('none')).rejects.toMatchObject({ code: 'file-sources/not-there' });
  await expect(list('', { keyFile: 'wrong' })).rejects.toThrow('its server answered 403');
  await expect(list('', { keyFile: 'none' })).rejects.toMatchObject({ code: 'file-sources/unreadable' });
});

it('reads a file whose name contains special characters', async () => {
  const options = { bytesMax: 100, signal: new AbortController().signal };
  const chunks: Buffer[] = [];
  for await (const chunk of readFromFileSource({ clock: systemClock }, at('May 2026/a+b (1).txt'), options))
    chunks.push(chunk);
  expect(Buffer.concat(chunks).toString()).toBe('one');
});
