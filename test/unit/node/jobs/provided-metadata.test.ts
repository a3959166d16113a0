import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readToolProvidedMetadata } from '../../../../node/jobs/outputs/provided-metadata.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-provided-'));
  mkdirSync(join(folder, 'working'));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

const findOutputName = (named: string) => (named === '17' ? 'out' : undefined);
const read = (text: string) => {
  writeFileSync(join(folder, 'working', 'galaxy.json'), text);
  return readToolProvidedMetadata(folder, 'galaxy.json', findOutputName);
};

describe('tool-provided metadata', () => {
  it('can be one object keyed by output name', async () => {
    const metadata = { out: { name: 'Mine', ext: 'bed', dbkey: 'hg38', info: 'good', metadata: { columns: 3 } } };
    expect((await read(JSON.stringify(metadata))).get('out')).toEqual({
      name: 'Mine',
      extension: 'bed',
      genomeBuild: 'hg38',
      info: 'good',
      metadata: { columns: 3 },
      files: [],
    });
  });

  it('can be in the legacy format, with one line per dataset id', async () => {
    const lines = [
      { type: 'dataset', dataset_id: 17, name: 'Old', ext: 'txt' },
      { type: 'new_primary_dataset', base_dataset_id: 17, filename: 'more.txt', name: 'more', ext: 'txt' },
      { type: 'dataset', name: 'of nothing' },
    ];
    const provided = await read(`${lines.map((line) => JSON.stringify(line)).join('\n')}\nnot JSON\n`);
    expect([...provided].flatMap(([output, { name }]) => (name === undefined ? [] : [output]))).toEqual(['out']);
    expect(provided.get('out')).toMatchObject({ name: 'Old', extension: 'txt', files: [{ filename: 'more.txt' }] });
  });

  it("accepts unquoted dataset ids, because Galaxy's ids are numbers", async () => {
    const provided = await read('{"type": "dataset", "dataset_id": 17, "name": "Old"}\n');
    expect(provided.get('out')?.name).toBe('Old');
    const readWithHexId = (text: string) => {
      writeFileSync(join(folder, 'working', 'galaxy.json'), text);
      return readToolProvidedMetadata(folder, 'galaxy.json', (named) => (named === '0f17ab' ? 'out' : undefined));
    };
    expect((await readWithHexId('{"type": "dataset", "dataset_id": 0f17ab, "name": "Old"}')).get('out')?.name).toBe(
      'Old',
    );
  });

  it('turns nested elements into levels of a nested collection', async () => {
    const elements = [{ name: 's1', elements: [{ name: 'forward', filename: 'f.fq', ext: 'fastq' }] }];
    expect((await read(JSON.stringify({ out: { elements } }))).get('out')?.files).toEqual([
      { filename: 'f.fq', groups: { identifier_0: 's1', identifier_1: 'forward', name: 'forward', ext: 'fastq' } },
    ]);
  });

  it('describes discovered files by file name', async () => {
    const datasets = [
      {
        filename: 'a.txt',
        name: 'A',
        ext: 'bed',
        dbkey: 'mm10',
        info: 'fine',
        metadata: { columns: 4 },
        extra_files: 'a_more',
      },
      { filename: 'b.txt', created_from_basename: 'b.fq.gz' },
      { name: 'no file' },
    ];
    const out = (await read(JSON.stringify({ out: { created_from_basename: 'run.tar', datasets } }))).get('out');
    expect(out?.createdFrom).toBe('run.tar');
    expect([...(out?.described ?? [])]).toEqual([
      [
        'a.txt',
        {
          groups: { name: 'A', ext: 'bed', dbkey: 'mm10' },
          info: 'fine',
          metadata: { columns: 4 },
          extraFiles: 'a_more',
          createdFrom: undefined,
        },
      ],
      ['b.txt', { groups: {}, info: undefined, metadata: {}, extraFiles: undefined, createdFrom: 'b.fq.gz' }],
    ]);
  });

  it.each([
    '',
    '[]',
    '7',
    '{"out": 3}',
    '{"out": {"elements": [1, null, {"name": "x"}]}}',
    '{"__x": {"name": "y"}}',
    'x',
  ])('ignores the content %s without failing', async (text) => {
    const provided = await read(text);
    expect(provided.get('out')?.files ?? []).toEqual([]);
    expect(provided.get('out')?.name).toBeUndefined();
  });

  it('truncates long names, but not metadata', async () => {
    const metadata = { out: { name: 'n'.repeat(5000), metadata: { text: 'm'.repeat(5000) } } };
    const out = (await read(JSON.stringify(metadata))).get('out');
    expect(out?.name).toHaveLength(1024);
    expect(out?.metadata).toEqual(metadata.out.metadata);
  });

  it.each([
    ['metadata of an output exceeds', JSON.stringify({ out: { metadata: { text: 'm'.repeat(2 ** 20) } } })],
    ['more than 4 levels', `{"out": ${'{"elements": ['.repeat(5)}{"filename": "a"}${']}'.repeat(5)}}`],
    ['exceeds 100000 lines', `${'\n'.repeat(100_000)}{"type": "dataset"}`],
  ])('is unreadable at a limit: %s', async (cause, text) => {
    writeFileSync(join(folder, 'working', 'galaxy.json'), text);
    const reasons: string[] = [];
    await readToolProvidedMetadata(folder, 'galaxy.json', findOutputName, (reason) => reasons.push(reason));
    expect(reasons).toEqual([expect.stringContaining(cause)]);
  });

  it('is empty if the file does not exist', async () => {
    expect((await readToolProvidedMetadata(folder, 'other.json', findOutputName)).size).toBe(0);
  });
});
