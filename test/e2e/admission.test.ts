/**
 * An institution's sign-up and sign-in rules in a network, in Galaxy's client and for users who arrive through another
 * node.
 */
import { fastify } from 'fastify';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { waitForActivationLink } from '../support/activation-link.js';
import { TestBrowser } from '../support/chromium.js';
import { OPENID_TEST_CLIENT, startOpenIdProvider } from '../support/openid-provider.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { openSmtpServer } from '../support/smtp-server.js';
import { eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const scratch = scratchFolder();
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0, publicUrls: false });
const NODES = ['uppsala', 'freiburg'] as const;
type NodeId = (typeof NODES)[number];

const urlOf = (id: NodeId) => network.node(id).ready.url;
const setOption = (id: NodeId, name: string, value: unknown) =>
  sendControlCommand(network.node(id).folder, 'option', { name, value });

/** Visits the network's address and returns the name of the user who is signed in afterwards. */
async function getSignedInName(user: SimulatedUser): Promise<string | undefined> {
  await user.open(`${network.networkUrl}/network/go?to=/`);
  return (await user.api<{ username: string } | null>('/api/whoami'))?.username;
}

async function signIn(id: NodeId, name: string): Promise<SimulatedUser> {
  const user = new SimulatedUser(urlOf(id));
  await user.signIn(name, getTestPassword(name));
  return user;
}

beforeAll(async () => {
  await network.startCoordinator();
  for (const id of NODES) {
    await network.startNode(id, DEMO_INSTITUTIONS[id], []);
    await network.join(id);
  }
  await eventually(
    'both nodes serve',
    async () => (await network.peers()).filter(({ state }) => state === 'serving').length === 2,
  );
  await signUpTestUser(urlOf('uppsala'), 'ulla');
  await signUpTestUser(urlOf('freiburg'), 'fritz');
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('revokes the session at the network’s address too', async () => {
  const ulla = await signIn('freiburg', 'ulla');
  expect(await getSignedInName(ulla)).toBe('ulla');
  await sendControlCommand(network.node('uppsala').folder, 'user-revoke', { login: 'ulla' });
  expect(await getSignedInName(ulla)).toBeUndefined();
});

it('with providerOnly, rejects its own user’s password via another node but signs in other institutions’ users', async () => {
  const provider = await startOpenIdProvider();
  onTestFinished(() => provider.close());
  await setOption('uppsala', 'openid.providers', [
    { id: 'uni', issuer: provider.issuer, clientId: OPENID_TEST_CLIENT.id },
  ]);
  await setOption('uppsala', 'accounts.providerOnly', true);
  expect(await getSignedInName(await signIn('freiburg', 'ulla'))).toBeUndefined();
  expect(await getSignedInName(await signIn('uppsala', 'fritz'))).toBe('fritz');
});

itWithPrograms('chromium')('leads a new user through address verification and the terms of use', async () => {
  const [smtp, browser] = await Promise.all([openSmtpServer(), TestBrowser.open('admission')]);
  onTestFinished(async () => void (await Promise.all([smtp.close(), browser.close()])));
  await setOption('freiburg', 'mail.from', 'galaxy@example.org');
  await setOption('freiburg', 'mail.security', 'none');
  await setOption('freiburg', 'mail.server', smtp.address);
  const terms = fastify({ forceCloseConnections: true });
  terms.get('/', async () => 'For research only.');
  onTestFinished(() => terms.close());
  await setOption('freiburg', 'accounts.termsUrl', await terms.listen({ host: '127.0.0.1', port: 0 }));
  const { page } = browser;
  await page.goto(`${urlOf('freiburg')}/register/start`);
  await page.frameLocator('.terms-iframe').getByText('For research only.').waitFor();
  const password = getTestPassword('nora');
  const form = { email: 'nora@example.org', username: 'nora', password, confirm: password };
  for (const [name, value] of Object.entries(form)) await page.locator(`input[name=${name}]`).fill(value);
  await page.getByRole('button', { name: 'Create', exact: true }).click();
  await page.getByRole('button', { name: 'Send a new link' }).click();
  await smtp.received(2);
  await page.getByRole('link', { name: 'Continue' }).click();
  await page.getByRole('link', { name: 'Sign out' }).click();
  await page.locator('#login-form-name').waitFor();

  await page.goto(await waitForActivationLink(smtp, form.email));
  await page.locator('#login-form-name').fill('nora');
  await page.locator('#login-form-password').fill(password);
  await page.keyboard.press('Enter');
  await page.getByText('Your address is confirmed').waitFor();
  await page.getByRole('link', { name: 'Continue' }).click();
  await page.getByRole('button', { name: 'I accept' }).click();
  await page.getByText('This history is empty').waitFor();
});
