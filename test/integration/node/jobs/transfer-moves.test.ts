/** Downloads through a restart and a move of their account, with real handlers and a server on loopback. */
import { existsSync, mkdirSync, readdirSync, readFileSync, utimesSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { SecretCipher } from '../../../../node/accounts/auth/api-keys.js';
import { ApiKeyEncryptionKeys } from '../../../../node/accounts/auth/key-ring.js';
import { UrlSecrets } from '../../../../node/accounts/url-secrets/url-secrets.js';
import type { JobHandlerProcessPool } from '../../../../node/jobs/handler/handler-pool.js';
import { RemoteJobMonitor } from '../../../../node/jobs/handover/remote-runs.js';
import type { UploadSource } from '../../../../node/jobs/job.js';
import type { JobManagerOptions } from '../../../../node/jobs/manager.js';
import { hardLinkUploadsForBackup } from '../../../../protocol/ops/backup/held-files.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom as random } from '../../../../protocol/runtime/random.js';
import {
  ANNA_ACCOUNT_ID as ANNA,
  JobManagerFixture,
  removeJobFixtures,
} from '../../../fixtures/node/jobs/job-manager-fixture.js';
import { buildUpload, fromText, fromUrl } from '../../../fixtures/node/jobs/uploads.js';
import { HANG_MS } from '../../../support/deadlines.js';
import { createUnstoredGate } from '../../../support/open-guards.js';
import { createHandlerPool } from './real-handlers.js';

const ALL = { timeMs: HANG_MS, finishedBytesMax: Number.POSITIVE_INFINITY };
const NEVER = new AbortController().signal;
const pools: JobHandlerProcessPool[] = [];
const nodes: JobManagerFixture[] = [];
let server: Server;
let requests: { path: string; token: unknown }[];
/** Paths that begin with /slow stall halfway until this resolves. */
let released: PromiseWithResolvers<void>;

beforeEach(async () => {
  requests = [];
  released = Promise.withResolvers();
  server = createServer(async ({ url: path = '', headers }, response) => {
    requests.push({ path, token: headers['x-token'] });
    response.writeHead(200, { 'content-length': path.length + 1 }).write(path);
    if (path.startsWith('/slow')) await released.promise;
    response.end('\n');
  });
  await new Promise<void>((done) => server.listen(0, '127.0.0.1', done));
});

afterEach(async () => {
  for (const node of nodes.splice(0)) await node.jobs.stop();
  for (const pool of pools.splice(0)) await pool.stop();
  await removeJobFixtures();
  server.closeAllConnections();
  server.close();
});

const urlOf = (path: string) => `http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`;
const countRequests = (path: string) => requests.filter((one) => one.path === path).length;
const eventually = <T>(probe: () => T) => expect.poll(probe, { timeout: HANG_MS });
const listKept = ({ folder }: JobManagerFixture) =>
  existsSync(join(folder, 'jobs/transfers')) ? readdirSync(join(folder, 'jobs/transfers')) : [];

async function startHandlers(node: JobManagerFixture): Promise<void> {
  const pool = createHandlerPool();
  pools.push(pool);
  node.executor = pool;
  await pool.start();
}

async function openNode(name: string, options: Partial<JobManagerOptions> = {}, isGateOpen = true) {
  const node = await JobManagerFixture.create(name);
  const own = new SecretCipher(Buffer.alloc(32, name), { random });
  const keyRing = new ApiKeyEncryptionKeys(own, { random });
  keyRing.use('ab'.repeat(32));
  const releaseGate = createUnstoredGate();
  if (isGateOpen) await releaseGate.open({ release: '0.7.0' });
  const other = () => nodes.find((one) => one !== node) as JobManagerFixture;
  node.options = { privateHosts: ['127.0.0.1'], ...options };
  node.deps = {
    secrets: new UrlSecrets({ own, keyRing, random }),
    releaseGate,
    bringBlob: async (_account, blob) => void (await node.blobs.put(other().blobs.read(blob))),
    home: {
      deliver: (account, outcome, signal) => other().jobs.across.acceptOutcome(account, outcome, name, signal),
      gaveUp: (account, job, reason) => other().jobs.across.acceptGaveUp(account, job, name, reason),
    },
  };
  if (nodes.push(node) > 1) node.leases.set(ANNA, undefined);
  await startHandlers(node);
  return node.open();
}

async function merge(from: JobManagerFixture, to: JobManagerFixture): Promise<string> {
  const runs = [];
  for (const key of Object.keys(await from.log.vector(ANNA))) {
    const [account = '', epoch, writer = ''] = key.split('/');
    const run = await from.log.read({ account, epoch: Number(epoch), writer }, 1, 1_000_000);
    if (run !== undefined) runs.push(run);
  }
  for (const run of runs) await to.log.receive(run);
  return JSON.stringify(runs, (_key, value) => (value?.type === 'Buffer' ? Buffer.from(value).toString() : value));
}

async function move(from: JobManagerFixture, to: JobManagerFixture): Promise<string> {
  from.leases.set(ANNA, undefined);
  await from.jobs.across.release(ANNA);
  const log = await merge(from, to);
  to.leases.set(ANNA, 2);
  await to.jobs.across.adopt(ANNA);
  return log;
}

/** Submits the sources and a slow URL, and waits until that is being downloaded. */
async function beginDownload(node: JobManagerFixture, ...sources: UploadSource[]) {
  const { job, outputs } = await node.jobs.submitFetch(ANNA, buildUpload(...sources, fromUrl(urlOf('/slow'))));
  await eventually(() => countRequests('/slow')).toBe(1);
  const readAt = async (home: JobManagerFixture) => {
    released.resolve();
    expect(await home.ended(job)).toMatchObject({ state: 'ok' });
    return Promise.all(Object.values(outputs).map(async (id) => (await home.bytes(id)).toString()));
  };
  return { job, readAt };
}

it('keeps the finished files through a crash, and removes them when the job ends', async () => {
  const node = await openNode('node-a');
  const { readAt } = await beginDownload(node, fromUrl(urlOf('/a')), fromText('pasted\n'));
  await node.crash();
  await pools[0]?.stop();
  await startHandlers(node);
  await node.open();
  expect(await readAt(node)).toEqual(['/a\n', 'pasted\n', '/slow\n']);
  expect([countRequests('/a'), countRequests('/slow')]).toEqual([1, 2]);
  await eventually(() => listKept(node)).toEqual([]);
});

it('continues at the new home with its secrets, which the log does not show, and stops at the former', async () => {
  const [former, home] = [await openNode('node-a'), await openNode('node-b')];
  const secret = { kind: 'url', url: urlOf('/a'), headers: { 'x-token': 'TOPSECRET' } } as const;
  const { job, readAt } = await beginDownload(former, secret);
  expect(former.jobs.uploadsLeft).toBe(0);
  const log = await move(former, home);
  expect([log.includes('transferPlan'), log.includes('TOPSECRET')]).toEqual([true, false]);
  await eventually(() => countRequests('/slow')).toBe(2);
  await merge(home, former);
  await eventually(() => [former.jobs.transfers.list(), listKept(former)]).toEqual([[], []]);
  expect(await readAt(home)).toEqual(['/a\n', '/slow\n']);
  expect(await home.ended(job)).toMatchObject({ executor: 'node-b' });
  expect(requests.filter(({ path }) => path === '/a').map(({ token }) => token)).toEqual(['TOPSECRET', 'TOPSECRET']);
});

it('takes its finished files and its pasted text along', async () => {
  const [former, home] = [await openNode('node-a'), await openNode('node-b')];
  const { job, readAt } = await beginDownload(
    former,
    fromUrl(urlOf('/a')),
    fromUrl(urlOf('/too-large')),
    fromText('mine\n'),
  );
  expect(former.jobs.uploadsLeft).toBe(1);
  await former.jobs.transfers.carry(ANNA, { ...ALL, finishedBytesMax: 10 }, NEVER);
  expect(former.jobs.uploadsLeft).toBe(0);
  await move(former, home);
  // Deletion and placement know a file's owner only from this index.
  const carried = Object.values((await home.view()).get('job', job)?.transferFiles ?? {});
  for (const { log } of [former, home]) {
    const owners = carried.map(async ({ blob }) => [...(await log.needs.of(blob)).neededBy]);
    expect(await Promise.all(owners)).toEqual([[ANNA], [ANNA]]);
  }
  await eventually(() => countRequests('/slow')).toBe(2);
  await merge(home, former);
  await eventually(() => readdirSync(join(former.folder, 'jobs/spool'))).toEqual([]);
  await hardLinkUploadsForBackup(home.folder, NEVER, () => {});
  const held = join(home.folder, 'backup-hold/jobs/transfers', listKept(home)[0] ?? '');
  expect(readdirSync(held).map((name) => readFileSync(join(held, name), 'utf8'))).toEqual(['mine\n']);
  expect(await readAt(home)).toEqual(['/a\n', '/too-large\n', 'mine\n', '/slow\n']);
  expect([countRequests('/a'), countRequests('/too-large')]).toEqual([1, 2]);
});

it.each([
  [
    'its pasted text was not carried',
    {},
    [fromText('mine\n')],
    /uploaded or pasted files that this node does not have/,
  ],
  ['the new home may not reach its host', { privateHosts: [] }, [], /127.0.0.1 is in a private network/],
])('stays at the former home if %s, and says why', async (_what, options, sources, cause) => {
  const [former, home] = [await openNode('node-a'), await openNode('node-b', options)];
  const { job, readAt } = await beginDownload(former, ...sources);
  await move(former, home);
  await eventually(() => home.jobs.local(job)?.notice).toMatch(cause);
  await merge(home, former);
  expect((await readAt(home)).at(-1)).toBe('/slow\n');
  expect([(await home.ended(job)).executor, countRequests('/slow')]).toEqual(['node-a', 1]);
});

it('names a download from a source that the new home lacks, and fails it with the cause once it is abandoned', async () => {
  const lab = { id: 'lab', label: 'Lab', doc: '', folder: join((await JobManagerFixture.create()).folder, 'lab') };
  mkdirSync(lab.folder);
  writeFileSync(join(lab.folder, 'a.txt'), 'a\n');
  utimesSync(join(lab.folder, 'a.txt'), 1, 1);
  const [former, home] = [await openNode('node-a', { fileSources: [lab] }), await openNode('node-b')];
  const { job } = await beginDownload(former, fromUrl('gxfiles://lab/a.txt'));
  expect(await former.jobs.transfers.describe('bound')).toContain(`${ANNA} from gxfiles://lab;`);
  await move(former, home);
  await eventually(() => home.jobs.local(job)?.notice).toMatch(/cannot continue here, because .*lab/);
  await former.jobs.abandon(job);
  expect((await home.ended(job)).message).toMatch(/^The download cannot continue at this node, because .*lab.*leaving/);
});

it.each([
  ['stays at the former home if the new one has another folder under its id', false, 'node-a'],
  ['moves if both homes have the same folder', true, 'node-b'],
])('a download from a folder %s', async (_what, isShared, executor) => {
  const { folder } = await JobManagerFixture.create();
  const labAt = (name: string) => {
    mkdirSync(join(folder, name), { recursive: true });
    return { fileSources: [{ id: 'lab', label: 'Lab', doc: '', folder: join(folder, name) }] };
  };
  const [former, home] = [await openNode('node-a', labAt('a')), await openNode('node-b', labAt(isShared ? 'a' : 'b'))];
  writeFileSync(join(folder, 'a/a.txt'), 'a\n');
  utimesSync(join(folder, 'a/a.txt'), 1, 1);
  const { job, readAt } = await beginDownload(former, fromUrl('gxfiles://lab/a.txt'));
  await move(former, home);
  if (isShared) await eventually(() => countRequests('/slow')).toBe(2);
  else
    await eventually(() => home.jobs.local(job)?.notice).toMatch(/cannot continue here, because .*a.txt was not found/);
  await merge(home, former);
  if (isShared) await eventually(() => former.jobs.transfers.list()).toEqual([]);
  expect(await readAt(home)).toEqual(['a\n', '/slow\n']);
  expect((await home.ended(job)).executor).toBe(executor);
});

it('is left to a former home that keeps serving, and is taken over when that announces a drain', async () => {
  const [former, home] = [await openNode('node-a'), await openNode('node-b')];
  const { job, readAt } = await beginDownload(former);
  former.leases.set(ANNA, undefined);
  await merge(former, home);
  home.leases.set(ANNA, 2);
  await home.jobs.across.adopt(ANNA, new Map([[job, { peer: 'node-a' }]]));
  let state: 'serving' | 'draining' = 'serving';
  const checked = Promise.withResolvers<void>();
  const status = () => {
    checked.resolve();
    return { state, routable: true, boot: 1 };
  };
  const onChange = () => () => {};
  const monitor = new RemoteJobMonitor({
    ...{ jobs: home.jobs.across, ask: async () => new Map(), clock: systemClock, logger: silentLogger },
    ...{ peers: { status, onChange }, coordinator: { registered: true, onChange } },
  });
  await monitor.start();
  try {
    await checked.promise;
    expect(home.jobs.local(job)?.reason).toMatch(/still running at the account's former home/);
    state = 'draining';
    monitor.look();
    await eventually(() => countRequests('/slow')).toBe(2);
  } finally {
    await monitor.stop();
  }
  // The former home has not heard of the move yet, and its own attempt fails.
  const failure = { id: job, epoch: 1, attempt: 1, executor: 'node-a', state: 'error', exitCode: 1, outputs: {} };
  const texts = { commandLine: '', stdout: '', stderr: '', startedAt: 1, endedAt: 2 };
  await home.jobs.across.acceptOutcome(ANNA, { ...failure, ...texts }, 'node-a', NEVER);
  expect(await readAt(home)).toEqual(['/slow\n']);
});

it('stays with its node while the release gate is shut', async () => {
  const [former, home] = [await openNode('node-a', {}, false), await openNode('node-b', {}, false)];
  const { job, readAt } = await beginDownload(former);
  await former.jobs.transfers.carry(ANNA, ALL, NEVER);
  expect(await move(former, home)).not.toMatch(/transferPlan|job\.transfer_/);
  await readAt(home);
  expect((await home.ended(job)).executor).toBe('node-a');
});
