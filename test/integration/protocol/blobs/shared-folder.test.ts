import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { prepareBlobFolder } from '../../../../protocol/blobs/shared-folder.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import {
  BlobFixture,
  generateTestBytes,
  putTestBlob,
  readStreamToBuffer,
} from '../../../fixtures/protocol/blobs/fixture.js';

const BYTES = Buffer.from(generateTestBytes(5000));
/** A folder on a different file system from the data folder, if the machine has one. */
const OTHER_DISK = existsSync('/dev/shm') ? '/dev/shm' : tmpdir();
let node: BlobFixture;
let mount = '';
let share = '';
let blob = '';

beforeEach(async () => {
  node = await BlobFixture.create();
  mount = await mkdtemp(join(OTHER_DISK, 'galaxy-share-'));
  share = join(mount, 'galaxy');
  await mkdir(share);
  ({ blob } = await putTestBlob(await node.open(), BYTES));
});

afterEach(async () => {
  await node.remove();
  await rm(mount, { recursive: true, force: true });
});

function prepareFolder(sharedFolder: string | null): Promise<string> {
  const deps = { log: silentLogger, random: systemRandom, clock: systemClock };
  return prepareBlobFolder(deps, { dataFolder: node.root, sharedFolder, peerId: 'a' });
}

async function startWith(sharedFolder: string | null): Promise<void> {
  const folder = await prepareFolder(sharedFolder);
  node.subfolder = sharedFolder === null ? undefined : folder;
  await node.restart();
  expect(await readStreamToBuffer(node.blobs.read(blob))).toEqual(BYTES);
}

it('writes nothing when no shared folder is configured', async () => {
  expect(await prepareFolder(null)).toBe(join(node.root, 'blobs'));
  expect((await readdir(node.root)).sort()).toEqual(['blobs', 'store']);
});

it('moves files to a shared folder, to another one and back as the option changes', async () => {
  await startWith(share);
  expect(node.blobs.path(blob).startsWith(join(share, 'node-a'))).toBe(true);
  expect(existsSync(join(node.root, 'blobs'))).toBe(false);
  await mkdir(join(mount, 'next'));
  await startWith(join(mount, 'next'));
  expect(await readdir(share)).toEqual([]);
  await startWith(null);
  expect(await readdir(join(mount, 'next'))).toEqual([]);
  await rm(mount, { recursive: true });
  await startWith(null);
});

it('adopts an output from the data folder into the shared folder', async () => {
  await startWith(share);
  await writeFile(join(node.root, 'output'), 'GATTACA');
  const adopted = await node.blobs.adopt(join(node.root, 'output'));
  expect(String(await readStreamToBuffer(node.blobs.read(adopted.blob)))).toBe('GATTACA');
  expect(existsSync(join(node.root, 'output'))).toBe(false);
});

it('resumes an interrupted move without losing files', async () => {
  await node.blobs.quarantine((await putTestBlob(node.blobs, generateTestBytes(10, 2))).blob, 'for the test');
  // Make the move fail by putting a file where its last folder must be created.
  await mkdir(join(share, 'node-a'));
  await writeFile(join(share, 'node-a', 'quarantine'), '');
  await expect(prepareFolder(share)).rejects.toMatchObject({ code: 'shared-folder/unusable' });
  await rm(join(share, 'node-a', 'quarantine'));
  await startWith(share);
  expect(await readdir(join(share, 'node-a', 'quarantine'))).toHaveLength(1);
});

it('fails to start and writes nothing when the shared folder is not mounted, with or without the option', async () => {
  await startWith(share);
  await rename(share, join(mount, 'away'));
  await mkdir(share);
  for (const option of [share, null]) {
    await expect(prepareFolder(option)).rejects.toMatchObject({ code: 'shared-folder/files-away' });
  }
  expect(await readdir(share)).toEqual([]);
  await startWith(join(mount, 'away'));
});

it('does not move files when the same shared folder is configured under another path', async () => {
  await startWith(share);
  await symlink(share, join(mount, 'alias'));
  await startWith(join(mount, 'alias'));
});

it('rejects a missing folder, a folder inside the data folder and a corrupt marker file', async () => {
  await expect(prepareFolder(join(mount, 'typo'))).rejects.toMatchObject({ code: 'shared-folder/missing' });
  await expect(prepareFolder(join(node.root, 'blobs'))).rejects.toMatchObject({ code: 'shared-folder/in-data-folder' });
  await writeFile(join(node.root, 'shared-folder.json'), '{');
  await expect(prepareFolder(share)).rejects.toMatchObject({ code: 'shared-folder/bad-note' });
});
