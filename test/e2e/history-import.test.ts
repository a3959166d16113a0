/** Imports of histories on real nodes, in Chromium and across a crash, `away` and a drain. The tests build on each other. */

import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { BASEL_INSTITUTION, DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { TestBrowser } from '../support/chromium.js';
import {
  buildHistoryArchive,
  type ImportJobDetails,
  startArchiveServer,
  waitForImport,
} from '../support/history-import.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';
import { findTextsInDataFolder } from '../support/traces.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const TEXT = 'ACGT\n'.repeat(20_000);
const ARCHIVE = buildHistoryArchive('reads', [TEXT]);
const TOKEN = 'signature-7f3a';
const HOST = getLoopbackAddress(1, 22);
const scratch = scratchFolder('galaxy-history-import-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', `uploads.privateHosts=["${HOST}"]`],
});
const start = (id: 'uppsala' | 'freiburg') => network.startNode(id, DEMO_INSTITUTIONS[id]);

let server: Awaited<ReturnType<typeof startArchiveServer>>;
let ada: SimulatedUser;
let imported = 0;

const post = (path: string, json: object) => ada.api<{ id: string }>(path, { method: 'POST', json });
const getJob = (job: string) => ada.api<ImportJobDetails>(`/api/jobs/${job}?full=true`);

async function upload(name: string): Promise<string> {
  const form = new FormData();
  form.set('archive_file', new Blob([new Uint8Array(buildHistoryArchive(name, [TEXT]))]), `${name}.tar`);
  const sent = new Response(form);
  const headers = { 'content-type': sent.headers.get('content-type') ?? '' };
  const body = Buffer.from(await sent.arrayBuffer());
  return (await ada.api<{ id: string }>('/api/histories', { method: 'POST', headers, body })).id;
}

async function startStuckImport(): Promise<string> {
  server.isHolding = true;
  const { id } = await post('/api/histories', { archive_source: `${server.url}/reads.tar?token=${TOKEN}` });
  await eventually('the download has begun', async () => / of /.test((await getJob(id)).job_stderr));
  server.isHolding = false;
  return id;
}

async function expectImported(...jobs: string[]): Promise<void> {
  for (const job of jobs) {
    const details = await waitForImport(ada, job);
    expect(details).toMatchObject({ state: 'ok', stderr: '' });
    expect(JSON.stringify(details)).not.toContain(TOKEN);
    const items = await ada.contents(details.history_id);
    expect(items).toHaveLength(1);
    expect(String((await ada.fetch(`/api/datasets/${items[0]?.id}/display?to_ext=txt`)).body)).toBe(TEXT);
  }
  imported += jobs.length;
  const histories = await ada.api<{ name: string }[]>('/api/histories');
  expect(histories.filter(({ name }) => name.startsWith('imported from archive'))).toHaveLength(imported);
  expect(await ada.api('/api/histories/deleted')).toEqual([]);
}

beforeAll(async () => {
  server = await startArchiveServer(ARCHIVE, HOST);
  await Promise.all([network.startCoordinator(), start('uppsala'), start('freiburg')]);
  await network.join('uppsala');
  ada = (await UpgradeTestUser.signUp('ada', network.node('uppsala').ready.url, network.networkUrl)).script;
  await eventually('the user is served', () => post('/api/histories', { name: 'work' }));
});

afterAll(async () => {
  await killAllPrograms();
  server?.close();
  scratch.remove();
});

/** Has one import by URL under way, and holds back one from an uploaded archive. */
async function startBothAt(id: string): Promise<string[]> {
  const { folder, ready } = network.node(id);
  const byUrl = await startStuckImport();
  const password = getTestPassword(id);
  await sendControlCommand(folder, 'user-create', { email: `${id}@example.org`, username: id, password, admin: true });
  const admin = new SimulatedUser(ready.url);
  await admin.signIn(id, password);
  await admin.api('/api/job_lock', { method: 'PUT', json: { active: true } });
  const uploaded = await upload(id);
  expect(await getJob(uploaded)).toMatchObject({ state: 'new' });
  return [byUrl, uploaded];
}

itWithPrograms('chromium')('shows its progress, a cancellation and a failure, and outlives a crash', async () => {
  const browser = await TestBrowser.open('history-import');
  onTestFinished(() => browser.close());
  const { page } = browser;
  const { url } = network.node('uppsala').ready;
  const submit = async (path: string) => {
    await page.goto(`${url}/histories/import`);
    await page.fill('input[type=url]', `${server.url}/${path}?token=${TOKEN}`);
    const response = await browser.answerTo(/^\/api\/histories$/, 'POST', () => page.click('.import-button'));
    return (await response.json()).id as string;
  };
  const progress = page.getByText(/downloading the archive \(.* of /);
  await browser.signIn(url, 'ada', getTestPassword('ada'));
  server.isHolding = true;
  await submit('cancelled.tar');
  await progress.waitFor();
  await page.reload();
  await progress.waitFor();
  await browser.screenshot('reopened');
  await page.locator('#galaxy-imports').getByRole('button', { name: 'Cancel' }).click();
  await page.getByText('cancelled.tar: cancelled.').waitFor();

  await submit('missing.tar');
  await page
    .getByText(/^\s*History import failed\. .* could not be fetched: .*404/)
    .first()
    .waitFor();
  await browser.screenshot('failed');

  const job = await submit('reads.tar');
  await progress.waitFor();
  await browser.screenshot('progress');
  await network.node('uppsala').program.killGroup();
  server.isHolding = false;
  await start('uppsala');
  await page.getByText('imported from archive: reads').first().waitFor();
  await browser.screenshot('done');
  await eventually('the user is served', () => ada.whoAmI());
  await expectImported(job);
});

it('continues at the new home after a drain, and stores no secret in clear', async () => {
  await network.join('freiburg');
  const jobs = await startBothAt('uppsala');
  expect(await network.node('uppsala').command('drain', '--accept-copies', '1')).toHaveProperty('receipt');
  await network.node('uppsala').program.exited;
  await expectImported(...jobs);
  expect(await findTextsInDataFolder(network.folderOf('uppsala'), [TOKEN])).toEqual([]);
});

it('continues at the new home after away, also from an uploaded archive', async () => {
  await network.startNode('basel', BASEL_INSTITUTION);
  await network.join('basel');
  const jobs = await startBothAt('freiburg');
  await network.node('freiburg').command('away', '--for', '8h');
  await network.node('freiburg').program.exited;
  await expectImported(...jobs);
});
