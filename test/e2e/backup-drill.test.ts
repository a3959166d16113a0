/**
 * Restore drill: real processes are backed up under load, lose their data folders, and are restored using only the CLI.
 */

import { createHash } from 'node:crypto';
import { existsSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, DemoNetwork, runJsonCommand } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import type { CoordinatorStatus } from '../../coordinator/coordinator.js';
import type { BackupStatus } from '../../protocol/ops/backup/record.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import {
  CHEAP_HASHING_SETTING,
  eventually,
  getTestPassword,
  signUpTestUser,
  startStandaloneTestNode,
} from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-drill-');
const at = (name: string) => join(scratch.path, name);
const LARGE_BYTES = 4_000_000;

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

/** A dataset that the node has accepted, with the hash of its expected content. */
interface ExpectedDataset {
  id: string;
  sha256: string;
  answeredAt: number;
}

function expectedDataset(id: string, text: string): ExpectedDataset {
  return { id, sha256: createHash('sha256').update(text).digest('hex'), answeredAt: Date.now() };
}

class User {
  readonly promised: ExpectedDataset[] = [];
  private count = 0;
  private password: string;

  private constructor(
    readonly name: string,
    private visitor: SimulatedUser,
    private readonly history: string,
  ) {
    this.password = getTestPassword(name);
  }

  static async at(url: string, name: string): Promise<User> {
    const { visitor, history } = await signUpTestUser(url, name);
    return new User(name, visitor, history);
  }

  /** Uploads a file, pastes a text and runs a tool on both. Submits all three before waiting for the output. */
  async work(bytes = 2000): Promise<void> {
    const { visitor, history, promised } = this;
    this.count += 1;
    const line = `${this.name} ${this.count}`;
    const [sent, pasted] = [`${line} ${'x'.repeat(bytes)}\n`, `${line} pasted\n`];
    writeFileSync(at(this.name), sent);
    const one = await visitor.uploadFile(history, at(this.name), line, { ext: 'txt' });
    promised.push(expectedDataset(one.id, sent));
    const two = await visitor.paste(history, pasted, { ext: 'txt' });
    promised.push(expectedDataset(two.id, pasted));
    const inputs = { input1: { src: 'hda', id: one.id }, 'queries_0|input2': { src: 'hda', id: two.id } };
    const { outputs } = await visitor.runTool(history, 'cat1', inputs);
    const output = expectedDataset(outputs[0]?.id ?? '', sent + pasted);
    promised.push(output);
    await this.untilReady(output);
  }

  /** Pastes five texts in a row and waits for the last dataset. */
  async pasteSome(): Promise<void> {
    for (let left = 4; left >= 0; left--) {
      this.count += 1;
      const text = `${this.name} ${this.count}\n`;
      const one = expectedDataset((await this.visitor.paste(this.history, text, { ext: 'txt' })).id, text);
      this.promised.push(one);
      if (left === 0) await this.untilReady(one);
    }
  }

  /** Sets the job lock (admins only). While it is active, uploads run but no tool job starts. */
  async lockJobs(active: boolean): Promise<void> {
    const headers = { origin: new URL(this.visitor.base).origin };
    await this.visitor.api('/api/job_lock', { method: 'PUT', json: { active }, headers });
  }

  /** Changes the user's password and API key, and returns the new key. */
  async changeSecrets(folder: string): Promise<string> {
    const { id } = await this.visitor.whoAmI();
    const key = await this.visitor.api<string>(`/api/users/${id}/api_key`, { method: 'POST' });
    // A reset would revoke the keys of an account whose address is not proved.
    await sendControlCommand(folder, 'user-verify', { login: this.name });
    this.password = `another ${this.password}`;
    await sendControlCommand(folder, 'user-passwd', { login: this.name, password: this.password });
    return key;
  }

  async signIn(url: string): Promise<void> {
    this.visitor = new SimulatedUser(url);
    await this.visitor.open('/');
    await this.visitor.signIn(`${this.name}@example.org`, this.password);
    expect((await this.visitor.whoAmI()).username).toBe(this.name);
  }

  async expectToHave(promised: readonly ExpectedDataset[]): Promise<void> {
    for (const one of promised) {
      await this.untilReady(one);
      expect((await this.visitor.download(one.id)).sha256, `dataset ${one.id} of ${this.name}`).toBe(one.sha256);
    }
    const items = await this.visitor.contents(this.history);
    expect(new Set(items.map(({ hid }) => hid)).size).toBe(items.length);
  }

  private async untilReady({ id }: ExpectedDataset): Promise<void> {
    const state = await eventually(`dataset ${id} of ${this.name} has ended`, async () => {
      const { state } = await this.visitor.api<{ state: string }>(`/api/datasets/${id}`);
      return ['ok', 'error', 'paused'].includes(state) && state;
    });
    expect(state, `dataset ${id} of ${this.name}`).toBe('ok');
  }
}

/** Runs `work` while repeating each of `rounds` in a loop as background load. Every round must succeed. */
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

const workloads = (users: readonly User[]) => users.map((user) => () => user.work());

interface SnapshotSummary {
  id: number;
  takenAt: number;
  wasRunning: boolean;
  copied: { bytes: number };
}

type Program = 'galaxy-node' | 'galaxy-coordinator';

async function backUp(program: Program, data: string): Promise<SnapshotSummary> {
  const backup = await runJsonCommand(program, ['backup', `${data}.backups`, '--keep', '2', '--data', data]);
  expect(backup).toMatchObject({ isGood: true, lacking: [], snapshot: { wasRunning: true } });
  return backup.snapshot as SnapshotSummary;
}

async function loseAndRestore(program: Program, data: string): Promise<void> {
  rmSync(data, { recursive: true, maxRetries: 5 });
  const { code, stdout, stderr } = await runProgramToExit(program, ['restore', `${data}.backups`, '--data', data]);
  expect(code, stderr).toBe(0);
  expect(stdout.split('\n').at(-1)).toMatch(/^Next: .* start --data /);
  expect(stderr).toMatch(/^restoring user files: /m);
}

const getStatus = async <T>(folder: string) => (await sendControlCommand(folder, 'status', {})) as BackupStatus & T;

describe('a standalone node', () => {
  const folder = at('alone');
  const target = `${folder}.backups`;
  const start = () => startStandaloneTestNode({ folder, listen: getLoopbackAddress(1, 81) });

  it('restores everything that it accepted before the backup, including jobs and uploads in progress', async () => {
    const node = await start();
    const users = [await User.at(node.url, 'ada'), await User.at(node.url, 'ben')];
    await users[0]?.work(LARGE_BYTES);
    expect((await getStatus(folder)).lastBackupAt).toBeNull();
    const first = await underLoad(workloads(users), () => backUp('galaxy-node', folder));

    // Suspend and then kill a backup while it copies a file that would take minutes.
    const hugeFile = join(folder, 'endless');
    writeFileSync(hugeFile, '');
    truncateSync(hugeFile, 2 ** 38);
    const killed = spawnProgram('galaxy-node', ['backup', target, '--data', folder]);
    await eventually('it copies', () => killed.errors.some((line) => line.startsWith('copying keys, tools')));
    killed.child.kill('SIGSTOP');
    await expect(backUp('galaxy-node', folder)).rejects.toMatchObject({ code: 'backup/locked' });
    await killed.killGroup();
    rmSync(hugeFile);

    // The job lock guarantees unfinished jobs at the time of the snapshot. Uploads continue throughout.
    const admin = await User.at(node.url, 'cleo');
    await sendControlCommand(folder, 'user-promote', { login: 'cleo@example.org', admin: true });
    await admin.lockJobs(true);
    const before = users.map(({ promised }) => promised.length);
    const second = await underLoad([...workloads(users), () => admin.pasteSome()], async () => {
      await eventually('jobs wait', () => users.every(({ promised }, at) => promised.length === (before[at] ?? 0) + 3));
      const backup = await backUp('galaxy-node', folder);
      await admin.lockJobs(false);
      return backup;
    });
    expect([first.id, second.id]).toEqual([1, 2]);
    expect(first.copied.bytes).toBeGreaterThan(2 * LARGE_BYTES);
    expect(second.copied.bytes).toBeLessThan(LARGE_BYTES / 2);
    expect((await getStatus(folder)).lastBackupAt).toBe(second.takenAt);
    const usedIds = [...users, admin].flatMap((user) => user.promised.map(({ id }) => id));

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
    expect(admin.promised.slice(-3).filter(({ id }) => usedIds.includes(id))).toEqual([]);
    const status = await getStatus<{ text: string[] }>(folder);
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
    nodeArguments: ['--set', CHEAP_HASHING_SETTING],
    coordinatorArguments: ['--set', 'liveness.startGraceMs=3000'],
  });
  const [coordinator, uppsala] = [network.folderOf('coordinator'), network.folderOf('uppsala')];
  const waitUntilSafe = () =>
    eventually('all is safe', async () => {
      const copies = await Promise.all(IDS.map(async (id) => (await network.node(id).status()).copies));
      return copies.every(({ atRisk, logEntriesAtRisk }) => atRisk.objects === 0 && logEntriesAtRisk === 0);
    });

  it('restores a node and the coordinator, and recovers newer data from the surviving node', async () => {
    await Promise.all([network.startCoordinator(), ...IDS.map((id) => network.startNode(id, DEMO_INSTITUTIONS[id]))]);
    await Promise.all(IDS.map((id) => network.join(id)));
    const users = await Promise.all(IDS.map((id) => User.at(network.node(id).ready.url, id)));
    await users[0]?.work(LARGE_BYTES);
    await waitUntilSafe();
    await sendControlCommand(coordinator, 'invite', { name: 'Oslo', at: null, days: null });

    const both = () => Promise.all([backUp('galaxy-node', uppsala), backUp('galaxy-coordinator', coordinator)]);
    const [first, second] = await underLoad(workloads(users), async () => [await both(), await both()] as const);
    for (const { copied } of first) expect(copied.bytes).toBeGreaterThan(2 * LARGE_BYTES);
    for (const { copied } of second) expect(copied.bytes).toBeLessThan(LARGE_BYTES / 2);
    expect((await getStatus(coordinator)).lastBackupAt).toBe(second[1].takenAt);

    // Create data that is in no backup: a new user, more datasets, and new passwords and API keys.
    users.push(await User.at(network.node('uppsala').ready.url, 'late'));
    await Promise.all(users.map((user) => user.work()));
    const homeOf = ({ name }: User) => network.folderOf(name === 'late' ? 'uppsala' : name);
    const keys = await Promise.all(users.map((user) => user.changeSecrets(homeOf(user))));
    await waitUntilSafe();
    const { blobs } = (await getStatus<CoordinatorStatus>(coordinator)).repository;

    await Promise.all([network.node('uppsala').program.killGroup(), network.coordinator?.killGroup()]);
    await Promise.all([loseAndRestore('galaxy-node', uppsala), loseAndRestore('galaxy-coordinator', coordinator)]);
    await network.startCoordinator();
    const status = await getStatus<CoordinatorStatus>(coordinator);
    expect(status.restoredFrom).toMatchObject({ snapshot: 2, takenAt: second[1].takenAt });
    expect(status.notice).toMatch(
      /restored from a backup \(detected from its data folder\).* 1 open invitation was withdrawn/,
    );
    await network.startNode('uppsala', DEMO_INSTITUTIONS.uppsala);
    await eventually('both serve', async () => (await getStatus<CoordinatorStatus>(coordinator)).serving === 2);

    await Promise.all(
      users.map(async (user, index) => {
        await eventually(`the new key of ${user.name} is known`, async () => {
          const response = await fetch(`${network.networkUrl}/api/users/current?key=${keys[index]}`);
          return ((await response.json()) as { username?: string }).username === user.name;
        });
        // Retry, because the home node serves the user shortly before it reports the new password to the directory.
        await eventually(`${user.name} signs in`, () => user.signIn(network.networkUrl).then(() => true));
        await user.work();
        await user.expectToHave(user.promised);
      }),
    );
    await waitUntilSafe();
    await eventually('the repository has all again', async () => {
      const { repository } = await getStatus<CoordinatorStatus>(coordinator);
      return repository.blobs >= blobs + 3 * users.length;
    });
    const logs = [network.coordinator, ...IDS.map((id) => network.node(id).program)].flatMap(
      (one) => one?.errors ?? [],
    );
    expect(logs.filter((line) => /detected a forked log segment|"level":(50|"error")/.test(line))).toEqual([]);
    expect(await (await fetch(`${network.networkUrl}/api/network/status`)).text()).not.toContain('lastBackupAt');
  });
});
