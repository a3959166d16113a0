/** In Chromium, a user runs the home page's example through the coordinator. */
import { afterAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import { TestBrowser } from '../support/chromium.js';
import { findHomePage, readExampleBars } from '../support/home-page.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const it = itWithPrograms('chromium');
const scratch = scratchFolder('network-example-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  publicUrls: false,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
let browser: TestBrowser | undefined;

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it("the example ends in its chart at the network's address, whose home page names no path of the server", async () => {
  await network.startCoordinator();
  const node = await network.startNode('Lund', { name: 'Lund', at: '55.7,13.2', address: getLoopbackAddress(151, 1) });
  await signUpTestUser(node.ready.url, 'ada');
  await network.join('Lund');
  await expect.poll(() => network.peers()).toMatchObject([{ state: 'serving', accounts: 1 }]);
  browser = await TestBrowser.open('network-example');
  const { page } = browser;
  await browser.signIn(network.networkUrl, 'ada', getTestPassword('ada'));
  const text = (await findHomePage(page).locator('main', { hasText: 'Your home node is at Lund' }).textContent()) ?? '';
  expect(text).toContain('This node has no administrator');
  expect(text).not.toContain(scratch.path);
  await browser.screenshot('home');
  await findHomePage(page).getByRole('button', { name: 'Run the example' }).click();
  expect(await readExampleBars(page)).toHaveLength(16);
  expect(new URL(page.url()).origin).toBe(network.networkUrl);
  await browser.screenshot('chart');
});
