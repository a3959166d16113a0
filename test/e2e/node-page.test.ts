/** The page /node as its administrator sees it in Chromium, at a real member; and the same in a terminal. */
import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import type { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { callControl } from '../../protocol/runtime/control.js';
import { TestBrowser } from '../support/chromium.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { killAllPrograms, runProgram, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { CHEAP_PASSWORDS, eventually, newVisitor, passwordOf } from '../support/stand-alone.js';

const AXE = readFileSync(createRequire(import.meta.url).resolve('axe-core/axe.min.js'), 'utf8');
const scratch = scratchFolder('galaxy-node-page-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_PASSWORDS, '--set', 'replication.copies=1', '--set', 'jobs.slots=2'],
});
const data = network.folderOf('uppsala');

describe.skipIf(programPath('chromium') === undefined && process.env.CI !== 'true')("the node's page", () => {
  let browser: TestBrowser;
  let url: string;
  let bob: { visitor: SimulatedUser; history: string };
  const asked = new Set<string>();
  const shows = (selector: string, text: string | RegExp) =>
    browser.page.locator(selector, { hasText: text }).waitFor();

  beforeAll(async () => {
    const [, node] = await Promise.all([
      network.startCoordinator(),
      network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala),
    ]);
    url = node.ready.url;
    await network.join('uppsala');
    const ada = { email: 'ada@example.org', username: 'ada', password: passwordOf('ada'), admin: true };
    await callControl(data, 'user-create', ada);
    bob = await newVisitor(url, 'bob');
    const reads = await bob.visitor.paste(bob.history, 'ACGT\n'.repeat(20_000));
    // The page counts what users keep once, when it opens.
    await bob.visitor.waitForDataset(reads.id, PROCESS_HANG_MS);
    browser = await TestBrowser.open('node-page');
    const { request } = browser.context;
    const token = /"session_csrf_token":"(\w+)"/.exec(await (await request.get(`${url}/login/start`)).text())?.[1];
    const form = { login: 'ada', password: ada.password, session_csrf_token: token };
    await request.post(`${url}/user/login`, { data: form, headers: { origin: url } });
    browser.page.on('request', (sent) => asked.add(new URL(sent.url()).origin));
  });

  afterAll(async () => {
    await browser?.close();
    await killAllPrograms();
    scratch.remove();
  });

  it('says that all is well, that the machine may be switched off, and who uses what', async () => {
    const answer = await browser.page.goto(`${url}/node`);
    expect(answer?.headers()['content-security-policy']).toMatch(/^default-src 'none';.*script-src 'self';/);
    await shows('#health-say', 'All is well.');
    await shows('#stop-say', 'Yes.');
    await shows('#jobs div', /Done since start\s*1/);
    await shows('#users-rows tr:first-child', /bob@example.org\s*100 kB/);
    await browser.page.click('#stop-ask');
    await shows('#stop-more', 'galaxy-node away takes about');
  });

  it("lists the tools that users' workflows lack, for administrators only", async () => {
    await shows('#missing-say', 'No workflow lacks a tool.');
    const steps = [{ id: 0, type: 'tool', tool_id: 'shed.example/repos/ada/sort/sort/2', tool_version: '2' }];
    await bob.visitor.api('/api/workflows', { method: 'POST', json: { workflow: { name: 'Private', steps } } });
    await browser.page.click('#missing-ask');
    await shows('#missing-rows tr', 'shed.example/repos/ada/sort/sort/2');
    await expect(bob.visitor.api('/api/node/admin/missing-tools')).rejects.toThrow('403');
  });

  it('switches copying off by keyboard; then the machine has to stay on until it is switched on again', async () => {
    const { page } = browser;
    await page.focus('#copying-on');
    await page.keyboard.press('Space');
    await shows('#concerns', 'Copying is switched off');
    await bob.visitor.paste(bob.history, 'only here\n');
    await shows('#stop-say', /Not yet\. Only this node has .* 1 file/);
    await browser.screenshot('paused');
    await page.keyboard.press('Space');
    await shows('#stop-say', 'Yes.');
  });

  it('keeps caps and hours in the configuration file, and says what is wrong with a value', async () => {
    const { page } = browser;
    await page.getByLabel('Copying, MB a second').fill('12.5');
    await page.getByLabel('Hours for further copies').fill('at night');
    await page.keyboard.press('Enter');
    await shows('#switches-say', /Not saved\..*22:00-06:00/);
    await page.getByLabel('Hours for further copies').fill('22:00-06:00');
    await page.keyboard.press('Enter');
    await shows('#switches-say', 'Saved, and in force.');
    const file = readFileSync(join(data, 'galaxy-node.yml'), 'utf8');
    expect(file).toMatch(/^replication.maxBytesPerSecond: 12500000$/m);
    expect(file).toMatch(/^replication.hours: "?22:00-06:00/m);
  });

  it('does not take a node without room for others for a full one, and names a flag that overrules a switch', async () => {
    const { page } = browser;
    await page.getByLabel('Room for others, GB').fill('0');
    await page.getByLabel('Job slots').fill('3');
    await page.keyboard.press('Enter');
    await shows('#switches-say', 'A flag of the start command sets jobs.slots back');
    expect(await callControl(data, 'overview', {})).toMatchObject({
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

  it('asked nobody else, broke no rule of its policy, and keeps its switches from other users', async () => {
    expect([...asked].filter((origin) => ![url, network.networkUrl].includes(origin))).toEqual([]);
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

  it('status --watch shows the loss of the coordinator, and waits a stop of the node out', async () => {
    const { output } = runProgram('galaxy-node', ['status', '--watch', '--data', data]);
    const says = (text: string) => eventually(text, async () => output.some((line) => line.includes(text)));
    await says('All is well.');
    await callControl(network.folderOf('coordinator'), 'stop', {});
    await says('problem: The coordinator does not answer.');
    await shows('#health-say', '1 problem needs you.');
    await network.node('uppsala').program.killGroup();
    await says('No process runs on');
  });
});
