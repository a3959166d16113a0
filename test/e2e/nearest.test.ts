/**
 * New Chromium visitors are routed by latency to the nearest of three real nodes without a configured location. The
 * browser's requests are real, but their latency is simulated.
 */

import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import type { BrowserContext, BrowserContextOptions, Page } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import type { OperatorNodeListEntry } from '../../coordinator/members/peer.js';
import { getLatencyCookieKey } from '../../protocol/runtime/http/timing-page.js';
import { PAGE_WAIT_MS, TestBrowser } from '../support/chromium.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { type SimulatedLink, simulateLatency } from '../support/simulated-latency.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';

const it = itWithPrograms('chromium');
const DEEP_LINK = '/login/start?redirect=%2Fa%3Fb&c=d+e&c=%22#part';

const scratch = scratchFolder('galaxy-nearest-');
const addresses = { a: getLoopbackAddress(83, 1), b: getLoopbackAddress(83, 2), middle: getLoopbackAddress(83, 3) };
type Id = keyof typeof addresses;
const links: Record<Id, SimulatedLink> = { a: { rttMs: 0 }, b: { rttMs: 0 }, middle: { rttMs: 0 } };
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  publicUrls: false,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
  coordinatorArguments: ['--set', 'locations={}'],
});
let browser: TestBrowser;
let near: Id;
let far: Id;

const startNode = (id: Id, more: string[]) => network.startNode(id, { name: id, at: '', address: addresses[id] }, more);
const urlOf = (id: Id) => network.node(id).ready.url;
const keyOf = (id: Id) => getLatencyCookieKey(network.node(id).ready.peerId);
const addLatency = (context: BrowserContext) =>
  simulateLatency(context, (key) => Object.entries(links).find(([id]) => keyOf(id as Id) === key)?.[1]);
const listed = (id: Id, expected: Partial<OperatorNodeListEntry & { accounts: number }>) =>
  expect.poll(async () => (await network.peers()).find(({ name }) => name === id)).toMatchObject(expected);
const coordinator = (...command: string[]) =>
  runProgramToExit('galaxy-coordinator', [...command, '--data', network.folderOf('coordinator')]);
const routing = async () => (await fetch(`${network.networkUrl}/api/network/home`)).text();

/** Opens the network's address, and returns the node whose page is shown in the end. */
async function arrive(page: Page): Promise<{ node: string | undefined; url: string }> {
  const isNodePage = (status: number, node?: string) => status === 200 && node !== 'coordinator';
  const shown = page.waitForResponse(
    (one) => one.request().isNavigationRequest() && isNodePage(one.status(), one.headers()['x-galaxy-node']),
  );
  const committed = shown.then(() => page.locator('script[src]').first().waitFor({ state: 'attached' }));
  await page.goto(network.networkUrl + DEEP_LINK, { waitUntil: 'commit' });
  await committed;
  return { node: /^\w+/.exec((await shown).headers()['x-galaxy-node'] ?? '')?.[0], url: page.url() };
}

/** Visits the network's address without cookies or open connections, and returns the node and URL reached. */
async function newVisitor(options: BrowserContextOptions = {}) {
  const context = await browser.context.browser()?.newContext(options);
  if (context === undefined) throw new Error('the browser cannot open another context');
  context.setDefaultTimeout(PAGE_WAIT_MS);
  try {
    await addLatency(context);
    const page = await context.newPage();
    // Loading the whole client for each visitor would only cost time.
    const session = await context.newCDPSession(page);
    await session.send('Network.enable');
    await session.send('Network.setBlockedURLs', { urls: ['*/static/dist/*'] });
    return await arrive(page);
  } finally {
    await context.close();
  }
}

/** Expects `count` new visitors to reach `node`. */
async function expectVisitorsAt(node: Id, count = 4, origin = urlOf(node)): Promise<void> {
  const arrivals = [];
  for (let visitor = 0; visitor < count; visitor++) arrivals.push(await newVisitor());
  const strays = arrivals.filter((one) => one.node !== node || one.url !== origin + DEEP_LINK);
  expect(strays).toEqual([]);
}

beforeAll(async () => {
  await network.startCoordinator();
  await Promise.all(
    (['a', 'b', 'middle'] as const).map(async (id) => {
      const node = await startNode(id, ['--public-url', 'listen']);
      await node.command('join', await network.invite(id, undefined));
    }),
  );
  // Without timings the smallest PeerId wins, so that node must not be the nearest.
  [near, far] = network.node('a').ready.peerId > network.node('b').ready.peerId ? ['a', 'b'] : ['b', 'a'];
  links[near].rttMs = 10;
  links.middle.rttMs = 80;
  links[far].rttMs = 200;
  browser = await TestBrowser.open('nearest');
  await addLatency(browser.context);
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it('20 of 20 new visitors land on the nearest of three nodes, with path, query and fragment', async () => {
  for (const id of [near, 'middle', far] as const)
    await listed(id, { state: 'serving', urlVerified: true, location: null });
  await expectVisitorsAt(near, 20);
});

it('slow connection set-up does not hide the nearest node, and a node that hangs is skipped', async () => {
  links[near].setUpMs = 250;
  await expectVisitorsAt(near);
  links[near].setUpMs = 0;
  links[near].hangs = true;
  await expectVisitorsAt('middle');
  links[near].hangs = false;
});

it('a browser without JavaScript is redirected like a non-browser client', async () => {
  const script = await fetch(network.networkUrl + DEEP_LINK, { headers: { accept: 'text/html' }, redirect: 'manual' });
  expect((await newVisitor({ javaScriptEnabled: false })).url).toBe(script.headers.get('location'));
});

it("an entrance routes a first visit to the network's name in the same way", async () => {
  await coordinator('entrance', 'approve', far);
  const headers = {
    host: new URL(network.networkUrl).host,
    accept: 'text/html',
    'user-agent': 'Mozilla/5.0 (X11)',
    'sec-fetch-mode': 'navigate',
  };
  const getHeaders = async (path: string) => {
    const [response] = await once(get(urlOf(far) + path, { headers, agent: false }), 'response');
    return (response as IncomingMessage).resume().headers;
  };
  await expect.poll(async () => (await getHeaders('/a'))['content-security-policy']).toContain(urlOf(near));
  const report = await getHeaders(`/a?galaxy_rtt=${keyOf(near)}.10`);
  expect(report.location).toBe(`${urlOf(near)}/galaxy-node/visit?to=%2Fa`);
});

it('a visitor who signs up gets the nearest node as home node', async () => {
  const { page } = browser;
  await page.goto(network.networkUrl);
  await page.click('#register-toggle');
  const user = { email: 'ada@example.org', username: 'ada', password: 'an engine', confirm: 'an engine' };
  for (const [field, value] of Object.entries(user)) await page.fill(`input[name=${field}]`, value);
  await page.click('button[name=create]');
  await page.locator('#user', { hasText: 'ada' }).waitFor();
  await listed(near, { accounts: 1 });
  expect(browser.unexpected()).toEqual([]);
  await page.goto('about:blank');
});

it('visitors land on the next node while the nearest is full', async () => {
  await network.node(near).command('config', 'set', 'storage.minFreeBytes', String(10 ** 15));
  await eventually('it is full', async () => (await routing()).includes('disk is full'));
  await expectVisitorsAt('middle');
  await network.node(near).command('config', 'set', 'storage.minFreeBytes', '0');
});

it("a node without a public URL is timed through the network's address, and operators get a warning", async () => {
  await network.node(near).program.stop();
  const node = await startNode(near, ['--set', 'publicUrl=null']);
  await listed(near, { state: 'serving', presence: 'alive', publicUrl: null });
  await expectVisitorsAt(near, 4, network.networkUrl);

  const problem = `${near} cannot receive redirects: no public URL is set.`;
  expect((await coordinator('doctor')).stdout).toContain(problem);
  expect((await node.command('doctor')).findings).toContainEqual(
    expect.objectContaining({ level: 'warning', found: expect.stringContaining('cannot receive redirects') }),
  );
  await browser.page.goto(/http\S+/.exec((await coordinator('dashboard')).stdout)?.[0] ?? '');
  await browser.page.getByText(problem).waitFor();
  await browser.screenshot('operator');
});

it('visitors land on the next node when the nearest drains', async () => {
  spawnProgram('galaxy-node', ['drain', '--json', '--data', network.node(near).folder]);
  await eventually('it drains', async () => (await routing()).includes(`${near}: it is drain`));
  await expectVisitorsAt('middle');
});
