/** Counts the disk work of large uploads on a running node, and checks what happens when their scans are lost. */

import { readdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { basename, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { computeBlobId } from '../../protocol/blobs/manifest.js';
import { hashFile } from '../../protocol/blobs/recover.js';
import { writeIngestFile } from '../bench/ingest/files.js';
import { sendFile } from '../bench/ingest/send.js';
import { listChildPidsByParent } from '../bench/transfer/programs.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import {
  eventually,
  type StandaloneTestNode,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';
import { createDatasetFromUpload, tusCreate, tusSend } from '../support/tus.js';

const scratch = scratchFolder('galaxy-large-uploads-');
const folder = join(scratch.path, 'node');
const path = join(scratch.path, 'sample');
const start = () =>
  startStandaloneTestNode({
    folder,
    listen: getLoopbackAddress(3, 91),
    more: ['--set', 'uploads.privateHosts=["127.0.0.1"]'],
  });
let node: StandaloneTestNode;
let user: Awaited<ReturnType<typeof signUpTestUser>>;

beforeAll(async () => {
  node = await start();
  user = await signUpTestUser(node.url, 'ada');
  await user.visitor.waitForDataset((await user.visitor.paste(user.history, 'the handler has started')).id);
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** Returns the bytes that the node and its handlers have read or written, on sockets too. */
function countBytes(field: 'rchar' | 'wchar'): number {
  const { pid } = node.ready;
  const read = (one: number) =>
    Number.parseInt(readFileSync(`/proc/${one}/io`, 'utf8').split(`${field}:`)[1] ?? '', 10);
  return [pid, ...(listChildPidsByParent().get(pid) ?? [])].reduce((sum, one) => sum + read(one), 0);
}

/** Checks that the content of `path` is stored under its hash, read-only and without a second name. */
async function expectStored(): Promise<void> {
  const hashed = await hashFile(path);
  const id = computeBlobId(hashed.manifest);
  const blob = join(folder, 'blobs', id.slice(-2), id);
  expect(await hashFile(blob)).toEqual(hashed);
  await eventually('the upload is removed', () => readdirSync(join(folder, 'uploads/claimed')).length === 0);
  expect(statSync(blob)).toMatchObject({ nlink: 1, mode: 0o100444 });
}

it.runIf(process.platform === 'linux').each([
  ['fastq', 'chunks', 20],
  ['fastq', 'form', 24],
  ['fastq', 'url', 28],
  ['fastq_gz', 'chunks', 12],
] as const)('writes %s that arrives as %s once, and reads only samples of it', async (kind, transport, mb) => {
  const file = await writeIngestFile(kind, path, mb * 1e6);
  const [read, written] = [countBytes('rchar'), countBytes('wchar')];
  expect(await user.visitor.waitForDataset(await sendFile(user, file, transport))).toMatchObject({
    state: 'ok',
    ...file.expected,
  });
  expect((countBytes('wchar') - written) / file.size).toBeLessThan(1.1);
  expect((countBytes('rchar') - read) / file.size).toBeLessThan(1.9);
  await expectStored();
});

it('rejects a large gzip file with a wrong checksum', async () => {
  const file = await writeIngestFile('fastq_gz', path, 2e6);
  writeFileSync(path, readFileSync(path).fill(0, file.size - 8, file.size - 4));
  expect(await user.visitor.waitForDataset(await sendFile(user, file, 'patch'))).toMatchObject({
    state: 'error',
    misc_info: expect.stringContaining('damaged'),
  });
});

it.each(['a change on disk', 'a crash'])('reads an upload that was resumed after %s', async (event) => {
  const { visitor, history } = user;
  const half = Buffer.from(`${event}\n`.repeat(200_000));
  writeFileSync(path, Buffer.concat([half, half]));
  const upload = await tusCreate(visitor, 2 * half.length);
  if (event === 'a crash') {
    await tusSend(visitor, upload, 0, half);
    await node.program.killGroup();
    node = await start();
    visitor.base = node.url;
  } else {
    await tusSend(visitor, upload, 0, Buffer.alloc(half.length, 'x'));
    const stored = join(folder, 'uploads/incoming', basename(upload));
    const { mtimeMs } = statSync(stored);
    while (statSync(stored).mtimeMs === mtimeMs) writeFileSync(stored, half);
  }
  await tusSend(visitor, upload, half.length, half);
  expect(await visitor.waitForDataset(await createDatasetFromUpload(visitor, history, upload))).toMatchObject({
    state: 'ok',
    metadata_data_lines: 400_000,
  });
  await expectStored();
});
