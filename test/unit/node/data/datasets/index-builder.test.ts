/** Tests which indexer builds a file's index, and which files wait for each other. */
import { expect, it } from 'vitest';
import { ACCOUNT_SURPLUS, MetadataFileBuilder } from '../../../../../node/data/datasets/index-builder.js';
import type { MetadataFile } from '../../../../../node/formats/datatypes/metadata/metadata-files.js';
import { UnindexableFileError, type UnindexableReason } from '../../../../../node/formats/datatypes/unindexable.js';
import { ManualClock } from '../../../../support/manual-clock.js';

const [SMALL, LARGE] = [1000, 50e9];
const { signal } = new AbortController();

function createRequest(account: string, size: number, build: MetadataFile['build']) {
  const wanted: MetadataFile = { name: 'bam_index', use: 'index', programFormat: 'bam', build };
  return { account, wanted, file: { id: 'blob', size }, locate: async () => '/file', async *read() {} };
}

it.each<[size: number, own: UnindexableReason | 'works', program: 'works' | 'fails', tried: string, result: string]>([
  [SMALL, 'works', 'works', 'node', 'node'],
  [LARGE, 'works', 'works', 'program', 'program'],
  [LARGE, 'works', 'fails', 'program node', 'node'],
  [SMALL, 'too-large', 'works', 'node program', 'program'],
  [SMALL, 'damaged', 'fails', 'node program', 'damaged'],
  [SMALL, 'unsorted', 'works', 'node', 'unsorted'],
  [LARGE, 'unsorted', 'fails', 'program node', 'unsorted'],
])(
  'for %i bytes, where the node says "%s" and the program %s, tries: %s',
  async (size, own, program, tried, result) => {
    const calls: string[] = [];
    const run = async () => {
      calls.push('program');
      return program === 'works' ? Buffer.from('program') : undefined;
    };
    const request = createRequest('ada', size, async () => {
      calls.push('node');
      if (own !== 'works') throw new UnindexableFileError(own);
      return Buffer.from('node');
    });
    const builder = new MetadataFileBuilder({ clock: new ManualClock(), indexPrograms: { run } });
    const built = await builder.build(request, signal).then(String, (error: UnindexableFileError) => error.reason);
    expect([calls.join(' '), built]).toEqual([tried, result]);
  },
);

it("an account's large files hold up only each other", async () => {
  const builder = new MetadataFileBuilder({ clock: new ManualClock(), indexPrograms: undefined });
  const held = Promise.withResolvers<Buffer>();
  let started = 0;
  const hold = () => {
    started += 1;
    return held.promise;
  };
  const backlog = Array.from({ length: 50 }, () => builder.build(createRequest('ada', LARGE, hold), signal));
  const others = [['bob', LARGE] as const, ['bob', SMALL] as const, ['ada', SMALL] as const];
  for (const [account, size] of others) {
    const request = createRequest(account, size, async () => Buffer.from(account));
    expect(String(await builder.build(request, signal))).toBe(account);
  }
  expect(started).toBe(1);
  held.resolve(Buffer.from('index'));
  await Promise.all(backlog);
  expect(started).toBe(50);
});

it('small files with large indexes cannot fill the disk by being indexed ahead', async () => {
  const clock = new ManualClock();
  const builder = new MetadataFileBuilder({ clock, indexPrograms: undefined });
  const index = Buffer.alloc(SMALL + ACCOUNT_SURPLUS.bytesMax / 64);
  const built: string[] = [];
  const build = async (account: string) => {
    const request = createRequest(account, SMALL, async () => index);
    if (await builder.build(request, signal)) built.push(account);
  };
  const buildAhead = (account: string) => builder.runAhead(account, SMALL, () => build(account));
  await Promise.all(Array.from({ length: 200 }, () => buildAhead('ada')));
  expect(built.splice(0)).toHaveLength(64);
  await Promise.all([buildAhead('ada'), buildAhead('bob')]);
  await build('ada');
  expect(built.splice(0)).toEqual(['bob', 'ada']);
  clock.advance(ACCOUNT_SURPLUS.periodMs);
  await buildAhead('ada');
  expect(built).toEqual(['ada']);
});
