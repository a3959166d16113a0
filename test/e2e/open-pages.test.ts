/** Open pages wait for changes instead of polling, in Chromium at the network's address over HTTP/1.1. */

import type { Page, Request } from 'playwright-core';
import { afterAll, beforeAll, expect } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import {
  CHEAP_HASHING_SETTING,
  eventually,
  getTestPassword,
  promoteTestUser,
  signUpTestUser,
} from '../support/stand-alone.js';

const WAIT_PATH = '/history/wait_for_change';
const POLL_PATH = '/history/current_history_json';
const it = itWithPrograms('chromium');
const scratch = scratchFolder('galaxy-open-pages-');
let network: DemoNetwork;
let browser: TestBrowser;
let ada: { visitor: SimulatedUser; history: string };
/** The browser's unanswered waits. */
const waits = new Set<Request>();
let polls = 0;

const pathOf = (request: Request) => new URL(request.url()).pathname;
const untilWaiting = (count = 1) => eventually(`${count} pages wait`, () => waits.size === count, 120_000);

async function expectShown(name: string, pages: Page[] = [browser.page]): Promise<void> {
  await ada.visitor.paste(ada.history, `${name}\n`, { name });
  for (const page of pages) await page.locator('.content-item[data-state="ok"]', { hasText: name }).waitFor();
}

beforeAll(async () => {
  const nodeArguments = ['--set', CHEAP_HASHING_SETTING];
  network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0, publicUrls: false, nodeArguments });
  await network.startCoordinator();
  for (const id of ['uppsala', 'freiburg'] as const) {
    await network.startNode(id, DEMO_INSTITUTIONS[id]);
    await network.join(id);
    await eventually('it serves', async () => (await network.peers()).every(({ state }) => state === 'serving'));
    if (id === 'uppsala') ada = await signUpTestUser(network.networkUrl, 'ada');
  }
  browser = await TestBrowser.open('open-pages');
  browser.context.on('request', (request) => {
    if (pathOf(request) === WAIT_PATH) waits.add(request);
    if (pathOf(request) === POLL_PATH) polls += 1;
  });
  browser.context.on('requestfinished', (request) => waits.delete(request));
  browser.context.on('requestfailed', (request) => waits.delete(request));
  await browser.signIn(network.networkUrl, 'ada', getTestPassword('ada'));
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it('an idle page sends no polls, unless its user asks, and shows a change', async () => {
  const { page } = browser;
  await untilWaiting();
  const before = polls;
  const lastChecked = "galaxyClientRoot.then((root) => +root.$pinia._s.get('historyItemsStore').lastCheckedTime)";
  const seen = new Set<unknown>();
  await eventually('the client has polled twice', async () => seen.add(await page.evaluate(lastChecked)).size > 2);
  expect([polls, waits.size]).toEqual([before, 1]);
  await browser.answerTo(new RegExp(POLL_PATH), 'GET', () => page.click('.history-refresh-button'));
  await expectShown('first');
  expect(browser.unexpected()).toEqual([]);
});

it('an idle page does not poll for notifications, and shows a new one', async () => {
  const { page } = browser;
  const store = "galaxyClientRoot.then((root) => root.$pinia._s.get('notificationsStore'))";
  let asked = 0;
  page.on('request', (request) => {
    if (pathOf(request) === '/api/notifications/status') asked += 1;
  });
  const isAnsweredByPage = async () => {
    const before = asked;
    await page.evaluate(`${store}.then((store) => store.startWatchingNotifications())`);
    // Any request that the poll sends precedes this one.
    await page.evaluate("fetch('/api/version').then(() => {})");
    return asked === before;
  };
  await eventually('the page has asked the node', async () => !(await isAnsweredByPage()) || asked > 0);
  await eventually('the page answers the poll', isAnsweredByPage);
  await promoteTestUser(network.folderOf('uppsala'), 'ada');
  const content = { category: 'message', subject: 'Maintenance', message: 'Tonight' };
  const notification = { source: 'admin', category: 'message', variant: 'info', content };
  await ada.visitor.api('/api/notifications', {
    method: 'POST',
    json: { recipients: { user_ids: [(await ada.visitor.whoAmI()).id] }, notification },
  });
  const counts = `${store}.then((store) => [store.totalUnreadCount, store.notifications.length].join())`;
  await eventually('the page has the notification', async () => (await page.evaluate(counts)) === '1,1');
});

it('a waiting page neither delays a move of its account nor misses it', async () => {
  await untilWaiting();
  const to = DEMO_INSTITUTIONS.freiburg.name;
  await runJsonCommand('galaxy-coordinator', ['rehome', 'ada', '--to', to, '--data', network.folderOf('coordinator')]);
  await eventually('the account has moved', async () => {
    const { headers } = await ada.visitor.fetch('/api/users/current');
    return String(headers['x-galaxy-node']).startsWith(to);
  });
  await expectShown('after the move');
});

it('a waiting page survives a stop of its node', async () => {
  await untilWaiting();
  const node = network.node('freiburg');
  await node.command('stop');
  expect(await node.program.exited).toEqual({ code: 0, signal: null });
  await network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg);
  await eventually('the user is served', () => ada.visitor.whoAmI());
  await expectShown('after the stop');
});

it('ten visible tabs leave connections free, and all show a change', async () => {
  const pages = [browser.page];
  while (pages.length < 10) {
    const page = await browser.context.newPage();
    await page.goto(network.networkUrl);
    await page.locator('.content-item').first().waitFor();
    pages.push(page);
  }
  await untilWaiting(2);
  await expectShown('in every tab', pages);
}, 600_000);

it('a page whose own script is missing does not start the client', async () => {
  const page = await browser.context.newPage();
  await page.route('**/static/galaxy-node/page.*.js', (route) => route.fulfill({ status: 404 }));
  await page.goto(network.networkUrl, { waitUntil: 'commit' });
  await page.getByText('A part of this page did not load.').waitFor();
  expect(await page.evaluate('typeof config')).toBe('undefined');
});
