/** A fresh node, started from a clone with only Node.js on its PATH: its home page, its example and its commands. */
import { execFile } from 'node:child_process';
import { mkdirSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { findHomePage, readExampleBars } from '../support/home-page.js';
import { findDashboardViewProblems } from '../support/operator-page.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const it = itWithPrograms('chromium');
const scratch = scratchFolder('home-page-');
const folder = join(scratch.path, 'my node');
const environment = { PATH: join(scratch.path, 'bin') };
const ADMIN_LINE = /^Become admin: +(.*)/;
let url: string;
let browser: TestBrowser;

const homePage = () => findHomePage(browser.page);
const runExample = () => homePage().getByRole('button', { name: 'Run the example' }).click();
const runCommand = (...words: string[]) =>
  runProgramToExit('galaxy-node', [...words, '--data', folder], { environment });

/** Runs a printed command in a shell, in another folder than the node's. */
async function runPrinted(command: string): Promise<string> {
  return (await promisify(execFile)('/bin/sh', ['-c', command], { cwd: '/', env: environment })).stdout;
}

async function startNode(): Promise<string[]> {
  const flags = ['--data', folder, '--listen', `${getLoopbackAddress(3, 151)}:0`, '--set', CHEAP_HASHING_SETTING];
  const { output } = spawnProgram('galaxy-node', ['start', '--init', ...flags], { environment });
  await eventually('the node has started', async () => output.length > 0);
  url = output[0]?.replace('Galaxy is at ', '') ?? '';
  await eventually('the web client is there', async () => (await fetch(`${url}/login/start`)).ok);
  return output;
}

/** Opens the home page outside the client, checks its accessibility and its links to the manual, and returns its text. */
async function checkHomePage(reader: string): Promise<string> {
  await browser.page.goto(`${url}/welcome`);
  expect(await findDashboardViewProblems(browser, reader)).toEqual([]);
  const manualLinks = await browser.page.locator('a[href^="/galaxy-node/help/"]').all();
  expect(manualLinks.length).toBeGreaterThan(1);
  for (const link of manualLinks) expect((await fetch(`${url}${await link.getAttribute('href')}`)).status).toBe(200);
  const text = (await browser.page.locator('main').textContent()) ?? '';
  await browser.page.goto(url);
  await homePage().getByText('Try an example').waitFor();
  await browser.screenshot(reader);
  return text;
}

async function signInAda(): Promise<SimulatedUser> {
  const ada = new SimulatedUser(url);
  await ada.signIn('ada', getTestPassword('ada'));
  return ada;
}

/** Computes the log2 fold change of each gene with enough reads, in another way than the workflow does. */
async function computeFoldChanges(): Promise<Map<string, number>> {
  const table = await (await fetch(`${url}/static/galaxy-node/example-counts.tsv`)).text();
  const changes = new Map<string, number>();
  for (const line of table.trim().split('\n').slice(1)) {
    const [gene = '', , ...counts] = line.split('\t');
    const sum = (from: number) => counts.slice(from, from + 3).reduce((total, count) => total + Number(count), 0);
    if (Math.min(sum(0), sum(3)) >= 60) changes.set(gene, Math.log2(sum(3)) - Math.log2(sum(0)));
  }
  return changes;
}

async function expectRightChart(): Promise<void> {
  const bars = await readExampleBars(browser.page);
  const expected = await computeFoldChanges();
  expect([bars.length, expected.size]).toEqual([16, 16]);
  for (const [gene, change] of expected) {
    const [, shown = ''] = /change: ([^;]+)/.exec(bars.find((bar) => bar?.includes(gene)) ?? '') ?? [];
    // The workflow rounds the means, and then the result to two decimals.
    expect(Math.abs(Number(shown.replace('−', '-')) - change), gene).toBeLessThan(0.007);
  }
}

beforeAll(async () => {
  mkdirSync(environment.PATH);
  symlinkSync(process.execPath, join(environment.PATH, 'node'));
  browser = await TestBrowser.open('home-page');
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it('a remedy works as printed, and its JSON keeps the plain name', async () => {
  const { stdout, stderr } = await runCommand('start', '--json');
  expect(JSON.parse(stdout).error.mend).toContain('`galaxy-node init`');
  expect(await runPrinted(/`(.*? init .*?)`/.exec(stderr)?.[1] ?? '')).toContain(`Created a node in ${folder}`);
});

it('a node without an administrator says how to create one, but shows its paths only at its machine', async () => {
  const output = await startNode();
  const command = output.map((line) => ADMIN_LINE.exec(line)?.[1]).find(Boolean);
  const text = await checkHomePage('anonymous');
  expect(text).toMatch(/^Galaxy node\s+Try an example.*Upload your data.*Read the guide.*no administrator/s);
  expect(text).toContain(command ?? 'no command was printed');
  expect(text).not.toContain('introductory');
});

it('a visitor registers, and sees the right chart without another click', async () => {
  const { page } = browser;
  await homePage().getByRole('link', { name: 'Register and run the example' }).click();
  const password = getTestPassword('ada');
  const fields = { email: 'ada@example.org', password, confirm: password, username: 'ada' };
  for (const [field, value] of Object.entries(fields)) await page.fill(`input[name=${field}]`, value);
  await page.click('button[name=create]');
  await expectRightChart();
  await page.locator('.content-item[data-state=ok]', { hasText: 'Fold changes' }).waitFor();
  await browser.screenshot('chart');
  expect(browser.unexpected()).toEqual([]);
});

it('a second click shows the same run, and another runs it again once its result is deleted', async () => {
  const { page } = browser;
  const ada = await signInAda();
  const count = async (what: string) => (await ada.api<unknown[]>(`/api/${what}`)).length;
  const report = page.url();
  await page.goto(url);
  await runExample();
  await page.waitForURL(report);
  const [run] = await ada.api<{ id: string; history_id: string }[]>('/api/invocations');
  const history = run?.history_id ?? '';
  const result = (await ada.contents(history)).find(({ name }) => name === 'Fold changes');
  await page.request.delete(`${url}/api/histories/${history}/contents/${result?.id}`);
  await page.goto(url);
  await runExample();
  await expectRightChart();
  expect([await count('workflows'), await count('invocations')]).toEqual([1, 2]);
});

it('the workflow opens in the editor without a complaint, and runs again from its form', async () => {
  const { page } = browser;
  const ada = await signInAda();
  const [workflow] = await ada.api<{ id: string }[]>('/api/workflows');
  const editor = await ada.api<{ upgrade_messages: object }>(`/api/workflows/${workflow?.id}/download?style=editor`);
  expect(editor.upgrade_messages).toEqual({});
  await page.goto(`${url}/workflows/edit?id=${workflow?.id}`);
  await page.getByText('Drop genes with few reads').first().waitFor();
  await browser.screenshot('editor');
  await page.goto(`${url}/workflows/run?id=${workflow?.id}`);
  await page.getByText('Read counts').first().waitFor();
  await browser.screenshot('form');
  await page.click('#run-workflow');
  await page.getByRole('link', { name: 'Report', exact: true }).click();
  await expectRightChart();
});

it('the upload button opens the dialog', async () => {
  await browser.page.goto(url);
  await homePage().getByRole('button', { name: 'Upload data' }).click();
  await browser.page.locator('#regular #btn-new').waitFor();
});

it("the page's command creates an administrator, and only she gets advice from then on", async () => {
  const command = (await homePage().locator('code').textContent()) ?? '';
  await runPrinted(`echo '${getTestPassword('you')}' | ${command} --username you --password-stdin`);
  expect(await checkHomePage('user')).not.toMatch(/Setting up|introductory|no administrator/);
  await browser.context.clearCookies();
  await browser.signIn(url, 'you', getTestPassword('you'));
  expect(await checkHomePage('administrator')).toMatch(
    /tutorials are not installed.* tool install introduction --data /,
  );
});

it('the example says so when the quota is full', async () => {
  const { visitor, history } = await signUpTestUser(url, 'bert');
  await visitor.paste(history, 'more than the quota allows\n');
  await eventually('the upload is stored', async () => (await visitor.contents(history))[0]?.state === 'ok');
  expect(await runCommand('user', 'quota', 'bert', '10B')).toMatchObject({ code: 0 });
  await browser.context.clearCookies();
  await browser.signIn(url, 'bert', getTestPassword('bert'));
  await runExample();
  await homePage()
    .getByText(/did not finish.*over your disk quota/)
    .waitFor();
  await browser.screenshot('quota');
});

it('after a request through a proxy, the node offers neither registration nor its paths', async () => {
  const text = await (await fetch(`${url}/welcome`, { headers: { 'x-forwarded-for': '192.0.2.1' } })).text();
  expect(text).toContain('Sign in and run the example');
  expect(text).not.toMatch(/Register|--data/);
});
