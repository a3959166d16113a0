/** The panel in which the web client shows long work, here an archive whose download has stalled. */
import { join } from 'node:path';
import { afterAll, expect, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { TestBrowser } from '../support/chromium.js';
import { startArchiveServer, waitForImport } from '../support/history-import.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { buildTarArchive } from '../support/tar.js';

const HOST = getLoopbackAddress(1, 23);
const NAME = '<img src=x> study';
const scratch = scratchFolder('galaxy-progress-');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

itWithPrograms('chromium')('shows long work on every page until it has ended, with its name as text', async () => {
  // The number makes the history count as large, and the file exceeds the buffers of a connection.
  const dataset = { hid: 2000, name: 'reads', extension: 'txt', file_name: 'datasets/reads.txt' };
  const archive = buildTarArchive([
    { path: 'history_attrs.txt', text: JSON.stringify({ name: NAME }) },
    { path: 'datasets_attrs.txt', text: JSON.stringify([dataset]) },
    { path: dataset.file_name, text: 'ACGT\n'.repeat(10_000_000) },
  ]);
  const server = await startArchiveServer(archive, HOST);
  onTestFinished(() => server.close());
  const more = ['--set', `uploads.privateHosts=["${HOST}"]`];
  const { url } = await startStandaloneTestNode({ folder: join(scratch.path, 'node'), listen: HOST, more });
  const { visitor: ada } = await signUpTestUser(url, 'ada');
  const post = <T>(path: string, json: object) => ada.api<T>(path, { method: 'POST', json, headers: { origin: url } });
  const job = await post<{ id: string }>('/api/histories', { archive_source: `${server.url}/study.tar` });
  const { history_id: history } = await waitForImport(ada, job.id);
  const key = await post<string>(`/api/users/${(await ada.whoAmI()).id}/api_key`, {});
  const prepared = await post<{ storage_request_id: string }>(`/api/histories/${history}/prepare_store_download`, {
    model_store_format: 'tar',
  });
  const download = await fetch(`${url}/api/short_term_storage/${prepared.storage_request_id}`, {
    headers: { 'x-api-key': key },
  });

  const browser = await TestBrowser.open('progress');
  onTestFinished(() => browser.close());
  await browser.signIn(url, 'ada', getTestPassword('ada'));
  const panel = browser.page.locator('#galaxy-progress');
  await panel.getByText(/^Now sending the archive: \d+%/).waitFor();
  expect(await panel.locator('strong').textContent()).toBe(`Exporting from "imported from archive: ${NAME}"`);
  await browser.screenshot('sending');
  await download.body?.cancel();
  await panel.getByRole('progressbar').waitFor({ state: 'detached' });
  expect(await ada.api('/api/tasks/progress')).toEqual([]);
});
