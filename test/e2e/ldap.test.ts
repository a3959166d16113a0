/** A directory's user in a network: sign-in from other addresses, a move, removal, and the institution's last node. */
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { TestBrowser } from '../support/chromium.js';
import { type LdapServer, LOCAL_AUTHENTICATOR, startLdapServer, writeAuthConf } from '../support/ldap-server.js';
import { killAllPrograms, scratchFolder } from '../support/processes.js';
import { itWithPrograms, programPath } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const PASSWORD = 'the directory password';
const scratch = scratchFolder();
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
let server: LdapServer;
let key = '';

const urlOf = (id: string) => network.node(id).ready.url;
const command = (id: string, name: string, args: Record<string, unknown>) =>
  sendControlCommand(network.node(id).folder, name, args);
const operator = (name: string, args: Record<string, unknown>) =>
  sendControlCommand(network.folderOf('coordinator'), name, args);
const fetchKey = (url: string, login = 'ada', password = PASSWORD) =>
  new SimulatedUser(url).fetch('/api/authenticate/baseauth', {
    headers: { authorization: `Basic ${btoa(`${login}:${password}`)}` },
  });
const useKey = () => new SimulatedUser(network.networkUrl).fetch(`/api/histories?key=${key}`);

async function moveToFreiburg(login: string): Promise<void> {
  await runJsonCommand('galaxy-coordinator', [
    'rehome',
    login,
    '--to',
    DEMO_INSTITUTIONS.freiburg.name,
    '--data',
    network.folderOf('coordinator'),
  ]);
  await eventually('Freiburg serves the account', () => command('freiburg', 'user-show', { login }));
}

describe.skipIf(programPath('ldapsearch') === undefined && process.env.CI !== 'true')("a directory's user", () => {
  beforeAll(async () => {
    server = await startLdapServer(join(scratch.path, 'ldap'));
    for (const name of ['ada', 'bo', 'fritz']) await server.addUser(name, PASSWORD);
    const groups = { 'auto-create-roles': 'True', 'auto-register-roles': '{memberOf}' };
    const directory = server.authenticator({ ...groups, 'search-filter': '(|(uid={username})(mail={email}))' });
    const file = writeAuthConf(join(scratch.path, 'auth_conf.xml'), directory, LOCAL_AUTHENTICATOR);
    await network.startCoordinator();
    await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, ['--set', `accounts.authConf=${file}`]);
    // This account is older than the node's membership.
    expect((await fetchKey(urlOf('uppsala'), 'bo')).status).toBe(200);
    await network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg);
    for (const id of ['uppsala', 'freiburg']) await network.join(id);
    await eventually('both nodes serve', async () => (await network.peers()).every(({ state }) => state === 'serving'));
    await signUpTestUser(urlOf('freiburg'), 'fritz');
  });

  afterAll(async () => {
    await Promise.all([killAllPrograms(), server.stop()]);
    scratch.remove();
  });

  it('keeps the key after a move, and fetches it only at the own institution', async () => {
    key = (await fetchKey(urlOf('uppsala'))).json<{ api_key: string }>().api_key;
    for (const login of ['ada', 'bo']) await moveToFreiburg(login);
    expect((await useKey()).headers['x-galaxy-node']).toContain(DEMO_INSTITUTIONS.freiburg.name);
    expect((await fetchKey(urlOf('uppsala'))).json()).toEqual({ api_key: key });
    for (const url of [urlOf('freiburg'), network.networkUrl]) {
      for (const login of ['ada', 'bo', 'unknown']) {
        const response = await fetchKey(url, login);
        expect([response.status, response.json<{ err_msg: string }>().err_msg]).toEqual([
          401,
          expect.stringContaining(urlOf('uppsala')),
        ]);
      }
    }
    await expect(command('uppsala', 'user-link', { login: 'ada' })).rejects.toThrow(/no Galaxy password/);
  });

  it("cannot open another institution's account, whose owner still signs in at the node", async () => {
    await expect(new SimulatedUser(urlOf('uppsala')).signIn('fritz', PASSWORD)).rejects.toThrow(/not connected/);
    // Neither the coordinator nor the home of the account with that address may get the directory's password.
    expect((await fetchKey(urlOf('uppsala'), 'fritz@example.org')).json()).toMatchObject({
      err_msg: expect.stringContaining('not connected'),
    });
    const fritz = new SimulatedUser(urlOf('uppsala'));
    await fritz.signIn('fritz@example.org', getTestPassword('fritz'));
    expect((await fritz.whoAmI()).username).toBe('fritz');
    await expect(command('uppsala', 'user-vouch', { login: 'fritz', off: false })).rejects.toThrow();
    await server.changeUser('fritz', { mail: 'another.fritz@example.org' });
  });

  itWithPrograms('chromium')('is redirected before typing the password, and lands at the current home', async () => {
    const browser = await TestBrowser.open('ldap');
    onTestFinished(() => browser.close());
    const { page } = browser;
    await page.goto(`${urlOf('freiburg')}/login/start?redirect=/histories/list`);
    await page.fill('input[name=login]', 'newcomer');
    await page.keyboard.press('Tab');
    await page.getByText('choose your institution').waitFor();
    expect(await page.isEditable('input[name=password]')).toBe(false);
    await browser.screenshot('institutions');
    await page.fill('input[name=login]', 'ada');
    await page.keyboard.press('Tab');
    await page.waitForURL(`${urlOf('uppsala')}/login/start*`);
    await page.fill('input[name=login]', 'ada');
    await page.fill('input[name=password]', PASSWORD);
    await page.click('button[name=login]');
    await page.locator('#user', { hasText: 'ada' }).waitFor();
    expect(page.url()).toBe(`${urlOf('freiburg')}/histories/list`);
    // An open page that loses its session navigates by itself, which could interrupt the sign-in.
    await page.goto('about:blank');
    await browser.context.clearCookies();
    await browser.signIn(urlOf('freiburg'), 'fritz', getTestPassword('fritz'));
  });

  it("loses sessions and keys at another institution's node when removed", async () => {
    const ada = new SimulatedUser(urlOf('uppsala'));
    await ada.signIn('ada', PASSWORD);
    expect([ada.base, (await ada.whoAmI()).username]).toEqual([urlOf('freiburg'), 'ada']);
    await server.removeUser('ada');
    await command('uppsala', 'user-recheck', { force: false });
    expect((await useKey()).status).toBe(401);
    await ada.open(`${network.networkUrl}/network/go?to=/`);
    expect((await ada.api<{ username: string } | null>('/api/whoami'))?.username).toBeUndefined();
  });

  it('fetches the key while the coordinator is down, as ordinary users do', async () => {
    // Only the coordinator can register a new key.
    await fetchKey(urlOf('freiburg'), 'fritz', getTestPassword('fritz'));
    await network.coordinator?.killGroup();
    for (const [login, password] of [['bo'], ['fritz@example.org', getTestPassword('fritz')]])
      await eventually(
        'Uppsala reaches the home',
        async () => (await fetchKey(urlOf('uppsala'), login, password)).status === 200,
      );
    expect((await fetchKey(urlOf('freiburg'), 'bo')).status).toBe(401);
    await network.startCoordinator();
  });

  it("gets a password from the host's administrator once the institution's last node is gone", async () => {
    await network.node('uppsala').program.killGroup();
    await expect(command('freiburg', 'user-passwd', { login: 'bo', password: 'a new password' })).rejects.toThrow();
    await operator('revoke', { who: DEMO_INSTITUTIONS.uppsala.name, reason: 'a test', acceptsLoss: true });
    await eventually('the password is set', () =>
      command('freiburg', 'user-passwd', { login: 'bo', password: 'a new password' }),
    );
    expect((await fetchKey(urlOf('freiburg'), 'bo', 'a new password')).status).toBe(200);
  });
});
