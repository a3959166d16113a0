/** The coordinator dies, and then her home: real processes, a script with a key, and a page of the genuine client. */
import { afterAll, beforeAll, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWith } from '../support/programs.js';
import { CHEAP_PASSWORDS, eventually, passwordOf } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-detour-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_PASSWORDS],
});
const withBrowser = itWith('chromium');
const urlOf = (id: string) => network.node(id).ready.url;
let browser: TestBrowser | undefined;
let ada: SimulatedUser;
let history = '';
let key = '';

/** The node that answers a script which asks at this address, and the states of her datasets. */
async function askAt(url: string): Promise<{ node: string | undefined; states: string[] }> {
  const answer = await fetch(`${url}/api/histories/${history}/contents`, { headers: { 'x-api-key': key } });
  const items = answer.ok ? ((await answer.json()) as { state: string }[]) : [];
  return { node: answer.headers.get('x-galaxy-node')?.replace(/ \(.*/, ''), states: items.map(({ state }) => state) };
}

function untilOk(url: string, count: number): Promise<unknown> {
  const isOk = async () => (await askAt(url)).states.filter((state) => state === 'ok').length === count;
  return eventually(`${count} datasets are ok`, isOk);
}

async function signIn({ page }: TestBrowser): Promise<void> {
  await page.fill('input[name=login]', 'ada');
  await page.fill('input[name=password]', passwordOf('ada'));
  await page.click('button[name=login]');
  await page.locator('.content-item', { hasText: 'before the outage' }).waitFor();
}

beforeAll(async () => {
  await network.startCoordinator();
  await Promise.all(Object.entries(DEMO_INSTITUTIONS).map(([id, place]) => network.startNode(id, place)));
  for (const id of network.nodes.keys()) await network.join(id);
  ada = new SimulatedUser(urlOf('uppsala'));
  await ada.signUp('ada@example.org', 'ada', passwordOf('ada'));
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

it('any node passes keys, sign-ins and large bodies on to her home, which checks them', async () => {
  await untilOk(urlOf('freiburg'), 1);
  expect((await askAt(urlOf('freiburg'))).node).toBe(DEMO_INSTITUTIONS.uppsala.name);
  const wrong = await fetch(`${urlOf('freiburg')}/api/histories?key=${key.slice(0, 16)}${'0'.repeat(32)}`);
  expect(wrong.status).toBe(401);
  const authorization = `Basic ${btoa(`ada:${passwordOf('ada')}`)}`;
  const shown = await fetch(`${urlOf('freiburg')}/api/authenticate/baseauth`, { headers: { authorization } });
  expect(await shown.json()).toEqual({ api_key: key });

  ada = new SimulatedUser(urlOf('melbourne'));
  await expect(ada.signIn('ada', 'not her password')).rejects.toThrow(/password/i);
  await ada.signIn('ada', passwordOf('ada'));
  const { id } = await ada.paste(history, 'GATTACA\n'.repeat(250_000), { name: 'passed on' });
  await untilOk(urlOf('melbourne'), 2);
  expect((await ada.download(id)).bytes).toBe(2_000_000);
  await eventually('all is safe', async () => {
    const { atRisk, logEntriesAtRisk } = (await network.node('uppsala').status()).copies;
    return atRisk.objects + logEntriesAtRisk === 0;
  });
});

withBrowser('her home dies too: the open page shows the way to another node, which says who stands in', async () => {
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
  await page.locator('#galaxy-follow', { hasText: `stands in for ${DEMO_INSTITUTIONS.uppsala.name}` }).waitFor();
  await browser.screenshot('2-at-a-stand-in');
  await page.close();
});

it('one node stands in, whichever she asks, and runs a tool on her earlier data', async () => {
  await network.node('uppsala').program.killGroup();
  const [first] = await ada.contents(history);
  await ada.runTool(history, 'cat1', { input1: { src: 'hda', id: first?.id } });
  await untilOk(urlOf('freiburg'), 3);
  expect(await askAt(urlOf('melbourne'))).toEqual(await askAt(urlOf('freiburg')));
  ada = new SimulatedUser(urlOf('melbourne'));
  await ada.signIn('ada', passwordOf('ada'));
});

it('her home returns, then the coordinator: everything is there, and she is still signed in', async () => {
  await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
  await eventually(
    'her home serves her',
    async () => (await askAt(urlOf('melbourne'))).node === DEMO_INSTITUTIONS.uppsala.name,
  );
  const [first, , made] = await ada.contents(history);
  expect(await ada.download(made?.id ?? '')).toEqual(await ada.download(first?.id ?? ''));
  await network.startCoordinator();
  await untilOk(network.networkUrl, 3);
});
