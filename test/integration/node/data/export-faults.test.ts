/** Exports to a real WebDAV server that is down, slow, full, or rejects the credentials. */
import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, expect, vi } from 'vitest';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import { getExportTask, openExportApi, waitForExport } from '../../../fixtures/node/api/exports.js';
import { PROCESS_HANG_MS } from '../../../support/deadlines.js';
import { FULL_FAULT, STUCK_FAULT, startFaultyFront } from '../../../support/file-servers/faulty-front.js';
import { buildRemoteSource, startWebDavServer } from '../../../support/file-servers/file-servers.js';
import { itWithPrograms } from '../../../support/programs.js';

const it = itWithPrograms('rclone');
const cleanups: (() => unknown)[] = [];
const TAR = { model_store_format: 'tar' };

afterEach(async () => {
  await closeTestApis();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

async function setUp() {
  const folder = mkdtempSync(join(tmpdir(), 'export-faults-'));
  const server = await startWebDavServer(folder);
  const front = await startFaultyFront(server.connection.url);
  cleanups.push(() => rmSync(folder, { recursive: true }), server.stop, front.stop);
  const connection = { ...server.connection, url: front.url };
  const scene = await openExportApi([
    buildRemoteSource({ connection }),
    buildRemoteSource({ connection: { ...connection, password: 'an old password' } }, { id: 'old' }),
  ]);
  await scene.paste('the data\n');
  return { ...scene, folder, front };
}

it('gives the cause if the server is full, rejects the credentials or stays down, and leaves no file', async () => {
  const { write, historyPath, front, folder, ana } = await setUp();
  const expectFailure = async (uri: string, cause: RegExp) =>
    expect(await write(historyPath, uri, TAR)).toMatchObject({
      state: 'FAILURE',
      result: expect.stringMatching(cause),
    });
  await expectFailure('gxfiles://old/a.tar', /^The server of .* rejected the credentials/);
  front.fault = FULL_FAULT;
  await expectFailure('gxfiles://lab/a.tar', /^There is not enough space/);
  await front.stop();
  await expectFailure('gxfiles://lab/a.tar', /^The export failed 3 times: .* is unavailable/);
  expect(readdirSync(folder)).toEqual([]);
  expect((await ana.get('/api/notifications')).body).toHaveLength(3);
  expect((await ana.get('/api/exports')).text).not.toContain('an old password');
});

it("shows a slow export's progress, queues a user's third export, and retries after a broken connection", async () => {
  const { start, historyPath, front, folder, ana } = await setUp();
  const held: (() => void)[] = [];
  front.fault = (request, response) => STUCK_FAULT(request, response) && held.push(() => response.destroy()) > 0;
  const ids: string[] = [];
  for (const name of ['a', 'b', 'c']) ids.push(await start(historyPath, `gxfiles://lab/${name}.tar`, TAR));
  await vi.waitUntil(() => held.length === 2, PROCESS_HANG_MS);
  expect(await Promise.all(ids.map((id) => getExportTask(ana, id)))).toEqual([
    { state: 'STARTED', result: expect.stringMatching(/^writing gxfiles:\/\/lab\/a.tar \(.* of /) },
    { state: 'STARTED', result: expect.any(String) },
    { state: 'PENDING', result: 'waiting for other exports to finish' },
  ]);
  front.fault = undefined;
  for (const breakConnection of held) breakConnection();
  for (const id of ids) expect(await waitForExport(ana, id)).toEqual({ state: 'SUCCESS', result: '' });
  expect(readdirSync(folder).sort()).toEqual(['a.tar', 'b.tar', 'c.tar']);
  expect(readFileSync(join(folder, 'a.tar'), 'latin1')).toContain('the data\n');
});
