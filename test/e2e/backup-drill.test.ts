/** The restore drill: real processes are backed up while users work, lose their folders, and are restored by the commands alone. */
import { createHash } from 'node:crypto';
import { existsSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import type { BackupStatus } from '../../protocol/ops/backup/record.js';
import { callControl } from '../../protocol/runtime/control.js';
import { killAllPrograms, runProgram, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_PASSWORDS, eventually, newVisitor, passwordOf, startStandAlone } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-drill-');
const at = (name: string) => join(scratch.path, name);
const LARGE_BYTES = 4_000_000;

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** A dataset whose request was answered, and the bytes that it has or is going to have. */
interface Promised {
  id: string;
  sha256: string;
  answeredAt: number;
}

function promiseOf(id: string, text: string): Promised {
  return { id, sha256: createHash('sha256').update(text).digest('hex'), answeredAt: Date.now() };
}

class User {
  readonly promised: Promised[] = [];
  private count = 0;
  private password: string;

  private constructor(
    readonly name: string,
    private visitor: SimulatedUser,
    private readonly history: string,
  ) {
    this.password = passwordOf(name);
  }

  static async at(url: string, name: string): Promise<User> {
    const { visitor, history } = await newVisitor(url, name);
    return new User(name, visitor, history);
  }

  /** Uploads a file, pastes a text and runs a tool on both. All three are accepted before any of them is waited for. */
  async work(bytes = 2000): Promise<void> {
    const { visitor, history, promised } = this;
    this.count += 1;
    const line = `${this.name} ${this.count}`;
    const [sent, pasted] = [`${line} ${'x'.repeat(bytes)}\n`, `${line} pasted\n`];
    writeFileSync(at(this.name), sent);
    const one = await visitor.uploadFile(history, at(this.name), line, { ext: 'txt' });
    promised.push(promiseOf(one.id, sent));
    const two = await visitor.paste(history, pasted, { ext: 'txt' });
    promised.push(promiseOf(two.id, pasted));
    const inputs = { input1: { src: 'hda', id: one.id }, 'queries_0|input2': { src: 'hda', id: two.id } };
    const { outputs } = await visitor.runTool(history, 'cat1', inputs);
    const output = promiseOf(outputs[0]?.id ?? '', sent + pasted);
    promised.push(output);
    await this.untilReady(output);
  }

  /** Pastes a few texts at once, and waits for the last. */
  async pasteSome(): Promise<void> {
    for (let left = 4; left >= 0; left--) {
      this.count += 1;
      const text = `${this.name} ${this.count}\n`;
      const one = promiseOf((await this.visitor.paste(this.history, text, { ext: 'txt' })).id, text);
      this.promised.push(one);
      if (left === 0) await this.untilReady(one);
    }
  }

  /** For an administrator: uploads go on, and no tool starts. */
  async lockJobs(active: boolean): Promise<void> {
    const headers = { origin: new URL(this.visitor.base).origin };
    await this.visitor.api('/api/job_lock', { method: 'PUT', json: { active }, headers });
  }

  /** Gives her new API key. */
  async changeSecrets(folder: string): Promise<string> {
    const { id } = await this.visitor.whoAmI();
    const key = await this.visitor.api<string>(`/api/users/${id}/api_key`, { method: 'POST' });
    this.password = `another ${this.password}`;
    await callControl(folder, 'user-passwd', { login: this.name, password: this.password });
    return key;
  }

  async signIn(url: string): Promise<void> {
    this.visitor = new SimulatedUser(url);
    await this.visitor.open('/');
    await this.visitor.signIn(`${this.name}@example.org`, this.password);
    expect((await this.visitor.whoAmI()).username).toBe(this.name);
  }

  async expectToHave(promised: readonly Promised[]): Promise<void> {
    for (const one of promised) {
      await this.untilReady(one);
      expect((await this.visitor.download(one.id)).sha256, `dataset ${one.id} of ${this.name}`).toBe(one.sha256);
    }
    const items = await this.visitor.contents(this.history);
    expect(new Set(items.map(({ hid }) => hid)).size).toBe(items.length);
  }

  private async untilReady({ id }: Promised): Promise<void> {
    const state = await eventually(`dataset ${id} of ${this.name} has ended`, async () => {
      const { state } = await this.visitor.api<{ state: string }>(`/api/datasets/${id}`);
      return ['ok', 'error', 'paused'].includes(state) && state;
    });
    expect(state, `dataset ${id} of ${this.name}`).toBe('ok');
  }
}

/** The rounds are repeated without a pause for as long as `work` takes; each of their requests has to succeed. */
async function underLoad<T>(rounds: readonly (() => Promise<void>)[], work: () => Promise<T>): Promise<T> {
  let isOver = false;
  const load = rounds.map(async (round) => {
    while (!isOver) await round();
  });
  const done = work().finally(() => {
    isOver = true;
  });
  return (await Promise.all([done, ...load]))[0];
}

const atWork = (users: readonly User[]) => users.map((user) => () => user.work());

interface Summary {
  id: number;
  takenAt: number;
  wasRunning: boolean;
  copied: { bytes: number };
}

type Program = 'galaxy-node' | 'galaxy-coordinator';

async function backUp(program: Program, data: string): Promise<Summary> {
  const made = await runJsonCommand(program, ['backup', `${data}.backups`, '--keep', '2', '--data', data]);
  expect(made).toMatchObject({ isGood: true, lacking: [], snapshot: { wasRunning: true } });
  return made.snapshot as Summary;
}

async function loseAndRestore(program: Program, data: string): Promise<void> {
  rmSync(data, { recursive: true, maxRetries: 5 });
  const { code, stdout, stderr } = await runProgramToExit(program, ['restore', `${data}.backups`, '--data', data]);
  expect(code, stderr).toBe(0);
  expect(stdout.split('\n').at(-1)).toMatch(/^Next: .* start --data /);
  expect(stderr).toMatch(/^users' files: /m);
}

const statusOf = async <T>(folder: string) => (await callControl(folder, 'status', {})) as BackupStatus & T;

describe('a node that stands alone', () => {
  const folder = at('alone');
  const target = `${folder}.backups`;
  const start = () => startStandAlone({ folder, listen: '127.0.1.81' });

  it('has everything that it had accepted before its backup, jobs and uploads under way included', async () => {
    const node = await start();
    const users = [await User.at(node.url, 'ada'), await User.at(node.url, 'ben')];
    await users[0]?.work(LARGE_BYTES);
    expect((await statusOf(folder)).lastBackupAt).toBeNull();
    const first = await underLoad(atWork(users), () => backUp('galaxy-node', folder));

    // This backup is stopped in a file that would take it minutes, and then killed.
    const endless = join(folder, 'endless');
    writeFileSync(endless, '');
    truncateSync(endless, 2 ** 38);
    const killed = runProgram('galaxy-node', ['backup', target, '--data', folder]);
    await eventually('it copies', () => killed.errors.some((line) => line.startsWith('keys, tools')));
    killed.child.kill('SIGSTOP');
    await expect(backUp('galaxy-node', folder)).rejects.toMatchObject({ code: 'backup/locked' });
    await killed.killGroup();
    rmSync(endless);

    // With tools held back, jobs are certain to be unfinished at the moment. Uploads go on right through it.
    const admin = await User.at(node.url, 'cleo');
    await callControl(folder, 'user-create', { email: 'cleo@example.org', username: null, admin: true, password: '' });
    await admin.lockJobs(true);
    const before = users.map(({ promised }) => promised.length);
    const second = await underLoad([...atWork(users), () => admin.pasteSome()], async () => {
      await eventually('jobs wait', () => users.every(({ promised }, at) => promised.length === (before[at] ?? 0) + 3));
      const made = await backUp('galaxy-node', folder);
      await admin.lockJobs(false);
      return made;
    });
    expect([first.id, second.id]).toEqual([1, 2]);
    expect(first.copied.bytes).toBeGreaterThan(2 * LARGE_BYTES);
    expect(second.copied.bytes).toBeLessThan(LARGE_BYTES / 2);
    expect((await statusOf(folder)).lastBackupAt).toBe(second.takenAt);
    const given = [...users, admin].flatMap((user) => user.promised.map(({ id }) => id));

    await node.program.killGroup();
    expect(await runJsonCommand('galaxy-node', ['backup', 'verify', target])).toMatchObject({
      whole: [1, 2],
      damage: [],
    });
    await loseAndRestore('galaxy-node', folder);
    const restored = await start();
    for (const user of [...users, admin]) {
      await user.signIn(restored.url);
      await user.expectToHave(user.promised.filter(({ answeredAt }) => answeredAt < second.takenAt));
    }
    await admin.work();
    expect(admin.promised.slice(-3).filter(({ id }) => given.includes(id))).toEqual([]);
    const status = await statusOf<{ text: string[] }>(folder);
    expect(status.restoredFrom).toMatchObject({ snapshot: 2, takenAt: second.takenAt });
    expect(status.text.at(-1)).toMatch(/^Restored on .* from the backup of /);
    expect(existsSync(join(folder, 'backup-hold'))).toBe(false);
    await restored.program.stop();
  });
});

describe('a network', () => {
  const IDS = ['uppsala', 'freiburg'] as const;
  const network = new DemoNetwork({
    ...{ folder: at('network'), logLevel: 'warn', port: 0 },
    nodeArguments: ['--set', CHEAP_PASSWORDS],
    coordinatorArguments: ['--set', 'liveness.startGraceMs=3000'],
  });
  const [coordinator, uppsala] = [network.folderOf('coordinator'), network.folderOf('uppsala')];
  const allIsSafe = () =>
    eventually('all is safe', async () => {
      const copies = await Promise.all(IDS.map(async (id) => (await network.node(id).status()).copies));
      return copies.every(({ atRisk, logEntriesAtRisk }) => atRisk.objects === 0 && logEntriesAtRisk === 0);
    });

  it('loses a node and its coordinator together, and gets back also what was safe at the other node', async () => {
    await Promise.all([network.startCoordinator(), ...IDS.map((id) => network.startNode(id, DEMO_INSTITUTIONS[id]))]);
    await Promise.all(IDS.map((id) => network.join(id)));
    const users = await Promise.all(IDS.map((id) => User.at(network.node(id).ready.url, id)));
    await users[0]?.work(LARGE_BYTES);
    await allIsSafe();
    await callControl(coordinator, 'invite', { name: 'Oslo', at: null, days: null });

    const both = () => Promise.all([backUp('galaxy-node', uppsala), backUp('galaxy-coordinator', coordinator)]);
    const [first, second] = await underLoad(atWork(users), async () => [await both(), await both()] as const);
    for (const { copied } of first) expect(copied.bytes).toBeGreaterThan(2 * LARGE_BYTES);
    for (const { copied } of second) expect(copied.bytes).toBeLessThan(LARGE_BYTES / 2);
    expect((await statusOf(coordinator)).lastBackupAt).toBe(second[1].takenAt);

    // No backup has these: a user who is new, more work of all, and their new passwords and keys.
    users.push(await User.at(network.node('uppsala').ready.url, 'late'));
    await Promise.all(users.map((user) => user.work()));
    const homeOf = ({ name }: User) => network.folderOf(name === 'late' ? 'uppsala' : name);
    const keys = await Promise.all(users.map((user) => user.changeSecrets(homeOf(user))));
    await allIsSafe();
    const { blobs } = (await statusOf<CoordinatorStatus>(coordinator)).repository;

    await Promise.all([network.node('uppsala').program.killGroup(), network.coordinator?.killGroup()]);
    await Promise.all([loseAndRestore('galaxy-node', uppsala), loseAndRestore('galaxy-coordinator', coordinator)]);
    await network.startCoordinator();
    const status = await statusOf<CoordinatorStatus>(coordinator);
    expect(status.restoredFrom).toMatchObject({ snapshot: 2, takenAt: second[1].takenAt });
    expect(status.notice).toMatch(
      /restored from a backup, as its data folder could show.* 1 open invitation was withdrawn/,
    );
    await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
    await eventually('both serve', async () => (await statusOf<CoordinatorStatus>(coordinator)).serving === 2);

    await Promise.all(
      users.map(async (user, index) => {
        await eventually(`the new key of ${user.name} is known`, async () => {
          const answer = await fetch(`${network.networkUrl}/api/users/current?key=${keys[index]}`);
          return ((await answer.json()) as { username?: string }).username === user.name;
        });
        // Her home serves her a moment before it has told the directory of her new password.
        await eventually(`${user.name} signs in`, () => user.signIn(network.networkUrl).then(() => true));
        await user.work();
        await user.expectToHave(user.promised);
      }),
    );
    await allIsSafe();
    await eventually('the repository has all again', async () => {
      const { repository } = await statusOf<CoordinatorStatus>(coordinator);
      return repository.blobs >= blobs + 3 * users.length;
    });
    const logs = [network.coordinator, ...IDS.map((id) => network.node(id).program)].flatMap(
      (one) => one?.errors ?? [],
    );
    expect(logs.filter((line) => /two versions of one segment|"level":(50|"error")/.test(line))).toEqual([]);
    expect(await (await fetch(`${network.networkUrl}/api/network/status`)).text()).not.toContain('lastBackupAt');
  });
});
