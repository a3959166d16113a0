/** `galaxy-node storage reclaim` on a disk without a free byte. */
import { createHash, randomBytes } from 'node:crypto';
import { appendFileSync, existsSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, afterEach, expect, it } from 'vitest';
import { getLoopbackAddress } from '../../bin/demo/loopback.js';
import { runJsonCommand } from '../../bin/demo/network.js';
import { DISK_RESERVE_FILE, measureFreeBytes } from '../../protocol/runtime/disk-reserve.js';
import { killAllPrograms, runProgramToExit, scratchFolder } from '../support/processes.js';
import { SmallDisks } from '../support/small-disk.js';
import { signUpTestUser, startStandaloneTestNode } from '../support/stand-alone.js';
import { createDatasetFromUpload, tusCreate, tusSend } from '../support/tus.js';

const MiB = 2 ** 20;
const FILE_BYTES = 3 * MiB;
const PURGED = { objects: 3, bytes: 3 * FILE_BYTES };

const scratch = scratchFolder();
const disks = new SmallDisks();
const itWithDisk = it.skipIf(process.env.CI !== 'true' && !disks.canMount(join(scratch.path, 'trial')));

afterEach(() => killAllPrograms());
afterAll(() => {
  disks.unmountAll();
  scratch.remove();
});

/** Starts a node on its own disk, with one dataset in use and some purged ones. */
async function prepareNode(name: string) {
  const folder = join(scratch.path, name);
  expect(disks.mount(folder, 96)).toBe(true);
  const more = ['--set', `storage.minFreeBytes=${MiB}`];
  const first = await startStandaloneTestNode({ folder, listen: getLoopbackAddress(3, 4), more });
  const { visitor, history } = await signUpTestUser(first.url, 'ada');
  const upload = async () => {
    const bytes = randomBytes(FILE_BYTES);
    const begun = await tusCreate(visitor, bytes.length);
    await tusSend(visitor, begun, 0, bytes);
    const id = await createDatasetFromUpload(visitor, history, begun);
    expect((await visitor.waitForDataset(id)).state).toBe('ok');
    return { id, sha256: createHash('sha256').update(bytes).digest('hex') };
  };
  const kept = await upload();
  for (let count = 0; count < PURGED.objects; count++) {
    const path = `/api/histories/${history}/contents/${(await upload()).id}?purge=true`;
    expect((await visitor.fetch(path, { method: 'DELETE', headers: { origin: first.url } })).status).toBeLessThan(300);
  }
  const run = (...words: string[]) => runJsonCommand('galaxy-node', [...words, '--data', folder]);
  return {
    folder,
    run,
    program: first.program,
    print: async (...words: string[]) => (await runProgramToExit('galaxy-node', [...words, '--data', folder])).stdout,
    start: () => startStandaloneTestNode({ folder, listen: new URL(first.url).host, more }),
    paste: () => visitor.paste(history, `${randomBytes(8).toString('hex')}\n`),
    fill() {
      const overfill = () => appendFileSync(join(folder, 'filler'), Buffer.alloc(measureFreeBytes(folder) + MiB));
      expect(overfill).toThrow(/ENOSPC/);
    },
    async expectRecovery() {
      expect((await visitor.download(kept.id)).sha256).toBe(kept.sha256);
      expect(await run('status')).toMatchObject({
        deletion: { waiting: { objects: 0 } },
        scrub: { damaged: { objects: 0 } },
      });
      const { events } = (await run('audit', '--type', 'admin')) as { events: { action: string }[] };
      expect(events.filter(({ action }) => action === 'storage.reclaimed')).toMatchObject([
        { details: { files: PURGED.objects, bytes: PURGED.bytes, finished: true } },
      ]);
      await upload();
    },
  };
}

itWithDisk('is named by errors, `doctor` and `status`, and frees a running node even without its reserve', async () => {
  const node = await prepareNode('running');
  rmSync(join(node.folder, DISK_RESERVE_FILE));
  node.fill();
  await expect(node.paste()).rejects.toThrow(/507.*galaxy-node storage reclaim/);
  expect(await node.print('doctor')).toContain('galaxy-node.js storage reclaim');
  expect(await node.print('status')).toMatch(/3 files, 9\.4 MB: purged.*galaxy-node\.js storage reclaim/);
  expect(await node.print('status')).toMatch(/Disk: .* free beyond the 1(\.0)? MB of storage\.minFreeBytes/);
  expect(await node.run('storage', 'reclaim', '--dry-run')).toMatchObject({ dryRun: true, freed: PURGED });
  expect(measureFreeBytes(node.folder)).toBeLessThan(MiB);
  expect(await node.run('storage', 'reclaim')).toMatchObject({ dryRun: false, freed: PURGED, waiting: [] });
  await node.expectRecovery();
});

itWithDisk('works after a crash and a start on the full disk, which then fills up again', async () => {
  const node = await prepareNode('restarted');
  await node.program.killGroup();
  node.fill();
  await node.start();
  node.fill();
  expect(await node.run('storage', 'reclaim')).toMatchObject({ freed: PURGED });
  await node.expectRecovery();
});

itWithDisk('works on a stopped node, whose reserve returns when there is space again', async () => {
  const node = await prepareNode('stopped');
  await node.program.stop();
  node.fill();
  expect(await node.run('storage', 'reclaim')).toMatchObject({ freed: PURGED });
  expect(existsSync(join(node.folder, DISK_RESERVE_FILE))).toBe(false);
  await node.start();
  expect(existsSync(join(node.folder, DISK_RESERVE_FILE))).toBe(true);
  await node.expectRecovery();
});
