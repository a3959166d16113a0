/** The rules of writing that all drivers share, shown with a folder. */
import fs, { existsSync, mkdirSync, readdirSync, readFileSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { classifyRcloneFailure } from '../../../../../node/data/file-sources/rclone/rclone-failures.js';
import { awaitRcloneTurn } from '../../../../../node/data/file-sources/rclone/rclone-process.js';
import { buildRemoteSettings, listSecretTexts } from '../../../../../node/data/file-sources/rclone/rclone-settings.js';
import { checkSourcePath } from '../../../../../node/data/file-sources/source-paths.js';
import { isRetryableSourceError } from '../../../../../node/data/file-sources/sources.js';
import { TransferRecord } from '../../../../../node/data/file-sources/transfer-record.js';
import { createDeferred } from '../../../../../protocol/runtime/waiting/deferred.js';
import {
  createTestFolder,
  expectFailure,
  SourceClient,
  streamOf,
} from '../../../../fixtures/node/data/source-client.js';
import { buildBucketSource } from '../../../../support/file-servers/bucket-server.js';
import { buildRemoteSource } from '../../../../support/file-servers/file-servers.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const forever = () => new Promise(() => {});

function setUp(deps = {}) {
  const [folder, outside] = [createTestFolder(), createTestFolder()];
  const source = { id: 'lab', label: 'Lab', doc: '', folder, writable: true };
  return { folder, outside, source, client: new SourceClient(source, deps) };
}

it('shows a file only when it is complete, and reports progress', async () => {
  const { folder, client } = setUp();
  const progress: number[] = [];
  const midway = async () => {
    expect(existsSync(join(folder, 'a/b/c.txt'))).toBe(false);
    expect(await client.list('a/b')).toEqual([]);
  };
  const onProgress = (sent: number) => progress.push(sent);
  expect(await client.write('a/b/c.txt', streamOf('12', midway, '345'), { onProgress })).toEqual({
    size: 5,
  });
  expect(progress).toEqual([2, 5, 5]);
  expect(readdirSync(join(folder, 'a/b'))).toEqual(['c.txt']);
  expect(readFileSync(join(folder, 'a/b/c.txt'), 'utf8')).toBe('12345');
});

it('leaves nothing behind if the content fails, has the wrong size or is cancelled', async () => {
  const { folder, client } = setUp();
  await expect(
    client.write(
      'a',
      streamOf('12', () => Promise.reject(new Error('lost'))),
    ),
  ).rejects.toThrow('lost');
  await expect(client.write('a', { ...streamOf('12'), size: 3 })).rejects.toThrow('ended after 2 of 3 bytes');
  await expect(client.write('a', { ...streamOf('12'), size: 1 })).rejects.toThrow('longer than 1 bytes');
  const stop = new AbortController();
  const cancelled = streamOf('12', () => stop.abort(new Error('cancelled')), forever);
  await expect(client.write('a', cancelled, { signal: stop.signal })).rejects.toThrow('cancelled');
  expect(readdirSync(folder)).toEqual([]);
});

it('gives up on content that stops arriving, and says so', async () => {
  const clock = new ManualClock();
  const { folder, client } = setUp({ clock });
  const stalled = createDeferred();
  const failure = client.write('a', streamOf('12', stalled.end, forever)).catch((error: unknown) => error);
  await stalled.ended;
  clock.advance(5 * 60_000);
  expect(await failure).toMatchObject({ message: expect.stringContaining('the data to export did not arrive') });
  expect(isRetryableSourceError(await failure)).toBe(true);
  expect(readdirSync(folder)).toEqual([]);
});

it('never replaces a file, even one that appears during the transfer', async () => {
  const { folder, client } = setUp();
  const rival = streamOf('mine', () => writeFileSync(join(folder, 'r.fastq.gz'), 'hers'));
  await expectFailure(client.write('r.fastq.gz', rival, { transferId: 'same' }), 'exists');
  await expectFailure(client.write('r.fastq.gz', 'mine', { transferId: 'same' }), 'exists');
  expect(readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8'))).toEqual(['hers']);
});

it('lets only one of two simultaneous exports have a name, on a disk without hard links', async () => {
  const { client } = setUp();
  const together = createDeferred();
  const link = vi.spyOn(fs.promises, 'link').mockImplementation(async () => {
    if (link.mock.calls.length === 2) together.end();
    await together.ended;
    throw Object.assign(new Error('not supported'), { code: 'ENOTSUP' });
  });
  syncBuiltinESMExports();
  onTestFinished(() => {
    link.mockRestore();
    syncBuiltinESMExports();
  });
  const results = await Promise.allSettled(['one', 'two'].map((id) => client.write('a', id, { transferId: id })));
  expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
});

it('repeats a transfer whose process ended before or after the rename', async () => {
  const { folder, client } = setUp({ clock: new ManualClock() });
  const stalled = createDeferred();
  void client.write('a', streamOf('half', stalled.end, forever), { transferId: 'same' });
  await stalled.ended;
  expect(readdirSync(folder)).toHaveLength(1);
  for (const _ of [1, 2])
    expect(await client.write('a', 'whole', { transferId: 'same' })).toEqual({
      size: 5,
    });
  expect(readdirSync(folder)).toEqual(['a']);
});

it("keeps a transfer's record readable when it grows, shrinks and is cleared", async () => {
  const { deps } = setUp().client;
  const [record, afterCrash] = [new TransferRecord(deps, 'key'), new TransferRecord(deps, 'key')];
  const uploadId = 'u'.repeat(300);
  for (const change of [{ partialName: 'a' }, { uploadId }, { size: 5 }, { size: undefined }])
    await record.update(change);
  expect(await afterCrash.read()).toEqual({ partialName: 'a', uploadId });
  await record.clear();
  await record.update({ partialName: 'b' });
  expect(await afterCrash.read()).toEqual({ partialName: 'b' });
});

it('writes nothing without a record from which to clean up', async () => {
  const { folder, client } = setUp();
  writeFileSync(join(client.deps.stateFolder ?? '', 'transfers'), '');
  const open = vi.fn(streamOf('x').open);
  await expect(client.write('a', { open })).rejects.toThrow('EEXIST');
  expect([open.mock.calls, readdirSync(folder)]).toEqual([[], []]);
});

it('keeps apart two nodes that run the same transfer', async () => {
  const { folder, source, client } = setUp();
  const failing = streamOf('old', () => Promise.reject(new Error('moved')));
  const oldHome = () => new SourceClient(source).write('a', failing, { transferId: 'same' }).catch(() => {});
  await client.write('a', streamOf('new ', oldHome, 'home'), { transferId: 'same' });
  expect(readdirSync(folder).map((name) => readFileSync(join(folder, name), 'utf8'))).toEqual(['new home']);
});

it("reads a bucket's keys that only other servers could take for a parent folder", () => {
  const source = buildBucketSource({ endpoint: 'http://127.0.0.1:1' });
  for (const path of ['a\\..\\b', '.. /a', '．．']) checkSourcePath({ source, path }, 'read');
  expect(() => checkSourcePath({ source, path: 'a/../b' }, 'read')).toThrow('must stay inside');
});

it("leaves turns of rclone to others, however many of one user's requests wait", async () => {
  const stop = new AbortController();
  const ask = (owner: string) => awaitRcloneTurn({ kind: 'command', owner, hasUserHost: true }, stop.signal);
  const greedy = Promise.allSettled(Array.from({ length: 9 }, () => ask('ada')));
  (await ask('ben'))();
  stop.abort();
  const granted = (await greedy).filter((turn) => turn.status === 'fulfilled');
  for (const { value: leave } of granted) leave();
  expect(granted).toHaveLength(3);
});

it.each([
  '',
  '..;/a',
  '../a',
  'a/../../b',
  '/a',
  'a//b',
  'a\\b',
  'a\nb',
  '．．/a',
  'a／..／..',
  '.. /a',
  'é'.repeat(128),
])('rejects the path %j', (path) => expectFailure(setUp().client.write(path, 'x'), 'bad-path'));

it('follows no symbolic link out of the folder, even one that appears during the transfer', async () => {
  const { folder, outside, client } = setUp();
  symlinkSync(outside, join(folder, 'out'));
  symlinkSync(join(outside, 'new'), join(folder, 'dangling'));
  await expectFailure(client.write('out/sub/a', 'x'), 'bad-path');
  await expectFailure(client.createFolder('out/sub'), 'bad-path');
  await expectFailure(client.write('dangling', 'x'), 'exists');
  const swap = () => {
    renameSync(join(folder, 'in'), join(folder, 'moved'));
    symlinkSync(outside, join(folder, 'in'));
  };
  await expectFailure(client.write('in/a', streamOf('1', swap, '2')), 'bad-path');
  expect(readdirSync(outside)).toEqual([]);
  mkdirSync(join(folder, 'real'));
  symlinkSync('real', join(folder, 'alias'));
  await client.write('alias/a', 'x');
  expect(readdirSync(join(folder, 'real'))).toEqual(['a']);
});

it('writes neither to a read-only source nor where a disk is missing', async () => {
  const { folder, source } = setUp();
  await expectFailure(new SourceClient({ ...source, writable: false }).write('a', 'x'), 'read-only');
  await expectFailure(new SourceClient({ ...source, folder: join(folder, 'disk') }).write('a', 'x'), 'down', 'missing');
  expect(readdirSync(folder)).toEqual([]);
});

it("says when rclone is missing, or too old to check a user's host", async () => {
  const PATH = createTestFolder();
  const source = buildRemoteSource(
    { connection: { type: 'webdav', url: 'http://127.0.0.1:1' } },
    { hasUserHost: true },
  );
  const client = new SourceClient(source, { environment: { PATH } });
  await expectFailure(client.list(), 'needs-rclone', 'not installed');
  writeFileSync(join(PATH, 'rclone'), '#!/bin/sh\necho "  --timeout Duration"\n', { mode: 0o755 });
  await expectFailure(client.list(), 'needs-rclone', 'too old');
});

it.each([
  ['Update ReadFrom failed: sftp: "Failure" (SSH_FX_FAILURE)', 'full'],
  ['unchunked simple update failed: Method Not Allowed: 405 Method Not Allowed', 'full'],
  ['update stor: 2 errors occurred:\n\t* write: broken pipe\n\t* 552 Disk full\n\n', 'full'],
  ['mkdir failed: 413 Request Entity Too Large', 'full'],
  ['unchunked simple update failed: Not Found: 404 Not Found', 'access-denied'],
])('takes %j from a full or read-only server for %s', (message, name) => {
  expect(classifyRcloneFailure({ code: 1, messages: [message] }, { path: 'a', secrets: [] }).name).toBe(name);
});

it("removes secrets from rclone's messages, and does not take a file's name for the cause", () => {
  const connection = { type: 'webdav', url: 'https://dav.test', user: 'ada', password: 's3 cret' } as const;
  const secrets = listSecretTexts(connection, buildRemoteSettings(connection));
  const messages = [
    '401 Unauthorized.txt: bad s3 cret, s3%20cret, Basic YWRhOnMzIGNyZXQ= at https://u:p@dav.test/a?sig=1',
  ];
  expect(classifyRcloneFailure({ code: 1, messages }, { path: '401 Unauthorized.txt', secrets })).toEqual({
    name: 'failed',
    reason: '401 Unauthorized.txt: bad ***, ***, Basic *** at https://dav.test/a',
  });
});
