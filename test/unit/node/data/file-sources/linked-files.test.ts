import { mkdirSync, mkdtempSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { getSizeAndMtime, LinkedDatasetFileReader } from '../../../../../node/data/file-sources/linked-files.js';

let base: string;
let folder: string;

beforeEach(() => {
  base = mkdtempSync(join(tmpdir(), 'linked-files-'));
  folder = join(base, 'shared');
  mkdirSync(folder);
  writeFileSync(join(folder, 'run.txt'), 'first\nsecond\n');
});
afterEach(() => rmSync(base, { recursive: true, force: true }));

async function createFixture() {
  const sources = [{ id: 'a', label: 'A', doc: '', folder }];
  const links = new LinkedDatasetFileReader({ node: 'here', sources });
  const { size, changedAt } = getSizeAndMtime(await stat(join(folder, 'run.txt')));
  const linked = { node: 'here', nodeName: 'Uppsala', uri: 'gxfiles://a/run.txt', size, changedAt };
  return { links, linked };
}

it('reads the file in place, in full or by range', async () => {
  const { links, linked } = await createFixture();
  const read = async (range?: { start: number; end: number }) => {
    const parts: Buffer[] = [];
    for await (const part of links.read(linked, 'run', range)) parts.push(part);
    return Buffer.concat(parts).toString();
  };
  expect(await links.path(linked, 'run')).toBe(join(folder, 'run.txt'));
  expect(await read()).toBe('first\nsecond\n');
  expect(await read({ start: 6, end: 12 })).toBe('second');
});

it('reports which node has a file that is linked on another node', async () => {
  const { links, linked } = await createFixture();
  const away = links.path({ ...linked, node: 'there', nodeName: 'Freiburg' }, 'run');
  await expect(away).rejects.toMatchObject({ code: 'file-sources/linked-elsewhere', data: { node: 'Freiburg' } });
});

it('rejects a linked file that was changed, removed or replaced', async () => {
  const { links, linked } = await createFixture();
  const file = join(folder, 'run.txt');
  const changed = { code: 'file-sources/linked-changed' };
  utimesSync(file, 1, 1);
  await expect(links.path(linked, 'run')).rejects.toMatchObject(changed);
  rmSync(file);
  await expect(links.path(linked, 'run')).rejects.toMatchObject(changed);
  // Replace the file with a link to an identical file outside the source folder.
  writeFileSync(join(base, 'secret'), 'first\nsecond\n');
  utimesSync(join(base, 'secret'), linked.changedAt / 1000, linked.changedAt / 1000);
  symlinkSync(join(base, 'secret'), file);
  await expect(links.path(linked, 'run')).rejects.toMatchObject(changed);
  const withoutSource = new LinkedDatasetFileReader({ node: 'here', sources: [] });
  await expect(withoutSource.path(linked, 'run')).rejects.toMatchObject({
    ...changed,
    data: { reason: expect.stringContaining('no longer has the file source "a"') },
  });
});
