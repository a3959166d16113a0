/** Tests the endpoint from which external test runners read a wrapper's test cases. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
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

it("lists a tool's versions, and which of them are hidden", async () => {
  writeFileSync(join(folder, 'old.xml'), wrapper('1.0').replace('<tool ', '<tool hidden="true" '));
  writeFileSync(join(folder, 'new.xml'), wrapper('2.0'));
  const { user } = await openToolApi(folder);
  const ana = await user('ana');
  expect((await ana.get('/api/tools/first')).body).toMatchObject({
    versions: ['1.0', '2.0'],
    hidden_versions: ['1.0'],
  });
});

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

const NESTED = `<tool id="nested" name="Nested" version="1" profile="23.0"><command>true</command>
  <inputs><section name="more" title="More"><param name="files" type="data" multiple="true"/>
      <param name="genome" type="select"><options from_data_table="genomes"/></param></section>
    <param name="list" type="data_collection"/></inputs>
  <outputs><data name="out" format="txt"/></outputs>
  <tests><test><param name="files" value="a.txt,link.txt"/><param name="genome" value="hg38"/>
    <param name="list"><collection type="list"><element name="x" value="parts/x.txt"/></collection></param>
    <output name="out" value_json="3"><discovered_dataset designation="d" file="d.txt"/></output>
    <output name="unset" value_json="null"/>
  </test></tests></tool>`;

it('gives full parameter paths, each file, data tables and nested checks in the form that test runners read', async () => {
  writeFileSync(join(folder, 'nested.xml'), NESTED);
  const ana = await (await openToolApi(folder)).user('ana');
  expect((await ana.get('/api/tools/nested/test_data')).body[0]).toMatchObject({
    inputs: {
      'more|files': ['a.txt', 'link.txt'],
      'more|genome': ['hg38'],
      list: { attributes: {}, elements: [{ element_definition: { value: 'parts/x.txt', attributes: {} } }] },
    },
    required_files: ['a.txt', 'link.txt', 'parts/x.txt'].map((name) => [name, { ftype: 'auto', dbkey: '?' }]),
    required_data_tables: ['genomes'],
    outputs: [
      { attributes: { object: 3, primary_datasets: { d: ['d.txt', { compare: 'diff' }] } } },
      { attributes: { object: null } },
    ],
    error: false,
  });
  expect((await ana.get('/api/tools/tests_summary')).body).toEqual({
    nested: { 1: { tool_name: 'Nested', count: 1 } },
  });
});

it('serves only the files and folders that the tests name, and their paths only to administrators', async () => {
  writeFileSync(join(folder, 'nested.xml'), NESTED);
  mkdirSync(join(folder, 'test-data/parts'), { recursive: true });
  for (const name of ['a.txt', 'other.txt', 'parts/x.txt']) writeFileSync(join(folder, 'test-data', name), 'text');
  symlinkSync('../nested.xml', join(folder, 'test-data/link.txt'));
  const { user } = await openToolApi(folder);
  const [ana, root] = [await user('ana'), await user('root', { admin: true })];
  const download = (name: string) => ana.get(`/api/tools/nested/test_data_download?filename=${name}`);
  expect((await download('a.txt')).text).toBe('text');
  expect((await download('parts')).text).toMatch(/^PK.*parts\/x\.txt/s);
  for (const name of ['other.txt', 'parts/../other.txt', 'parts/..', '../nested.xml', 'link.txt', 'd.txt', '']) {
    expect((await download(name)).status, name).toBe(404);
  }
  const path = '/api/tools/nested/test_data_path?filename=a.txt';
  expect((await ana.get(path)).status).toBe(403);
  expect((await root.get(path)).body).toMatch(/^\/.*test-data\/a\.txt$/);
});
