import { execFileSync, spawnSync } from 'node:child_process';
import {
  appendFileSync,
  linkSync,
  mkdirSync,
  mkdtempSync,
  rmSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer, text } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { readTarEntries, streamTarArchive } from '../../../../../node/formats/archives/tar.js';
import { createLimitedBufferReader } from '../../../../../node/formats/datatypes/sniffing/file-window.js';
import { listTarMembers } from '../../../../../node/formats/datatypes/sniffing/tar-members.js';

const FOLDER = 'd'.repeat(80);
const LONG_NAME = `${FOLDER}/${'é'.repeat(40)}`;
const LARGE_BYTES = 9 * 2 ** 30;
let cwd: string;

beforeAll(() => {
  cwd = mkdtempSync(join(tmpdir(), 'gnu-tar-'));
  mkdirSync(join(cwd, FOLDER));
  for (const name of ['ü', LONG_NAME, 'large']) writeFileSync(join(cwd, name), 'data');
  truncateSync(join(cwd, 'large'), LARGE_BYTES);
  linkSync(join(cwd, 'ü'), join(cwd, 'hard'));
  symlinkSync('ü', join(cwd, 'soft'));
});
afterAll(() => rmSync(cwd, { recursive: true, force: true }));

describe('archives written by GNU tar', () => {
  it.each(['gnu', 'pax', 'ustar', 'v7'])('are read in the %s format', async (format) => {
    const expected: [path: string, kind: string, link: string, content: string][] = [
      ['ü', 'file', '', 'data'],
      ['hard', 'hard link', 'ü', ''],
      ['soft', 'link', 'ü', ''],
      [`${FOLDER}/`, 'folder', '', ''],
    ];
    if (format !== 'v7') expected.push([LONG_NAME, 'file', '', 'data']);
    const names = expected.map(([path]) => path);
    const bytes = execFileSync('tar', ['-cf-', `--format=${format}`, '--no-recursion', ...names], { cwd });
    const found = [];
    for await (const { path, kind, link, content } of readTarEntries(Readable.from(bytes)))
      found.push([path, kind, link, await text(content)]);
    expect(found).toEqual(expected);
    expect((await listTarMembers(createLimitedBufferReader(bytes))).map(({ name }) => name)).toEqual(names);
  });

  it('are read past a sparse file whose map fills several blocks', async () => {
    for (let hole = 1; hole <= 30; hole++) {
      appendFileSync(join(cwd, 'sparse'), 'data'.repeat(1024));
      truncateSync(join(cwd, 'sparse'), hole * 2 ** 20);
    }
    const bytes = execFileSync('tar', ['-Scf-', '--format=gnu', 'sparse', 'ü'], { cwd });
    expect((await listTarMembers(createLimitedBufferReader(bytes))).map(({ name }) => name)).toEqual(['sparse', 'ü']);
  });

  it.each(['gnu', 'pax'])('report a size above 8 GiB in the %s format', async (format) => {
    const head = execFileSync('sh', ['-c', `tar -cf- --format=${format} large | head -c 2048`], { cwd });
    expect(await listTarMembers(createLimitedBufferReader(head))).toEqual([
      { name: 'large', size: LARGE_BYTES, isFile: true },
    ]);
  });
});

describe('archives read by GNU tar', () => {
  const open = () => Readable.from(Buffer.from('data'));

  it.each(['a', 'ü', 'n'.repeat(100), `${'n'.repeat(99)}/a`, LONG_NAME])('keep the name %s', async (path) => {
    const input = await buffer(streamTarArchive([{ path, size: 4, open }]));
    expect(execFileSync('tar', ['-xOf-', path], { input, encoding: 'utf8' })).toBe('data');
  });

  it('keep a size above 8 GiB', async () => {
    const { value } = await streamTarArchive([{ path: 'large', size: LARGE_BYTES, open }]).next();
    expect(spawnSync('tar', ['-tvf-'], { input: value ?? '', encoding: 'utf8' }).stdout).toContain(` ${LARGE_BYTES} `);
  });
});
