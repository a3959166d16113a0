import { appendFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { parseFileSourceUri } from '../../../../../node/data/file-sources/file-sources.js';
import {
  listFolder,
  rejectDataFolderOverlap,
  streamFileFromFolderSource,
} from '../../../../../node/data/file-sources/source-folder.js';
import { ManualClock } from '../../../../support/manual-clock.js';

let base: string;
let folder: string;

beforeEach(() => {
  base = mkdtempSync(join(tmpdir(), 'source-folder-'));
  folder = join(base, 'shared');
  mkdirSync(folder);
});
afterEach(() => rmSync(base, { recursive: true, force: true }));

const at = (path: string) => parseFileSourceUri([{ id: 'a', label: 'A', doc: '', folder }], `gxfiles://a/${path}`);

async function read(path: string, { bytesMax = 1000, onSize = async () => {} } = {}): Promise<string> {
  const chunks: Buffer[] = [];
  for await (const chunk of streamFileFromFolderSource(
    at(path),
    {
      bytesMax,
      onSize,
      signal: new AbortController().signal,
    },
    new ManualClock(),
  )) {
    chunks.push(chunk);
  }
  return Buffer.concat(chunks).toString();
}

it('reads through a link inside the folder, and rejects a file that grows meanwhile', async () => {
  writeFileSync(join(folder, 'run.txt'), 'first');
  symlinkSync('run.txt', join(folder, 'latest'));
  const grows = async () => appendFileSync(join(folder, 'run.txt'), ' and more');
  await expect(read('latest', { onSize: grows })).rejects.toMatchObject({ code: 'file-sources/changed' });
  expect(await read('latest')).toBe('first and more');
});

it('rejects paths outside the folder, folders and oversized files', async () => {
  writeFileSync(join(base, 'secret'), 'secret');
  symlinkSync(join(base, 'secret'), join(folder, 'link'));
  symlinkSync(base, join(folder, 'up'));
  writeFileSync(join(folder, 'large'), '12345');
  for (const path of ['link', 'up/secret', 'none', '']) {
    await expect(read(path)).rejects.toMatchObject({ code: 'file-sources/not-there' });
  }
  await expect(read('large', { bytesMax: 4 })).rejects.toThrow("exceeds this node's size limit");
});

it('limits the number of listed entries, and tolerates a link to a parent folder', async () => {
  mkdirSync(join(folder, 'inner'));
  symlinkSync('..', join(folder, 'inner', 'around'));
  for (const name of ['1', '2', '3']) writeFileSync(join(folder, 'inner', name), '');
  const options = { recursive: true, offset: 0, limit: 10 };
  expect((await listFolder(at(''), options)).total).toBe(5);
  await expect(listFolder(at(''), options, 4)).rejects.toMatchObject({ code: 'file-sources/too-many' });
});

it("rejects a file source that overlaps the node's data folder", async () => {
  const source = (path: string) => [{ id: 'a', label: 'A', doc: '', folder: path }];
  for (const path of [base, folder, join(folder, 'blobs')]) {
    await expect(rejectDataFolderOverlap(source(path), folder)).rejects.toMatchObject({
      code: 'file-sources/own-data',
    });
  }
  await rejectDataFolderOverlap(source(join(base, 'shared too')), folder);
});
