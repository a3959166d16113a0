import { existsSync } from 'node:fs';
import { mkdir, mkdtemp, readdir, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { prepareBlobFolder } from '../../../../protocol/blobs/shared-folder.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { systemRandom } from '../../../../protocol/runtime/random.js';
import { BlobFixture, content, put, someBytes } from '../../../fixtures/protocol/blobs/fixture.js';

const BYTES = Buffer.from(someBytes(5000));
/** Another file system than that of the data folder, where the machine has one. */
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
  ({ blob } = await put(await node.open(), BYTES));
});

afterEach(async () => {
  await node.remove();
  await rm(mount, { recursive: true, force: true });
});

function settle(sharedFolder: string | null): Promise<string> {
  const deps = { log: silentLogger, random: systemRandom };
  return prepareBlobFolder(deps, { dataFolder: node.root, sharedFolder, peerId: 'a' });
}

async function startWith(sharedFolder: string | null): Promise<void> {
  const folder = await settle(sharedFolder);
  node.subfolder = sharedFolder === null ? undefined : folder;
  await node.restart();
  expect(await content(node.blobs.read(blob))).toEqual(BYTES);
}

it('without the option nothing is written', async () => {
  expect(await settle(null)).toBe(join(node.root, 'blobs'));
  expect((await readdir(node.root)).sort()).toEqual(['blobs', 'store']);
});

it('files follow the option onto the share, to another one, and back', async () => {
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

it('an output in the data folder is taken onto the share', async () => {
  await startWith(share);
  await writeFile(join(node.root, 'output'), 'GATTACA');
  const made = await node.blobs.adopt(join(node.root, 'output'));
  expect(String(await content(node.blobs.read(made.blob)))).toBe('GATTACA');
  expect(existsSync(join(node.root, 'output'))).toBe(false);
});

it('a move that was cut short loses nothing, and goes on', async () => {
  await node.blobs.quarantine((await put(node.blobs, someBytes(10, 2))).blob, 'for the test');
  // A file stands where the last folder of the move has to be.
  await mkdir(join(share, 'node-a'));
  await writeFile(join(share, 'node-a', 'quarantine'), '');
  await expect(settle(share)).rejects.toMatchObject({ code: 'shared-folder/unusable' });
  await rm(join(share, 'node-a', 'quarantine'));
  await startWith(share);
  expect(await readdir(join(share, 'node-a', 'quarantine'))).toHaveLength(1);
});

it('a share that is not mounted stops the start, with the option and without, and nothing is written in its place', async () => {
  await startWith(share);
  await rename(share, join(mount, 'away'));
  await mkdir(share);
  for (const option of [share, null]) {
    await expect(settle(option)).rejects.toMatchObject({ code: 'shared-folder/files-away' });
  }
  expect(await readdir(share)).toEqual([]);
  await startWith(join(mount, 'away'));
});

it('the same share under a second path is not moved into itself', async () => {
  await startWith(share);
  await symlink(share, join(mount, 'alias'));
  await startWith(join(mount, 'alias'));
});

it('a folder that is missing or in the data folder, and a note that is garbled, are refused', async () => {
  await expect(settle(join(mount, 'typo'))).rejects.toMatchObject({ code: 'shared-folder/missing' });
  await expect(settle(join(node.root, 'blobs'))).rejects.toMatchObject({ code: 'shared-folder/in-data-folder' });
  await writeFile(join(node.root, 'shared-folder.json'), '{');
  await expect(settle(share)).rejects.toMatchObject({ code: 'shared-folder/bad-note' });
});
