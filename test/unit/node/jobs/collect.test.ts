import { execFileSync } from 'node:child_process';
import {
  linkSync,
  lstatSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { collectJobOutputs } from '../../../../node/jobs/outputs/collect.js';
import { MovedJobOutputFileTracker } from '../../../../node/jobs/run-folder/work-files.js';
import { getJobRunFolderPaths, type JobRunOutputSpec } from '../../../../node/jobs/run-spec.js';
import { FakeDatatypes } from '../../../fixtures/node/jobs/fakes.js';

let root: string;
let folder: string;
let secret: string;

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'galaxy-collect-'));
  folder = join(root, 'job');
  secret = join(root, 'secret');
  writeFileSync(secret, 'not for you\n');
  for (const part of ['', 'working', 'outputs']) mkdirSync(join(folder, part));
});

afterEach(() => rmSync(root, { recursive: true, force: true }));

const working = (name: string) => join(folder, 'working', name);

async function collect(fields: Partial<JobRunOutputSpec> = {}) {
  const output: JobRunOutputSpec = {
    name: 'out',
    file: join(getJobRunFolderPaths(folder).outputs, 'a.dat'),
    extension: 'txt',
    ...fields,
  };
  const [result] = await collectJobOutputs({ datatypes: new FakeDatatypes() }, folder, [output]);
  return { result, file: output.file };
}

describe('collecting outputs', () => {
  it("copies links to the job's own input, and leaves the input in the store", async () => {
    const input = join(root, 'the-blob');
    writeFileSync(input, 'genes\n');
    const file = (name: string) => join(getJobRunFolderPaths(folder).outputs, name);
    for (const name of ['extra_files', 'other_files']) mkdirSync(file(name));
    for (const link of [file('direct'), working('linked'), file('extra_files/genes.gbk')]) symlinkSync(input, link);
    symlinkSync(secret, file('other_files/genes.gbk'));
    const outputs = ['direct', 'moved', 'extra', 'other', 'matched'].map((name) => ({
      ...{ name, file: file(name), extension: 'txt' },
      ...(name === 'moved' && { fromWorkDir: 'linked' }),
      ...(name === 'matched' && { fromWorkDir: 'link*' }),
    }));
    const taken = new MovedJobOutputFileTracker(folder, undefined, undefined, new Set(['the-blob']));
    const results = await collectJobOutputs({ datatypes: new FakeDatatypes() }, folder, outputs, taken);
    expect(results.map(({ state }) => state)).toEqual(['ok', 'ok', 'ok', 'error', 'error']);
    for (const path of [input, file('direct'), file('moved'), file('extra_files/genes.gbk')])
      expect([readFileSync(path, 'utf8'), lstatSync(path).isFile(), lstatSync(path).nlink]).toEqual([
        'genes\n',
        true,
        1,
      ]);
  });

  it('collects the file that the tool wrote', async () => {
    writeFileSync(join(folder, 'outputs', 'a.dat'), 'made\n');
    expect((await collect()).result).toMatchObject({ state: 'ok', extension: 'txt', peek: 'made\n' });
  });

  it('detects the datatype of an output whose format is auto', async () => {
    writeFileSync(join(folder, 'outputs', 'a.dat'), '>seq\nACGT\n');
    expect((await collect({ extension: 'auto' })).result).toMatchObject({ extension: 'fasta' });
  });

  it('gives each output its own copy of a shared from_work_dir file', async () => {
    writeFileSync(working('made.txt'), 'made\n');
    const file = (name: string) => join(getJobRunFolderPaths(folder).outputs, name);
    const outputs = ['made.txt', 'made.txt', 'm*.txt'].map((fromWorkDir, index) => ({
      name: `o${index}`,
      file: file(`${index}.dat`),
      extension: 'txt',
      fromWorkDir,
    }));
    const results = await collectJobOutputs({ datatypes: new FakeDatatypes() }, folder, outputs);
    expect(results.map(({ state }) => state)).toEqual(['ok', 'ok', 'ok']);
    for (const one of outputs) {
      expect(readFileSync(one.file, 'utf8')).toBe('made\n');
      expect(statSync(one.file).nlink).toBe(1);
    }
  });

  it("moves a file from the working folder, following a link within the job's folder", async () => {
    writeFileSync(working('real'), 'made\n');
    symlinkSync('real', working('link'));
    const { result, file } = await collect({ fromWorkDir: 'link' });
    expect(result).toMatchObject({ state: 'ok' });
    expect(readFileSync(file, 'utf8')).toBe('made\n');
  });

  it('reports a missing output and creates an empty file', async () => {
    const { result, file } = await collect({ fromWorkDir: 'gone.txt' });
    expect(result).toMatchObject({ state: 'empty', info: 'The tool did not write gone.txt.' });
    expect(statSync(file).size).toBe(0);
  });

  it.each(['../../secret', '/etc/hostname', 'a/../../../secret'])('rejects the path %s', async (path) => {
    const { result } = await collect({ fromWorkDir: path });
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining('outside the working folder') });
    expect(result?.file).toBeUndefined();
  });

  it("does not follow file or folder links that lead outside the job's folder", async () => {
    symlinkSync(secret, working('direct'));
    symlinkSync(root, working('folder'));
    for (const path of ['direct', 'folder/secret']) {
      const { result } = await collect({ fromWorkDir: path });
      expect(result).toMatchObject({ state: 'error', info: expect.stringContaining("outside the job's folder") });
    }
    expect(readFileSync(secret, 'utf8')).toBe('not for you\n');
  });

  it('rejects an output that is a symbolic link', async () => {
    symlinkSync(secret, join(folder, 'outputs', 'a.dat'));
    expect((await collect()).result).toMatchObject({
      state: 'error',
      info: expect.stringContaining('a symbolic link'),
    });
  });

  it('collects nothing if the output folder was replaced with a link', async () => {
    rmSync(join(folder, 'outputs'), { recursive: true });
    writeFileSync(join(root, 'a.dat'), 'elsewhere\n');
    symlinkSync(root, join(folder, 'outputs'));
    const { result } = await collect();
    expect(result).toMatchObject({ state: 'error', info: expect.stringContaining('replaced its output folder') });
    expect(readFileSync(join(root, 'a.dat'), 'utf8')).toBe('elsewhere\n');
  });

  it('rejects an output that is a folder or a pipe', async () => {
    mkdirSync(join(folder, 'outputs', 'a.dat'));
    expect((await collect()).result).toMatchObject({ state: 'error' });
    execFileSync('mkfifo', [join(folder, 'outputs', 'b.dat')]);
    expect((await collect({ file: join(folder, 'outputs', 'b.dat') })).result).toMatchObject({ state: 'error' });
  });

  it('copies a hard-linked file, so that it cannot be modified through the other link', async () => {
    writeFileSync(working('kept'), 'made\n');
    linkSync(working('kept'), join(folder, 'outputs', 'a.dat'));
    const { result, file } = await collect();
    expect(result).toMatchObject({ state: 'ok' });
    expect(statSync(file).nlink).toBe(1);
    expect(statSync(file).ino).not.toBe(statSync(working('kept')).ino);
  });
});
