/** Tests the endpoint from which external test runners read a wrapper's test cases. */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { closeTestApis } from '../../../fixtures/node/api/data-api.js';
import { openToolApi } from './tool-api.js';

let folder: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'galaxy-tool-tests-'));
});

afterEach(async () => {
  await closeTestApis();
  rmSync(folder, { recursive: true, force: true });
});

const wrapper = (version: string) => `<tool id="first" name="First lines" version="${version}" profile="23.0">
  <command>head -n '$lines' '$input' > '$out'</command>
  <inputs><param name="input" type="data" format="txt"/><param name="lines" type="integer" value="1"/></inputs>
  <outputs><data name="out" format="txt"/></outputs>
  <tests><test expect_num_outputs="1"><param name="input" value="a.txt" ftype="txt"/><param name="lines" value="2"/>
    <output name="out" file="b.txt" lines_diff="2"><assert_contents><has_text text="x"/></assert_contents></output>
  </test></tests></tool>`;

it('returns test cases with inputs, files and expected outputs, for all versions with tool_version=*', async () => {
  writeFileSync(join(folder, 'old.xml'), wrapper('1.0'));
  writeFileSync(join(folder, 'new.xml'), wrapper('2.0'));
  const { user } = await openToolApi(folder);
  const ana = await user('ana');
  expect((await ana.get('/api/tools/first/test_data')).body).toMatchObject([
    {
      tool_id: 'first',
      tool_version: '2.0',
      test_index: 0,
      inputs: { input: ['a.txt'], lines: ['2'] },
      required_files: [['a.txt', { ftype: 'txt' }]],
      num_outputs: 1,
      error: false,
      outputs: [
        {
          name: 'out',
          value: 'b.txt',
          attributes: { lines_diff: 2, assert_list: [{ tag: 'has_text', attributes: { text: 'x' } }] },
        },
      ],
    },
  ]);
  const all = (await ana.get('/api/tools/first/test_data?tool_version=*')).body;
  expect(all.map(({ tool_version: version }) => version).sort()).toEqual(['1.0', '2.0']);
});
