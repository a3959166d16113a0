/** Copies and restores of a real node whose files are on an added disk, or in a shared folder. */
import { execFileSync } from 'node:child_process';
import { createHash, randomBytes } from 'node:crypto';
import { mkdirSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, describe, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { SimulatedUser } from '../../bin/demo/simulated-user.js';
import { DataFolder } from '../../protocol/runtime/data-folder.js';
import { runUserEraseCommand } from '../support/erased-user.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { getTestPassword, signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';

const scratch = scratchFolder('galaxy-owner-');

afterAll(async () => {
  await killAllPrograms();
  scratch.remove();
});

describe.each(['storage-folder', 'shared-folder'])('a %s', (kind) => {
  const at = (name: string) => join(scratch.path, kind, name);
  const isShared = kind === 'shared-folder';
  const command = (name: string, ...args: string[]) => runProgramToExit('galaxy-node', [...args, '--data', at(name)]);
  const start = (name: string) => startStandaloneTestNode({ folder: at(name), listen: getLoopbackAddress(1, 227) });
  const listDisk = () => readdirSync(at('disk'), { recursive: true }).sort();
  let original: Awaited<ReturnType<typeof start>>;
  let file: Awaited<ReturnType<typeof upload>>;

  async function upload(url: string, name: string) {
    const { visitor, history } = await signUpTestUser(url, name);
    const bytes = randomBytes(100_000);
    writeFileSync(at('upload.bin'), bytes);
    const { id } = await visitor.uploadFile(history, at('upload.bin'), 'file', { ext: 'data' });
    expect((await visitor.waitForDataset(id)).state).toBe('ok');
    return { id, sha256: createHash('sha256').update(bytes).digest('hex') };
  }

  async function expectFile(url: string): Promise<void> {
    const visitor = new SimulatedUser(url);
    await visitor.signIn('ada', getTestPassword('ada'));
    expect((await visitor.download(file.id)).sha256).toBe(file.sha256);
  }

  it('is read, and never changed, by a copy of the data folder', async () => {
    mkdirSync(at('disk'), { recursive: true });
    await command('data', 'init');
    if (isShared) await command('data', 'config', 'set', 'storage.sharedFolder', at('disk'));
    original = await start('data');
    if (!isShared) {
      await command('data', 'storage', 'add', at('disk'));
      await command('data', 'storage', 'empty', at('data'));
    }
    file = await upload(original.url, 'ada');
    await original.program.stop();
    execFileSync('cp', ['-a', at('data'), at('copy')]);
    // A cluster job of the original, as a snapshot of a running node refers to it.
    const run = at(`disk/cluster-${DataFolder.open(at('data'), 'node').info.peerId}/jobs/job-1`);
    for (const folder of [run, at('copy/jobs/job-1.run')]) mkdirSync(folder, { recursive: true });
    if (isShared) symlinkSync(run, at('copy/jobs/job-1'));
    const before = listDisk();

    const copy = await start('copy');
    await expectFile(copy.url);
    await upload(copy.url, 'bob');
    await runUserEraseCommand(at('copy'), { login: 'ada', yes: true });
    expect((await command('copy', 'storage', 'list')).stdout).toMatch(/copy\/blobs +ok/);
    expect((await command('copy', 'status')).stdout).toMatch(/read-only.*galaxy-node\.js storage take-over/);
    expect(listDisk()).toEqual(before);

    original = await start('data');
    await expectFile(original.url);
    expect((await command('data', 'storage', 'list')).stdout).not.toContain('read-only');
    expect((await command('copy', 'storage', 'take-over')).stderr).toContain('which is running');
    await copy.program.stop();
  });

  it('is left alone by a trial restore, which can take it over later', async () => {
    expect((await command('data', 'backup', at('backup'))).code).toBe(0);
    await original.program.stop();
    const before = listDisk();
    expect((await command('trial', 'restore', at('backup'), `--${kind}`, at('disk'))).stdout).toContain('take-over');
    expect((await command('trial', 'doctor')).stdout).toContain('take-over');
    expect(listDisk()).toEqual(before);
    expect((await command('trial', 'storage', 'take-over')).code).toBe(0);
    expect((await command('trial', 'storage', 'list')).stdout).not.toContain('read-only');
    expect((await command('data', 'storage', 'list')).stdout).toContain('read-only');
  });

  it('goes to the restore of a lost data folder without a further step', async () => {
    for (const name of ['data', 'trial']) rmSync(at(name), { recursive: true });
    expect((await command('new', 'restore', at('backup'), `--${kind}`, at('disk'))).code).toBe(0);
    const restored = await start('new');
    await expectFile(restored.url);
    expect((await command('new', 'storage', 'list')).stdout).not.toContain('read-only');
    await restored.program.stop();
  });

  if (isShared)
    it('keeps its files when a copy is started without the option', async () => {
      const before = listDisk();
      execFileSync('cp', ['-a', at('new'), at('apart')]);
      expect((await command('apart', 'config', 'set', 'storage.sharedFolder', 'null')).code).toBe(0);
      const apart = await start('apart');
      expect(listDisk()).toEqual(before);
      rmSync(at('disk'), { recursive: true });
      await expectFile(apart.url);
    });
});
