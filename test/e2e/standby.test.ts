/**
 * Coordinator failover with real processes and etcd: automatic when the active machine is lost under load, then manual.
 */
import { existsSync, mkdtempSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { BASEL_INSTITUTION, DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { killAllPrograms, runProgramToExit } from '../../bin/demo/processes.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { eventually, pause } from '../../bin/demo/waits.js';
import type { RunningEtcd } from '../support/etcd.js';
import { startEtcd } from '../support/etcd.js';
import { itWithPrograms } from '../support/programs.js';
import { fetchCoordinatorStatus, startStandby } from '../support/standby-process.js';

const PASSWORD = 'a password for the test';
const WAIT_MS = 90_000;
const folder = mkdtempSync(join(tmpdir(), 'galaxy-standby-'));
const network = new DemoNetwork({ folder, logLevel: 'info', port: 0 });
let etcd: RunningEtcd | undefined;
let isLoaded = true;

afterAll(async () => {
  isLoaded = false;
  await killAllPrograms();
  await etcd?.stop();
  rmSync(folder, { recursive: true, force: true });
});

const command = (name: string, ...args: string[]) =>
  runJsonCommand('galaxy-coordinator', [...args, '--data', network.folderOf(name)]);
const printed = async (name: string, word: string) =>
  (await runProgramToExit('galaxy-coordinator', [word, '--data', network.folderOf(name)])).stdout;
const untilServing = (name: string, nodes: number) =>
  eventually(
    'the nodes register',
    WAIT_MS,
    async () => (await fetchCoordinatorStatus(network.folderOf(name))).serving === nodes,
  );

/**
 * A user that skips the redirect through the coordinator after sign-up, which would fail if the coordinator crashed
 * just then.
 */
class NonRedirectingUser extends SimulatedUser {
  override open(path: string) {
    return super.open(path.startsWith('/') ? path : '/api/version');
  }
}

async function signUp(name: string, node: string): Promise<SimulatedUser> {
  const user = new SimulatedUser(network.node(node).ready.url);
  await user.signUp(`${name}@example.org`, name, PASSWORD);
  return user;
}

itWithPrograms('etcd')(
  'no request fails and nothing acknowledged is lost when the active coordinator is lost under load',
  async () => {
    etcd = await startEtcd(folder);
    await network.startCoordinator(['--set', `etcd.endpoints=["${etcd.url}"]`]);
    for (const [id, place] of Object.entries(DEMO_INSTITUTIONS)) {
      await network.startNode(id, place);
      await network.join(id);
    }
    const standby = await (await startStandby(network)).ready;
    expect(await (await fetch(`${standby.url}/readyz`)).json()).toMatchObject({ reasons: [{ code: 'standby' }] });
    expect(await (await fetch(String(standby.metricsUrl))).text()).toMatch(
      /^galaxy_standby_directory_lag_seconds\S* \d/m,
    );
    expect(await printed('coordinator', 'status')).toContain('The standby at Basel: directory');
    expect(await printed('standby', 'doctor')).toContain('This is the standby at Basel');
    await expect(command('standby', 'invite', '--name', 'Graz')).rejects.toMatchObject({ code: 'standby/passive' });

    const [ada, ben] = [await signUp('ada', 'uppsala'), await signUp('ben', 'freiburg')];
    const failures: unknown[] = [];
    const work = async (user: SimulatedUser) => {
      const { id } = await user.currentHistory();
      let count = 0;
      for (; isLoaded; await pause(300)) {
        await user.paste(id, `${id} ${count++}\n`);
        expect(await user.contents(id)).toHaveLength(count);
      }
    };
    const signedUp: string[] = [];
    const keepSigningUp = async () => {
      for (let count = 0; isLoaded; await pause(500)) {
        const name = `user-${count++}`;
        await new NonRedirectingUser(network.node('freiburg').ready.url).signUp(`${name}@example.org`, name, PASSWORD);
        signedUp.push(name);
      }
    };
    const load = Promise.all(
      [work(ada), work(ben), keepSigningUp()].map((one) => one.catch((error) => failures.push(error))),
    );
    await eventually('users sign up', WAIT_MS, async () => signedUp.length >= 2);
    const keyPath = `/api/users/${(await ada.whoAmI()).id}/api_key`;
    const headers = { origin: ada.base };
    const revokedKey = await ada.api<string>(keyPath, { method: 'POST', headers });
    await command('coordinator', 'revoke', DEMO_INSTITUTIONS.melbourne.name, '--reason', 'a test', '--yes');
    await ada.fetch(keyPath, { method: 'DELETE', headers });
    const goodKey = await ada.api<string>(keyPath, { method: 'POST', headers });
    await network.coordinator?.killGroup();
    rmSync(network.folderOf('coordinator'), { recursive: true });

    await untilServing('standby', 2);
    const before = signedUp.length;
    await eventually('users sign up again', WAIT_MS, async () => signedUp.length > before || failures.length > 0);
    isLoaded = false;
    await load;
    expect(failures).toEqual([]);
    const { networkUrl } = await fetchCoordinatorStatus(network.folderOf('standby'));
    for (const name of signedUp) {
      const user = new SimulatedUser(networkUrl);
      await user.signIn(name, PASSWORD);
      expect((await user.whoAmI()).username).toBe(name);
    }
    const statusWith = async (key: string) =>
      (await fetch(`${networkUrl}/api/histories`, { headers: { 'x-api-key': key } })).status;
    expect([await statusWith(revokedKey), await statusWith(goodKey)]).toEqual([401, 200]);
    expect((await command('standby', 'peers')).peers).toContainEqual(
      expect.objectContaining({ name: DEMO_INSTITUTIONS.melbourne.name, state: 'revoked' }),
    );

    await network.node('melbourne').program.killGroup();
    const basel = await network.startNode('basel', BASEL_INSTITUTION);
    await basel.command('join', String((await command('standby', 'invite', '--name', BASEL_INSTITUTION.name)).line));
    await network.node('uppsala').command('drain');
    expect((await command('standby', 'peers')).peers).toContainEqual(
      expect.objectContaining({ name: DEMO_INSTITUTIONS.uppsala.name, state: 'drained' }),
    );
    expect(await statusWith(goodKey)).toBe(200);
  },
  300_000,
);

itWithPrograms('etcd')(
  'a lost machine is replaced, and `promote` exchanges the roles while etcd is down',
  async () => {
    const file = join(folder, 'enrolment.json');
    const add = () => command('standby', 'standby', 'add', '--name', 'Graz', '--out', file);
    await expect(add()).rejects.toMatchObject({ code: 'standby/exists' });
    expect(existsSync(file)).toBe(false);
    await command('standby', 'standby', 'remove');
    await add();
    expect(statSync(file).mode & 0o777).toBe(0o600);
    writeFileSync(file, '{"key":');
    await expect(command('third', 'init', '--standby', file)).rejects.toMatchObject({ code: 'standby/bad-file' });
    await command('standby', 'standby', 'remove');

    // The network's name still points at the machine that was lost first, so Eva's browser must not be sent there.
    await startStandby(network, 'third', 'standby', ['--set', `publicUrl=${network.networkUrl}`]);
    await etcd?.stop();
    expect(await command('third', 'promote')).toMatchObject({ promoted: true });
    await untilServing('third', 2);
    expect(await (await signUp('eva', 'basel')).whoAmI()).toMatchObject({ username: 'eva' });
    await eventually('the former coordinator follows', WAIT_MS, async () => {
      const { standby } = await fetchCoordinatorStatus(network.folderOf('standby'));
      return standby?.role === 'standby' && standby.repositoryLagMs === 0;
    });
    expect(await printed('third', 'doctor')).toContain('Automatic failover is not available');
  },
  300_000,
);
