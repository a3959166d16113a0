import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { brotliCompressSync, deflateSync, gzipSync } from 'node:zlib';
import { describe, expect, it, vi } from 'vitest';
import { getUrlIfSafeToStore } from '../../../../node/data/datasets/origin-uri.js';
import { streamZipArchive as streamedZip } from '../../../../node/formats/archives/zip-writer.js';
import { parseRetryAfterHeaderMs, RetryAfterPausesByHost } from '../../../../node/remote/host-pauses.js';
import { buildSimpleZip } from '../../../fixtures/node/commands/tool-test/archives.js';
import {
  createDelaySkippingClock,
  createFileListener,
  downloadToBuffer,
  startTestWebServer,
} from '../../../fixtures/node/remote/servers.js';

const TEXT = Buffer.from('chr1\t10\t20\n'.repeat(200));
const GZIP = gzipSync(TEXT);

describe('Retry-After', () => {
  const refusing = (times: number, status: number, after?: string) => {
    let count = 0;
    return startTestWebServer((_, response) =>
      response.writeHead(count++ < times ? status : 200, after ? { 'retry-after': after } : {}).end(TEXT),
    );
  };

  it.each([
    ['120', 120_000],
    ['0', 1000],
    ['Sun, 06 Nov 1994 08:49:37 GMT', 37_000],
    ['Sunday, 06-Nov-94 08:49:37 GMT', 37_000],
    ['Sun Nov  6 08:49:37 1994', 37_000],
    ['Sat, 05 Nov 1994 08:49:37 GMT', 1000],
    ['-5', undefined],
    ['soon', undefined],
  ])('reads %s', (value, ms) => {
    expect(parseRetryAfterHeaderMs({ 'retry-after': value, date: 'Sun, 06 Nov 1994 08:49:00 GMT' }, 0)).toBe(ms);
  });

  it.each([429, 503])('is obeyed and reported after status %i', async (status) => {
    const { url, port } = await refusing(5, status, '30');
    const [clock, onWait] = [createDelaySkippingClock(), vi.fn()];
    expect(await downloadToBuffer(url, { waitMaxMs: 600_000, onWait }, { clock })).toEqual(TEXT);
    expect(clock.monotonic()).toBe(150_000);
    expect(onWait).toHaveBeenCalledWith(`127.0.0.1:${port}`, 30_000);
  });

  it('is replaced by backoff when a 429 lacks it', async () => {
    expect(await downloadToBuffer((await refusing(6, 429)).url, { waitMaxMs: 600_000 })).toEqual(TEXT);
  });

  it('delays other downloads from that host only, with a shared limit on the wait', async () => {
    const { url, requests } = await refusing(3, 429, '30');
    const deps = { clock: createDelaySkippingClock(), pauses: new RetryAfterPausesByHost() };
    await expect(downloadToBuffer(url, { waitMaxMs: 70_000 }, deps)).rejects.toThrow(
      '429 Too Many Requests; try again',
    );
    await expect(downloadToBuffer(url, { waitMaxMs: 70_000 }, deps)).rejects.toThrow('keeps asking this node to wait');
    await downloadToBuffer((await refusing(0, 429)).url, {}, deps);
    expect([requests.length, deps.clock.monotonic()]).toEqual([3, 60_000]);
    await downloadToBuffer(url, { waitMaxMs: 600_000 }, deps);
    expect([requests.length, deps.clock.monotonic()]).toEqual([4, 90_000]);
  });

  it('fails the download immediately if it is too long, without blocking the host', async () => {
    const { url } = await refusing(1, 429, '7200');
    const deps = { clock: createDelaySkippingClock(), pauses: new RetryAfterPausesByHost() };
    await expect(downloadToBuffer(url, {}, deps)).rejects.toThrow('try again in 120 minutes');
    await downloadToBuffer(url, {}, deps);
    expect(deps.clock.monotonic()).toBe(0);
  });
});

describe('Content-Encoding', () => {
  const encoded = async (coding: string, body: Buffer) =>
    (await startTestWebServer(createFileListener(body, { 'content-encoding': coding }))).url;

  it.each([
    ['GZIP', GZIP],
    ['deflate', deflateSync(TEXT)],
    ['gzip, br', brotliCompressSync(GZIP)],
    ['UTF-8', TEXT],
  ])('%s gives the original bytes', async (coding, body) => {
    expect(await downloadToBuffer(await encoded(coding, body))).toEqual(TEXT);
  });

  it('is kept for a file that is meant to be gzip', async () => {
    const url = await encoded('gzip', GZIP);
    expect(await downloadToBuffer(`${url}/reads.fastq.gz`)).toEqual(GZIP);
    expect(await downloadToBuffer(url, { keepsGzip: true })).toEqual(GZIP);
  });

  it('fails data that is truncated, unsupported or too large when decoded', async () => {
    await expect(downloadToBuffer(await encoded('gzip', GZIP.subarray(0, -4)))).rejects.toThrow('is truncated');
    await expect(downloadToBuffer(await encoded('zstd', GZIP))).rejects.toThrow('unsupported content encoding');
    await expect(downloadToBuffer(await encoded('gzip', GZIP), { bytesMax: 1000 })).rejects.toThrow(
      "exceeds this node's size limit",
    );
  });

  it('is decoded across a resumed transfer', async () => {
    const headers = { 'content-encoding': 'gzip', etag: '"a"', 'accept-ranges': 'bytes' };
    const { url, requests } = await startTestWebServer((request, response) => {
      if (request.headers.range) createFileListener(GZIP, headers)(request, response);
      else response.writeHead(200, headers).write(GZIP.subarray(0, 20));
    });
    expect(await downloadToBuffer(url, { onProgress: () => requests[0]?.socket.destroy() })).toEqual(TEXT);
    expect(requests[1]?.headers.range).toBe('bytes=20-');
  });
});

it.each([
  ['attachment; filename="a b.txt"', 'a b.txt'],
  [`attachment; filename="EURO rates"; filename*=utf-8''%e2%82%ac%20rates`, '€ rates'],
  ['inline; filename="../runs/a.txt"', 'a.txt'],
  ['attachment; filename=".."', undefined],
  [';;="', undefined],
])('reads the file name in Content-Disposition: %s', async (header, name) => {
  const onName = vi.fn();
  await downloadToBuffer((await startTestWebServer(createFileListener(TEXT, { 'content-disposition': header }))).url, {
    onName,
  });
  expect(onName.mock.lastCall?.[0]).toBe(name);
});

describe('a file in a remote ZIP archive', () => {
  const link = (url: string, offset: number, size: number) =>
    `zip://extract?source=${url}/a.zip?a=1&b=2&header_offset=${offset}&compress_size=${size}&compression_method=8`;

  it.each([
    ['in its header', async () => buildSimpleZip([['a.bed', TEXT.toString()]])],
    [
      'after its data',
      () => buffer(streamedZip([{ path: 'a.bed', size: TEXT.length, open: () => Readable.from([TEXT]) }])),
    ],
  ])('is read and verified with a checksum %s', async (_, make) => {
    const zip = await make();
    // The client reads the compressed size from the central directory.
    const size = zip.readUInt32LE(zip.lastIndexOf('PK\x01\x02') + 20);
    const { url, requests } = await startTestWebServer(createFileListener(zip));
    expect(await downloadToBuffer(link(url, 0, size))).toEqual(TEXT);
    expect(requests[0]?.url).toBe('/a.zip?a=1&b=2');
    await expect(downloadToBuffer(link(url, 0, size - 5))).rejects.toThrow(/checksum|is truncated/);
    await expect(downloadToBuffer(link(url, 1, size))).rejects.toThrow('at the given offset');
    await expect(downloadToBuffer(link(url, 0, size), { privateHosts: [] })).rejects.toThrow('private network');
  });

  it('needs a server that sends ranges', async () => {
    const { url } = await startTestWebServer((_, response) => response.end(TEXT));
    await expect(downloadToBuffer(link(url, 0, 1))).rejects.toThrow('does not support partial downloads');
  });

  it('is not recorded as a source if its link has a password, and neither is an FTP link', () => {
    expect([link('http://a:b@host', 0, 1), 'ftp://a:b@host/x'].map(getUrlIfSafeToStore)).toEqual([
      undefined,
      undefined,
    ]);
  });
});
