/** Importing files from object stores on disk into a real blob store. */
import { createHash } from 'node:crypto';
import {
  appendFileSync,
  chmodSync,
  lchownSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { copyFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { forgetImportedFiles } from '../../../../../node/import/files/file-cache.js';
import { estimateFileImportMs } from '../../../../../node/import/files/totals.js';
import { NODE_DATABASE_NAMESPACES } from '../../../../../node/namespaces.js';
import { systemDisk } from '../../../../../protocol/blobs/disk.js';
import { createErrnoError, FILE_HARNESS_SERVER, FileHarness } from '../../../../fixtures/node/import/file-harness.js';
import {
  generateTestBytes,
  MiB,
  putTestBlob,
  readStreamToBuffer,
} from '../../../../fixtures/protocol/blobs/fixture.js';
import type { GalaxyServerFixture } from '../../../../support/galaxy-server/fixture.js';

const LARGE = generateTestBytes(2 * MiB + 5);

let harness: FileHarness;
let galaxy: GalaxyServerFixture;
beforeEach(async () => {
  harness = await FileHarness.create();
  galaxy = harness.galaxy;
});
afterEach(() => harness.close());

const spyOnReads = () => vi.spyOn(harness.blobs as Required<typeof harness.blobs>, 'storeForeignFile');
const describeFile = (path: string) => {
  const { mode, uid, gid, mtimeMs } = statSync(path);
  return { mode, uid, gid, mtimeMs, hash: createHash('md5').update(readFileSync(path)).digest('hex') };
};
const isStored = async (blob: string | undefined, bytes: Uint8Array) =>
  (await readStreamToBuffer(harness.blobs.read(blob as string))).equals(bytes);
async function countCacheRows(): Promise<number> {
  let rows = 0;
  for await (const _ of harness.store.iterate(NODE_DATABASE_NAMESPACES.importedFiles)) rows += 1;
  return rows;
}

describe('finding files', () => {
  it('brings a dataset with its index and its nested extra files', async () => {
    const id = await harness.add('main', { id: 123_456 });
    galaxy.writeFile('database/files/000/123/dataset_123456_files/b/c/deep.txt', 'deep');
    galaxy.writeFile('database/files/000/123/dataset_123456_files/a.txt', '');
    await galaxy.insert('metadata_file', { id: 1234 });
    galaxy.writeFile('database/files/_metadata_files/001/metadata_1234.dat', 'index');
    const result = await harness.bring(id, {}, { bam_index: 1234, other: await galaxy.insert('metadata_file') });
    expect(Object.entries(await harness.readTexts(result))).toEqual([
      ['primary', 'main'],
      ['metadata bam_index', 'index'],
      ['extra a.txt', ''],
      ['extra b/c/deep.txt', 'deep'],
    ]);
    expect(result.problems).toEqual([expect.stringMatching(/index other .* _metadata_files\/001\/metadata_1235.dat/)]);
  });

  it.skipIf(process.platform !== 'linux')('brings extra files and folders with Latin-1 names', async () => {
    const id = await harness.add('main');
    const folder = dirname(galaxy.writeDatasetFile(id, 'utf', 'é'));
    const toPath = (name: string) => Buffer.concat([Buffer.from(`${folder}/`), Buffer.from(name, 'latin1')]);
    mkdirSync(toPath('ü'));
    writeFileSync(toPath('é'), 'latin');
    writeFileSync(toPath('ü/a'), 'inner');
    const texts = { primary: 'main', 'extra é': 'utf', 'extra é.2': 'latin', 'extra ü/a': 'inner' };
    expect(await harness.readTexts(await harness.bring(id))).toEqual(texts);
  });

  it('reports extra files that add up to less than the recorded total', async () => {
    const id = await harness.add('main', { total_size: 4 + 5 });
    const problems = [];
    for (const [name, content] of Object.entries({ a: 'ab', b: 'cde' })) {
      problems.push(...(await harness.bring(id)).problems);
      galaxy.writeDatasetFile(id, content, name);
    }
    expect(problems).toEqual(
      [0, 2].map((found) => expect.stringMatching(`5 bytes of extra files, but only ${found} `)),
    );
    expect((await harness.bring(id)).problems).toEqual([]);
  });

  it('follows object_store_id, searches without one, and names the stores that it cannot read', async () => {
    const disk = (id: string, store_by: string) => ({ id, type: 'disk', store_by, files_dir: id });
    const backends = [disk('a', 'id'), disk('b', 'uuid'), disk('gone', 'id'), { id: 'grid', type: 'irods' }];
    galaxy.writeSettings({ object_store_config: { type: 'distributed', backends } });
    const stores = ['b', null, 'retired', 'retired', 'grid', 'gone', 'user_objects://1', 'b'];
    for (const [index, store] of stores.entries()) {
      const uuid = `abc${index + 1}0000-0000-4000-8000-000000000000`;
      await galaxy.insert('dataset', { uuid, object_store_id: store, file_size: index === 3 ? 99 : 4 });
      if (index < 4) galaxy.writeFile(`b/a/b/c/dataset_${uuid}.dat`, `in b`);
    }
    for (const id of [1, 8]) galaxy.writeFile(`a/000/dataset_${id}.dat`, 'in a');
    const run = await harness.start();
    const results = await run.bring([1, 2, 3, 4, 5, 6, 7, 8]);
    for (const result of results.slice(0, 3)) expect(await harness.readTexts(result)).toEqual({ primary: 'in b' });
    expect(results.map(({ findings }) => findings?.[0]?.rule).slice(0, 3)).toEqual([
      undefined,
      undefined,
      'file-found-elsewhere',
    ]);
    const reasons = ['retired is not configured', 'type irods', 'gone is unavailable', "user's own", 'b has no file'];
    expect(results.slice(3)).toEqual(reasons.map((text) => ({ files: [], problems: [expect.stringContaining(text)] })));
    expect(run.source.totals()).toMatchObject({ files: 3, missing: 5 });
    expect((await run.source.probe()).warnings).toHaveLength(2);
  });

  it('finds an index in the first back end of a hierarchy, under the name that the dataset decides', async () => {
    const backends = [
      { type: 'disk', store_by: 'uuid', files_dir: 'new' },
      { type: 'disk', store_by: 'id' },
    ];
    galaxy.writeSettings({ object_store_config: { type: 'hierarchical', backends } });
    await galaxy.insert('metadata_file', { id: 7, uuid: 'fed00000-0000-4000-8000-000000000000' });
    galaxy.writeFile('new/_metadata_files/f/e/d/metadata_7.dat', 'index');
    const result = await harness.bring(await harness.add('old'), {}, { i: 7 });
    expect(await harness.readTexts(result)).toEqual({ primary: 'old', 'metadata i': 'index' });
  });

  it('prefers the flat layout only if Galaxy does', async () => {
    const id = await harness.add('nested');
    galaxy.writeFile('database/files/dataset_1.dat', 'flat');
    galaxy.writeFile('database/files/dataset_1_files/x', 'x');
    expect(await harness.readTexts(await harness.bring(id))).toEqual({ primary: 'nested' });
    galaxy.writeSettings({ object_store_check_old_style: true });
    expect(await harness.readTexts(await harness.bring(id))).toEqual({ primary: 'flat', 'extra x': 'x' });
  });

  it('applies moved paths to linked files and to symbolic links', async () => {
    galaxy.writeFile('lab/reads', 'linked');
    const linked = await galaxy.insert('dataset', { external_filename: '/old/lab/reads', _extra_files_path: 'named' });
    galaxy.writeFile('database/files/000/named/x', 'x');
    await harness.add('input');
    const output = await galaxy.insert('dataset');
    symlinkSync('/old/database/files/000/dataset_2.dat', galaxy.getDatasetPath(output));
    const results = await (await harness.start({ paths: [['/old', galaxy.root]] })).bring([linked, output]);
    expect(await harness.readTexts(results[0])).toEqual({ primary: 'linked', 'extra x': 'x' });
    expect(await harness.readTexts(results[1])).toEqual({ primary: 'input' });
  });

  it('refuses a server none of whose stores can be read', async () => {
    galaxy.writeSettings({ file_path: join(galaxy.root, 'unmounted') });
    await expect(harness.start()).rejects.toMatchObject({ code: 'import-files/no-store' });
  });
});

describe('links that a user could have planted', () => {
  it('are followed only to the files of datasets', async () => {
    const secrets = [
      galaxy.file,
      galaxy.writeFile('node/key', 'secret'),
      galaxy.writeFile('database/files/dump', 'secret'),
    ];
    const id = await harness.add('main');
    const folder = dirname(galaxy.writeDatasetFile(id, 'own', 'own'));
    symlinkSync('own', join(folder, 'alias'));
    for (const [index, target] of [...secrets, '..', 'nothing', 'bad5'].entries())
      symlinkSync(target, join(folder, `bad${index}`));
    symlinkSync('own', Buffer.concat([Buffer.from(`${folder}/`), Buffer.from([0xff])]));
    const result = await harness.bring(id);
    expect(await harness.readTexts(result)).toEqual({ primary: 'main', 'extra alias': 'own', 'extra own': 'own' });
    expect(result.findings?.map(({ rule }) => rule)).toEqual(Array(7).fill('extra-file-omitted'));

    const [primary, linkedFolder] = [await galaxy.insert('dataset'), await harness.add('main')];
    symlinkSync(galaxy.file, galaxy.getDatasetPath(primary));
    symlinkSync('.', galaxy.getDatasetPath(linkedFolder).replace('.dat', '_files'));
    const named = [];
    for (const path of ['.', '../../../config', dirname(galaxy.file)])
      named.push(await harness.add('main', { _extra_files_path: path }));
    const [first, ...others] = await (await harness.start()).bring([primary, linkedFolder, ...named]);
    expect(first).toEqual({ files: [], problems: [expect.stringContaining('not the file of a dataset')] });
    for (const other of others)
      expect(other).toMatchObject({ files: [{ role: 'primary' }], findings: [{ rule: 'extra-file-omitted' }] });
  });

  it("do not turn a linked file into the node's own, or into another file", async () => {
    const targets = [galaxy.writeFile('node/key', 'secret'), galaxy.file, galaxy.writeFile('lab/real', 'honest')];
    for (const [index, target] of targets.entries()) {
      symlinkSync(target, join(galaxy.root, `lab/${index}`));
      await galaxy.insert('dataset', { external_filename: `lab/${index}`, file_size: 6 });
    }
    const results = await (await harness.start()).bring([1, 2, 3]);
    expect(await Promise.all(results.map((one) => harness.readTexts(one)))).toEqual([{}, {}, { primary: 'honest' }]);
  });

  it('are followed into a named folder, and never out of it', async () => {
    const moved = galaxy.writeFile('disk/moved', 'moved');
    symlinkSync(dirname(moved), join(galaxy.root, 'mount'));
    symlinkSync(galaxy.file, join(galaxy.root, 'disk/out'));
    const composite = await harness.add('main');
    const extra = dirname(galaxy.writeFile('disk/extra/part', 'part'));
    symlinkSync(extra, galaxy.getDatasetPath(composite).replace('.dat', '_files'));
    const ids = [composite, await galaxy.insert('dataset')];
    symlinkSync(moved, galaxy.getDatasetPath(ids[1] as number));
    for (const name of ['moved', 'out'])
      ids.push(await galaxy.insert('dataset', { external_filename: `mount/${name}`, file_size: 0 }));
    const bring = async (followed: string[]) =>
      (await harness.start({ links: { followed, kept: [], node: '', nodeName: '' } })).bring(ids);
    const refused = { files: [], problems: [expect.stringContaining('--follow-links')] };
    expect(await bring([])).toMatchObject([{ findings: [{ isTemporary: true }] }, refused, refused, refused]);
    const texts = await Promise.all((await bring([dirname(moved)])).map((one) => harness.readTexts(one)));
    expect(texts).toEqual([{ primary: 'main', 'extra part': 'part' }, { primary: 'moved' }, { primary: 'moved' }, {}]);
  });

  it.skipIf(process.getuid?.() !== 0)(
    "of a user do not lead to another's closed file of the recorded size",
    async () => {
      const [target, link] = [galaxy.writeFile('lab/closed', 'secret'), join(galaxy.root, 'lab/link')];
      chmodSync(target, 0o640);
      symlinkSync(target, link);
      lchownSync(link, 4242, 4242);
      const result = await harness.bring(await galaxy.insert('dataset', { external_filename: link, file_size: 6 }));
      expect(result).toEqual({ files: [], problems: [expect.stringContaining("the link's owner")] });
    },
  );

  it.skipIf(process.platform !== 'linux')('are noticed when they replace a folder after it was listed', async () => {
    galaxy.writeFile('node/key', 'secret');
    const id = await harness.add('main');
    const folder = dirname(galaxy.writeDatasetFile(id, 'own', 'inner/key'));
    const run = await harness.start();
    const getSync = harness.store.getSync.bind(harness.store);
    vi.spyOn(harness.store, 'getSync').mockImplementation((ns, key) => {
      if (key.includes('/d/1/')) {
        renameSync(folder, `${folder}-moved`);
        symlinkSync(join(galaxy.root, 'node'), folder);
      }
      return getSync(ns, key);
    });
    const [result] = await run.bring([id]);
    expect(result).toMatchObject({ files: [{ role: 'primary' }], problems: [expect.stringContaining('inner/key')] });
  });
});

describe('verifying files', () => {
  it('gives a file the id that an upload of it gets, and reports its progress', async () => {
    const contents = [0, 32 * 1024, 32 * 1024 + 1, MiB, 3 * MiB + 1].map((size) => generateTestBytes(size, size));
    for (const content of contents) await harness.add(content);
    let progress = 0;
    const run = await harness.start({ onProgress: (bytes) => (progress += bytes) });
    const results = await run.bring([1, 2, 3, 4, 5]);
    for (const [index, content] of contents.entries()) {
      expect(await isStored(results[index]?.files[0]?.blob, content)).toBe(true);
      expect(results[index]?.files).toMatchObject([await putTestBlob(harness.blobs, content)]);
    }
    expect(run.source.totals()).toMatchObject({ bytes: 4 * MiB + 65_538, copiedBytes: progress });
  });

  it('imports and reports a file that differs from its rows, also if a checksum was added later', async () => {
    const id = await harness.add('abc', { file_size: 4 });
    galaxy.writeDatasetFile(id, 'abc', 'x');
    await harness.bring(id);
    // The checksums of "abc" from RFC 1321 and RFC 3174.
    const hash = (hash_function: string, hash_value: string, extra_files_path?: string) =>
      galaxy.insert('dataset_hash', { dataset_id: id, hash_function, hash_value, extra_files_path });
    await hash('MD5', '900150983CD24FB0D6963F7D28E17F72');
    await hash('SHA-1', 'a9993e364706816aba3e25717850c26c9cd0d89d', 'x');
    await hash('SHA-256', '00');
    await hash('MD5', '00', 'x');
    const result = await harness.bring(id);
    expect(result.files).toHaveLength(2);
    expect(result.findings).toEqual([
      { rule: 'file-size-differs', detail: 'The file has 3 bytes, but Galaxy recorded 4.' },
      { rule: 'file-hash-differs', detail: expect.stringContaining('SHA-256 of the file is ba7816bf') },
      { rule: 'file-hash-differs', detail: expect.stringContaining('MD5 of x is 90015098') },
    ]);
    const reads = spyOnReads();
    expect(await harness.bring(id)).toEqual(result);
    expect(reads).not.toHaveBeenCalled();
  });

  it('reads a file again if it changes meanwhile, and reports one that keeps changing', async () => {
    const [settling, growing] = [await harness.add(LARGE), await harness.add(LARGE)];
    let [path, changes] = [galaxy.getDatasetPath(settling), 1];
    harness.disk.write = (...args) => {
      if (changes-- > 0) appendFileSync(path, 'more');
      return systemDisk.write(...args);
    };
    expect(await isStored((await harness.bring(settling)).files[0]?.blob, readFileSync(path))).toBe(true);
    [path, changes] = [galaxy.getDatasetPath(growing), Infinity];
    expect(await harness.bring(growing)).toEqual({ files: [], problems: [expect.stringContaining('was modified')] });
    expect(harness.blobs.usage().blobs).toBe(1);
  });

  it('stops at a full disk, and later continues after the files that were stored', async () => {
    const ids = [await harness.add('small'), await harness.add(LARGE)];
    harness.disk.write = () => Promise.reject(createErrnoError('ENOSPC'));
    await expect((await harness.start()).bring(ids)).rejects.toMatchObject({ code: 'import-files/no-space' });
    expect(readdirSync(join(galaxy.root, 'node/blobs/tmp'))).toEqual([]);
    harness.disk.write = systemDisk.write;
    const run = await harness.start();
    await run.bring(ids);
    expect(run.source.totals()).toMatchObject({ files: 2, newFiles: 1 });
  });
});

describe('the cache', () => {
  it('reads and counts a shared row once, and again only if its file changes', async () => {
    const id = await harness.add('first');
    const reads = spyOnReads();
    const run = await harness.start();
    await Promise.all([run.bring([id, id]), run.bring([id])]);
    expect(run.source.totals()).toMatchObject({ files: 1, bytes: 5, newFiles: 1, neededBytes: 4096 });
    await harness.bring(id);
    expect(reads).toHaveBeenCalledTimes(1);
    galaxy.writeDatasetFile(id, 'second');
    expect(await harness.readTexts(await harness.bring(id))).toEqual({ primary: 'second' });
  });

  it('answers for files that have vanished, but not for a purged row, another row or a deleted blob', async () => {
    const id = await harness.add('main');
    galaxy.writeDatasetFile(id, 'extra', 'x');
    galaxy.writeMetadataFile(await galaxy.insert('metadata_file'), 'index');
    const first = await harness.bring(id, {}, { i: 1 });
    for (const name of readdirSync(galaxy.filePath)) rmSync(join(galaxy.filePath, name), { recursive: true });
    expect(await harness.bring(id, {}, { i: 1 })).toEqual(first);

    const dataset = { ...(await (await galaxy.open()).select('dataset', { id }))[0], id };
    const { source } = await harness.start();
    for (const change of [{ purged: true }, { uuid: 'another' }])
      expect(await source.bring([{ dataset: { ...dataset, ...change }, indexes: {} }])).toMatchObject([{ files: [] }]);
    await harness.blobs.remove(first.files[0]?.blob as string, async () => true);
    expect(await harness.bring(id)).toMatchObject({ files: [], problems: [expect.stringContaining('has no file')] });
    expect(await countCacheRows()).toBe(3);
    await forgetImportedFiles(harness.store, FILE_HARNESS_SERVER);
    expect(await countCacheRows()).toBe(0);
  });

  it('stores a blob again that is deleted just before it is confirmed', async () => {
    const id = await harness.add('main');
    const keep = harness.blobs.keep.bind(harness.blobs);
    vi.spyOn(harness.blobs, 'keep').mockImplementationOnce(async (ids) => {
      await harness.blobs.remove(ids[0] as string, async () => true);
      return keep(ids);
    });
    expect(await harness.readTexts(await harness.bring(id))).toEqual({ primary: 'main' });
  });
});

describe('without a second copy', () => {
  it('a clone is preferred, and only the clone becomes read-only', async () => {
    const id = await harness.add(LARGE);
    const before = describeFile(galaxy.getDatasetPath(id));
    harness.disk.clone = copyFile;
    harness.disk.freeBytes = () => 0;
    const run = await harness.start({ isInPlace: true });
    const blob = (await run.bring([id]))[0]?.files[0]?.blob as string;
    expect(run.source.totals()).toMatchObject({ clonedBytes: LARGE.length, neededBytes: 0 });
    expect(describeFile(harness.blobs.path(blob))).toMatchObject({ mode: 0o100444, hash: before.hash });
    expect(describeFile(galaxy.getDatasetPath(id))).toEqual(before);
  });

  it("an adopted file stays as it is through quarantine and deletion, and survives Galaxy's purge", async () => {
    const { blobs } = harness;
    const id = await harness.add(LARGE);
    const path = galaxy.getDatasetPath(id);
    chmodSync(path, 0o660);
    const before = describeFile(path);
    harness.disk.freeBytes = () => 0;
    const blob = (await harness.bring(id, { isInPlace: true })).files[0]?.blob as string;
    expect(statSync(blobs.path(blob)).ino).toBe(statSync(path).ino);
    await blobs.quarantine(blob, 'a test');
    expect(await blobs.reinstate(blob)).toBe('whole');
    expect(await blobs.remove(blob, async () => true)).toBe(true);
    expect(describeFile(path)).toEqual(before);

    await harness.bring(id, { isInPlace: true });
    rmSync(path);
    expect(await blobs.verify?.(blob, 'job')).toBe(true);
  });

  it('files that may be rewritten are copied, and a dry run says so', async () => {
    const other = (seed: number) => generateTestBytes(100_000, seed);
    const ids = [await harness.add(LARGE), await harness.add(other(2), { state: 'running' })];
    ids.push(await galaxy.insert('dataset', { external_filename: galaxy.writeFile('lab/reads', other(3)) }));
    galaxy.writeMetadataFile(await galaxy.insert('metadata_file'), other(4));
    for (const isDryRun of [true, false]) {
      const run = await harness.start({ isInPlace: true, isDryRun });
      await run.bring(ids, { i: 1 });
      expect(run.source.totals()).toMatchObject({ adoptedBytes: LARGE.length, copiedBytes: 300_000 });
    }
  });

  it('an import in place that could only copy is refused', async () => {
    const id = await harness.add(LARGE);
    harness.disk.link = () => Promise.reject(createErrnoError('EXDEV'));
    const { source } = await harness.start({ isInPlace: true, isDryRun: true });
    expect(await source.probe()).toMatchObject({ canAdopt: false, warnings: [expect.stringContaining('hard link')] });
    await expect(harness.bring(id, { isInPlace: true })).rejects.toMatchObject({ code: 'import-files/cannot-link' });
  });
});

it('a dry run measures and estimates, and stores nothing', async () => {
  const ids = [await harness.add(LARGE), await harness.add(LARGE), await galaxy.insert('dataset')];
  mkdirSync(join(galaxy.filePath, '000/dataset_1_files/empty'), { recursive: true });
  const commit = vi.spyOn(harness.store, 'commit');
  const { source, bring } = await harness.start({ isDryRun: true });
  expect((await bring(ids)).map(({ files }) => files.map(({ size }) => size))).toEqual([
    [LARGE.length],
    [LARGE.length],
    [],
  ]);
  const blob = await source.storeText('text');
  const probe = await source.probe();
  expect(probe).toEqual({ bytesPerSecond: expect.any(Number), canClone: false, canAdopt: false, warnings: [] });
  expect(source.totals()).toMatchObject({ files: 2, missing: 1, neededBytes: 2 * (2 * MiB + 4096) });
  expect(estimateFileImportMs(source.totals(), { ...probe, bytesPerSecond: LARGE.length })).toBeCloseTo(4000, -1);
  expect(commit).not.toHaveBeenCalled();
  expect(readdirSync(join(galaxy.root, 'node/blobs/tmp'))).toEqual([]);
  expect(await (await harness.start()).source.storeText('text')).toBe(blob);
});
