/** The way back to the real 0.6.0, before and after a folder gets format 4. The tests build on each other. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it, onTestFinished } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { runJsonCommand } from '../../bin/demo/network.js';
import { systemClock } from '../../protocol/runtime/clock.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { silentLogger } from '../../protocol/runtime/logging/logger.js';
import { raiseToGatedFormat } from '../../protocol/runtime/store/migrations/gated-format.js';
import { openStore } from '../../protocol/runtime/store/store.js';
import { hashFilesInFolder } from '../support/folder-hash.js';
import { buildHistoryArchive, startArchiveServer, waitForImport } from '../support/history-import.js';
import { killAllPrograms, runProgramToExit, scratchFolder, spawnProgram } from '../support/processes.js';
import { buildNodeStartArguments, eventually } from '../support/stand-alone.js';
import { ensureReleaseBuilt, hasRelease } from '../support/upgrade/built-release.js';
import { UpgradeTestUser } from '../support/upgrade/user.js';

const scratch = scratchFolder('galaxy-gated-format-');
const folder = join(scratch.path, 'node');
const previous = () => ({ packageFolder: ensureReleaseBuilt('0.6.0') });
const command = (...args: string[]) => runJsonCommand('galaxy-node', [...args, '--data', folder]);
const readInfo = () => DataFolder.open(folder, 'node').info;
const more = ['--set', 'uploads.privateHosts=["127.0.0.1"]'];
let listen = getLoopbackAddress(1, 47);
let user: UpgradeTestUser;

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

async function whileRunning(release: { packageFolder?: string }, work: (url: string) => Promise<void>): Promise<void> {
  const program = spawnProgram('galaxy-node', buildNodeStartArguments({ folder, listen, more }), release);
  const { url } = await program.ready;
  listen = new URL(url).host;
  await work(url);
  await program.stop();
}

describe.skipIf(!hasRelease('0.6.0') && process.env.CI !== 'true')('0.6.0 (needs its commit in the clone)', () => {
  it('opens a folder that this version has created and run', async () => {
    await whileRunning({}, async (url) => {
      user = await UpgradeTestUser.signUp('ada', url);
      await user.work('new');
    });
    expect(readInfo()).toMatchObject({ format: 3, createdWith: expect.any(String) });
    await whileRunning(previous(), () => user.expectUnchanged());
    expect(readInfo()).not.toHaveProperty('createdWith');
  });

  it('lets the import of a history wait, which this version then finishes', async () => {
    const server = await startArchiveServer(buildHistoryArchive('reads', ['ACGT\n']));
    onTestFinished(server.close);
    server.isHolding = true;
    let job = '';
    await whileRunning({}, async () => {
      ({ id: job } = await user.post('/api/histories', { archive_source: `${server.url}/reads.tar?token=secret` }));
    });
    await whileRunning(previous(), async () => {
      const isWaiting = async () =>
        /waiting for .*__IMPORT_HISTORY__/.test(JSON.stringify(await user.script.api(`/api/jobs/${job}`)));
      await eventually('the job waits for its tool', isWaiting);
    });
    server.release();
    await whileRunning({}, async () => {
      expect(await waitForImport(user.script, job)).toMatchObject({ state: 'ok' });
      await user.note();
    });
    expect(server.requests.at(-1)).toBe('/reads.tar?token=secret');
  });

  it('refuses a folder of format 4, and its backup, and changes nothing', async () => {
    const store = await openStore(join(folder, 'store'));
    const deps = { folder: DataFolder.open(folder, 'node'), clock: systemClock, logger: silentLogger };
    await raiseToGatedFormat(deps, { release: '0.7.0' });
    await store.close();
    const target = join(scratch.path, 'backup');
    await whileRunning({}, async () => {
      await user.expectUnchanged();
      await user.script.api('/api/histories', { method: 'POST', json: { name: 'after the gate' } });
      await command('backup', target);
    });
    expect(await command('upgrade', '--check')).toMatchObject({ format: 4, isDue: false, copies: [{ format: 3 }] });

    const before = hashFilesInFolder(folder);
    const started = await runProgramToExit('galaxy-node', ['start', '--data', folder], previous());
    expect(started.code).toBe(1);
    expect(started.stderr).toContain(`${folder} was written by a newer version (format 4; this program reads up to 3)`);
    expect(hashFilesInFolder(folder)).toEqual(before);
    const restore = ['restore', target, '--data', join(scratch.path, 'restored')];
    expect(await runProgramToExit('galaxy-node', restore, previous())).toMatchObject({
      code: 1,
      stderr: expect.stringContaining('format 4'),
    });
  });

  it('opens the restored copy, which is deleted on request', async () => {
    const { stdout } = await runProgramToExit('galaxy-node', ['upgrade', '--undo', '--from-copy', '--data', folder]);
    expect(stdout).toContain('Next: install and start version 0.6.0.');
    await whileRunning(previous(), async () => {
      await user.expectUnchanged();
      expect(JSON.stringify(await user.script.api('/api/histories'))).not.toContain('after the gate');
      await user.work('back');
    });
    expect(await command('upgrade', '--clean')).toMatchObject({ removed: [{ format: 3 }, { format: 4 }] });
    expect(existsSync(join(folder, 'upgrade'))).toBe(false);
  });
});
