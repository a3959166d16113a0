/**
 * Opens reports with extra files in Chromium. The network's name is served round-robin by the coordinator and an
 * entrance, so a report's requests, which have no cookies, reach both.
 */

import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import type { Frame } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { findReportAddress, IN_FRAME, writeReportTools } from '../support/report-tool.js';
import { RoundRobinProxy } from '../support/round-robin.js';
import {
  CHEAP_HASHING_SETTING,
  eventually,
  getTestPassword,
  promoteTestUser,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const it = itWithPrograms('chromium');
const scratch = scratchFolder('galaxy-reports-');
const tools = writeReportTools(join(scratch.path, 'tools'), ['allowed', 'plain']);
const settings = [CHEAP_HASHING_SETTING, `tools.folders=["${tools}"]`, 'tools.htmlScripts=["allowed"]'];
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'debug',
  port: 0,
  publicUrls: false,
  nodeArguments: settings.flatMap((setting) => ['--set', setting]),
});
const name = new RoundRobinProxy();
const urlOf = (id: string) => network.node(id).ready.url;
const otherHostRequests: unknown[] = [];
const otherHost = createServer((request, response) => {
  otherHostRequests.push(request.url);
  response.setHeader('access-control-allow-origin', '*').end('reached');
});
const tokens = new Set<string>();
const referers: Promise<string | null>[] = [];
const reports = { allowed: '', plain: '' };
let browser: TestBrowser;
let ada: SimulatedUser;
let history: string;
let bob: string;

beforeAll(async () => {
  await name.start(getLoopbackAddress(1, 2));
  await once(otherHost.listen(0, getLoopbackAddress(1, 3)), 'listening');
  const [{ url }] = await Promise.all([
    network.startCoordinator(['--set', `publicUrl=${name.url}`]),
    network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala),
    network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg),
  ]);
  for (const id of network.nodes.keys()) await network.join(id);
  const approve = ['entrance', 'approve', DEMO_INSTITUTIONS.freiburg.name];
  await runJsonCommand('galaxy-coordinator', [...approve, '--data', network.folderOf('coordinator')]);
  name.machines = [url, urlOf('freiburg')];
  ({ visitor: ada, history } = await signUpTestUser(urlOf('uppsala'), 'ada'));
  bob = (await (await signUpTestUser(urlOf('freiburg'), 'bob')).visitor.whoAmI()).id;
  for (const tool of ['allowed', 'plain'] as const)
    reports[tool] = (await ada.waitForDataset((await ada.runTool(history, tool, {})).outputs[0]?.id ?? '')).id;
  browser = await TestBrowser.open('reports');
  browser.context.on('request', (request) => referers.push(request.headerValue('referer').catch(() => null)));
});

afterAll(async () => {
  await browser?.close(/\/display/);
  name.stop();
  otherHost.close().closeAllConnections();
  await killAllPrograms();
  scratch.remove();
});

/** Signs in at the user's home, and gives the network's name that session. */
async function signIn(user: string, home: string): Promise<void> {
  const { context } = browser;
  await context.clearCookies();
  const form = await (await context.request.get(`${urlOf(home)}/login/start`)).text();
  const data = {
    login: user,
    password: getTestPassword(user),
    session_csrf_token: /"session_csrf_token":"([^"]+)"/.exec(form)?.[1],
  };
  await context.request.post(`${urlOf(home)}/user/login`, { data, maxRedirects: 0 });
  const cookies = (await context.cookies()).filter((cookie) => cookie.name === 'galaxysession');
  await context.addCookies(cookies.map((cookie) => ({ name: cookie.name, value: cookie.value, url: name.url })));
}

async function openReport(id: string, base = name.url): Promise<Frame> {
  const { page } = browser;
  await page.goto(`${base}/datasets/${id}/display/?preview=True`);
  const frame = page.mainFrame().childFrames()[0] ?? expect.fail(await page.content());
  tokens.add(frame.url().split('/')[6] ?? expect.fail(frame.url()));
  expect(
    await frame.evaluate(`[document.images[0].naturalWidth, getComputedStyle(document.querySelector('h1')).color]`),
  ).toEqual([90, 'rgb(1, 2, 3)']);
  await frame.frameLocator('iframe').getByText('A framed part').waitFor();
  return frame;
}

async function expectScriptsToWork(frame: Frame): Promise<void> {
  const run = 'Promise.all(Object.entries(own).map(async ([name, probe]) => [name, await probe().catch(String)]))';
  expect(Object.fromEntries(await frame.evaluate<[string, unknown][]>(run))).toEqual({
    origin: 'null',
    range: '234',
    missing: 404,
    xhr: '0123456789',
    module: 'imported',
    worker: '0123456789',
    moduleWorker: '0123456789',
  });
}

/** Returns the statuses of a report's page at each machine. */
async function fetchStatuses(frame: Frame): Promise<number[]> {
  return [(await fetch(frame.url())).status, (await fetch(frame.url())).status];
}

const change = (action: string, json: object = {}) =>
  ada.api<{ username_and_slug: string }>(`/api/histories/${history}/${action}`, { method: 'PUT', json });

it("shows any tool's pictures, styles and further pages, but runs no script", async () => {
  await signIn('ada', 'uppsala');
  const frame = await openReport(reports.plain);
  expect(await frame.evaluate('[origin, typeof own]')).toEqual(['null', 'undefined']);
  expect(await browser.page.getByRole('note').textContent()).toContain('Scripts and files from other addresses');
  const [tab] = await Promise.all([browser.page.context().waitForEvent('page'), frame.getByText('Tab').click()]);
  await tab.getByText('A framed part').waitFor();
  expect(await tab.evaluate('[origin, document.referrer]')).toEqual(['null', '']);
  await tab.close();
  await frame.getByText('More').click();
  await frame.getByText('Details').waitFor();
  await frame.waitForLoadState();
  expect(await frame.evaluate('document.images[0].naturalWidth')).toBe(90);
  await frame.getByText('Missing').click();
  expect(await frame.locator('pre', { hasText: 'data/none.html' }).textContent()).not.toContain('err_msg');
});

it("runs an allowed tool's scripts and workers, at the node and under the network's name", async () => {
  for (const base of [urlOf('uppsala'), name.url]) await expectScriptsToWork(await openReport(reports.allowed, base));
  expect(await browser.page.getByRole('note').count()).toBe(0);
});

it('lets a script load nothing from the API, another dataset or another host, nor lead its frame there', async () => {
  const otherDataset = new URL('a plot.svg', (await openReport(reports.plain)).url()).href;
  const elsewhere = `http://${getLoopbackAddress(1, 3)}:${(otherHost.address() as AddressInfo).port}/`;
  const frame = await openReport(reports.allowed);
  const tryToLoad = (url: string) => frame.evaluate(`tryToLoad(${JSON.stringify(url)})`);
  expect(await tryToLoad(new URL('a plot.svg', frame.url()).href)).not.toContain('blocked');
  for (const url of [`${name.url}/api/version`, otherDataset, elsewhere])
    expect(await tryToLoad(url), url).toEqual(['blocked', 'blocked', 'blocked']);
  expect(await frame.evaluate(`window.open('${elsewhere}')`)).toBeNull();
  await frame.evaluate(`void (location.href = '${elsewhere}')`);
  await eventually('the navigation is blocked', () => browser.violations.some((one) => one.startsWith('frame-src')));
  expect(otherHostRequests).toEqual([]);
});

it("shows a shared report to another node's user, until the sharing ends", async () => {
  await change('share_with_users', { user_ids: [bob], share_option: 'make_accessible_to_shared' });
  await signIn('bob', 'freiburg');
  const details = `${name.url}/api/datasets/${reports.allowed}`;
  await eventually('Bob may read it', async () => (await browser.context.request.get(details)).ok());
  const frame = await openReport(reports.allowed);
  await expectScriptsToWork(frame);
  await change('share_with_users', { user_ids: [] });
  await eventually('the address has ended', async () => String(await fetchStatuses(frame)) === '403,403');
});

it('shows a report to an anonymous reader who has the link, until the link is withdrawn', async () => {
  const { username_and_slug: link } = await change('enable_link_access');
  await browser.context.clearCookies();
  await eventually('the link opens the dataset', async () => {
    await browser.context.request.get(`${name.url}/${link}`);
    return (await browser.context.request.get(`${name.url}/api/datasets/${reports.allowed}`)).ok();
  });
  const frame = await openReport(reports.allowed);
  await expectScriptsToWork(frame);
  expect(await fetchStatuses(frame)).toEqual([200, 200]);
  await change('disable_link_access');
  await eventually('the address has ended', async () => String(await fetchStatuses(frame)) === '403,403');
});

it("serves an anonymous user's own report on a standalone node, also to an administrator", async () => {
  const folder = join(scratch.path, 'alone');
  const more = ['--set', `tools.folders=["${tools}"]`];
  const { url } = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 19), more });
  const owner = new SimulatedUser(url);
  const [output] = (await owner.runTool((await owner.currentHistory()).id, 'plain', { text: 'own' })).outputs;
  const { id } = await owner.waitForDataset(output?.id ?? '');
  const { visitor: admin } = await signUpTestUser(url, 'root');
  await promoteTestUser(folder, 'root');
  await admin.signIn('root', getTestPassword('root'));
  for (const reader of [owner, admin]) {
    const address = findReportAddress(await reader.fetch(`/datasets/${id}/display`, { headers: IN_FRAME }));
    expect(await (await fetch(`${url}${address}note.txt`)).text()).toBe('own\n');
  }
});

it('has put no address into a log or a Referer', async () => {
  const programs = [network.coordinator, ...Array.from(network.nodes.values(), ({ program }) => program)];
  const logs = programs.map((program) => program?.errors.join('\n') ?? '');
  for (const log of logs) expect(log).toContain('/display_data/');
  const recorded = [...logs, ...(await Promise.all(referers))].join('\n');
  // A log may cut a long URL, so look for a part of the token's sealed content.
  expect([...tokens].filter((token) => recorded.includes(token.split('.')[1]?.slice(0, 60) ?? ''))).toEqual([]);
  expect(tokens.size).toBeGreaterThan(5);
});
