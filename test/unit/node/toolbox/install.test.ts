import { existsSync } from 'node:fs';
import { mkdir, readdir, readFile, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { installLocalWrappers } from '../../../../node/commands/tool-admin/toolbox-offline.js';
import { createDataTables } from '../../../../node/toolbox/data-tables/data-tables.js';
import { silentLogger } from '../../../../protocol/runtime/logging/logger.js';
import { temporaryFolder } from '../../../fixtures/node/toolbox/run-tool.js';

const tool = (id: string, inside: string, inputs = '') =>
  `<tool id="${id}" name="${id}" version="1">${inside}<command>x</command><inputs>${inputs}</inputs></tool>`;
const UNSUPPORTED_INPUT = '<param name="a" type="ftpfile"/>';
const options = { 'tools.environment': null, 'tools.container': null };

let folder: Awaited<ReturnType<typeof temporaryFolder>>;
beforeAll(async () => {
  folder = await temporaryFolder();
});
afterAll(() => folder.remove());

async function repository(name: string, files: Record<string, string>): Promise<string> {
  const path = join(folder.path, name);
  for (const [file, text] of Object.entries(files)) {
    await mkdir(dirname(join(path, file)), { recursive: true });
    await writeFile(join(path, file), text);
  }
  return path;
}

const install = (source: string, data: string) =>
  installLocalWrappers(source, join(folder.path, data, 'tools'), undefined, silentLogger, {
    options,
    toolData: join(folder.path, data, 'tool-data'),
  });

it('installs the wrappers that load, skips the rest, and reports unmet requirements', async () => {
  const choice = '<param name="r" type="select"><options from_data_table="made_up"/></param>';
  const program = '<requirements><requirement type="package" version="2">no-such-program</requirement></requirements>';
  const source = await repository('mixed', {
    'good.xml': tool('good', program, choice),
    'other.xml': tool('other', program),
    'bad.xml': tool('bad', '', UNSUPPORTED_INPUT),
    'tool_data_table_conf.xml.sample': `<tables><table name="made_up" comment_char="#"><columns>value, name, path</columns><file path="/elsewhere/made_up.loc"/></table>
      <table name="all_fasta"><columns>value, path</columns><file path="mine.loc"/></table></tables>`,
  });
  const installed = await install(source, 'one');
  expect(installed.tools.map(({ id }) => id).sort()).toEqual(['good', 'other']);
  expect(installed.refused).toMatchObject([
    { file: join(source, 'bad.xml'), message: expect.stringContaining('ftpfile') },
  ]);
  expect((await readdir(installed.folder)).sort()).toEqual([
    'good.xml',
    'other.xml',
    'tool_data_table_conf.xml.sample',
  ]);
  expect(installed.lacking).toMatchObject([
    {
      kind: 'programs',
      tools: ['good', 'other'],
      message: expect.stringContaining('no-such-program 2 is not installed'),
    },
    {
      kind: 'table',
      tools: ['good'],
      message: expect.stringContaining('galaxy-node data add made_up --column value='),
    },
  ]);
  // The new table now reads from the node's tool-data folder, and the existing table is unchanged.
  expect(installed.tables).toEqual(['made_up']);
  const toolData = join(folder.path, 'one', 'tool-data');
  await writeFile(join(toolData, 'made_up.loc'), 'a\tA\t/a\n');
  const tables = createDataTables({ folder: toolData });
  expect(tables.table('made_up')?.rows).toEqual([['a', 'A', '/a']]);
  expect([...(tables.table('all_fasta')?.columns.keys() ?? [])]).toEqual(['value', 'dbkey', 'name', 'path']);
  const before = await readFile(join(toolData, 'mixed_tool_data_table_conf.xml'), 'utf8');
  expect((await install(source, 'one')).tables).toEqual([]);
  expect(await readFile(join(toolData, 'mixed_tool_data_table_conf.xml'), 'utf8')).toBe(before);
});

it('reports every reason and changes nothing if no wrapper loads', async () => {
  const source = await repository('none', {
    'a.xml': tool('a', '', UNSUPPORTED_INPUT),
    'b.xml': tool('b', '<action/>'),
  });
  const error = await install(source, 'two').catch((caught: Error) => caught);
  expect(error).toMatchObject({ message: expect.stringContaining('none of its 2 wrappers can be used') });
  expect((error as Error).cause).toMatchObject({ message: expect.stringMatching(/"ftpfile"[\s\S]*<action>/) });
  expect(existsSync(join(folder.path, 'two', 'tools'))).toBe(false);
});
