/** Administrator commands on a real member node: `user`, `doctor`, exit codes, and error messages. */

import { execFileSync } from 'node:child_process';
import { chmodSync, readFileSync } from 'node:fs';
import { createServer, type Server } from 'node:https';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { DoctorFinding } from '../../bin/doctor/findings.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { takeOwnPort } from '../support/own-port.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-administer-');
const network = new DemoNetwork({
  ...{ folder: scratch.path, logLevel: 'warn', port: 0, publicUrls: false },
  nodeArguments: ['--set', CHEAP_HASHING_SETTING],
});
const data = network.folderOf('uppsala');
const command = (...args: string[]) => runProgramToExit('galaxy-node', [...args, '--data', data]);
const json = async (...args: string[]) => JSON.parse((await command(...args, '--json')).stdout);
const byCheck = (findings: DoctorFinding[]) => Object.fromEntries(findings.map((finding) => [finding.check, finding]));
let selfSigned: Server;
const listen = `${getLoopbackAddress(31, 1)}:${takeOwnPort()}`;
const url = `http://${listen}`;

function start() {
  const { port } = selfSigned.address() as AddressInfo;
  return network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala, [
    '--listen',
    listen,
    '--public-url',
    `https://127.0.0.1:${port}`,
  ]);
}

beforeAll(async () => {
  const [key, cert] = [join(scratch.path, 'key.pem'), join(scratch.path, 'cert.pem')];
  const request = ['req', '-x509', '-newkey', 'ec', '-pkeyopt', 'ec_paramgen_curve:P-256', '-nodes', '-subj', '/CN=a'];
  execFileSync('openssl', [...request, '-keyout', key, '-out', cert], { stdio: 'ignore' });
  selfSigned = createServer({ key: readFileSync(key), cert: readFileSync(cert) });
  await new Promise<void>((resolve) => selfSigned.listen(0, '127.0.0.1', resolve));
  await Promise.all([network.startCoordinator(), start()]);
  await network.join('uppsala');
  await network.stopNode('uppsala');
  // Restart the node, so that it listens on a fixed port like any member and the coordinator has already probed its
  // URL.
  await start();
});

afterAll(async () => {
  await killAllPrograms();
  selfSigned.close();
  scratch.remove();
});

describe('messages', () => {
  it("tell a restarted node's operator that the public URL has a self-signed certificate", async () => {
    const hint = /self.signed certificate.*NODE_EXTRA_CA_CERTS/;
    await eventually('the hint is logged', async () => hint.test(network.node('uppsala').program.errors.join('\n')));
    expect((await command('status')).stdout).toMatch(hint);
  });

  it('report that a running node with a second invitation is already a member', async () => {
    const { error } = await json('join', await network.invite('Second Institute', undefined));
    expect(error.code).toBe('join/already-member');
  });

  it('do not report an unknown login as a directory failure, and a short username can sign in', async () => {
    for (const login of ['', 'x', 'y'.repeat(300)]) {
      await expect(sendControlCommand(data, 'user-link', { login })).rejects.toMatchObject({ code: 'command/no-user' });
      await expect(new SimulatedUser(url).signIn(login || 'ada', login)).rejects.toThrow(/invalid password|400/);
    }
    await signUpTestUser(url, 'al');
    await new SimulatedUser(url).signIn('al', getTestPassword('al'));
  });

  it('name the right program when given the data folder of the other one', async () => {
    const result = await runProgramToExit('galaxy-node', ['status', '--data', network.folderOf('coordinator')]);
    expect(result).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('Use `galaxy-coordinator` for this folder'),
    });
  });

  it('report an unreadable data folder as a permission error, not as a stopped node', async () => {
    // Root can read any folder unless it drops these capabilities.
    const launcher = process.getuid?.() === 0 ? ['setpriv', '--bounding-set=-dac_override,-dac_read_search'] : [];
    chmodSync(data, 0);
    const result = await runProgramToExit('galaxy-node', ['status', '--data', data], { launcher }).finally(() =>
      chmodSync(data, 0o700),
    );
    expect(result).toMatchObject({ code: 1, stderr: expect.stringContaining('You do not have permission to read') });
  });
});

describe('users', () => {
  it('can be listed, given a quota, disabled, enabled and deleted', async () => {
    const { visitor, history } = await signUpTestUser(url, 'ada');
    await visitor.waitForDataset((await visitor.paste(history, 'ACGT\n'.repeat(1000))).id);
    const ada = 'ada@example.org';
    expect((await command('user', 'list')).stdout).toMatch(
      /^E-MAIL.*\nada@example.org +ada +active +4\.9 KB +unlimited/,
    );
    expect(await json('user', 'default-quota', '1GB')).toEqual({ quotaBytes: 2 ** 30 });
    expect(await json('user', 'quota', ada, '1KB')).toMatchObject({ bytes: 5000, quotaBytes: 1024 });
    await expect(visitor.paste(history, 'more')).rejects.toThrow(/quota/);
    await expect(sendControlCommand(data, 'user-quota', { login: ada, amount: 'lots' })).rejects.toThrow(
      'not an amount',
    );
    await sendControlCommand(data, 'user-quota', { login: ada, amount: 'default' });
    expect(await json('user', 'show', 'ada')).toMatchObject({ email: ada, quotaBytes: 2 ** 30, histories: 1, jobs: 1 });

    expect(await json('user', 'disable', ada)).toMatchObject({ state: 'disabled', bytes: 5000 });
    await expect(visitor.contents(history)).rejects.toThrow();
    await expect(new SimulatedUser(url).signIn(ada, getTestPassword('ada'))).rejects.toThrow();
    await command('user', 'enable', ada);
    await visitor.signIn(ada, getTestPassword('ada'));
    expect(await visitor.contents(history)).toHaveLength(1);

    expect(await command('user', 'delete', ada)).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('with 1 history and 4.9 KB; nothing was changed'),
    });
    expect(await json('user', 'delete', ada, '--yes')).toMatchObject({ state: 'deleted', bytes: 0, histories: 0 });
    expect(await sendControlCommand(data, 'user-list', { search: 'ada', all: false })).toEqual({ users: [], total: 0 });
  });
});

describe('the operator dashboard', () => {
  it('gets a job report from the real usage tables, in the format that its chart expects', async () => {
    const link = await runProgramToExit('galaxy-coordinator', ['dashboard', '--data', network.folderOf('coordinator')]);
    const api = `${network.networkUrl}/operator/api`;
    const signedIn = await fetch(`${api}/session`, {
      method: 'POST',
      headers: { 'content-type': 'application/json', 'x-operator-key': 'none' },
      body: JSON.stringify({ secret: /#sign-in=(\w+)/.exec(link.stdout)?.[1] }),
    });
    const { key } = (await signedIn.json()) as { key: string };
    const headers = { 'x-operator-key': key, cookie: signedIn.headers.get('set-cookie')?.split(';')[0] ?? '' };
    await eventually('the report has a day with jobs', async () => {
      const table = await (await fetch(`${api}/reports/jobs?days=7`, { headers })).text();
      return /"columns":\["day","jobs","failed"\],"rows":\[\["\d{4}-\d\d-\d\d",[1-9]/.test(table);
    });
  });
});

describe('doctor', () => {
  it('checks a running member and its coordinator', async () => {
    const { healthy, findings } = await json('doctor');
    expect(healthy).toBe(true);
    expect(byCheck(findings)).toMatchObject({
      ...{ folder: { level: 'ok' }, coordinator: { level: 'ok' }, key: { level: 'ok' }, credential: { level: 'ok' } },
      privacy: { level: 'ok' },
      // The public URL was passed as a flag, so `doctor` must read the running node's effective options to see that it
      // is HTTPS.
      HTTPS: { level: 'warning', mend: expect.stringContaining('trustedProxies') },
      certificate: { level: 'warning', found: expect.stringMatching(/cannot use https.*self.signed/) },
      'public URL': { level: 'warning', mend: expect.stringContaining('certificate') },
    });
    const other = await runProgramToExit('galaxy-coordinator', ['doctor', '--data', network.folderOf('coordinator')]);
    expect(other).toMatchObject({
      code: 0,
      stdout: expect.stringMatching(/warning +public URLs +1 public URL failed.*\n +→ Use a/),
    });
  });

  it('explains why a stopped node would not start and exits with 1; `user list` still works', async () => {
    await network.stopNode('uppsala');
    const portInUse = `listen=127.0.0.1:${(selfSigned.address() as AddressInfo).port}`;
    const { code, stdout } = await command(
      'doctor',
      '--set',
      portInUse,
      '--set',
      'storage.minFreeBytes=1000000000000000',
    );
    expect(code).toBe(1);
    expect(stdout).toMatch(/FAILED +disk.*\n.*lower storage\.minFreeBytes/);
    expect(stdout).toMatch(/FAILED +ports +\S+ is used by another program\.\n +→ Stop that program/);
    expect((await json('user', 'list')).users).toMatchObject([{ username: 'al' }]);
    expect((await json('user', 'disable', 'al')).error.code).toBe('command/needs-running');
  });
});
