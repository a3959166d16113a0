/** The /node page and the manual of a real member in Chromium, and `status --watch` in a terminal. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { TestBrowser } from '../support/chromium.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { findDashboardViewProblems } from '../support/operator-page.js';
import { killAllPrograms, scratchFolder, spawnProgram } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const scratch = scratchFolder('galaxy-node-page-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', 'replication.copies=1', '--set', 'jobs.slots=2'],
});
const data = network.folderOf('uppsala');

describe.skipIf(programPath('chromium') === undefined && process.env.CI !== 'true')("the node's page", () => {
  let browser: TestBrowser;
  let url: string;
  let bob: { visitor: SimulatedUser; history: string };
  const requestedOrigins = new Set<string>();
  const shows = (selector: string, text: string | RegExp) =>
    browser.page.locator(selector, { hasText: text }).waitFor();

  beforeAll(async () => {
    const [, node] = await Promise.all([
      network.startCoordinator(),
      network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala),
    ]);
    url = node.ready.url;
    await network.join('uppsala');
    const ada = { email: 'ada@example.org', username: 'ada', password: getTestPassword('ada'), admin: true };
    await sendControlCommand(data, 'user-create', ada);
    bob = await signUpTestUser(url, 'bob');
    const reads = await bob.visitor.paste(bob.history, 'ACGT\n'.repeat(20_000));
    // Wait for the upload, because the page computes disk usage per user only once, when it opens.
    await bob.visitor.waitForDataset(reads.id, PROCESS_HANG_MS);
    browser = await TestBrowser.open('node-page');
    const { request } = browser.context;
    const token = /"session_csrf_token":"(\w+)"/.exec(await (await request.get(`${url}/login/start`)).text())?.[1];
    const form = { login: 'ada', password: ada.password, session_csrf_token: token };
    await request.post(`${url}/user/login`, { data: form, headers: { origin: url } });
    browser.page.on('request', (sent) => requestedOrigins.add(new URL(sent.url()).origin));
  });

  afterAll(async () => {
    await browser?.close();
    await killAllPrograms();
    scratch.remove();
  });

  it("shows that the node is healthy and can be switched off, and each user's disk usage", async () => {
    const response = await browser.page.goto(`${url}/node`);
    expect(response?.headers()['content-security-policy']).toMatch(/^default-src 'none';.*script-src 'self';/);
    await shows('#health-say', 'The node is healthy.');
    await shows('#stop-say', 'Yes: ');
    await shows('#jobs div', /Done since start\s*1/);
    // Galaxy counts in multiples of 1024: 100,000 bytes are 97.7 KB.
    await shows('#users-rows tr:first-child', /bob@example.org\s*97.7 KB/);
    await browser.page.click('#stop-ask');
    await shows('#stop-more', 'galaxy-node away takes about');
  });

  it('puts health, copies and jobs first, and folds the empty cards', async () => {
    const { page } = browser;
    const titles = await page.locator('main h2:visible').allInnerTexts();
    expect(titles.slice(0, 4)).toEqual(['Health', 'Safe to switch off?', 'Copies', 'Jobs']);
    await shows('#missing summary .if-empty', 'none');
    const folded = await page.locator('details:not([open]) h2').allInnerTexts();
    expect(folded).toEqual(['My datasets', 'Volunteers', 'Missing workflow tools']);
  });

  it('shows a quota with the value that was set, as the API does', async () => {
    await network.node('uppsala').command('user', 'default-quota', '250GB');
    expect(await bob.visitor.api('/api/users/current')).toMatchObject({ quota: '250.0 GB' });
    await browser.page.click('#users-ask');
    await shows('#users-rows tr:first-child', '250.0 GB');
  });

  it('says that a second institution is needed for two copies, as the dashboard does', async () => {
    await sendControlCommand(data, 'option', { name: 'replication.copies', value: 2 });
    await shows('#concerns', 'needs a second institution');
    await shows('#safety-say', 'a second institution');
    await browser.screenshot('one-institution');
    await sendControlCommand(data, 'option', { name: 'replication.copies', value: 1 });
    await shows('#health-say', 'The node is healthy.');

    const { url: link } = await runJsonCommand('galaxy-coordinator', [
      'dashboard',
      '--data',
      network.folderOf('coordinator'),
    ]);
    const dashboard = await browser.context.newPage();
    await dashboard.goto(String(link));
    await dashboard.getByRole('heading', { name: 'A second institution is needed' }).waitFor();
    await browser.screenshot('one-institution-dashboard', dashboard);
    await dashboard.close();
  });

  it("lists the tools that users' workflows lack, for administrators only", async () => {
    await browser.page.click('#missing summary');
    await shows('#missing-say', 'No workflow lacks a tool.');
    const steps = [{ id: 0, type: 'tool', tool_id: 'shed.example/repos/ada/sort/sort/2', tool_version: '2' }];
    await bob.visitor.api('/api/workflows', { method: 'POST', json: { workflow: { name: 'Private', steps } } });
    await browser.page.click('#missing-ask');
    await shows('#missing-rows tr', 'shed.example/repos/ada/sort/sort/2');
    await expect(bob.visitor.api('/api/node/admin/missing-tools')).rejects.toThrow('403');
  });

  it('pauses replication by keyboard, and shows that the machine must stay on until it is resumed', async () => {
    const { page } = browser;
    await page.focus('#copying-on');
    await page.keyboard.press('Space');
    await shows('#concerns', 'Replication is paused');
    await bob.visitor.paste(bob.history, 'only here\n');
    await shows('#stop-say', /Not yet\. Only this node has .* 1 file/);
    await browser.screenshot('paused');
    await page.keyboard.press('Space');
    await shows('#stop-say', 'Yes: ');
  });

  it('says what to do about an abandoned upload, and whose it is', async () => {
    const headers = { 'tus-resumable': '1.0.0', 'upload-length': '10' };
    const begun = await bob.visitor.fetch('/api/upload/resumable_upload/', { method: 'POST', headers });
    await browser.page.reload();
    await shows('#stop-say', /1 upload not finished.*Run galaxy-node away/);
    await browser.page.click('#stop-ask');
    await shows('#stop-more', 'belong to bob@example.org');
    await browser.screenshot('abandoned-upload');
    await bob.visitor.fetch(String(begun.headers.location), { method: 'DELETE', headers });
    await browser.page.locator('#stop-more', { hasNotText: 'bob@example.org' }).waitFor();
  });

  it('saves replication limits and hours to the configuration file, and nothing if one value is invalid', async () => {
    const { page } = browser;
    await page.getByLabel('Replication limit, MB/s').fill('12.5');
    await page.getByLabel('Hours for additional copies').fill('at night');
    await page.keyboard.press('Enter');
    await shows('#switches-say', /Nothing was saved\. “Hours for additional copies”.*22:00-06:00/);
    expect(await page.locator('#fields [aria-invalid=true]').inputValue()).toBe('at night');
    await browser.screenshot('invalid-setting');
    const { switches } = (await sendControlCommand(data, 'overview', {})) as { switches: object };
    expect(switches).toMatchObject({ 'replication.maxBytesPerSecond': null });
    await page.getByLabel('Hours for additional copies').fill('22:00-06:00');
    await page.keyboard.press('Enter');
    await shows('#switches-say', 'Saved and applied.');
    const file = readFileSync(join(data, 'galaxy-node.yml'), 'utf8');
    expect(file).toMatch(/^replication.maxBytesPerSecond: 12500000$/m);
    expect(file).toMatch(/^replication.hours: "?22:00-06:00/m);
  });

  it('does not report zero capacity for other nodes as a full disk, and warns when a flag overrides a setting', async () => {
    const { page } = browser;
    await page.getByLabel('Space for other nodes, GB').fill('0');
    await page.getByLabel('Job slots').fill('3');
    await page.keyboard.press('Enter');
    await shows('#switches-say', 'A flag of the start command will override “Job slots”');
    expect(await sendControlCommand(data, 'overview', {})).toMatchObject({
      health: { concerns: [] },
      switches: { 'storage.capacityBytes': 0, 'jobs.slots': 3 },
    });
  });

  it.each([
    ['light', 1200],
    ['dark', 1200],
    ['dark', 390],
  ] as const)('is accessible in %s at %i px', async (colorScheme, width) => {
    const { page } = browser;
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize({ width, height: width < 500 ? 2400 : 1500 });
    await page.evaluate(AXE);
    const violations = await page.evaluate('axe.run().then((r) => r.violations.map((v) => v.id + v.nodes[0].html))');
    expect(violations).toEqual([]);
    expect(await page.evaluate('document.documentElement.scrollWidth')).toBeLessThanOrEqual(width);
    await page.evaluate('scrollTo(0, 0)');
    await browser.screenshot(`${colorScheme}-${width}`);
  });

  it('contacted no other origin, obeyed its Content Security Policy, and denies non-administrators its settings', async () => {
    expect([...requestedOrigins].filter((origin) => ![url, network.networkUrl].includes(origin))).toEqual([]);
    expect(browser.unexpected([{ matches: /400 PUT .*switches/, because: 'a wrong value was typed' }])).toEqual([]);
    for (const path of ['', '/users', '/can-stop']) {
      expect((await bob.visitor.fetch(`/api/node/admin${path}`)).status).toBe(403);
    }
    const other = await browser.context.request.put(`${url}/api/node/admin/switches`, {
      data: { option: 'tools.environment', value: 'id' },
      headers: { origin: url },
    });
    expect(other.status()).toBe(400);
  });

  it("links the manual from the node's page, the masthead, the help page and a message that cites it", async () => {
    const { page } = browser;
    const getAddress = (name: string) => page.getByRole('link', { name, exact: true }).getAttribute('href');
    expect(await getAddress('Manual')).toBe('/galaxy-node/help/operate/node-page.html');
    await page.goto(`${url}/about`);
    const [manual] = await Promise.all([page.waitForEvent('popup'), page.click('#masthead #node-manual')]);
    await manual.waitForURL(`${url}/galaxy-node/help/`);
    await manual.close();
    expect(await getAddress('user guide')).toBe('/galaxy-node/help/users/guide.html');

    const json = { err_msg: 'Ask the administrator (docs/tools/interactive.md).', err_code: 400008 };
    await page.route('**/api/tools/cat1/build*', (route) => route.fulfill({ status: 400, json }));
    await page.goto(`${url}/?tool_id=cat1`);
    expect(await getAddress('Read more in the manual.')).toBe('/galaxy-node/help/tools/interactive.html');
    await browser.screenshot('cited-page');
  });

  it("searches the manual at the network's address, and loads the search's text only then", async () => {
    const { page } = browser;
    const requested: string[] = [];
    page.on('request', (sent) => requested.push(sent.url()));
    await page.goto(`${network.networkUrl}/galaxy-node/help/`);
    expect(await findDashboardViewProblems(browser, 'manual')).toEqual([]);
    expect(requested.join()).not.toContain('search.json');

    await page.getByRole('searchbox').fill('jobs.slots');
    await shows('#manualResults li:first-child', 'jobs.slots');
    expect(await findDashboardViewProblems(browser, 'manual-search')).toEqual([]);
    await page.getByRole('searchbox').press('Enter');
    await page.locator('#manualResults a:focus').press('Enter');
    await shows('tr:target', 'GALAXY_NODE_JOBS_SLOTS');
    await page.goBack();
    await shows('#manualResults li:first-child', 'jobs.slots');
  });

  it.each(['users/guide.html', 'design/architecture.html', 'nothing.html'])(
    'shows %s of the manual accessibly, also on a phone',
    async (path) => {
      await browser.page.goto(`${url}/galaxy-node/help/${path}`);
      expect(await browser.page.evaluate('[...document.images].every((image) => image.naturalWidth > 0)')).toBe(true);
      expect(await findDashboardViewProblems(browser, `manual-${path.replace(/\W/g, '-')}`)).toEqual([]);
    },
  );

  it("names a drain's steps in words", async () => {
    const { page } = browser;
    await page.goto(`${url}/node`);
    await shows('#line', 'serving');
    const say = 'handing accounts over to their new homes';
    const drain = { state: 'draining', say, steps: [{ name: 'accounts', say, done: false }] };
    await page.route('**/api/node/status', async (route) =>
      route.fulfill({ json: { ...(await (await route.fetch()).json()), drain } }),
    );
    await shows('#drain-steps li', 'Handing accounts over to their new homes');
    await page.unrouteAll({ behavior: 'wait' });
  });

  it("keeps an administrator's figures when the page's address leads to another node", async () => {
    const { page } = browser;
    await page.route('**/api/node/status', async (route) => {
      const status = await (await route.fetch()).json();
      return route.fulfill({ json: { ...status, node: { ...status.node, name: 'Lyon', peerId: 'other' } } });
    });
    await shows('#notice', 'This address now leads to your new home, Lyon.');
    expect(await page.locator('#name').innerText()).toBe(DEMO_INSTITUTIONS.uppsala.name);
    await page.unrouteAll({ behavior: 'wait' });
  });

  it('status --watch shows the loss of the coordinator, and keeps running when the node stops', async () => {
    await browser.page.goto(`${url}/node`);
    const { output } = spawnProgram('galaxy-node', ['status', '--watch', '--data', data]);
    const waitForOutput = (text: string) => eventually(text, async () => output.some((line) => line.includes(text)));
    await waitForOutput('The node is healthy.');
    await sendControlCommand(network.folderOf('coordinator'), 'stop', {});
    await waitForOutput('problem: The coordinator is not responding.');
    await shows('#health-say', '1 problem needs attention.');
    await network.node('uppsala').program.killGroup();
    await waitForOutput('No process is running on');
  });
});
