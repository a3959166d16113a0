/**
 * Upgrade drill: real processes of version 0.1.0 are upgraded one by one while users work, and then rolled back. The
 * tests of each group build on each other. A clone without that version's commit runs only the last group.
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { DEMO_INSTITUTIONS, runJsonCommand } from '../../bin/demo/network.js';
import type { DataFolderIdentity } from '../../protocol/runtime/data-folder.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { hashFilesInFolder } from '../support/folder-hash.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { buildNodeStartArguments, eventually } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { createMixedVersionNetwork } from '../support/upgrade/mixed-network.js';
import { saveFolderFixture, unpackFolderFixture } from '../support/upgrade/stored-folder.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-');
const describeWithHistory = describe.skipIf(!hasRelease('0.1.0') && process.env.CI !== 'true');
const NOW = packageVersion();
const ADDRESS = getLoopbackAddress(1, 41);
const WORKFLOW = {
  class: 'GalaxyWorkflow',
  label: 'twice',
  inputs: { text: 'data' },
  steps: { cat: { tool_id: 'cat1', in: { input1: 'text' } } },
};

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

const infoOf = (folder: string) => JSON.parse(readFileSync(join(folder, 'folder.json'), 'utf8')) as DataFolderIdentity;

async function expectOldRefuses(program: 'galaxy-node' | 'galaxy-coordinator', folder: string): Promise<void> {
  const before = hashFilesInFolder(folder);
  const { code, stderr } = await runProgramToExit(program, ['start', '--data', folder], {
    packageFolder: ensureReleaseBuilt('0.1.0'),
  });
  expect(code).toBe(1);
  expect(stderr).toContain(`${folder} was written by a newer version (format 3; this program reads up to 1)`);
  expect(hashFilesInFolder(folder)).toEqual(before);
}

async function startAlone(folder: string, user: UpgradeTestUser | undefined, packageFolder?: string) {
  const listen = user === undefined ? ADDRESS : new URL(user.url).host;
  const program = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen }), { packageFolder });
  return { program, url: (await program.ready).url };
}

describeWithHistory('a network of version 0.1.0 (needs its commit in the clone)', () => {
  const { network, old, found, listing, statusOf, command, text, stop, move, start, allSafe } =
    createMixedVersionNetwork('0.1.0', join(scratch.path, 'network'));
  let ada: UpgradeTestUser;
  let bea: UpgradeTestUser;

  async function bothWork(name: string): Promise<void> {
    await Promise.all([ada.work(name), bea.work(name)]);
    await allSafe();
  }

  beforeAll(async () => {
    await found();
    ada = await UpgradeTestUser.signUp('ada', network.node('uppsala').ready.url, network.networkUrl);
    bea = await UpgradeTestUser.signUp('bea', network.node('freiburg').ready.url, network.networkUrl);
    await bothWork('before');
  });

  afterAll(() => killAllPrograms());

  it('commands of this version leave the folder of a running older process as it is', async () => {
    const [checked, version] = await Promise.all([
      command('uppsala', 'upgrade', '--check'),
      text('uppsala', 'version'),
      expect(command('uppsala', 'upgrade')).rejects.toMatchObject({ code: 'folder/in-use' }),
    ]);
    expect(checked).toMatchObject({ format: 1, isDue: true, pid: network.node('uppsala').ready.pid });
    expect(version).toContain('The running node has version 0.1.0. Restart it to use the newer installed version');
    expect(infoOf(network.folderOf('uppsala')).format).toBe(1);
    expect(existsSync(join(network.folderOf('uppsala'), 'upgrade'))).toBe(false);
  });

  it('a node is upgraded during a job, and works with the old coordinator and the old node', async () => {
    const [history = '', dataset = ''] = ['history', 'dataset'].map(
      (kind) => Object.entries(ada.noted).find(([name, { purged }]) => name.startsWith(kind) && !purged)?.[0],
    );
    const inputs = { sleep_time: 7, input1: { src: 'hda', id: dataset.split(' ')[1] } };
    const { outputs } = await ada.script.runTool(history.split(' ')[1] ?? '', 'cat_data_and_sleep', inputs);
    await eventually('the job runs', async () => (await statusOf('uppsala')).jobs.running === 1);
    await stop('uppsala');
    await start('uppsala', 'new');
    const output = outputs[0]?.id ?? '';
    expect((await ada.script.waitForDataset(output)).state).toBe('ok');
    await ada.note();
    expect(ada.noted[`dataset ${output}`]?.sha256).toBe(ada.noted[dataset]?.sha256);

    // Write a log entry of a type that version 0.1.0 does not know but must store.
    await ada.script.importWorkflow(WORKFLOW);
    await bothWork('one node is new');
    const status = await statusOf('uppsala');
    expect(status.network).toMatchObject({ coordinatorVersion: '0.1.0', isBehind: false });
    expect(status.text.join('\n')).toContain(`The coordinator is behind: it runs 0.1.0, and this node runs ${NOW}.`);
    expect(await text('coordinator', 'peers')).toContain(
      `Nodes with a newer version than the coordinator (0.1.0): ${DEMO_INSTITUTIONS.uppsala.name} (${NOW})`,
    );
  });

  it('the coordinator is upgraded, serves the old node, and reports that node as outdated', async () => {
    await stop('coordinator');
    await start('coordinator', 'new');
    const { peers } = await listing();
    expect(Object.fromEntries(peers.map(({ name, version, isBehind }) => [name, [version, isBehind]]))).toEqual({
      [DEMO_INSTITUTIONS.uppsala.name]: [NOW, false],
      [DEMO_INSTITUTIONS.freiburg.name]: ['0.1.0', true],
    });
    expect(await text('coordinator', 'peers')).toContain(
      `Nodes with an older version than the coordinator (${NOW}): ${DEMO_INSTITUTIONS.freiburg.name} (0.1.0)`,
    );
    await Promise.all([ada.expectSignIn(), bea.expectSignIn()]);
  });

  it('accounts move intact from the new node to the old one and vice versa', async () => {
    await move(ada, 'freiburg');
    await move(bea, 'uppsala');
    await bothWork('homes are swapped');
  });

  it('the last node is upgraded, and applies the unknown entries that it had stored', async () => {
    await stop('freiburg');
    expect(await command('freiburg', 'upgrade')).toMatchObject({ from: 1, to: 3 });
    await expectOldRefuses('galaxy-node', network.folderOf('freiburg'));
    await start('freiburg', 'new');
    await bothWork('all are new');
    expect(await ada.script.api('/api/workflows')).toMatchObject([{ name: 'twice' }]);
    expect((await listing()).peers.map(({ isBehind }) => isBehind)).toEqual([false, false]);
  });

  it('a node rolled back from its copy counts as restored, and gets later changes from its peers', async () => {
    const { storeId } = infoOf(network.folderOf('freiburg'));
    await stop('freiburg');
    for (const to of [2, 1]) {
      expect(await command('freiburg', 'upgrade', '--undo', '--from-copy')).toMatchObject({ to, isRestored: true });
    }
    expect(infoOf(network.folderOf('freiburg')).storeId).not.toBe(storeId);
    await start('freiburg', 'old');
    await ada.work('one node is back');
    await allSafe();
  });

  it('the other node and the coordinator roll back and keep all changes since the upgrade', async () => {
    await Promise.all([stop('uppsala'), stop('coordinator')]);
    await expectOldRefuses('galaxy-coordinator', network.folderOf('coordinator'));
    await expect(command('coordinator', 'upgrade', '--undo', '--from-copy')).rejects.toMatchObject({
      code: 'upgrade/would-forget',
    });
    for (const id of ['uppsala', 'coordinator'] as const) {
      expect(await command(id, 'upgrade', '--undo')).toMatchObject({ from: 3, to: 2, isRestored: false });
      expect(await command(id, 'upgrade', '--undo')).toMatchObject({ from: 2, to: 1, isRestored: false });
      old.add(id);
    }
    await Promise.all([network.startCoordinator(), start('uppsala', 'old')]);
    await bothWork('all are back');
    await Promise.all([ada.expectSignIn(), bea.expectSignIn()]);
  });
});

describeWithHistory('a standalone node of version 0.1.0 (needs its commit in the clone)', () => {
  it('is upgraded after a crash, rolled back and upgraded again without data loss', async () => {
    const folder = join(scratch.path, 'alone');
    let node = await startAlone(folder, undefined, ensureReleaseBuilt('0.1.0'));
    const user = await UpgradeTestUser.signUp('cleo', node.url);
    await user.work('before');
    await node.program.killGroup();
    if (process.env.UPDATE_FIXTURE === '1') {
      await saveFolderFixture(folder, { user: { name: user.name, key: user.key }, belongings: user.noted });
    }

    node = await startAlone(folder, user);
    await user.work('upgraded');
    await user.script.importWorkflow(WORKFLOW);
    await node.program.stop();

    for (const to of [2, 1]) {
      expect(await runJsonCommand('galaxy-node', ['upgrade', '--undo', '--data', folder])).toMatchObject({ to });
    }
    node = await startAlone(folder, user, ensureReleaseBuilt('0.1.0'));
    await user.work('back');
    await node.program.stop();

    node = await startAlone(folder, user);
    await user.expectUnchanged();
    await user.expectSignIn();
    expect(await user.script.api('/api/workflows')).toMatchObject([{ name: 'twice' }]);
    await node.program.stop();
  });
});

describe('a stored folder of version 0.1.0', () => {
  const folder = join(scratch.path, 'stored');

  it('opens intact after its upgrade was killed, and its rollback copies are deleted on request', async () => {
    const stored = await unpackFolderFixture(folder);
    // Make the process kill itself as soon as it prints that it is indexing the accounts.
    const killer = `const write = process.stderr.write.bind(process.stderr);
      process.stderr.write = (text) => /indexing the accounts/.test(text) ? process.kill(process.pid, 'SIGKILL') : write(text);`;
    const nodeFlags = ['--import', `data:text/javascript,${encodeURIComponent(killer)}`];
    const killed = await spawnProgram('galaxy-node', ['upgrade', '--data', folder], { nodeFlags }).exited;
    expect(killed.signal).toBe('SIGKILL');
    const clean = () => runJsonCommand('galaxy-node', ['upgrade', '--clean', '--data', folder]);
    await expect(clean()).rejects.toMatchObject({ code: 'upgrade/unfinished' });

    const node = await startAlone(folder, undefined);
    const user = new UpgradeTestUser(stored.user.name, stored.user.key, node.url);
    user.noted = stored.belongings;
    await user.work('upgraded');
    await user.expectSignIn();
    expect(await clean()).toMatchObject({ removed: [{ format: 1 }, { format: 2 }] });
    expect(existsSync(join(folder, 'upgrade'))).toBe(false);
  });

  itWithPrograms('script')(
    '--version prints only the number for a script, and more details on a terminal',
    async () => {
      const environment = { GALAXY_NODE_DATA_FOLDER: folder };
      expect(await runProgramToExit('galaxy-node', ['--version'], { environment })).toEqual({
        code: 0,
        stdout: NOW,
        stderr: '',
      });
      const launcher = ['sh', '-c', 'exec script -qec "$(printf "\'%s\' " "$@")" /dev/null', 'sh'];
      const { code, stdout } = await runProgramToExit('galaxy-node', ['--version'], { environment, launcher });
      expect([code, stdout.split('\n')[0]]).toEqual([0, NOW]);
      expect(stdout).toContain(`The running node has version ${NOW}.`);
    },
  );
});
