/** Open pages learn of changes from one event stream, in Chromium at the network's address over HTTP/1.1. */

import type { Page } from 'playwright-core';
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

const it = itWithPrograms('chromium');
const scratch = scratchFolder('galaxy-open-pages-');
let network: DemoNetwork;
let browser: TestBrowser;
let ada: { visitor: SimulatedUser; history: string };
let bob: typeof ada;

const untilConnected = (page = browser.page) => page.waitForFunction('window.__galaxy_sse_connected');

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
    if (id !== 'uppsala') continue;
    ada = await signUpTestUser(network.networkUrl, 'ada');
    bob = await signUpTestUser(network.networkUrl, 'bob');
  }
  browser = await TestBrowser.open('open-pages');
  await browser.signIn(network.networkUrl, 'ada', getTestPassword('ada'));
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it('a page shows a change that an event has announced', async () => {
  await untilConnected();
  await expectShown('first');
  expect(await browser.page.evaluate('window.__galaxy_sse_last_event_ts')).toBeGreaterThan(0);
  expect(browser.unexpected()).toEqual([]);
});

it('a page shows a change although its first request for it failed', async () => {
  const { page } = browser;
  let isFailing = true;
  await page.route(/update_time-ge/, (route) => (isFailing ? route.fulfill({ status: 502 }) : route.continue()));
  const failed = page.waitForResponse((response) => response.status() === 502);
  await ada.visitor.waitForDataset((await ada.visitor.paste(ada.history, 'late\n', { name: 'late' })).id);
  await failed;
  // The history no longer changes, so the last of these is a repetition.
  for (const _ of [1, 2, 3]) await page.waitForResponse((response) => response.status() === 502);
  isFailing = false;
  await page.locator('.content-item[data-state="ok"]', { hasText: 'late' }).waitFor();
  await page.unrouteAll();
});

it('a page shows a new notification, and that it was read elsewhere', async () => {
  const { page } = browser;
  const store = "galaxyClientRoot.then((root) => root.$pinia._s.get('notificationsStore'))";
  await promoteTestUser(network.folderOf('uppsala'), 'ada');
  const content = { category: 'message', subject: 'Maintenance', message: 'Tonight' };
  const notification = { source: 'admin', category: 'message', variant: 'info', content };
  await ada.visitor.api('/api/notifications', {
    method: 'POST',
    json: { recipients: { user_ids: [(await ada.visitor.whoAmI()).id] }, notification },
  });
  const counts = `${store}.then((store) => [store.totalUnreadCount, store.notifications.length].join())`;
  await eventually('the page has the notification', async () => (await page.evaluate(counts)) === '1,1');
  const [{ id }] = await ada.visitor.api<[{ id: string }]>('/api/notifications');
  await ada.visitor.fetch(`/api/notifications/${id}`, { method: 'PUT', json: { seen: true } });
  await eventually('none is unread', async () => (await page.evaluate(counts)) === '0,1');
});

it('a waiting page neither delays a move of its account nor misses it', async () => {
  await untilConnected();
  const to = DEMO_INSTITUTIONS.freiburg.name;
  await runJsonCommand('galaxy-coordinator', ['rehome', 'ada', '--to', to, '--data', network.folderOf('coordinator')]);
  await eventually('the account has moved', async () => {
    const { headers } = await ada.visitor.fetch('/api/users/current');
    return String(headers['x-galaxy-node']).startsWith(to);
  });
  await expectShown('after the move');
});

it('the view of several histories follows one that a user of another node has shared', async () => {
  await bob.visitor.waitForDataset((await bob.visitor.paste(bob.history, 'an empty history cannot be shared\n')).id);
  const json = { user_ids: ['ada@example.org'], share_option: 'make_accessible_to_shared' };
  const shared = await bob.visitor.api(`/api/histories/${bob.history}/share_with_users`, { method: 'PUT', json });
  expect(shared).toMatchObject({ errors: [], users_shared_with: [{}] });
  const page = await browser.context.newPage();
  await page.goto(`${network.networkUrl}/histories/view_multiple`);
  await untilConnected(page);
  const subscribed = page.waitForResponse(/history-subscriptions/);
  await page.evaluate(`galaxyClientRoot.then(async (root) => {
    const store = root.$pinia._s.get('historyStore');
    await store.loadHistoryById('${bob.history}');
    store.pinHistory('${bob.history}');
  })`);
  expect((await subscribed).status()).toBe(204);
  for (const name of ['from bob', 'more from bob']) {
    await bob.visitor.paste(bob.history, `${name}\n`, { name });
    await page.locator('.content-item[data-state="ok"]', { hasText: name }).waitFor();
  }
  await page.close();
});

it('a waiting page survives a stop of its node', async () => {
  await untilConnected();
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
  await expectShown('in every tab', pages);
  for (const page of pages.splice(0, 9)) await page.close();
  await expectShown('in the last tab', pages);
}, 600_000);

it('a page whose own script is missing does not start the client', async () => {
  const page = await browser.context.newPage();
  await page.route('**/static/galaxy-node/page.*.js', (route) => route.fulfill({ status: 404 }));
  await page.goto(network.networkUrl, { waitUntil: 'commit' });
  await page.getByText('A part of this page did not load.').waitFor();
  expect(await page.evaluate('typeof Galaxy')).toBe('undefined');
});
