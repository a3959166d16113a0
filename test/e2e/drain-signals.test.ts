/** A drain that is stopped, killed and restarted while it replicates data still completes and loses nothing. */

import { randomBytes } from 'node:crypto';
import { copyFileSync, existsSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DemoNetwork, type RunningDemoNode } from '../../bin/demo/network.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { sendControlCommand } from '../../protocol/runtime/control.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { CHEAP_HASHING_SETTING, eventually, getTestPassword, signUpTestUser } from '../support/stand-alone.js';

const FILES = 8;
const FILE_BYTES = 2 ** 20;
const LEAVER = { name: 'Leaver', at: '59,17', address: getLoopbackAddress(1, 41) };
const HEIR = { name: 'Heir', at: '48,7', address: getLoopbackAddress(1, 42) };
/**
 * Capacity for only some of the files, so that the drain stalls in its data step until the limit is lifted. The
 * repository has the limit, because the heir's own would not apply to the files of a user whom it hosts.
 */
const LOW_CAPACITY = 3 * FILE_BYTES;

const scratch = scratchFolder('galaxy-drain-signals-');
const network = new DemoNetwork({
  folder: scratch.path,
  logLevel: 'warn',
  port: 0,
  nodeArguments: [...['--set', CHEAP_HASHING_SETTING], ...['--set', 'network.onTerminate=drain']],
});
const datasets = new Map<string, string>();

interface DrainReport {
  drain: { step: string | null; left: { objects: number } | null; state: string } | null;
}
interface Outcome {
  safe: boolean;
  text: string[];
}

const report = async () => (await sendControlCommand(network.folderOf('leaver'), 'status', {})) as DrainReport;

/** Starts a drain as `galaxy-node drain` does. `midway` resolves once some but not all files are replicated. */
function beginDrain(node: RunningDemoNode): { midway: Promise<void>; outcome: Promise<Outcome> } {
  let signalMidway: () => void = () => {};
  const midway = new Promise<void>((resolve) => {
    signalMidway = resolve;
  });
  const outcome = sendControlCommand(node.folder, 'drain', {}, (progress) => {
    const left = Number(progress.objectsLeft ?? 0);
    if (String(progress.step).startsWith('data') && left > 0 && left < FILES) signalMidway();
  }) as Promise<unknown> as Promise<Outcome>;
  outcome.catch(() => {});
  return { midway, outcome };
}

async function setRepositoryCapacity(bytes: number | null): Promise<void> {
  const args = ['config', 'set', 'repository.capacityBytes', String(bytes), '--data', network.folderOf('coordinator')];
  expect(await runProgramToExit('galaxy-coordinator', args)).toMatchObject({ code: 0 });
}

const startLeaver = () => network.startNode('leaver', LEAVER);

/** Restarts the draining node and waits until its drain has resumed in the data step. */
async function startMidway(): Promise<RunningDemoNode> {
  const node = await startLeaver();
  await eventually('the drain resumes', async () => {
    const { drain } = await report();
    return drain?.state === 'draining' && drain.step === 'data' && (drain.left?.objects ?? 0) > 0;
  });
  return node;
}

beforeAll(async () => {
  await network.startCoordinator();
  await setRepositoryCapacity(LOW_CAPACITY);
  for (const [id, place] of Object.entries({ leaver: LEAVER, heir: HEIR })) {
    await network.startNode(id, place);
    await network.join(id);
  }
  const { visitor, history } = await signUpTestUser(network.node('leaver').ready.url, 'ada');
  const file = join(scratch.path, 'upload.bin');
  for (let n = 0; n < FILES; n++) {
    writeFileSync(file, randomBytes(FILE_BYTES));
    const { id } = await visitor.uploadFile(history, file, `file ${n}`, { ext: 'data' });
    expect((await visitor.waitForDataset(id)).state).toBe('ok');
    datasets.set(id, (await visitor.download(id)).sha256);
  }
});

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe('a drain that is replicating data', () => {
  it('continues on SIGTERM; on SIGINT it fails with a hint and notifies the waiting command', async () => {
    const node = network.node('leaver');
    const { midway, outcome } = beginDrain(node);
    await midway;
    node.program.child.kill('SIGTERM');
    // SIGTERM requests a drain. One is already in progress, so the node keeps running.
    expect((await report()).drain?.state).toBe('draining');
    const { code } = await node.program.stop('SIGINT');
    expect(code).toBe(1);
    expect(await outcome).toEqual({
      safe: false,
      text: ['The node was stopped. The drain resumes at the next start.'],
    });
    const stderr = node.program.errors.join('\n');
    expect(stderr).toContain('The node was stopped before its drain finished. There is no receipt');
    expect(stderr).toContain('Start the node again to resume the drain.');
    expect(existsSync(join(node.folder, 'receipt.txt'))).toBe(false);
  });

  it('exits with code 1 on SIGINT or `stop`, and with code 130 on a second SIGTERM', async () => {
    const interrupted = await startMidway();
    expect((await interrupted.program.stop('SIGINT')).code).toBe(1);
    const stopped = await startMidway();
    await sendControlCommand(stopped.folder, 'stop', {});
    expect((await stopped.program.exited).code).toBe(1);
    expect(stopped.program.output.at(-1)).toContain('"drain/interrupted"');
    const twice = await startMidway();
    twice.program.child.kill('SIGTERM');
    expect((await report()).drain?.state).toBe('draining');
    expect((await twice.program.stop('SIGTERM')).code).toBe(130);
  });

  it('resumes after SIGKILL and completes with no data loss and a valid receipt', async () => {
    const killed = await startMidway();
    await killed.program.killGroup();
    const node = await startMidway();
    // A second `drain` command attaches to the drain in progress.
    const { outcome } = beginDrain(node);
    await network.node('heir').program.stop();
    await setRepositoryCapacity(null);
    await network.startNode('heir', HEIR);
    const { safe, text } = await outcome;
    expect([safe, text[0]]).toEqual([true, 'All data has been handed over and verified.']);
    expect((await node.program.exited).code).toBe(0);
    const file = join(node.folder, 'receipt.txt');
    const verified = await runProgramToExit('galaxy-coordinator', [...['receipt', 'verify', file]]);
    expect([verified.code, readFileSync(file, 'utf8').length > 100]).toEqual([0, true]);

    const visitor = new SimulatedUser(network.node('heir').ready.url);
    await visitor.signIn('ada@example.org', getTestPassword('ada'));
    for (const [id, sha256] of datasets) expect((await visitor.download(id)).sha256).toBe(sha256);
    const [row] = (await network.peers()).filter(({ name }) => name === LEAVER.name);
    expect(row).toMatchObject({ state: 'drained', presence: 'left' });
  });

  it('has a receipt that is void after a start, and never valid without the coordinator', async () => {
    const folder = network.folderOf('leaver');
    const kept = join(folder, '..', 'kept.receipt');
    copyFileSync(join(folder, 'receipt.txt'), kept);
    const verify = async (...words: string[]) => {
      const { code, stdout, stderr } = await runProgramToExit('galaxy-coordinator', ['receipt', 'verify', ...words]);
      return `${code} ${stdout}${stderr}`;
    };
    expect(await verify(kept)).toMatch(/^0 Valid\..*Nothing was given up.*may be deleted/s);
    expect(await verify(kept, '--url', network.node('heir').ready.url)).toMatch(/^1 .*could not be asked/);
    await network.startNode('leaver', LEAVER);
    await eventually('the receipt is void', async () => /^1 The receipt is void/.test(await verify(kept)));
    await network.coordinator?.stop();
    expect(await verify(kept)).toMatch(/^1 .*may be void/);
    expect(await verify(join(folder, 'receipt-no-longer-valid.txt'))).toMatch(/^1 The receipt is void/);
    expect(await verify(join(folder, 'receipt.txt'))).toMatch(/^1 The receipt is void.*Do not delete/s);
    expect(await verify(kept, '--signature-only')).toMatch(/^0 The signature is correct.*Do not delete/s);
  });
});
