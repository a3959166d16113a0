import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { createDataTables } from '../../../../../node/toolbox/data-tables/data-tables.js';
import { installShedDataTables } from '../../../../../node/toolbox/shed/repository-tables.js';
import { scratchFolder } from '../../../../support/processes.js';

const scratch = scratchFolder();
afterAll(() => scratch.remove());

function install(node: string, name: string, sample: string): string[] {
  const files = join(scratch.path, name);
  const texts = {
    'tool_data_table_conf.xml.sample': `<tables><table name="models"><columns>value, path</columns>
      <file path="tool-data/${name}.loc"/></table></tables>`,
    [`${name}.loc.sample`]: sample,
  };
  mkdirSync(files, { recursive: true });
  for (const [path, text] of Object.entries(texts)) writeFileSync(join(files, path), text);
  const folder = join(scratch.path, node, 'tool-data');
  return installShedDataTables({ owner: 'ada', name }, files, Object.keys(texts), { folder }).notes;
}

const listRows = (node: string) =>
  createDataTables({ folder: join(scratch.path, node, 'tool-data') })
    .table('models')
    ?.rows.map((row) => row.join(' '));

it('merges the rows of repositories in any order, and those of an update', () => {
  const samples = { empty: '# none\n', one: '# rows\na\t1\nb\t2', two: 'b\t2\r\nc\t3\r\n' };
  for (const [name, sample] of Object.entries(samples)) install('forward', name, sample);
  for (const [name, sample] of Object.entries(samples).reverse()) install('backward', name, sample);
  expect([listRows('forward'), listRows('backward')?.sort()]).toEqual(Array(2).fill(['a 1', 'b 2', 'c 3']));
  install('forward', 'one', 'a\t1\nd\t4\n');
  expect(listRows('forward')).toEqual(['a 1', 'b 2', 'c 3', 'd 4']);
});

it("adds no example beside the administrator's row with the same value", () => {
  install('own', 'one', '# none\n');
  const file = join(scratch.path, 'own/tool-data/one.loc');
  writeFileSync(file, 'hg38\t/srv/hg38');
  expect(install('own', 'two', 'hg38\t/path/to/hg38\nb\t2\n')).toEqual([expect.stringContaining('"hg38"')]);
  expect(readFileSync(file, 'utf8')).toBe('hg38\t/srv/hg38\nb\t2\n');
});
