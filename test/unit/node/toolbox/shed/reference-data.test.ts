import {
  existsSync,
  lstatSync,
  mkdirSync,
  readFileSync,
  readlinkSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { dirname, join } from 'node:path';
import { afterAll, beforeEach, describe, expect, it } from 'vitest';
import { createDatatypes } from '../../../../../node/formats/datatypes/datatype-registry.js';
import { DataManagers } from '../../../../../node/jobs/data-managers/data-managers.js';
import { checkToolOffloadable } from '../../../../../node/jobs/lending/lendable.js';
import type { JobRunResult, JobRunSpec } from '../../../../../node/jobs/run-spec.js';
import { addDataTableRow } from '../../../../../node/toolbox/data-tables/data-table-row.js';
import { createDataTables } from '../../../../../node/toolbox/data-tables/data-tables.js';
import { createToolbox } from '../../../../../node/toolbox/toolbox.js';
import {
  type DataManagerConfig,
  readDataManagerConfig,
} from '../../../../../node/toolbox/wrapper/data-manager-conf.js';
import { silentLogger } from '../../../../../protocol/runtime/logging/logger.js';
import { scratchFolder } from '../../../../support/processes.js';

const GENOMES = join(import.meta.dirname, '../../../../data/shed/genomes');
const scratch = scratchFolder('reference-');
const at = (path: string) => join(scratch.path, path);
const EXTRA = 'node/jobs/j-1/outputs/out.dat_files';

function write(path: string, text: string): void {
  mkdirSync(dirname(at(path)), { recursive: true });
  writeFileSync(at(path), text);
}

beforeEach(() => {
  for (const folder of ['node', 'galaxy']) rmSync(at(folder), { recursive: true, force: true });
  write(
    'node/tool-data/tool_data_table_conf.xml',
    readFileSync(join(GENOMES, 'tool_data_table_conf.xml.sample'), 'utf8'),
  );
});
afterAll(() => scratch.remove());

describe('a data manager', () => {
  const declared = readDataManagerConfig({ file: join(GENOMES, 'data_manager/make_genome.xml'), line: 1 }, GENOMES);
  const tables = () => createDataTables({ folder: at('node/tool-data') });
  const managers = (peerId = 'here', admins = ['ada']) =>
    new DataManagers(
      { tables: tables(), isAdmin: (account) => admins.includes(account), log: silentLogger },
      {
        peerId,
        dataFolder: at('node'),
        sharedFolder: at('share'),
        toolData: at('node/tool-data'),
        folder: at('node/tool-data/managed'),
      },
    );
  const finishRun = (lines: unknown, dataManager: DataManagerConfig = declared, state = 'ok', isolation?: object) => {
    write('node/jobs/j-1/outputs/out.dat', typeof lines === 'string' ? lines : JSON.stringify({ data_tables: lines }));
    const outputs = [{ name: 'out_file', file: at('node/jobs/j-1/outputs/out.dat'), extension: 'data_manager_json' }];
    const spec = {
      job: 'j',
      folder: at('node/jobs/j-1'),
      work: { kind: 'command', command: { dataManager }, outputs, isolation, links: [{ target: at('source/linked') }] },
    };
    return managers().fillTables(spec as JobRunSpec, { state, outputs: [] } as unknown as JobRunResult);
  };
  const rows = () => tables().table('toy_genomes')?.rows;
  const line = { value: 'g', name: 'G', path: 'g.fa' };

  it('moves its files and adds its row once, even if its result is processed repeatedly', async () => {
    write(`${EXTRA}/g.fa`, 'ACGT');
    write('node/blobs/input', 'of a dataset');
    write('node/tool-data/managed/other/o.fa', 'another genome');
    symlinkSync(at('node/blobs/input'), at(`${EXTRA}/input`));
    symlinkSync(at('node/tool-data/managed/other/o.fa'), at(`${EXTRA}/o.fa`));
    await finishRun({ toy_genomes: [line] }, declared, 'error');
    expect(rows()).toEqual([]);
    for (let times = 0; times < 2; times++) await finishRun({ toy_genomes: [line, line] });
    const managedPath = (name: string) => at(`node/tool-data/managed/g/seq/${name}`);
    expect(rows()).toEqual([['g', 'G', managedPath('g.fa')]]);
    expect(readFileSync(managedPath('g.fa'), 'utf8')).toBe('ACGT');
    expect([lstatSync(managedPath('input')).isFile(), readlinkSync(managedPath('o.fa'))]).toEqual([
      true,
      '../../other/o.fa',
    ]);
    await finishRun({ toy_genomes: { remove: { ...line, path: managedPath('g.fa') } } });
    expect(rows()).toEqual([]);
  });

  it.each([
    [
      'declares no move',
      { tables: [{ name: 'toy_genomes', columns: [] }], undeclaredTables: false },
      'jobs/j/out_file/',
    ],
    ['declares no table', { tables: [], undeclaredTables: true }, ''],
  ])('that %s keeps the files that its row refers to', async (_, manager, below) => {
    write(`${EXTRA}/g.fa`, 'ACGT');
    await finishRun({ toy_genomes: { ...line, path: at(`${EXTRA}/g.fa`) } }, manager);
    const path = at(`node/tool-data/managed/${below}g.fa`);
    expect([rows(), existsSync(path)]).toEqual([[['g', 'G', path]], true]);
  });

  it.each<[string, unknown]>([
    ['is not valid JSON', 'oops'],
    ['data_tables', '{"param_dict": {}}'],
    ['does not declare', { all_fasta: [line] }],
    ['has an empty "value" column', { toy_genomes: [line, { name: 'G' }] }],
    ['contains a control character', { toy_genomes: [line, { ...line, name: 'a\nb' }] }],
    ['outside the folder', { toy_genomes: [line, { ...line, value: '../..' }] }],
  ])('changes nothing if its output is invalid: %s', async (reason, lines) => {
    write(`${EXTRA}/g.fa`, 'ACGT');
    await expect(finishRun(lines)).rejects.toThrow(reason);
    expect([rows(), existsSync(at(`${EXTRA}/g.fa`))]).toEqual([[], true]);
  });

  it('that ran isolated gets a copy of a linked input, but not of other node files', async () => {
    const isolated = () => finishRun({ toy_genomes: [line] }, declared, 'ok', { blobs: [at('node/blobs/input')] });
    for (const path of [`${EXTRA}/g.fa`, 'node/blobs/input', 'node/key']) write(path, 'text');
    symlinkSync(at('node/blobs/input'), at(`${EXTRA}/input`));
    await isolated();
    symlinkSync(at('node/key'), at(`${EXTRA}/key`));
    await expect(isolated()).rejects.toThrow('does not belong to the job');
    expect(['input', 'key'].map((name) => existsSync(at(`node/tool-data/managed/g/seq/${name}`)))).toEqual([
      true,
      false,
    ]);
  });

  it('that ran isolated gets copies of its inputs in the shared folder and in file sources', async () => {
    write(`${EXTRA}/g.fa`, 'ACGT');
    const targets = ['shared/blob', 'source/linked', 'shared/other', 'source/other'];
    for (const [index, path] of targets.entries()) {
      write(path, 'text');
      symlinkSync(at(path), at(`${EXTRA}/${index}`));
    }
    await finishRun({ toy_genomes: [line] }, declared, 'ok', { blobs: [at('shared/blob')] });
    const copied = targets.filter((_, index) => lstatSync(at(`node/tool-data/managed/g/seq/${index}`)).isFile());
    expect(copied).toEqual(['shared/blob', 'source/linked']);
  });

  it('runs only for an administrator, on the node that accepted it, and never on a lender', async () => {
    const tool = { name: 'Make a genome' };
    const params = managers().admit('ada', tool, {});
    managers().mayStart('ada', tool, params);
    expect(() => managers().admit('bob', tool, params)).toThrow('only an administrator');
    expect(() => managers('here', []).mayStart('ada', tool, params)).toThrow('only an administrator');
    expect(() => managers('new home').mayStart('ada', tool, params)).toThrow('another node');
    const deps = { datatypes: createDatatypes(), log: silentLogger };
    const toolbox = await createToolbox(deps, { folders: [GENOMES], bundled: false });
    expect(checkToolOffloadable({ toolbox }, 'make_genome', '1.0')).toContain('a data manager');
  });
});

it("an existing Galaxy's data tables are read in place despite unsupported entries, and never modified", async () => {
  const table = (name: string, file: string, more = '') =>
    `<table name="${name}" ${more}><columns>value, name</columns>${file}</table>`;
  const all = [
    table('remote', '<file url="http://127.0.0.1:1/a.loc"/><file path="tool-data/a.loc"/>'),
    table('assets', '<file from_config="refgenie_config_file"/>', 'type="refgenie"'),
    table('by_name', '<file path="elsewhere/b.loc"/>', 'empty_field_value="none"'),
    table('sampled', '<file path="tool-data/c.loc"/>'),
    table('toy_genomes', '<file path="tool-data/a.loc"/>'),
  ];
  write('galaxy/config/tool_data_table_conf.xml', `<tables>${all.join('')}</tables>`);
  const theirs = '\uFEFF# a\tcomment\r\n  # and\tanother\r\na\t$__HERE__/a\r\n';
  write('galaxy/tool-data/a.loc', theirs);
  write('galaxy/tool-data/b.loc', 'b\t\n');
  write('galaxy/tool-data/c.loc.sample', 'c\tC\n');
  const adopted = [at('galaxy/config/tool_data_table_conf.xml')];
  await addDataTableRow(at('node/tool-data'), 'remote', { value: 'own' }, adopted);
  const tables = createDataTables({ folder: at('node/tool-data'), adopted });
  const lines = ['remote', 'by_name', 'sampled', 'toy_genomes'].map((name) => tables.table(name)?.rows.join(' '));
  expect(lines).toEqual([`own,own a,${at('galaxy/tool-data/a')}`, 'b,none', 'c,C', '']);
  expect(
    tables
      .problems()
      .map(({ message }) => message)
      .join(),
  ).toMatch(/url.*refgenie.*different columns/);
  expect(readFileSync(at('galaxy/tool-data/a.loc'), 'utf8')).toBe(theirs);
});
