import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import {
  getJobRunFolderPaths,
  type JobRunSpec,
  type UploadCollectionNameAndType,
  type UploadJobFileSpec,
} from '../../../../node/jobs/run-spec.js';
import { runUploadJob, TRANSFER_CONVERSION_LIMITS } from '../../../../node/jobs/upload/fetch-run.js';
import { fileSourceErrors } from '../../../../node/remote/errors.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { SharedSlots } from '../../../../protocol/runtime/waiting/shared-slots.js';
import { buildSimpleTar, buildSimpleZip } from '../../../fixtures/node/commands/tool-test/archives.js';

const datatypes = createDatatypes();
/** A clock that skips short waits such as retry delays, but leaves the one-day download timeout intact. */
const clock = { ...systemClock, after: (ms: number, run: () => void) => systemClock.after(ms < 60_000 ? 0 : ms, run) };
type RequestHandler = (request: IncomingMessage, response: ServerResponse) => void;

let folder: string;
let server: Server;
let base: string;
let pages: Record<string, RequestHandler | string | Buffer>;
let requests: IncomingMessage[];

beforeEach(async () => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-fetch-run-'));
  pages = {};
  requests = [];
  server = createServer((request, response) => {
    requests.push(request);
    const page = pages[request.url ?? ''];
    if (typeof page === 'function') page(request, response);
    else response.writeHead(page === undefined ? 404 : 200, { 'content-length': page?.length ?? 0 }).end(page);
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
  base = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
});

afterEach(async () => {
  server.closeAllConnections();
  await new Promise((done) => server.close(done));
  rmSync(folder, { recursive: true, force: true });
});

interface TestUploadItem extends Partial<Omit<UploadJobFileSpec, 'remote'>> {
  url?: string;
  headers?: Record<string, string>;
  form?: string;
  bytes?: string | Buffer;
  extension?: string;
}

async function run(
  uploads: TestUploadItem[],
  options: {
    collections?: UploadCollectionNameAndType[];
    limits?: Partial<JobRunSpec['limits']>;
    resolve?: (host: string) => Promise<string[]>;
    onProgress?: (text: string) => void;
    clock?: typeof clock;
    /** Makes the run a transfer of the account `ada`. */
    conversions?: SharedSlots;
  } = {},
) {
  const paths = getJobRunFolderPaths(join(folder, 'run'));
  rmSync(join(folder, 'run'), { recursive: true, force: true });
  for (const one of [paths.outputs, paths.temporary]) mkdirSync(one, { recursive: true });
  const items = uploads.map(({ url, headers, form, bytes, extension = 'auto', ...item }, index): UploadJobFileSpec => {
    const source = url === undefined ? join(folder, `source${index}`) : join(paths.temporary, String(index));
    if (url === undefined) writeFileSync(source, bytes ?? 'text\n');
    return {
      name: `file${index}`,
      source,
      toPosixLines: false,
      spaceToTab: false,
      autoDecompress: false,
      ...(url === undefined ? {} : { remote: { url, ...(headers ? { headers } : {}), ...(form ? { form } : {}) } }),
      ...item,
      output: {
        name: `output${index}`,
        file: join(item.place ? paths.found : paths.outputs, `${index}.dat`),
        extension,
      },
    };
  });
  const progress: string[] = [];
  const limits = {
    ...{ walltimeMs: null, logBytesMax: 1000, killGraceMs: 10, fetchBytesMax: 1_000_000 },
    privateHosts: ['127.0.0.1'],
    ...options.limits,
  };
  const spec = { folder: join(folder, 'run'), limits } as unknown as JobRunSpec;
  const { collections = [], resolve } = options;
  const result = await runUploadJob(
    {
      datatypes,
      conversions: options.conversions ?? new SharedSlots(TRANSFER_CONVERSION_LIMITS),
      clock: options.clock ?? clock,
      indexed: async (one) => one,
      tell: (text) => {
        progress.push(text);
        options.onProgress?.(text);
      },
      ...(resolve ? { resolve } : {}),
    },
    spec,
    { kind: 'fetch', items, collections, ...(options.conversions && { transfer: { account: 'ada' } }) },
    new AbortController().signal,
  );
  const readText = (file: string | undefined) => (file === undefined ? undefined : readFileSync(file, 'utf8'));
  const texts = [...result.outputs, ...(result.found ?? [])].map(({ file }) => readText(file));
  return { result, texts, progress, left: readdirSync(paths.temporary) };
}

it('downloads a URL, following redirects and reporting progress', async () => {
  pages['/old'] = (_request, response) => response.writeHead(302, { location: '/new?x=1' }).end();
  pages['/new?x=1'] = '>a\nACGT\n';
  const { result, texts, progress, left } = await run([
    { url: `${base}/old`, headers: { authorization: 'Bearer me' } },
  ]);
  expect(result).toMatchObject({ state: 'ok', outputs: [{ state: 'ok', extension: 'fasta' }] });
  expect(texts).toEqual(['>a\nACGT\n']);
  expect(progress).toEqual(['downloading file0 (8 bytes of 8 bytes)']);
  expect(requests.map(({ headers }) => headers.authorization)).toEqual(['Bearer me', 'Bearer me']);
  expect(left).toEqual([]);
});

it("downloads all files of a transfer, but converts none, while its account's place is taken", async () => {
  pages = { '/a': 'a\n', '/b': 'b\n' };
  const conversions = new SharedSlots(TRANSFER_CONVERSION_LIMITS);
  const [waits, other] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const events: string[] = [];
  const taken = conversions.run('ada', new AbortController().signal, () => other.promise);
  const onProgress = (text: string) => {
    if (/convert/.test(text)) events.push(text);
    if (text.startsWith('waiting')) waits.resolve();
  };
  const running = run([{ url: `${base}/a` }, { url: `${base}/b` }], { conversions, onProgress });
  await waits.promise;
  await new Promise(setImmediate);
  expect([requests.length, events]).toEqual([2, ['waiting to convert the downloaded files']]);
  other.resolve();
  await taken;
  expect((await running).texts).toEqual(['a\n', 'b\n']);
  expect(events[1]).toBe('converting 1 of 2, file0');
});

it('reports a failed URL on its own dataset only, without credentials or the query string', async () => {
  const { result, texts } = await run([{ url: `${base.replace('//', '//me:secret@')}/none?token=secret` }, {}]);
  expect(result.state).toBe('ok');
  expect(texts).toEqual([undefined, 'text\n']);
  const { info = '' } = result.outputs[0] ?? {};
  expect(info).toMatch(/^127\.0\.0\.1:\d+\/none could not be fetched: its server answered 404 Not Found\.$/);
  expect(result.message).toBe(info);
});

it('never connects to a private address, directly or through a redirect', async () => {
  const refused = { state: 'error', message: expect.stringContaining('private network') };
  pages['/away'] = (_request, response) =>
    response.writeHead(302, { location: base.replace('127.0.0.1', 'inner.example') }).end();
  const resolve = async () => ['127.0.0.1'];
  const only = { limits: { privateHosts: [] }, resolve };
  expect((await run([{ url: `${base}/away` }], only)).result).toMatchObject(refused);
  expect(requests).toHaveLength(0);
  // The redirecting host is allowed by name, but the redirect's target is not.
  const byName = { limits: { privateHosts: ['outer.example'] }, resolve };
  const url = `${base.replace('127.0.0.1', 'outer.example')}/away`;
  expect((await run([{ url, headers: { authorization: 'x' } }], byName)).result).toMatchObject(refused);
  expect(requests.map(({ headers }) => headers.host?.split(':')[0])).toEqual(['outer.example']);
});

it('resolves a host name once and connects to the validated address', async () => {
  pages['/x'] = 'here\n';
  // A second DNS lookup would return no address.
  const answers = [['127.0.0.1'], []];
  const resolve = async () => answers.shift() ?? [];
  const url = `${base.replace('127.0.0.1', 'data.example')}/x`;
  expect((await run([{ url }], { resolve })).texts).toEqual(['here\n']);
  expect(answers).toHaveLength(1);
});

it('resumes an interrupted download, or restarts it if the server does not support ranges', async () => {
  const text = 'line of text\n'.repeat(1000);
  const half = text.length / 2;
  // Breaks the connection; called once the client has received the first half.
  let cut = () => {};
  const broken = (headers: object): RequestHandler => {
    let times = 0;
    return (request, response) => {
      const from = Number(/bytes=(\d+)-/.exec(request.headers.range ?? '')?.[1] ?? 0);
      const baseHeaders = { 'content-length': text.length - from, ...headers };
      cut = () => {};
      response.writeHead(from > 0 ? 206 : 200, {
        ...baseHeaders,
        ...(from > 0 ? { 'content-range': `bytes ${from}-${text.length - 1}/${text.length}` } : {}),
      });
      if (times++ > 0) response.end(text.slice(from));
      else {
        cut = () => response.destroy();
        response.write(text.slice(0, half));
      }
    };
  };
  pages['/going-on'] = broken({ etag: '"a"', 'accept-ranges': 'bytes' });
  pages['/from-the-start'] = broken({});
  for (const path of ['/going-on', '/from-the-start']) {
    expect((await run([{ url: base + path }], { onProgress: () => cut() })).texts, path).toEqual([text]);
  }
  expect(requests.map(({ headers }) => [headers['if-range'], headers.range !== undefined])).toEqual([
    [undefined, false],
    ['"a"', true],
    [undefined, false],
    [undefined, false],
  ]);
});

it('retries a busy server, and reports the status if it stays busy', async () => {
  let times = 0;
  pages['/busy'] = (_request, response) => response.writeHead(times++ < 2 ? 503 : 200).end('x\n');
  pages['/down'] = (_request, response) => response.writeHead(503).end();
  const { result } = await run([{ url: `${base}/busy` }, { url: `${base}/down` }]);
  expect(result.outputs).toMatchObject([{ state: 'ok' }, { state: 'error', info: expect.stringContaining('503') }]);
});

it('rejects an oversized file, with or without a Content-Length header', async () => {
  const limits = { fetchBytesMax: 1000 };
  pages['/said'] = 'x'.repeat(2000);
  pages['/unsaid'] = (_request, response) => {
    response.write('x'.repeat(900));
    response.end('x'.repeat(900));
  };
  for (const path of ['/said', '/unsaid']) {
    const { result } = await run([{ url: base + path }], { limits });
    expect(result.message, path).toBe("The file exceeds this node's size limit of 1000 bytes.");
  }
});

it('rejects a file that does not match its checksum', async () => {
  const value = createHash('sha256').update('text\n').digest('hex').toUpperCase();
  const { result } = await run([
    { hashes: [{ algorithm: 'sha256', value }] },
    { hashes: [{ algorithm: 'md5', value: 'ab' }] },
  ]);
  expect(result.outputs).toMatchObject([{ state: 'ok' }, { state: 'error', info: expect.stringContaining('md5') }]);
});

it("stores a composite dataset's HTML page unchanged, with its extra files", async () => {
  pages['/x.ibd'] = 'spectra';
  const bytes = '<!DOCTYPE html>\n<html><body>files</body></html>\n';
  const file = join(folder, 'run', 'tmp', '0-0');
  const item = { bytes, isPage: true, extra: [{ path: 'ibd', file, remote: { url: `${base}/x.ibd` } }] };
  const { result, texts } = await run([{ ...item, extension: 'imzml' }]);
  expect(result.outputs).toMatchObject([{ state: 'ok', extension: 'imzml', extra: [{ path: 'ibd' }] }]);
  expect([texts[0], readFileSync(result.outputs[0]?.extra?.[0]?.file ?? '', 'utf8')]).toEqual([bytes, 'spectra']);
});

const PAIRS = [{ name: 'c', collectionType: 'list:paired' }];
const pair = (sample: string) =>
  ['forward', 'reverse'].map((end) => ({ place: { collection: 'c', identifiers: [sample, end] }, tags: ['name:x'] }));

it("reports a collection's files with their element identifiers", async () => {
  const { result } = await run([...pair('a'), ...pair('b')], { collections: PAIRS });
  expect(result).toMatchObject({
    state: 'ok',
    outputs: [],
    found: Array(4).fill({ visible: false, tags: ['name:x'], state: 'ok' }),
    elements: {
      c: [
        { identifiers: ['a', 'forward'], key: 'output0' },
        { identifiers: ['a', 'reverse'], key: 'output1' },
        { identifiers: ['b', 'forward'], key: 'output2' },
        { identifiers: ['b', 'reverse'], key: 'output3' },
      ],
    },
  });
});

it('fails only the collection with a failed file, unless that file is allowed to fail', async () => {
  const [bad, good] = [{ url: `${base}/none` }, {}];
  const one = (item: TestUploadItem, collection: string, name: string, mayFail = false): TestUploadItem => ({
    ...item,
    place: { collection, identifiers: [name], mayFail },
  });
  const collections = ['c', 'd'].map((name) => ({ name, collectionType: 'list' }));
  const { result } = await run([one(good, 'c', 'x'), one(bad, 'c', 'y'), one(good, 'd', 'z'), {}], { collections });
  expect(result).toMatchObject({ state: 'error', outputs: [{ state: 'ok' }], found: [{ key: 'output2' }] });
  expect(result.elements).toEqual({ d: [{ identifiers: ['z'], key: 'output2' }] });
  expect(result.message).toMatch(/^y: .*404/);
  const tolerated = await run([one(good, 'c', 'x', true), one(bad, 'c', 'y', true)], { collections });
  expect(tolerated.result).toMatchObject({ state: 'ok', found: [{ state: 'ok' }, { state: 'error' }] });
  expect(tolerated.result.elements?.c).toHaveLength(2);
});

it('extracts an archive into a collection that follows its folders, or into the history', async () => {
  const entries = [
    ['top/b/2.txt', 'two\n'],
    ['top/a/1.txt', 'one\n'],
    ['top/', ''],
    ['__MACOSX/top/._1.txt', 'junk'],
  ] as const;
  const archive = { kind: 'archive', dropsRoot: true } as const;
  const nested = [{ name: 'c', collectionType: 'list:list' }];
  for (const bytes of [buildSimpleZip(entries), buildSimpleTar(entries), gzipSync(buildSimpleTar(entries))]) {
    const item = { bytes, archive, place: { collection: 'c', identifiers: [] } };
    const { result, texts, left } = await run([item], { collections: nested });
    expect(result.elements?.c?.map(({ identifiers }) => identifiers)).toEqual([
      ['a', '1.txt'],
      ['b', '2.txt'],
    ]);
    expect([texts, left]).toEqual([['one\n', 'two\n'], []]);
  }
  const single = await run([{ bytes: buildSimpleZip(entries), archive, place: { identifiers: [] } }]);
  expect(single.result.found).toMatchObject([
    { name: '1.txt', visible: true },
    { name: '2.txt', visible: true },
  ]);
  const flat = [{ name: 'c', collectionType: 'list' }];
  const misfit = { bytes: buildSimpleZip(entries), archive, place: { collection: 'c', identifiers: [] } };
  expect((await run([misfit], { collections: flat })).result).toMatchObject({
    state: 'error',
    message: 'The collection cannot be created: "a/1.txt" has 2 levels, but a list collection has 1.',
  });
});

it('rejects archives that have unsafe paths, or are truncated or too large', async () => {
  const extract = async (bytes: Buffer | string, fetchBytesMax = 1_000_000) => {
    const item = { bytes, archive: { kind: 'archive', dropsRoot: true } as const, place: { identifiers: [] } };
    return (await run([item], { limits: { fetchBytesMax } })).result;
  };
  expect((await extract(buildSimpleTar([['../../x', 'out']]))).message).toContain('points outside the archive');
  expect((await extract('just text\n')).message).toContain('not a zip, tar, tar.gz or tar.bz2 archive');
  expect((await extract(buildSimpleTar([['a', 'x'.repeat(5000)]]).subarray(0, 2000))).message).toContain(
    'file is incomplete',
  );
  expect((await extract(buildSimpleZip([['a', 'x'.repeat(5000)]]), 3000)).message).toContain(
    "exceeds this node's upload size limit",
  );
});

it('extracts extra files from an archive, preserving its folders', async () => {
  const file = join(folder, 'extra.zip');
  writeFileSync(
    file,
    buildSimpleZip([
      ['index/a/1', 'one'],
      ['index/2', 'two'],
    ]),
  );
  const archive = { kind: 'archive', dropsRoot: false } as const;
  const { result, left } = await run([{ extra: [{ path: 'here', file, archive }] }]);
  const extra = result.outputs[0]?.extra ?? [];
  expect(extra.map((one) => [one.path, readFileSync(one.file, 'utf8')])).toEqual([
    ['here/index/2', 'two'],
    ['here/index/a/1', 'one'],
  ]);
  expect(left).toEqual([]);
});

it('verifies a BagIt archive against its manifest and imports only the payload', async () => {
  const md5 = createHash('md5').update('one\n').digest('hex');
  const bag = (hash: string) =>
    buildSimpleZip([
      ['bag/bagit.txt', 'BagIt-Version: 1.0\n'],
      ['bag/manifest-md5.txt', `${hash}  data/1.txt\n`],
      ['bag/data/1.txt', 'one\n'],
    ]);
  const item = { archive: { kind: 'bag', dropsRoot: false } as const, place: { identifiers: [] } };
  expect((await run([{ ...item, bytes: bag(md5) }])).result.found).toMatchObject([{ name: '1.txt' }]);
  expect((await run([{ ...item, bytes: bag('ab') }])).result.message).toContain(
    'checksum of data/1.txt does not match',
  );
});

it('copies a file from a file source without changing the original', async () => {
  const shared = join(folder, 'shared');
  mkdirSync(shared);
  writeFileSync(join(shared, 'a b.txt'), 'one\r\ntwo\r\n');
  const limits = { fileSources: [{ id: 'runs', label: 'Runs', doc: '', folder: shared }] };
  const url = 'gxfiles://runs/a b.txt';
  const { result, texts, left } = await run([{ url, toPosixLines: true }, { url: 'gxfiles://runs/none' }], { limits });
  expect(texts).toEqual(['one\ntwo\n', undefined]);
  expect(result.outputs[1]?.info).toBe('The file gxfiles://runs/none was not found.');
  expect(readFileSync(join(shared, 'a b.txt'), 'utf8')).toBe('one\r\ntwo\r\n');
  expect(left).toEqual([]);
});

it('waits for the server of a file source as long as an export does, but only once for all files', async () => {
  const source = { id: 's3', label: 'S3', doc: '', bucket: `${base}/b`, prefix: '', region: 'r', keyFile: null };
  const hasty = { ...clock, after: (ms: number, run: () => void) => systemClock.after(ms <= 120_000 ? 0 : ms, run) };
  const importAfter = async (waitsMax: number) => {
    let waits = 0;
    pages['/b/a'] = (_, response) => response.writeHead(waits < waitsMax ? 502 : 200).end('text\n');
    const onProgress = (text: string) => {
      if (text.startsWith('waiting to try again')) waits += 1;
    };
    const item = { url: 'gxfiles://s3/a' };
    const { result } = await run([item, item], { limits: { fileSources: [source] }, clock: hasty, onProgress });
    return [waits, ...result.outputs.map(({ state }) => state)];
  };
  expect(await importAfter(6)).toEqual([6, 'ok', 'ok']);
  expect(await importAfter(7)).toEqual([6, 'error', 'error']);
});

it.each([
  ['gets further each time', 2 ** 20, [8, 'ok']],
  ['gets only a few bytes further', 1, [6, 'error']],
])('counts the failures of a file source since its last progress, if a read %s', async (_, step, expected) => {
  const source = { id: 'lab', label: 'Lab', doc: '', folder };
  const hasty = { ...clock, after: (ms: number, run: () => void) => systemClock.after(ms <= 120_000 ? 0 : ms, run) };
  let [waits, now] = [0, 0];
  const growFile = () => {
    writeFileSync(join(folder, 'a'), Buffer.alloc(2 ** 21 + waits * step, 'some text\n'));
    utimesSync(join(folder, 'a'), 1, 1);
  };
  // Each read breaks off at the end of the file, and the clock runs so fast that every chunk is reported.
  const onProgress = (text: string) => {
    if (waits < 8 && /\((.+) of \1\)$/.test(text))
      throw fileSourceErrors('down', { uri: 'a', reason: 'it closed the connection' });
    if (!text.startsWith('waiting to try again')) return;
    waits += 1;
    growFile();
  };
  growFile();
  const limits = { fileSources: [source], fetchBytesMax: 2 ** 24 };
  const racing = { ...hasty, monotonic: () => (now += 2000) };
  const { result } = await run([{ url: 'gxfiles://lab/a' }], { limits, clock: racing, onProgress });
  expect([waits, result.outputs[0]?.state]).toEqual(expected);
});

it('links a file instead of copying it, unless its checksum does not match', async () => {
  const shared = join(folder, 'shared');
  mkdirSync(shared);
  const text = '>a\r\nACGT\r\n';
  writeFileSync(join(shared, 'a b.fa'), text);
  const sha256 = createHash('sha256').update(text).digest('hex');
  const limits = { fileSources: [{ id: 'runs', label: 'Runs', doc: '', folder: shared }] };
  const item = { url: 'gxfiles://runs/a b.fa', link: { node: 'peer', nodeName: 'Uppsala' }, toPosixLines: true };
  const hashes = (value: string) => [{ algorithm: 'sha256' as const, value }];
  const { result, left } = await run(
    [
      { ...item, hashes: hashes(sha256) },
      { ...item, hashes: hashes('00') },
    ],
    { limits },
  );
  const [linked, refused] = result.outputs;
  expect(linked).toMatchObject({
    ...{ state: 'ok', extension: 'fasta' },
    info: expect.stringContaining('Windows line endings'),
    linked: { node: 'peer', nodeName: 'Uppsala', uri: item.url, size: text.length },
  });
  expect(linked).not.toHaveProperty('file');
  expect(refused).toMatchObject({ state: 'error', info: expect.stringContaining('does not match its checksum') });
  expect(refused).not.toHaveProperty('linked');
  expect(readFileSync(join(shared, 'a b.fa'), 'utf8')).toBe(text);
  expect(left).toEqual([]);
});

it('posts a form to the server, but not to the redirect target', async () => {
  const bodies: string[] = [];
  pages['/query'] = (request, response) => {
    request.setEncoding('utf8').on('data', (text: string) => bodies.push(text));
    request.on('end', () => response.writeHead(303, { location: '/result' }).end());
  };
  pages['/result'] = 'chr1\t1\t2\n';
  const { texts } = await run([{ url: `${base}/query`, form: 'db=hg38&table=a+b' }]);
  expect(texts).toEqual(['chr1\t1\t2\n']);
  expect(bodies).toEqual(['db=hg38&table=a+b']);
  expect(requests.map(({ method, headers }) => [method, headers['content-type']])).toEqual([
    ['POST', 'application/x-www-form-urlencoded'],
    ['GET', undefined],
  ]);
});
