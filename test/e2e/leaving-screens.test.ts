/** What open pages show in Chromium while real nodes are stopped, killed and revoked. */
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, getTestPassword } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-leaving-screens-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', 'replication.copies=1'],
});
const NODES = ['uppsala', 'freiburg', 'melbourne'] as const;
const urlOf = (node: (typeof NODES)[number]) => network.node(node).ready.url;
const operate = (...command: string[]) =>
  runJsonCommand('galaxy-coordinator', [...command, '--data', network.folderOf('coordinator')]);

describe.skipIf(programPath('chromium') === undefined && process.env.CI !== 'true')('when nodes leave', () => {
  let browser: TestBrowser;
  const shows = (selector: string, text: string | RegExp) =>
    browser.page.locator(selector, { hasText: text }).waitFor();

  async function createUser(node: (typeof NODES)[number], username: string, admin = false): Promise<void> {
    const user = { email: `${username}@example.org`, username, password: getTestPassword(username), admin };
    await sendControlCommand(network.folderOf(node), 'user-create', user);
  }

  async function signIn(node: (typeof NODES)[number], username: string): Promise<void> {
    const { page } = browser;
    await browser.context.clearCookies();
    await page.goto(`${urlOf(node)}/login/start`);
    await page.fill('input[name=login]', username);
    await page.fill('input[name=password]', getTestPassword(username));
    await page.keyboard.press('Enter');
    await page.locator('#current-history-panel').waitFor();
  }

  beforeAll(async () => {
    await Promise.all([
      network.startCoordinator(),
      ...NODES.map((key) => network.startNode(key, DEMO_INSTITUTIONS[key])),
    ]);
    for (const node of NODES) await network.join(node);
    browser = await TestBrowser.open('leaving-screens');
  });

  afterAll(async () => {
    await browser?.close();
    await killAllPrograms();
    scratch.remove();
  });

  it('an idle page moves away from a revoked node, whose pages then say where to go', async () => {
    const { page } = browser;
    const revoked = urlOf('melbourne');
    for (const username of ['bob', 'lena']) await createUser('melbourne', username);
    await sendControlCommand(network.folderOf('melbourne'), 'user-local-only', { login: 'lena', localOnly: true });
    await signIn('melbourne', 'bob');
    await page.goto(`${revoked}/workflows/list`);
    await page.locator('#current-history-panel').waitFor();
    await operate('revoke', network.node('melbourne').ready.peerId, '--reason', 'closed', '--yes');
    await page.waitForURL((url) => url.origin !== revoked && url.pathname === '/workflows/list');
    await page.locator('#current-history-panel').waitFor();

    await page.goto(`${revoked}/node`);
    await shows('#exclusion', /This node was revoked.*galaxy-node status/s);
    expect(await page.locator('#exclusion a').getAttribute('href')).toBe(network.networkUrl);
    await browser.screenshot('revoked-node-page');

    await browser.context.clearCookies();
    await page.goto(`${revoked}/histories/list_published`);
    await shows('h1', 'This Galaxy has moved');
    await browser.screenshot('revoked-visitor');
    await page.getByRole('link', { name: "Continue at the network's address" }).click();
    await page.waitForURL((url) => url.origin !== revoked && url.pathname === '/histories/list_published');
  });

  it('a local-only user signs in at the revoked node, and stays there', async () => {
    const { page } = browser;
    const sentOn: string[] = [];
    page.on('response', (response) => response.status() === 410 && sentOn.push(response.url()));
    await signIn('melbourne', 'lena');
    expect([new URL(page.url()).origin, sentOn]).toEqual([urlOf('melbourne'), []]);
    await page.goto(`${urlOf('melbourne')}/node`);
    await shows('#line', /^revoked, formerly a node of/);
    await shows('#network-say', 'This node was revoked from the network: closed.');
    await browser.screenshot('revoked-local-only');
  });

  it("the node's page and the dashboard tell a stopped peer from a killed one", async () => {
    const { page } = browser;
    const freiburg = DEMO_INSTITUTIONS.freiburg.name;
    const showsPeer = (dot: string, status: string) =>
      page
        .locator('#peers-rows tr', { hasText: freiburg })
        .locator(`td:has(.dot.${dot})`, { hasText: status })
        .waitFor();
    await createUser('uppsala', 'ada', true);
    await signIn('uppsala', 'ada');
    await page.goto(`${urlOf('uppsala')}/node`);
    await showsPeer('good', 'serving');
    await sendControlCommand(network.folderOf('freiburg'), 'stop', {});
    await network.node('freiburg').program.exited;
    await showsPeer('wait', 'stopped');

    const dashboard = await browser.context.newPage();
    await dashboard.goto(String((await operate('dashboard')).url));
    await dashboard.getByRole('link', { name: freiburg, exact: true }).last().click();
    const note = await dashboard.locator('[data-condition=node-stopped]').innerText();
    expect(note).toMatch(/was stopped at (\d+ \w+ \d{4}, \d\d:\d\d)\..*Since \1\./s);
    await browser.screenshot('stopped-dashboard', dashboard);
    await dashboard.close();

    await network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg);
    await showsPeer('good', 'serving');
    await network.node('freiburg').program.killGroup();
    await showsPeer('bad', 'dead');
    await page.locator('#peers').scrollIntoViewIfNeeded();
    await browser.screenshot('killed-peer');
    await network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg);
    await showsPeer('good', 'serving');
  });

  it("an administrator's page does not count users at other nodes as its own, and stays when its node dies", async () => {
    const { page } = browser;
    const url = urlOf('uppsala');
    const { uppsala, freiburg } = DEMO_INSTITUTIONS;
    await operate('rehome', '--from', uppsala.name, '--to', freiburg.name);
    await expect.poll(async () => (await page.request.get(`${url}/api/histories`)).status()).toBe(410);
    await page.click('#users-ask');
    await shows('#users-say', /home to 0 users.*1 user of this institution at other nodes/);
    await shows('#users-rows', 'ada@example.org (at another node)');

    const asked: string[] = [];
    page.on('request', (request) => asked.push(request.url()));
    await network.node('uppsala').program.killGroup();
    await shows('#notice', `${uppsala.name} is not responding.`);
    await shows('#line', /^not responding$/);
    expect(await page.locator('#health').isVisible()).toBe(false);
    await page.evaluate('scrollTo(0, 0)');
    await browser.screenshot('own-node-dead');
    expect([page.url(), asked.filter((one) => !one.startsWith(url))]).toEqual([`${url}/node`, []]);
  });
});
