/** Links to data and workflows on a real node: FTP, rate limits, registries and remote archives. */

import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { buildSimpleZip } from '../fixtures/node/commands/tool-test/archives.js';
import { fakeTrsRegistry, TRS_ID, WORKFLOW_FILE } from '../fixtures/node/remote/registry.js';
import {
  createFileListener,
  itWithFtp,
  startTestFtpServer,
  startTestWebServer,
} from '../fixtures/node/remote/servers.js';
import { TestBrowser } from '../support/chromium.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { eventually, getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder();
const registryServer = createServer(fakeTrsRegistry);
const POLL = { timeout: PROCESS_HANG_MS, interval: 100 };
let url: string;
let trs: string;
let key: string;

function send(path: string, init: { method?: string; body?: string; headers?: Record<string, string> } = {}) {
  return fetch(url + path, { ...init, headers: { 'x-api-key': key, ...init.headers } });
}

async function api(path: string, body?: object) {
  const response = await send(
    path,
    body && { method: 'POST', body: JSON.stringify(body), headers: { 'content-type': 'application/json' } },
  );
  return JSON.parse(await response.text());
}

async function upload(link: string, more = {}): Promise<string> {
  const { id } = await api('/api/histories', {});
  const targets = [{ destination: { type: 'hdas' }, elements: [{ src: 'url', url: link, ...more }] }];
  return `/api/datasets/${(await api('/api/tools/fetch', { history_id: id, targets })).outputs[0].id}`;
}

async function expectDataset(path: string, name: string, text: string) {
  await expect.poll(() => api(path), POLL).toMatchObject({ state: 'ok', name });
  expect(await (await send(`${path}/display`)).text()).toBe(text);
}

beforeAll(async () => {
  await once(registryServer.listen(0, '127.0.0.1'), 'listening');
  trs = `http://127.0.0.1:${(registryServer.address() as AddressInfo).port}/api`;
  const registries = JSON.stringify([{ id: 'shelf', label: 'Shelf', api: trs, link: trs }]);
  const more = ['--set', 'uploads.privateHosts=["127.0.0.1"]', '--set', `workflows.registries=${registries}`];
  ({ url } = await startStandaloneTestNode({
    folder: join(scratch.path, 'node'),
    listen: getLoopbackAddress(3, 170),
    more,
  }));
  await signUpTestUser(url, 'ada');
  const authorization = `Basic ${btoa(`ada:${getTestPassword('ada')}`)}`;
  key = JSON.parse(
    await (await fetch(`${url}/api/authenticate/baseauth`, { headers: { authorization } })).text(),
  ).api_key;
});

afterAll(async () => {
  registryServer.close();
  await killAllPrograms();
  scratch.remove();
});

itWithFtp()('fetches datasets and workflows from an FTP server', async () => {
  writeFileSync(join(scratch.path, 'a.fasta'), '>a\nACGT\n');
  writeFileSync(join(scratch.path, 'qc.ga'), WORKFLOW_FILE);
  const ftp = await startTestFtpServer(scratch.path);
  await expectDataset(await upload(`${ftp.url}/a.fasta`), 'a.fasta', '>a\nACGT\n');
  expect(await api('/api/workflows', { archive_source: `${ftp.url}/qc.ga` })).toMatchObject({ status: 'success' });
});

it('fails the import of a table if its data source sends a captcha', async () => {
  const site = await startTestWebServer((_, response) =>
    response.end('<!DOCTYPE html><html><body>Human?</body></html>'),
  );
  const query = new URLSearchParams({ tool_id: 'ucsc_table_direct1', URL: site.url, hgta_outputType: 'primaryTable' });
  await send(`/tool_runner?${query}`);
  const [{ id }] = await api('/api/datasets?q=name-contains&qv=UCSC');
  await expect
    .poll(() => api(`/api/datasets/${id}`), POLL)
    .toMatchObject({ state: 'error', misc_info: expect.stringContaining('captcha') });
});

it("converts SRA's run table from CSV", async () => {
  const site = await startTestWebServer((_, response) => response.end('Run,Type\r\nSRR1,"fastq,sra"\r\n'));
  await send(`/tool_runner?${new URLSearchParams({ tool_id: 'sra_source', URL: site.url, name: 'run table' })}`);
  const [{ id, name }] = await api('/api/datasets?q=extension-eq&qv=sra_manifest.tabular');
  await expectDataset(`/api/datasets/${id}`, name, 'Run\tType\nSRR1\tfastq,sra\n');
});

it('numbers the elements of a slow download directly after their collection', async () => {
  let release = () => {};
  const released = new Promise<void>((resolve) => {
    release = resolve;
  });
  const site = await startTestWebServer((_, response) => void released.then(() => response.end('a\n')));
  const { id } = await api('/api/histories', {});
  const fetchInto = (target: object) => api('/api/tools/fetch', { history_id: id, targets: [target] });
  const elements = ['a', 'b'].map((name) => ({ name, src: 'url', url: site.url }));
  await fetchInto({ destination: { type: 'hdca' }, collection_type: 'list', name: 'list', elements });
  await fetchInto({ destination: { type: 'hdas' }, elements: [{ name: 'later', src: 'pasted', paste_content: 'c' }] });
  release();
  await expect
    .poll(() => api(`/api/histories/${id}/contents`), POLL)
    .toMatchObject(['list', 'a', 'b', 'later'].map((name, index) => ({ name, hid: index + 1 })));
});

it('shows that a download waits for a rate limit', async () => {
  let status = 429;
  const site = await startTestWebServer((_, response) => response.writeHead(status, { 'retry-after': '1' }).end('a\n'));
  const dataset = await upload(`${site.url}/api/records/1/files/reads.txt/content`);
  await expect.poll(async () => (await api(dataset)).misc_info, POLL).toContain('is limiting requests');
  status = 200;
  await expectDataset(dataset, 'reads.txt', 'a\n');
});

it('explains on "Resume Paused Jobs" why a job stays paused, until its input is undeleted', async () => {
  let status = 429;
  const site = await startTestWebServer((_, response) => response.writeHead(status, { 'retry-after': '1' }).end('a\n'));
  const late = await api(await upload(`${site.url}/a.txt`, { ext: 'txt' }));
  const earlyPath = await upload(`base64://${btoa('b\n')}`, { ext: 'txt', name: 'b' });
  await expectDataset(earlyPath, 'b', 'b\n');
  const { id, history_id } = await api(earlyPath);
  const setDeleted = (deleted: boolean) =>
    send(`/api/histories/${history_id}/contents/${id}`, {
      method: 'PUT',
      body: JSON.stringify({ deleted }),
      headers: { 'content-type': 'application/json' },
    });
  const inputs = { input1: { src: 'hda', id: late.id }, 'queries_0|input2': { src: 'hda', id } };
  const [output] = (await api('/api/tools', { tool_id: 'cat1', history_id, inputs })).outputs;
  await setDeleted(true);
  status = 200;
  await expect.poll(() => api(`/api/datasets/${output.id}`), POLL).toMatchObject({ state: 'paused' });
  await api(`/history/set_as_current?id=${history_id}`);
  const resume = () => api('/history/resume_paused_jobs?current=True');
  expect((await resume()).message).toContain('One job is still paused: Dataset 1 was deleted');
  await setDeleted(false);
  expect(await resume()).toMatchObject({ status: 'success' });
  await expectDataset(`/api/datasets/${output.id}`, output.name, 'a\nb\n');
});

it('uses the server’s file name only if neither the user nor the URL gives one', async () => {
  const site = await startTestWebServer(
    createFileListener(Buffer.from('a\n'), { 'content-disposition': 'attachment; filename=b.txt' }),
  );
  await expectDataset(await upload(`${site.url}/download`), 'b.txt', 'a\n');
  await expectDataset(await upload(`${site.url}/download`, { name: 'download' }), 'download', 'a\n');
  await expectDataset(await upload(`${site.url}/a.txt`), 'a.txt', 'a\n');
});

it('keeps a name that the user gave while the file was downloading', async () => {
  let status = 429;
  const headers = { 'retry-after': '1', 'content-disposition': 'attachment; filename=b.txt' };
  const site = await startTestWebServer((_, response) => response.writeHead(status, headers).end('a\n'));
  const dataset = await upload(`${site.url}/download`);
  await send((await api(dataset)).url, {
    method: 'PUT',
    body: '{"name": "mine"}',
    headers: { 'content-type': 'application/json' },
  });
  status = 200;
  await expectDataset(dataset, 'mine', 'a\n');
});

it('imports every form of a TRS URL, also through a landing request', async () => {
  const address = (id: string, end = '') => `${trs}/ga4gh/trs/v2/tools/${id}/versions/v0.1${end}`;
  for (const id of [TRS_ID, TRS_ID.replace('#', '%23'), encodeURIComponent(TRS_ID)]) {
    for (const end of ['', '/', '?a=b', '/GALAXY/descriptor']) {
      const created = await api('/api/workflows', { archive_source: 'trs_tool', trs_url: address(id, end) });
      expect((await api(`/api/workflows/${created.id}`)).source_metadata).toMatchObject({
        trs_tool_id: TRS_ID,
        trs_version_id: 'v0.1',
      });
    }
  }
  for (const link of [address(TRS_ID), address(encodeURIComponent(TRS_ID), '/PLAIN_GALAXY/descriptor')]) {
    expect(await api('/api/workflows', { archive_source: link })).toMatchObject({ status: 'success' });
  }
  const signed = await api('/api/workflows', { archive_source: address(encodeURIComponent(TRS_ID), '?token=secret') });
  for (const end of ['', '/download'])
    expect(JSON.stringify(await api(`/api/workflows/${signed.id}${end}`))).not.toContain('secret');
  const { uuid } = await api('/api/workflow_landings', {
    workflow_id: address(TRS_ID, '?landing'),
    workflow_target_type: 'trs_url',
    public: true,
  });
  const { workflow_id: id } = await api(`/api/workflow_landings/${uuid}/claim`, {});
  expect(await api(`/api/workflows/${id}?instance=true`)).toMatchObject({ name: 'Read QC' });
});

it('searches a registry by description, name and organization', async () => {
  const search = (query: string) => api(`/api/trs_search?trs_server=shelf&query=${encodeURIComponent(query)}`);
  for (const query of ['short reads', "o:some-lab name:'read-qc' short"])
    expect(await search(query)).toMatchObject([{ id: TRS_ID }]);
  for (const query of ['long reads', 'organization:other', 'short n:other']) expect(await search(query)).toEqual([]);
  expect(await api(`/api/trs_consume/shelf/tools/${encodeURIComponent(TRS_ID)}/versions/v0.1`)).toMatchObject({
    name: 'v0.1',
  });
});

it('proxies ranges as opaque bytes, for signed-in users and under the address rules', async () => {
  const proxied = (link: string) => `/api/proxy?url=${encodeURIComponent(link)}`;
  const site = await startTestWebServer(
    createFileListener(Buffer.from('<p>text</p>'), { 'content-type': 'text/html', 'set-cookie': 'a=b' }),
  );
  const part = await send(proxied(site.url), { headers: { range: 'bytes=3-6' } });
  expect([part.status, await part.text()]).toEqual([206, 'text']);
  expect(['content-type', 'content-range', 'set-cookie'].map((name) => part.headers.get(name))).toEqual([
    'application/octet-stream',
    'bytes 3-6/11',
    null,
  ]);
  expect(site.requests[0]?.headers['x-api-key']).toBeUndefined();
  // Finished requests do not count against the limit of open ones.
  for (let count = 0; count < 20; count++) {
    expect((await send(proxied(site.url), { method: 'HEAD' })).headers.get('content-length')).toBe('11');
  }
  expect((await send(proxied(site.url), { method: 'HEAD' })).headers.get('content-type')).toBe('text/html');
  expect((await send(proxied(`${site.url}/a\tb`))).status).toBe(400);
  expect((await fetch(url + proxied(site.url))).status).toBe(403);
  expect((await send(proxied(site.url), { headers: { 'sec-fetch-site': 'cross-site' } })).ok).toBe(false);

  const inner = await startTestWebServer((_, response) => response.end(), '127.0.0.2');
  const outer = await startTestWebServer((_, response) => response.writeHead(302, { location: inner.url }).end());
  for (const link of [inner.url, outer.url]) expect((await api(proxied(link))).err_msg).toContain('private network');
  expect(inner.requests).toEqual([]);
});

itWithPrograms('chromium')(
  'lets the web client search a registry and import a file from a remote archive',
  async () => {
    await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
    const browser = await TestBrowser.open('links');
    onTestFinished(() => browser.close());
    const { page } = browser;
    await browser.signIn(url, 'ada', getTestPassword('ada'));

    await page.goto(`${url}/workflows/trs_import`);
    await page.getByText('Search workflow registries').click();
    await page.getByText('Shelf').first().waitFor();
    await page.fill('#trs-search-query', 'short');
    await page.getByText('read-qc/main').click();
    await browser.screenshot('1-search');
    const imported = page.waitForResponse(
      (one) => one.url().endsWith('/api/workflows') && one.request().method() === 'POST',
    );
    await page.locator('.go-next-btn', { hasText: 'Import' }).click();
    expect(await (await imported).json()).toMatchObject({ status: 'success' });

    const site = await startTestWebServer(
      createFileListener(
        buildSimpleZip([
          ['first.txt', 'one\n'],
          ['second.txt', 'two\n'],
        ]),
      ),
    );
    await page.goto(`${url}/import/zip`);
    await page.locator('#zip-url').fill(`${site.url}/a.zip`);
    const next = page.locator('.go-next-btn');
    await next.click();
    await next.click();
    await browser.screenshot('2-archive');
    await page.locator('.g-card', { hasText: 'second.txt' }).getByRole('checkbox').check({ force: true });
    await next.click();
    const fetched = page.waitForResponse('**/api/tools/fetch');
    await next.click();
    await expectDataset(`/api/datasets/${(await (await fetched).json()).outputs[0].id}`, 'second.txt', 'two\n');
  },
);
