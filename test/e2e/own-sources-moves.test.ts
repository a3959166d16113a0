/**
 * In a browser, a user of an institution's directory adds a WebDAV account, imports a file, runs a workflow and exports
 * the run there, before and after the account moves to an institution that has neither the directory nor the template.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, onTestFailed } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { TestBrowser } from '../support/chromium.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { FILE_SERVER_LOGIN, type FileServer, startWebDavServer } from '../support/file-servers/file-servers.js';
import { type LdapServer, startLdapServer, writeAuthConf } from '../support/ldap-server.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { WEBDAV_TEMPLATE, writeTemplates } from '../support/source-templates.js';
import { CHEAP_HASHING_SETTING } from '../support/stand-alone.js';
import { readZipTexts } from '../support/zip.js';

const DIRECTORY_PASSWORD = 'her password in the directory';
/** The part of her WebDAV password that JSON would not escape. */
const SECRET = FILE_SERVER_LOGIN.password.slice(0, 9);
const GENES = 'nu1\t191\nA\t711\nW\t2633\n';
const WORKFLOW = {
  class: 'GalaxyWorkflow',
  label: 'First genes',
  inputs: { table: 'File' },
  steps: { first: { tool_id: 'Show beginning1', in: { input: 'table' }, state: { lineNum: 2 } } },
  outputs: { selected: { outputSource: 'first/out_file1' } },
};

const scratch = scratchFolder('galaxy-own-sources-moves-');
const cloud = join(scratch.path, 'cloud');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'info',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', 'uploads.privateHosts=["127.0.0.1"]'],
});
let directory: LdapServer;
let webDav: FileServer<'webdav'>;
let browser: TestBrowser;

afterAll(async () => {
  await browser?.close();
  await Promise.all([killAllPrograms(), directory?.stop(), webDav?.stop()]);
  scratch.remove();
});

const dialog = () => browser.page.locator('.selection-dialog-modal');
const confirmDialog = () => dialog().locator('[data-description="selection dialog ok"]').click();
const field = (name: string) => browser.page.locator(`#form-element-${name}`);

async function startServers(): Promise<void> {
  mkdirSync(join(cloud, 'results'), { recursive: true });
  writeFileSync(join(cloud, 'genes.tabular'), GENES);
  [directory, webDav] = await Promise.all([startLdapServer(join(scratch.path, 'ldap')), startWebDavServer(cloud)]);
  await directory.addUser('ada', DIRECTORY_PASSWORD);
  await Promise.all([
    network.startCoordinator(),
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, [
      ...['--set', `accounts.authConf=${writeAuthConf(join(scratch.path, 'auth.xml'), directory.authenticator())}`],
      ...['--set', `uploads.fileSourceTemplates=${writeTemplates(scratch.path, WEBDAV_TEMPLATE)}`],
    ]),
    network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg),
  ]);
  await network.join('uppsala');
  await network.join('freiburg');
}

async function addSource(url: string): Promise<void> {
  const { page } = browser;
  await page.goto(`${url}/user`);
  await page.getByText('Manage Your Repositories').click();
  await page.click('#create-button-my-repositories');
  await page.locator('[data-source-option-card-id=webdav]').getByText('Select', { exact: true }).click();
  const texts = {
    _meta_name: 'My cloud',
    url: webDav.connection.url,
    login: FILE_SERVER_LOGIN.user,
    password: 'wrong',
  };
  for (const [name, text] of Object.entries(texts)) await field(name).locator('input').fill(text);
  for (const name of ['writable', 'follow_account']) await field(name).locator('label.custom-control-label').click();
  await page.click('#submit');
  await page.locator('.alert-danger', { hasText: /password|credentials/ }).scrollIntoViewIfNeeded();
  await browser.screenshot('1-wrong-password');
  await field('password').locator('input').fill(FILE_SERVER_LOGIN.password);
  await page.click('#submit');
  await page.locator('table', { hasText: 'My cloud' }).waitFor();
  await browser.screenshot('2-added');
}

async function importAndRun(url: string): Promise<string> {
  const { page } = browser;
  await page.goto(url);
  await page.click('#activity-upload');
  await page.locator('#btn-remote-files:visible').first().click();
  await dialog().getByText('My cloud').click();
  await dialog().getByText('genes.tabular').click();
  await browser.screenshot('3-import');
  await confirmDialog();
  await page.locator('#btn-start:visible').first().click();
  await page.locator('.content-item[data-hid="1"][data-state="ok"]').waitFor();
  const stored = await page.request.post(`${url}/api/workflows`, { data: { workflow: WORKFLOW } });
  await page.goto(`${url}/workflows/run?id=${(await stored.json()).id}`);
  const started = await browser.answerTo(/\/invocations$/, 'POST', () => page.click('#run-workflow'));
  await page.locator('.content-item[data-hid="2"][data-state="ok"]').waitFor();
  return [await started.json()].flat()[0].id;
}

async function exportRun(url: string, invocation: string, name: string): Promise<void> {
  const { page } = browser;
  const next = () => page.click('.go-next-btn');
  await page.goto(`${url}/workflows/invocations/${invocation}/export`);
  await next();
  await page.click('[data-invocation-export-destination="remote-source"]');
  await next();
  await page.getByPlaceholder('Click to select directory').click();
  await dialog().getByText('My cloud').click();
  await browser.answerTo(/remote_files$/, 'GET', () => dialog().getByText('results', { exact: true }).click());
  await confirmDialog();
  await next();
  await page.locator('.invocation-export-wizard input[type=text]').fill(name);
  const response = await browser.answerTo(/write_store$/, 'POST', next);
  expect([response.status(), new URL(response.url()).origin]).toEqual([200, url]);
  await page.getByText('Export to remote source is complete!').waitFor();
  await browser.screenshot(name);
  const files = await readZipTexts(readFileSync(join(cloud, 'results', `${name}.rocrate.zip`)));
  expect(Object.values(files)).toEqual(expect.arrayContaining([GENES, 'nu1\t191\nA\t711\n']));
  expect(Object.values(files).join()).not.toContain(SECRET);
}

itWithPrograms(
  'chromium',
  'rclone',
  'ldapadd',
)('an LDAP user exports to her own WebDAV account, at both homes', async () => {
  await startServers();
  browser = await TestBrowser.open('own-sources');
  onTestFailed(async () => void (await browser.screenshot('failed')));
  const [uppsala, freiburg] = [network.node('uppsala').ready.url, network.node('freiburg').ready.url];
  await browser.signIn(uppsala, 'ada', DIRECTORY_PASSWORD);
  await addSource(uppsala);
  const invocation = await importAndRun(uppsala);
  await exportRun(uppsala, invocation, '4-first-export');

  const coordinator = network.folderOf('coordinator');
  await runJsonCommand('galaxy-coordinator', [
    'rehome',
    'ada',
    '--to',
    DEMO_INSTITUTIONS.freiburg.name,
    '--data',
    coordinator,
  ]);
  const { page } = browser;
  await page.waitForURL((url) => url.origin === freiburg);
  await page.locator('#user', { hasText: 'ada' }).waitFor();
  await exportRun(freiburg, invocation, '5-second-export');
  expect(readdirSync(join(cloud, 'results'))).toHaveLength(2);

  // She can withdraw her consent in the same form, although this node does not have the template.
  const [{ uuid, uri_root }] = await (await page.request.get(`${freiburg}/api/file_source_instances`)).json();
  await page.goto(`${freiburg}/file_source_instances/${uuid}/edit`);
  await field('follow_account').locator('label.custom-control-label').click();
  await browser.screenshot('6-withdrawal');
  await browser.answerTo(/file_source_instances\/[^/]+$/, 'PUT', () => page.click('#submit'));
  const listing = await page.request.get(`${freiburg}/api/remote_files?target=${uri_root}`);
  expect(await listing.text()).toContain('stay within your institution');

  await network.stop(PROCESS_HANG_MS);
  const files = readdirSync(scratch.path, { recursive: true, withFileTypes: true }).filter((entry) => entry.isFile());
  const paths = files.map(({ parentPath, name }) => join(parentPath, name));
  expect(paths.filter((path) => readFileSync(path).includes(SECRET))).toEqual([]);
});
