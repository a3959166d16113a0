import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { createDataTables } from '../../../../node/toolbox/data-tables/data-tables.js';
import {
  DATA_TABLE_ROW_FILES_MAX,
  type ReferenceDataFileSystem,
  realReferenceDataFileSystem,
} from '../../../../node/toolbox/data-tables/line-files.js';
import { ReferenceDataDigests } from '../../../../node/toolbox/data-tables/reference-data.js';
import { hasProvisionalDigest, OVERSIZED_FOLDER_DIGEST_PREFIX } from '../../../../protocol/account/needs.js';
import { systemClock } from '../../../../protocol/runtime/clock.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { openStore } from '../../../../protocol/runtime/store/store.js';

/**
 * Sets up a node's reference data with a table row `g` that points to `path`. Each `start()` simulates a node start.
 */
async function nodeWith(path: string, files: Record<string, string>, table = 'bwa_indexes') {
  const folder = mkdtempSync(join(tmpdir(), 'galaxy-references-'));
  const write = (name: string, text: string) => {
    mkdirSync(dirname(join(folder, name)), { recursive: true });
    writeFileSync(join(folder, name), text);
  };
  for (const file of Object.entries(files)) write(...file);
  write(`${table}.loc`, `g\tg\tThe genome in ${folder}\t${join(folder, path)}\n`);
  const store = await openStore(join(folder, 'store'));
  onTestFinished(async () => {
    await store.close();
    rmSync(folder, { recursive: true });
  });
  const start = (disk: Partial<ReferenceDataFileSystem> = {}, peerId = folder) =>
    new ReferenceDataDigests(
      {
        tables: createDataTables({ folder }),
        store,
        disk: { ...realReferenceDataFileSystem, ...disk },
        clock: systemClock,
        log: silentLogger,
      },
      { peerId },
    );
  const line = { table, key: 'g' };
  return { folder, write, start, line, digest: () => start().digestOf(line) };
}

it.each([
  ['a file', ''],
  ['an index prefix', '.1.bt2'],
  ['a folder', '/deep/SA'],
])('the digest of %s depends on its content, not its location or name', async (_, suffix) => {
  const digest = async (path: string, text: string) => (await nodeWith(path, { [path + suffix]: text })).digest();
  const first = await digest('a/hg38', 'ACGT');
  expect(await digest('b/human', 'ACGT')).toBe(first);
  expect(await digest('a/hg38', 'ACGN')).not.toBe(first);
});

it.each([
  ['all_fasta', true],
  ['fasta_indexes', true],
  ['bwa_indexes', false],
])('a BWA index beside the genome of %s leaves its digest unchanged: %s', async (table, isSame) => {
  const { write, digest } = await nodeWith('g.fa', { 'g.fa': 'ACGT' }, table);
  const before = await digest();
  write('g.fa.bwt', 'index');
  expect((await digest()) === before).toBe(isSame);
});

it.each(['hg38_female', 'hg38.p14'])('the index of the row %s is not part of hg38', async (other) => {
  const { folder, write, digest } = await nodeWith('hg38', { 'hg38.bwt': 'index' });
  const before = await digest();
  write(`${other}.bwt`, 'another index');
  write('bwa_indexes.loc', `g\tg\tg\t${folder}/hg38\no\to\to\t${folder}/${other}\n`);
  expect(await digest()).toBe(before);
});

it('a restart reads only the files that have changed, and a circular link is not followed', async () => {
  const { folder, write, start, line, digest } = await nodeWith('db', { 'db/a': 'A', 'db/b': 'B' });
  symlinkSync('.', join(folder, 'db/loop'));
  await digest();
  write('db/b', 'BB');
  const hash = vi.fn(realReferenceDataFileSystem.hash);
  await start({ hash }).digestOf(line);
  expect(hash.mock.calls.map(([file]) => file)).toEqual([join(folder, 'db/b')]);
});

it('a 30 GB index is accepted before it is hashed, and matches only at its own node until then', async () => {
  const { start, line } = await nodeWith('g', { 'g.bwt': 'index' });
  let finish = (_hash: string) => {};
  const hashed = new Promise<string>((resolve) => {
    finish = resolve;
  });
  const stat = (path: string) =>
    realReferenceDataFileSystem.stat(path).then((stats) => stats && Object.assign(stats, { size: 30e9 }));
  const disk = { stat, hash: () => hashed };
  const [own, other] = [start(disk), start(disk, 'another node')];
  const [pinned = line] = await own.pin([line]);
  await other.verify(line);
  expect([hasProvisionalDigest(pinned), own.stateOf(pinned), other.stateOf(pinned)]).toEqual([
    true,
    'present',
    'different',
  ]);
  finish('hash');
  const complete = await own.complete(pinned, new AbortController().signal);
  await other.verify(line);
  expect([own.stateOf(pinned), other.stateOf(complete)]).toEqual(['present', 'present']);
});

it('a tree that is too large to list is identified by its location', async () => {
  const { start, line } = await nodeWith('db', { 'db/a': 'A' });
  const references = start({ list: async () => new Array(DATA_TABLE_ROW_FILES_MAX).fill('a') });
  const [pinned = line] = await references.pin([line]);
  expect(pinned).toMatchObject({ digest: expect.stringContaining(OVERSIZED_FOLDER_DIGEST_PREFIX) });
  expect(references.stateOf(pinned)).toBe('present');
});

it('new work is rejected while the disk is failing', async () => {
  const { start, line } = await nodeWith('g', { g: 'A' });
  await expect(start({ stat: () => Promise.reject(new Error('EIO')) }).pin([line])).rejects.toThrow('cannot be read');
});
