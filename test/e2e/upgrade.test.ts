/**
 * Upgrade drill: real processes of version 0.1.0 are upgraded, and restored from the copies of their databases. The
 * tests of each group build on each other. A clone without that version's commit runs only the last group.
 */

import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { runJsonCommand } from '../../bin/demo/network.js';
import type { DataFolderIdentity } from '../../protocol/runtime/data-folder.js';
import { packageVersion } from '../../protocol/runtime/package.js';
import { hashFilesInFolder } from '../support/folder-hash.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { itWithPrograms } from '../support/programs.js';
import { buildNodeStartArguments, eventually } from '../support/stand-alone.js';
import { ensureReleaseBuilt } from '../support/upgrade/built-release.js';
import { describeWithRelease, upgradeWholeNetwork, useOldNetwork } from '../support/upgrade/old-network.js';
import { hda } from '../support/upgrade/scenarios.js';
import { saveFolderFixture, unpackFolderFixture } from '../support/upgrade/stored-folder.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-upgrade-');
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
  expect(stderr).toContain(
    `${folder} was written by a newer version (format ${infoOf(folder).format}; this program reads up to 1)`,
  );
  expect(hashFilesInFolder(folder)).toEqual(before);
}

/** Restores the copies that the upgrades of a node's folder have kept, the latest first. */
async function restoreFormat1(folder: string): Promise<void> {
  for (let to = infoOf(folder).format - 1; to >= 1; to--) {
    const restored = await runJsonCommand('galaxy-node', ['upgrade', '--undo', '--from-copy', '--data', folder]);
    expect(restored).toMatchObject({ to });
  }
}

async function startAlone(folder: string, user: UpgradeTestUser | undefined, packageFolder?: string) {
  const listen = user === undefined ? ADDRESS : new URL(user.url).host;
  const program = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen }), { packageFolder });
  return { program, url: (await program.ready).url };
}

describeWithRelease('0.1.0')('a network of version 0.1.0', () => {
  const network = useOldNetwork('0.1.0');
  let ada: UpgradeTestUser;
  let bea: UpgradeTestUser;

  async function bothWork(name: string): Promise<void> {
    await Promise.all([ada.work(name), bea.work(name)]);
    await network.waitUntilSafe();
  }

  beforeAll(async () => {
    await network.found();
    [ada, bea] = await Promise.all([network.signUp('ada'), network.signUp('bea', 'freiburg')]);
    await bothWork('before');
  });

  it('commands of this version leave the folder of a running older process as it is', async () => {
    const [checked, version] = await Promise.all([
      network.command('uppsala', 'upgrade', '--check'),
      network.text('uppsala', 'version'),
      expect(network.command('uppsala', 'upgrade')).rejects.toMatchObject({ code: 'folder/in-use' }),
    ]);
    expect(checked).toMatchObject({ format: 1, isDue: true, pid: network.demo.node('uppsala').ready.pid });
    expect(version).toContain('The running node has version 0.1.0. Restart it to use the newer installed version');
    expect(infoOf(network.folderOf('uppsala')).format).toBe(1);
    expect(existsSync(join(network.folderOf('uppsala'), 'upgrade'))).toBe(false);
  });

  it('a node stores the entries of a later release, although it does not know their type', async () => {
    await network.restart('uppsala', '0.6.0');
    await eventually('Ada is served', () => ada.script.api('/api/histories'));
    await ada.script.importWorkflow(WORKFLOW);
    await bothWork('one node is newer');
  });

  it('is upgraded during a job, which ends, and applies the unknown entries that it had stored', async () => {
    const history = await ada.createHistory('during the upgrade');
    const inputs = { sleep_time: 7, input1: hda(await ada.upload(history, 'slow\n')) };
    const output = (await ada.script.runTool(history, 'cat_data_and_sleep', inputs)).outputs[0]?.id ?? '';
    await eventually('the job runs', async () => (await ada.script.dataset(output)).state === 'running');
    await upgradeWholeNetwork(network, async () => {
      expect(await network.command('freiburg', 'upgrade')).toMatchObject({ from: 1, to: 3 });
      await expectOldRefuses('galaxy-node', network.folderOf('freiburg'));
    });
    await ada.waitUntilOk(output);
    expect(await ada.read(output)).toBe('slow\n');
    await ada.note();
    await network.serveAt(ada, 'freiburg');
    expect(await ada.script.api('/api/workflows')).toMatchObject([{ name: 'twice' }]);
    await bothWork('upgraded');
    await Promise.all([ada.expectSignIn(), bea.expectSignIn()]);
  });

  it('a node whose copy is restored counts as restored, and gets later changes from its peers', async () => {
    const folder = network.folderOf('freiburg');
    const { storeId } = infoOf(folder);
    await network.stop('freiburg');
    await restoreFormat1(folder);
    expect(infoOf(folder).storeId).not.toBe(storeId);
    await network.start('freiburg');
    await network.serveAt(ada, 'freiburg');
    await ada.work('restored');
    await bea.expectUnchanged();
  });

  it("the coordinator's copy is not restored, and 0.1.0 refuses its folder", async () => {
    await network.stop('coordinator');
    await expectOldRefuses('galaxy-coordinator', network.folderOf('coordinator'));
    await expect(network.command('coordinator', 'upgrade', '--undo', '--from-copy')).rejects.toMatchObject({
      code: 'upgrade/would-forget',
    });
  });
});

describeWithRelease('0.1.0')('a standalone node of version 0.1.0', () => {
  it('is upgraded after a crash, and its copy restores the data from before the upgrade', async () => {
    const folder = join(scratch.path, 'alone');
    let node = await startAlone(folder, undefined, ensureReleaseBuilt('0.1.0'));
    const user = await UpgradeTestUser.signUp('cleo', node.url);
    await user.work('before');
    await node.program.killGroup();
    if (process.env.UPDATE_FIXTURE === '1') {
      await saveFolderFixture(folder, { user: { name: user.name, key: user.key }, belongings: user.noted });
    }

    const before = user.noted;
    node = await startAlone(folder, user);
    await user.work('upgraded');
    await node.program.stop();

    await restoreFormat1(folder);
    user.noted = before;
    node = await startAlone(folder, user, ensureReleaseBuilt('0.1.0'));
    await user.work('back');
    await node.program.stop();

    node = await startAlone(folder, user);
    await user.expectUnchanged();
    await user.expectSignIn();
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
