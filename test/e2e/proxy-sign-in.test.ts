/** Sign-in by a header, behind a real nginx with the manual's configuration, at a member of a network. */
import { type ChildProcess, spawn } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { PROCESS_HANG_MS } from '../support/deadlines.js';
import { takeOwnPort } from '../support/own-port.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { programPath } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually } from '../support/stand-alone.js';

const SECRET = '5e'.repeat(32);
const SIGN_IN = '/proxy_sign_in';
const scratch = scratchFolder('galaxy-proxy-sign-in-');
const at = (...names: string[]) => join(scratch.path, ...names);
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0 },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
const frontHost = `${DEMO_INSTITUTIONS.uppsala.address}:${takeOwnPort()}`;
const front = `http://${frontHost}`;
const nodeHost = `${DEMO_INSTITUTIONS.uppsala.address}:${takeOwnPort()}`;
const direct = `http://${nodeHost}`;
const claimOf = (name: string) => ({ 'remote-user': name, 'gx-secret': SECRET });
const command = (name: string, args: Record<string, unknown>, id = 'uppsala') =>
  sendControlCommand(network.node(id).folder, name, args);
let nginx: ChildProcess | undefined;

/** A browser that has a password for nginx, which it sends to no other host. */
class ProxyUser extends SimulatedUser {
  constructor(public login: string) {
    super(front);
  }

  override async fetch(path: string, options: Parameters<SimulatedUser['fetch']>[1] = {}) {
    for (let url = new URL(path, this.base), hops = 0; ; hops++) {
      const basic: Record<string, string> =
        url.origin === front ? { authorization: `Basic ${btoa(`${this.login}:password`)}` } : {};
      const headers = { ...basic, ...options.headers };
      const response = await super.fetch(url.href, { ...options, headers, redirects: 0 });
      if (response.status >= 400 || response.headers.location === undefined || hops >= (options.redirects ?? 20))
        return response;
      url = new URL(response.headers.location, url);
    }
  }

  async visit(path = '/'): Promise<string> {
    await this.open(front + path);
    return (await this.whoAmI()).email;
  }
}

function startNginx(): void {
  const read = (path: string) => readFileSync(join(packageRoot(), 'docs', path), 'utf8');
  const added = /```nginx\n([^`]+)```/.exec(read('operate/proxy-sign-in.md'))?.[1] ?? '';
  const site = read('nginx/node.conf')
    .replace('    location / {', () => `${added}\n    location / {`)
    .replace('127.0.0.1:8080', nodeHost)
    .replace('listen 443 ssl http2', `listen ${frontHost}`)
    .replaceAll(/^ *ssl_.*$/gm, '')
    .replaceAll('/etc/nginx/', `${scratch.path}/`);
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map((name) => `${name}_temp_path ${name};`);
  const main = `daemon off; master_process off; pid pid; events {} http { access_log off; ${paths.join(' ')}\n${site}}`;
  writeFileSync(at('nginx.conf'), main);
  writeFileSync(at('galaxy-sign-in.secret'), `proxy_set_header GX-Secret ${SECRET};\n`, { mode: 0o600 });
  writeFileSync(at('galaxy.htpasswd'), ['ada', 'ben', 'cleo'].map((name) => `${name}:{PLAIN}password\n`).join(''));
  nginx = spawn('nginx', ['-p', scratch.path, '-c', at('nginx.conf'), '-e', 'stderr'], { stdio: 'ignore' });
}

const isMissing = ['nginx', 'bwrap', 'curl'].some((program) => programPath(program) === undefined);

describe.skipIf(isMissing && process.env.CI !== 'true')("a proxy's header", () => {
  const ada = new ProxyUser('ada');

  beforeAll(async () => {
    for (const folder of ['etc', 'tools']) mkdirSync(at(folder));
    writeFileSync(at('etc', 'secret'), SECRET, { mode: 0o600 });
    writeFileSync(at('etc', 'neighbour'), 'readable\n');
    writeFileSync(
      at('tools', 'forge.xml'),
      `<tool id="forge" name="forge" version="1"><command><![CDATA[(
        cat '${at('etc', 'neighbour')}' '${at('etc', 'secret')}';
        try() { curl -s -o /dev/null -w '%{http_code}\\n' -H 'Remote-User: ben' "\\$@"; };
        try '$direct${SIGN_IN}'; try -H 'GX-Secret: $leaked' '$direct${SIGN_IN}'; try -u ben:guess '${front}${SIGN_IN}'
      ) > '$out']]></command>
      <inputs><param name="direct" type="text"/><param name="leaked" type="text"/></inputs>
      <outputs><data name="out" format="txt"/></outputs></tool>`,
    );
    const options = {
      'accounts.proxySignIn': { secretFile: at('etc', 'secret'), mailDomain: 'uni.example', logoutUrl: '/bye' },
      'jobs.readable': [at('etc')],
      'tools.folders': [at('tools')],
    };
    const flags = Object.entries(options).flatMap(([name, value]) => ['--set', `${name}=${JSON.stringify(value)}`]);
    await Promise.all([
      network.startCoordinator(),
      network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, [...flags, '--listen', nodeHost, '--public-url', front]),
      network.startNode('freiburg', DEMO_INSTITUTIONS.freiburg),
    ]);
    startNginx();
    await eventually('nginx listens', () => new SimulatedUser(front).api('/api/version'));
    for (const id of ['uppsala', 'freiburg']) await network.join(id);
    await eventually('both nodes serve', async () => (await network.peers()).every(({ state }) => state === 'serving'));
  });

  afterAll(async () => {
    nginx?.kill('SIGKILL');
    await killAllPrograms();
    scratch.remove();
  });

  it('creates the account at the first sign-in, and leads to the page that was asked for', async () => {
    expect((await new SimulatedUser(front).open('/')).status).toBe(401);
    expect((await ada.open('/login/start?redirect=/histories/list')).url).toMatch(/\/histories\/list$/);
    expect(await ada.whoAmI()).toMatchObject({ email: 'ada@uni.example', username: 'ada' });
  });

  it('does not count without the secret, from the network, on other paths, or with a doubtful value', async () => {
    const attempt = async (url: string, headers: Record<string, string>, path = SIGN_IN) => {
      const response = await new SimulatedUser(url).fetch(path, { headers, redirects: 0 });
      return [response.status, /galaxysession=ey/.test(String(response.headers['set-cookie']))];
    };
    expect(await attempt(direct, claimOf('ada'))).toEqual([303, true]);
    const shared = new URL(network.networkUrl).host;
    for (const headers of [
      { 'remote-user': 'ada' },
      { ...claimOf('ada'), 'gx-secret': 'f'.repeat(64) },
      { ...claimOf('ada'), host: shared },
      { ...claimOf('ada'), host: shared, 'x-forwarded-host': frontHost },
      { ...claimOf('ada'), remote_user: 'ben' },
      ...['(null)', 'ada, ben', 'ada;ben'].map(claimOf),
    ])
      expect((await attempt(direct, headers))[1], JSON.stringify(headers)).toBe(false);
    expect(await attempt(direct, claimOf('ada'), '/proxy_sign_in/')).toEqual([403, false]);
    expect(await attempt(direct, claimOf('ada'), '/api/histories')).not.toContain(true);
    expect((await attempt(network.networkUrl, claimOf('ada')))[1]).toBe(false);
    expect(await attempt(front, claimOf('ada'))).toEqual([401, false]);
  });

  it('cannot be forged by a job, even one that was given the secret', async () => {
    const { id } = await ada.currentHistory();
    const { outputs } = await ada.runTool(id, 'forge', { direct, leaked: SECRET });
    const { id: output } = await ada.waitForDataset(outputs[0]?.id ?? '', PROCESS_HANG_MS);
    expect((await ada.fetch(`/api/datasets/${output}/display`)).body.toString()).toBe('readable\n403\n403\n401\n');
  });

  it("ends the first person's session when it names another, and signs out at the proxy", async () => {
    const browser = new ProxyUser('ben');
    expect(await browser.visit()).toBe('ben@uni.example');
    browser.login = 'ada';
    expect(await browser.visit()).toBe('ada@uni.example');
    browser.login = 'ben';
    await expect(browser.whoAmI()).rejects.toThrow('Another person is now signed in');
    expect(await browser.visit()).toBe('ben@uni.example');
    const leadsBack = async () =>
      (await browser.fetch(`${network.networkUrl}/network/go`, { redirects: 0 })).headers.location?.includes('/enter');
    expect(await leadsBack()).toBe(true);
    const headers = { 'sec-fetch-site': 'same-origin' };
    expect(await browser.api('/user/logout', { headers })).toMatchObject({ redirect_uri: '/bye' });
    expect(await leadsBack()).toBe(false);
  });

  it('takes over an existing account only when an administrator says so, and never a disabled one', async () => {
    await command('user-create', {
      email: 'cleo@uni.example',
      username: 'cleo',
      password: 'a local password',
      admin: false,
    });
    const cleo = new ProxyUser('cleo');
    expect((await cleo.open('/')).body.toString()).toContain('not connected to this login');
    await command('user-vouch', { login: 'cleo', off: false });
    expect(await cleo.visit()).toBe('cleo@uni.example');
    await command('user-disable', { login: 'cleo', disabled: true });
    expect((await cleo.open(`${front}/`)).status).toBe(403);
  });

  it('signs a user in at the new home after a move, where other sign-ins point back', async () => {
    const to = ['--to', DEMO_INSTITUTIONS.freiburg.name, '--data', network.folderOf('coordinator')];
    expect(await runProgramToExit('galaxy-coordinator', ['rehome', 'ada', ...to])).toMatchObject({ code: 0 });
    await eventually('Freiburg serves the account', () => command('user-show', { login: 'ada' }, 'freiburg'));
    for (const browser of [ada, new ProxyUser('ada')]) {
      expect(await browser.visit()).toBe('ada@uni.example');
      expect((await browser.fetch('/api/histories')).headers['x-galaxy-node']).toContain('Freiburg');
    }
    const elsewhere = new SimulatedUser(network.node('freiburg').ready.url);
    expect(await elsewhere.api('/user/sign_in_site?login=ada')).toMatchObject({ url: front });
    await command('user-revoke', { login: 'ada' });
    expect((await ada.whoAmI()).email).toBeUndefined();
  });
});
