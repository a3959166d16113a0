/** Ctrl+C at a member in a pseudo-terminal, and `stop`, as its administrator and the coordinator's operator see them. */

import { spawn } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { packageRoot } from '../../protocol/runtime/package.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { CHEAP_HASHING_SETTING, eventually, signUpTestUser } from '../support/stand-alone.js';

const LEAVER = { name: 'Leaver', at: '59,17', address: getLoopbackAddress(1, 41) };
const HEIR = { name: 'Heir', at: '48,7', address: getLoopbackAddress(1, 42) };
/** A paused heir does not fetch the files of its new users, so that only the leaver's handover copies them. */
const SETTINGS = [CHEAP_HASHING_SETTING, 'replication.paused=true', 'replication.maxBytesPerSecond=100000'];
const DIRECT = 'node dist/bin/galaxy-node.js start';
/** Bash replaces itself with the node, which then gets each Ctrl+C from the terminal and again from npm. */
const NPM_WITH_BASH = 'npm start --script-shell=bash --';

const scratch = scratchFolder('galaxy-terminal-stop-');
const nodeArguments = SETTINGS.flatMap((setting) => ['--set', setting]);
const network = new DemoNetwork({ folder: scratch.path, logLevel: 'warn', port: 0, nodeArguments });
const folder = network.folderOf('leaver');
let users = 0;

async function listPeers(): Promise<string> {
  return (await runProgramToExit('galaxy-coordinator', ['peers', '--data', network.folderOf('coordinator')])).stdout;
}

async function uploadAsNewUser(url: string, bytes: number): Promise<void> {
  await eventually('the node serves', async () => /Leaver +serving /.test(await listPeers()));
  await eventually(
    'its web client is unpacked',
    async () => (await new SimulatedUser(url).open('/login/start')).status === 200,
  );
  const { visitor, history } = await signUpTestUser(url, `user${users++}`);
  const file = join(scratch.path, 'upload.bin');
  writeFileSync(file, randomBytes(bytes));
  const { id } = await visitor.uploadFile(history, file, 'reads', { ext: 'data' });
  expect((await visitor.waitForDataset(id)).state).toBe('ok');
}

async function startInTerminal(command: string) {
  const listen = ['--listen', `${LEAVER.address}:0`, '--set', `network.listen=["/ip4/${LEAVER.address}/tcp/0"]`];
  const words = ['--data', folder, ...listen, ...nodeArguments].map((word) => `'${word}'`);
  const terminal = spawn('script', ['-qefc', `exec ${command} ${words.join(' ')}`, '/dev/null'], {
    cwd: packageRoot(),
    env: { PATH: process.env.PATH, HOME: process.env.HOME, npm_config_update_notifier: 'false' },
  });
  const exited = once(terminal, 'close').then(([code]) => code);
  onTestFinished(() => {
    const running = DataFolder.running(folder);
    if (running) process.kill(running.pid, 'SIGKILL');
    terminal.kill('SIGKILL');
  });
  let screen = '';
  terminal.stdout.on('data', (text) => {
    screen += text;
  });
  const findUrl = () => /Galaxy is at (\S+)\s/.exec(screen)?.[1];
  await eventually('the node is ready', () => findUrl() !== undefined || terminal.exitCode !== null);
  const url = findUrl() ?? expect.fail(screen);
  return { url, exited, read: () => screen, pressControlC: () => terminal.stdin.write('\x03') };
}

beforeAll(async () => {
  await network.startCoordinator();
  for (const [id, place] of Object.entries({ leaver: LEAVER, heir: HEIR })) {
    await network.startNode(id, place);
    await network.join(id);
  }
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

it('`stop` exits with 0, and names what remains to its caller and at the coordinator', async () => {
  const { ready, program } = network.node('leaver');
  await uploadAsNewUser(ready.url, 70_000);
  const { code, stdout } = await runProgramToExit('galaxy-node', ['stop', '--data', folder]);
  expect([code, (await program.exited).code]).toEqual([0, 0]);
  expect(stdout).toMatch(
    /^Stored only on this node .* 1 file, 70.0 kB.*\nReplication is paused.*\nThe node is stopping.$/,
  );
  expect(await listPeers()).toMatch(/Leaver +stopped .*Unavailable until Leaver is back: .*1 file, 70.0 kB/s);
});

it('SIGINT without a terminal moves no user', async () => {
  const { ready, program } = await network.startNode('leaver', LEAVER);
  await uploadAsNewUser(ready.url, 1000);
  expect((await program.stop('SIGINT')).code).toBe(0);
  expect((await network.peers()).find(({ name }) => name === LEAVER.name)).toMatchObject({
    accounts: 2,
    awayUntilMs: null,
  });
});

for (const command of [DIRECT, NPM_WITH_BASH, 'npm start --']) {
  itWithPrograms('script')(`one Ctrl+C hands over users and data under \`${command}\``, async () => {
    const terminal = await startInTerminal(command);
    await uploadAsNewUser(terminal.url, 300_000);
    terminal.pressControlC();
    const code = await terminal.exited;
    expect(terminal.read()).toMatch(/Press Ctrl\+C again.*Moved 1 active user.*All data on this node has a copy/s);
    expect(await listPeers()).toMatch(/Leaver was stopped at .* All its data had a copy elsewhere/);
    // Another shell may stay between npm and the node, and report the signal as its own exit code.
    if (command === DIRECT || command === NPM_WITH_BASH) expect(code).toBe(0);
  });
}

for (const command of [DIRECT, NPM_WITH_BASH]) {
  itWithPrograms('script')(`a second Ctrl+C stops at once under \`${command}\``, async () => {
    const terminal = await startInTerminal(command);
    await uploadAsNewUser(terminal.url, 10_000_000);
    terminal.pressControlC();
    await eventually('it shows progress', () => /left, [\d.]+ MB, for at most [1-8]\d s/.test(terminal.read()));
    terminal.pressControlC();
    expect(await terminal.exited).toBe(130);
    expect(terminal.read()).toContain('stopping immediately');
  });
}

itWithPrograms('script')("SIGINT acts as `stop` at a script's node that has inherited the terminal", async () => {
  const { url, exited } = await startInTerminal(`sh -c '"$@"; exit $?' sh ${DIRECT}`);
  await uploadAsNewUser(url, 1000);
  process.kill(DataFolder.running(folder)?.pid ?? expect.fail('the node does not run'), 'SIGINT');
  expect(await exited).toBe(0);
  expect(await listPeers()).toMatch(/Leaver +stopped/);
  expect((await network.peers()).find(({ name }) => name === LEAVER.name)).toMatchObject({ awayUntilMs: null });
});
