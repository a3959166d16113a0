/**
 * Fallback routing when the coordinator and then the user's home node crash, with real processes, an API client and a
 * browser.
 */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-detour-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
const withBrowser = itWithPrograms('chromium');
const urlOf = (id: string) => network.node(id).ready.url;
let browser: TestBrowser | undefined;
let ada: SimulatedUser;
let history = '';
let key = '';

/** Lists the user's history through `url`, and returns the name of the responding node and the dataset states. */
async function listHistoryAt(url: string): Promise<{ node: string | undefined; states: string[] }> {
  const response = await fetch(`${url}/api/histories/${history}/contents`, { headers: { 'x-api-key': key } });
  const items = response.ok ? ((await response.json()) as { state: string }[]) : [];
  return { node: response.headers.get('x-galaxy-node')?.replace(/ \(.*/, ''), states: items.map(({ state }) => state) };
}

function untilOk(url: string, count: number): Promise<unknown> {
  const isOk = async () => (await listHistoryAt(url)).states.filter((state) => state === 'ok').length === count;
  return eventually(`${count} datasets are ok`, isOk);
}

async function signIn({ page }: TestBrowser): Promise<void> {
  await page.fill('input[name=login]', 'ada');
  await page.fill('input[name=password]', getTestPassword('ada'));
  await page.click('button[name=login]');
  await page.locator('.content-item', { hasText: 'before the outage' }).waitFor();
}

beforeAll(async () => {
  await network.startCoordinator();
  await Promise.all(Object.entries(DEMO_INSTITUTIONS).map(([id, place]) => network.startNode(id, place)));
  for (const id of network.nodes.keys()) await network.join(id);
  ada = new SimulatedUser(urlOf('uppsala'));
  await ada.signUp('ada@example.org', 'ada', getTestPassword('ada'));
  history = (await ada.currentHistory()).id;
  key = await ada.api<string>(`/api/users/${(await ada.whoAmI()).id}/api_key`, { method: 'POST' });
  await ada.paste(history, 'nu1\t191\n', { name: 'before the outage' });
  await untilOk(urlOf('uppsala'), 1);
  await network.coordinator?.killGroup();
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it('any node forwards API keys, sign-ins and large bodies to the home node, which checks them', async () => {
  await untilOk(urlOf('freiburg'), 1);
  expect((await listHistoryAt(urlOf('freiburg'))).node).toBe(DEMO_INSTITUTIONS.uppsala.name);
  const wrong = await fetch(`${urlOf('freiburg')}/api/histories?key=${key.slice(0, 16)}${'0'.repeat(32)}`);
  expect(wrong.status).toBe(401);
  const authorization = `Basic ${btoa(`ada:${getTestPassword('ada')}`)}`;
  const shown = await fetch(`${urlOf('freiburg')}/api/authenticate/baseauth`, { headers: { authorization } });
  expect(await shown.json()).toEqual({ api_key: key });

  ada = new SimulatedUser(urlOf('melbourne'));
  await expect(ada.signIn('ada', 'not her password')).rejects.toThrow(/password/i);
  await ada.signIn('ada', getTestPassword('ada'));
  const { id } = await ada.paste(history, 'GATTACA\n'.repeat(250_000), { name: 'passed on' });
  await untilOk(urlOf('melbourne'), 2);
  expect((await ada.download(id)).bytes).toBe(2_000_000);
  await eventually('all is safe', async () => {
    const { atRisk, logEntriesAtRisk } = (await network.node('uppsala').status()).copies;
    return atRisk.objects + logEntriesAtRisk === 0;
  });
});

withBrowser(
  'when the home node crashes too, the open page links to another node, which names the temporary home',
  async () => {
    browser = await TestBrowser.open('detour');
    const { page } = browser;
    await page.goto(`${urlOf('uppsala')}/login/start`);
    await signIn(browser);
    await network.node('uppsala').program.killGroup();
    const link = page.locator('#galaxy-follow a');
    await link.waitFor();
    await browser.screenshot('1-both-gone');
    await link.click();
    await signIn(browser);
    await page
      .locator('#galaxy-follow', {
        hasText: new RegExp(`${DEMO_INSTITUTIONS.uppsala.name} is unavailable, so .+ is serving you temporarily`),
      })
      .waitFor();
    await browser.screenshot('2-at-a-stand-in');
    await page.close();
  },
);

it("all nodes use the same temporary home, which runs a tool on the user's earlier data", async () => {
  await network.node('uppsala').program.killGroup();
  const [first] = await ada.contents(history);
  await ada.runTool(history, 'cat1', { input1: { src: 'hda', id: first?.id } });
  await untilOk(urlOf('freiburg'), 3);
  expect(await listHistoryAt(urlOf('melbourne'))).toEqual(await listHistoryAt(urlOf('freiburg')));
  ada = new SimulatedUser(urlOf('melbourne'));
  await ada.signIn('ada', getTestPassword('ada'));
});

it('data and session are intact after the home node and then the coordinator return', async () => {
  await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
  await eventually(
    'the home node serves the user',
    async () => (await listHistoryAt(urlOf('melbourne'))).node === DEMO_INSTITUTIONS.uppsala.name,
  );
  const [first, , output] = await ada.contents(history);
  expect(await ada.download(output?.id ?? '')).toEqual(await ada.download(first?.id ?? ''));
  await network.startCoordinator();
  await untilOk(network.networkUrl, 3);
});
