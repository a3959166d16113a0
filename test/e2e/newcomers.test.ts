/** In Chromium, newcomers reach their own institution, and a user moves to a nearer node that joined later. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { GalaxyApiRequestError } from '../../bin/node-commands/api-client.js';
import { TestBrowser } from '../support/chromium.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

const it = itWithPrograms('chromium');
const PLACES = {
  Uppsala: { name: 'Uppsala', at: '59.86,17.64', address: getLoopbackAddress(136, 1) },
  Melbourne: { name: 'Melbourne', at: '-37.81,144.96', address: getLoopbackAddress(136, 2) },
};
type Name = keyof typeof PLACES;
const QUEUED_JOBS = 40;
const WAITING_TOOL = `<tool id="wait" name="Wait" version="1" profile="22.05">
  <command>sleep 600</command><inputs/><outputs><data name="out" format="txt"/></outputs>
</tool>`;

const scratch = scratchFolder('galaxy-newcomers-');
const tools = join(scratch.path, 'tools');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: ['--set', CHEAP_HASHING_SETTING, '--set', `tools.folders=${JSON.stringify([tools])}`],
  // Every client is in Stockholm.
  coordinatorArguments: ['--set', 'locations={"127.0.0.0/8":"59.33,18.07"}', '--set', 'liveness.wellMs=1000'],
});
let browser: TestBrowser;
/** The origins that have been sent a password. */
let passwordsSent: string[] = [];

const urlOf = (name: Name) => network.node(name).ready.url;
const panel = () => browser.page.locator('#galaxy-institutions');
const homePage = () => browser.page.frameLocator('iframe[src*="welcome"]');
const setDomains = (name: Name, domains: string[]) =>
  network.node(name).command('config', 'set', 'accounts.emailDomains', JSON.stringify(domains));

async function listed(name: Name, expected: object): Promise<void> {
  const findRow = async () => (await network.peers()).find((peer) => peer.name === name);
  await expect.poll(findRow).toMatchObject(expected);
}

async function addNode(name: Name): Promise<void> {
  await network.startNode(name, PLACES[name]);
  await network.join(name);
  await listed(name, { state: 'serving', urlVerified: true });
}

async function openRegistration(url = network.networkUrl): Promise<void> {
  await browser.page.goto('about:blank');
  await browser.context.clearCookies();
  passwordsSent = [];
  await browser.page.goto(`${url}/register/start`);
}

async function submitRegistration(email: string): Promise<void> {
  const fields = { email, password: 'an engine', confirm: 'an engine', username: email.split('@')[0] ?? '' };
  for (const [field, value] of Object.entries(fields)) await browser.page.fill(`input[name=${field}]`, value);
  await browser.page.click('button[name=create]');
}

beforeAll(async () => {
  mkdirSync(tools);
  writeFileSync(join(tools, 'wait.xml'), WAITING_TOOL);
  await network.startCoordinator();
  browser = await TestBrowser.open('newcomers');
  browser.page.on('request', (request) => {
    if (request.postData()?.includes('an engine')) passwordsSent.push(new URL(request.url()).origin);
  });
});

afterAll(async () => {
  await browser?.close();
  await killAllPrograms();
  scratch.remove();
});

it('a user moves to a nearer node that joined later, and keeps her institution', async () => {
  const { page } = browser;
  await addNode('Melbourne');
  await openRegistration();
  await submitRegistration('ada@melbourne.example');
  await homePage().getByText('Your home node is at Melbourne.').waitFor();
  await addNode('Uppsala');
  await page.reload();
  const button = homePage().getByRole('button', { name: 'Move to Uppsala' });
  await button.waitFor();
  await browser.screenshot('offer');
  await listed('Uppsala', { accounts: 0 });
  await button.click();
  await page.waitForURL(({ origin }) => origin === urlOf('Uppsala'));
  await homePage()
    .getByText(/Your institution is Melbourne\b.*Your home node is at Uppsala\./)
    .waitFor();
  expect(await button.count()).toBe(0);
});

it('a newcomer reaches her institution while it has a long queue', async () => {
  const { visitor, history } = await signUpTestUser(urlOf('Uppsala'), 'busy');
  // Two jobs take the slots.
  for (let job = 0; job < QUEUED_JOBS + 2; job++) await visitor.runTool(history, 'wait', {});
  await listed('Uppsala', { queued: QUEUED_JOBS });
  await setDomains('Uppsala', ['uppsala.example']);

  await openRegistration();
  await panel().getByText('register here will belong to Uppsala').waitFor();
  await submitRegistration('bea@uppsala.example');
  await homePage().getByText('Your institution is Uppsala').waitFor();
  expect(passwordsSent).toEqual([urlOf('Uppsala')]);
});

it('a newcomer whom the nearest institution does not admit is offered one that does', async () => {
  await openRegistration();
  await submitRegistration('cleo@elsewhere.example');
  await panel().getByText('The nearest institution that does is Melbourne.').waitFor();
  expect(passwordsSent).toEqual([]);
});

it("a script's rejection keeps its message and code, and lists the institutions that admit the address", async () => {
  const rejection = await new SimulatedUser(urlOf('Uppsala'))
    .signUp('cleo@elsewhere.example', 'cleo', 'another engine')
    .catch((error: GalaxyApiRequestError) => error);
  const { answer: response } = rejection as GalaxyApiRequestError;
  expect(response.status).toBe(403);
  const { institutions, ...body } = response.json<{ institutions: { name: string; url: string }[] }>();
  expect(body).toEqual({
    err_code: 403002,
    err_msg: expect.stringContaining('only e-mail addresses at uppsala.example'),
  });
  expect(institutions.map(({ name }) => name)).toEqual(['Melbourne']);
  const form = await new SimulatedUser(network.networkUrl).open(institutions[0]?.url);
  expect(form.url).toBe(`${urlOf('Melbourne')}/register/start`);
});

it('a travelling newcomer is led to the institution that names her domain, which alone gets her password', async () => {
  await setDomains('Melbourne', ['melbourne.example']);
  const offersUrl = `${network.networkUrl}/api/network/institutions?domain=melbourne.example`;
  await eventually('the rule arrives', async () => /"namesDomain":true/.test(await (await fetch(offersUrl)).text()));
  await openRegistration();
  await submitRegistration('dora@melbourne.example');
  await panel().getByText('Your address belongs to Melbourne.').waitFor();
  await browser.screenshot('other-institution');
  await panel().getByRole('link', { name: 'Register with Melbourne' }).click();
  await panel().getByText('register here will belong to Melbourne').waitFor();
  expect(await browser.page.inputValue('input[name=email]')).toBe('dora@melbourne.example');
  await submitRegistration('dora@melbourne.example');
  await homePage().getByText('Your institution is Melbourne').waitFor();
  expect(passwordsSent).toEqual([urlOf('Melbourne')]);
});

it('a newcomer whose institution is down is told so, and is not registered elsewhere', async () => {
  await browser.page.goto('about:blank');
  await network.node('Melbourne').program.stop();
  await listed('Melbourne', { presence: 'dead' });
  await openRegistration();
  await submitRegistration('edda@melbourne.example');
  await panel().getByText('Melbourne cannot be reached at the moment.').waitFor();
  expect(passwordsSent).toEqual([]);

  await browser.page.goto(`${network.networkUrl}/login/start`);
  await panel().getByText('This is Uppsala.').click();
  await browser.screenshot('sign-in');
  const data = ['--data', network.folderOf('coordinator')];
  expect((await runProgramToExit('galaxy-coordinator', ['status', ...data])).stdout).toContain('Melbourne was stopped');
});

it("a node's own address offers no other institution", async () => {
  await openRegistration(urlOf('Uppsala'));
  await browser.page.locator('#register-form-email').waitFor();
  expect(await panel().count()).toBe(0);
});

it('an invited newcomer finds her address in the form, and stays although another institution names its domain', async () => {
  const { page } = browser;
  const email = 'guest+lab@melbourne.example';
  const { invitations } = await network.node('Uppsala').command('user', 'invite', email);
  await openRegistration();
  await page.goto((invitations as { url: string }[])[0]?.url ?? '');
  await page.getByRole('link', { name: 'Register' }).click();
  await expect.poll(() => page.inputValue('input[name=email]')).toBe(email);
  expect(await panel().count()).toBe(0);
  for (const field of ['password', 'confirm']) await page.fill(`input[name=${field}]`, 'an engine');
  await page.fill('input[name=username]', 'guest');
  await page.click('button[name=create]');
  await homePage().getByText('Your home node is at Uppsala').waitFor();
});
