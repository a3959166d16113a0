import { linkSync, mkdirSync, mkdtempSync, readFileSync, rmSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { discoverDatasets } from '../../../../node/jobs/outputs/discover.js';
import type { ToolProvidedMetadata } from '../../../../node/jobs/outputs/provided-metadata.js';
import { getJobRunFolderPaths } from '../../../../node/jobs/run-spec.js';
import type { DatasetDiscoveryRule } from '../../../../node/toolbox/tool.js';
import { HANG_MS } from '../../../support/deadlines.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-discover-'));
  for (const part of ['working', 'outputs']) mkdirSync(join(folder, part));
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

const writeWorkingFiles = (...paths: string[]) => {
  for (const path of paths) {
    mkdirSync(dirname(join(folder, 'working', path)), { recursive: true });
    writeFileSync(join(folder, 'working', path), `${path}\n`);
  }
};

const rule = (pattern: string, overrides: Partial<DatasetDiscoveryRule> = {}): DatasetDiscoveryRule => ({
  pattern,
  directory: '',
  recurse: false,
  matchRelativePath: false,
  format: 'txt',
  visible: true,
  assignPrimary: false,
  sortBy: 'filename',
  sortReverse: false,
  sortNumeric: false,
  fromProvidedMetadata: false,
  ...overrides,
});

const deps = { datatypes: createDatatypes() };
const none: ToolProvidedMetadata = new Map();
const output = (name: string, id: string, ...rules: DatasetDiscoveryRule[]) => ({
  name,
  file: join(getJobRunFolderPaths(folder).outputs, `dataset_${id}.dat`),
  extension: 'txt',
  label: name.toUpperCase(),
  discover: rules,
});
const list = (collectionType: string, ...rules: DatasetDiscoveryRule[]) => ({
  name: 'c',
  collectionType,
  discover: rules,
});
const discoverForOutputs = (...outputs: ReturnType<typeof output>[]) =>
  discoverDatasets(deps, folder, { outputs, collections: [] }, none);
const discoverForCollections = (...collections: ReturnType<typeof list>[]) =>
  discoverDatasets(deps, folder, { outputs: [], collections }, none);

describe('discovered datasets', () => {
  it('are moved out of the working folder, or copied if hard-linked', async () => {
    writeWorkingFiles('a.txt', 'b.txt');
    linkSync(join(folder, 'working', 'b.txt'), join(folder, 'working', 'kept'));
    const { files } = await discoverForOutputs(output('out', '01', rule('(?P<name>.+)\\.txt')));
    expect(files.map(({ name }) => name)).toEqual(['a', 'b']);
    expect(files.map(({ file }) => readFileSync(file, 'utf8'))).toEqual(['a.txt\n', 'b.txt\n']);
    for (const { file } of files) expect(statSync(file).nlink).toBe(1);
    expect(() => statSync(join(folder, 'working', 'a.txt'))).toThrow();
  });

  it('are assigned to outputs by the dataset id in their file names', async () => {
    writeWorkingFiles('primary_0a_x_visible_txt', 'primary_0b_y_visible_txt');
    const pattern = rule('primary_DATASET_ID_(?P<designation>[^_]+)_(?P<visible>[^_]+)_(?P<ext>[^_]+)');
    const { files } = await discoverForOutputs(output('one', '0a', pattern), output('two', '0b', pattern));
    expect(files.map(({ key }) => key)).toEqual(['one/x', 'two/y']);
  });

  it('get unique keys even if their names are the same', async () => {
    writeWorkingFiles('a.txt', 'a.bed');
    const { files } = await discoverForOutputs(output('out', '01', rule('(?P<name>.+)\\.(?:txt|bed)')));
    expect(files.map(({ key }) => key)).toEqual(['out/a', 'out/a#2']);
  });

  it('have their datatype detected if the extension is unknown', async () => {
    writeFileSync(join(folder, 'working', 'x.weird'), '>seq\nACGT\n');
    const { files } = await discoverForOutputs(output('out', '01', rule('(?P<name>.+)\\.(?P<ext>\\w+)')));
    expect(files).toMatchObject([{ name: 'x', extension: 'fasta' }]);
  });

  it('get the genome build from the file name, or else from the rule', async () => {
    writeWorkingFiles('a_mm10', 'b');
    const { files } = await discoverForOutputs(
      output('out', '01', rule('(?P<name>[^_]+)(?:_(?P<dbkey>\\w+))?', { genomeBuild: 'hg38' })),
    );
    expect(files.map(({ name, genomeBuild }) => [name, genomeBuild])).toEqual([
      ['a', 'mm10'],
      ['b', 'hg38'],
    ]);
  });

  it.each([
    [{}, ['1', '10', '9']],
    [{ sortBy: 'name', sortNumeric: true }, ['1', '9', '10']],
    [{ sortBy: 'name', sortNumeric: true, sortReverse: true }, ['10', '9', '1']],
  ] as const)('are sorted according to %j', async (order, names) => {
    writeWorkingFiles('9.txt', '10.txt', '1.txt');
    const { files } = await discoverForOutputs(output('out', '01', rule('(?P<name>.+)\\.txt', order)));
    expect(files.map(({ name }) => name)).toEqual(names);
  });

  it('supply the primary output from the first match if the rule requests it', async () => {
    writeWorkingFiles('a.bed', 'b.bed');
    const { files, primaries } = await discoverForOutputs(
      output('out', '01', rule('(?P<name>.+)\\.(?P<ext>bed)', { assignPrimary: true })),
    );
    expect(primaries.get('out')).toEqual({ extension: 'bed', name: 'a', genomeBuild: undefined });
    expect(readFileSync(join(folder, 'outputs', 'dataset_01.dat'), 'utf8')).toBe('a.bed\n');
    expect(files.map(({ name }) => name)).toEqual(['b']);
  });
});

describe('discovered collection elements', () => {
  it('fail the job if their depth does not match the collection type', async () => {
    writeWorkingFiles('s1_forward', 's1_reverse', 's2');
    await expect(
      discoverForCollections(list('list:paired', rule('(?P<identifier_0>[^_]+)(?:_(?P<identifier_1>.+))?'))),
    ).rejects.toThrow('The identifiers of s2 do not fit c, which is a list:paired.');
  });

  it(
    'fail the job if there are more than 10,000, as in Galaxy',
    async () => {
      const working = join(folder, 'working');
      for (let number = 0; number <= 10_000; number++) writeFileSync(join(working, String(number)), '');
      await expect(discoverForCollections(list('list', rule('.*')))).rejects.toThrow('limit of 10000 datasets');
    },
    HANG_MS,
  );

  it.each([
    ['an identifier is too long', `${'d'.repeat(200)}/${'f'.repeat(100)}`, 'limit of 255 characters'],
    ['their folders are too deep to list', `${'d/'.repeat(40)}f`, 'more than 32 levels deep'],
  ])('fail the job if %s', async (_, path, cause) => {
    writeWorkingFiles('a', path);
    const everywhere = rule('(?P<designation>.+)', { recurse: true, matchRelativePath: true });
    await expect(discoverForCollections(list('list', everywhere))).rejects.toThrow(cause);
  });

  it('fail the job if one links to a file elsewhere, unless it is staged in the working folder itself', async () => {
    writeWorkingFiles('a', 'results/a');
    for (const path of ['link', 'results/link']) symlinkSync(import.meta.filename, join(folder, 'working', path));
    expect((await discoverForCollections(list('list', rule('.*')))).elements.c).toHaveLength(1);
    await expect(discoverForCollections(list('list', rule('.*', { directory: 'results' })))).rejects.toThrow(
      "links to a location outside the job's folder",
    );
  });

  it('fail if files of two folders have the same identifiers', async () => {
    writeWorkingFiles('liver/out.bam', 'lung/out.bam');
    const pattern = { ...rule('(?P<designation>\\w+)\\.(?P<ext>\\w+)'), recurse: true };
    await expect(discoverForCollections(list('list', pattern))).rejects.toThrow('would both be the element out');
  });

  it('fail if two files of one format have the same identifiers', async () => {
    writeWorkingFiles('liver_L1.txt', 'liver_L2.txt');
    await expect(discoverForCollections(list('list', rule('(?P<designation>[a-z]+)_.*')))).rejects.toThrow(
      'liver_L1.txt and liver_L2.txt would both be the element liver',
    );
  });

  it('fail if the parts of one sample differ only in a suffix that names no datatype', async () => {
    writeWorkingFiles('reads.1', 'reads.2');
    await expect(discoverForCollections(list('list', rule('(?P<designation>\\w+)\\.(?P<ext>\\w+)')))).rejects.toThrow(
      'reads.1 and reads.2 would both be the element reads',
    );
  });

  it('are the last of several formats of one result, as in Galaxy, and the others become visible datasets', async () => {
    writeWorkingFiles('a.bed', 'a.txt', 'b.txt');
    const { elements, files } = await discoverForCollections(
      list('list', rule('(?P<designation>\\w+)\\.(?P<ext>\\w+)')),
    );
    const contents = new Map(files.map(({ key, file }) => [key, readFileSync(file, 'utf8')]));
    expect(elements.c?.map(({ identifiers, key }) => [identifiers, contents.get(key)])).toEqual([
      [['a'], 'a.txt\n'],
      [['b'], 'b.txt\n'],
    ]);
    expect(files.filter(({ visible }) => visible)).toMatchObject([{ name: 'a.bed', extension: 'bed' }]);
  });

  it.each([
    ['as in Galaxy', '1', '0'],
    ['and a suffix if another element has that name', '0', '0_'],
  ])('without a name get their position, %s', async (_, other, expected) => {
    writeWorkingFiles('.txt', `${other}.txt`);
    const { elements } = await discoverForCollections(list('list', rule('(?P<name>.*)\\.(?P<ext>\\w+)')));
    expect(elements.c?.map(({ identifiers }) => identifiers)).toEqual([[expected], [other]]);
  });

  it('are not hidden by a staged link with the same identifiers', async () => {
    writeWorkingFiles('a_trimmed.txt');
    symlinkSync(import.meta.filename, join(folder, 'working', 'a_raw.txt'));
    const { elements } = await discoverForCollections(list('list', rule('(?P<designation>[a-z]+)_.*')));
    expect(elements.c).toEqual([{ identifiers: ['a'], key: 'c/a' }]);
  });

  it('can get their identifiers from a relative path', async () => {
    writeWorkingFiles('d/x/1.txt', 'd/y/1.txt', 'other/z/1.txt');
    const path = { directory: 'd', recurse: true, matchRelativePath: true };
    const { elements } = await discoverForCollections(
      list('list:list', rule('(?P<identifier_0>\\w+)/(?P<identifier_1>\\w+)\\.txt', path)),
    );
    expect(elements.c?.map(({ identifiers }) => identifiers.join('/'))).toEqual(['x/1', 'y/1']);
  });

  it('are empty if the folder does not exist', async () => {
    expect((await discoverForCollections(list('list', rule('.*', { directory: 'gone' })))).elements).toEqual({ c: [] });
  });

  it('fail the job if matching their names backtracks excessively', async () => {
    writeWorkingFiles(`${'a'.repeat(60)}!`, 'bb');
    await expect(discoverForOutputs(output('out', '01', rule('(?P<name>(?:\\w+,?)+)$')))).rejects.toThrow(
      'takes too long',
    );
  });

  it('are matched from the start of the name, with Python regular expression syntax', async () => {
    writeWorkingFiles('ab.txt', 'xab.txt');
    const { files } = await discoverForOutputs(output('out', '01', rule('(?i)A(?P<name>[^.]+)\\.(?P<ext>txt)\\Z')));
    expect(files.map(({ name, extension }) => [name, extension])).toEqual([['b', 'txt']]);
  });
});
