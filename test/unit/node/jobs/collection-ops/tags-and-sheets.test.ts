/** Tests how collection operations treat tags, sample sheet rows and failed elements. */
import { afterEach, expect, it } from 'vitest';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import { removeJobFixtures } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { CollectionOpFixture, toHdaInput, toHdcaInput } from './collection-op-fixture.js';

afterEach(removeJobFixtures);

const IDENTIFIER = { type: 'add_column_metadata', value: 'identifier0' };
const AS_LIST = { type: 'list_identifiers', columns: [0] };
const FAILED = { state: 'error', extension: 'txt', files: [], size: 0, peek: '', blurb: '', info: '', metadata: {} };

async function runForCollection(operations: CollectionOpFixture, tool: string, inputs: JsonObject) {
  const [job] = await operations.run(tool, inputs);
  const view = await operations.fixture.view();
  const record = view.get('collection', Object.values(job?.implicit ?? job?.collections ?? {})[0] ?? '');
  const datasets = record?.elements.map(({ id }) => view.get('dataset', id));
  return { ...record, elementTags: datasets?.map((one) => one?.tags), elementInfos: datasets?.map((one) => one?.info) };
}

it('replaces a failed element, which keeps its tags without passing them to the collection', async () => {
  const operations = await CollectionOpFixture.open();
  const bad = await operations.dataset('no', { content: FAILED, tags: ['name:sample'] });
  const input = toHdcaInput(await operations.collection('list', { bad }, { tags: ['name:study', 'plain'] }));
  const inputs = { input, replacement: toHdaInput(await operations.dataset('other', { tags: ['name:other'] })) };
  for (const tool of ['__FILTER_FAILED_DATASETS__', '__FILTER_EMPTY_DATASETS__', '__KEEP_SUCCESS_DATASETS__']) {
    expect(await operations.runAndRead(tool, inputs)).toEqual({ output: { bad: 'other' } });
  }
  expect(await runForCollection(operations, '__FILTER_FAILED_DATASETS__', inputs)).toMatchObject({
    tags: ['name:study'],
    elementTags: [['name:sample']],
  });
  const rules = { rules: [IDENTIFIER], mapping: [AS_LIST] };
  await expect(operations.run('__APPLY_RULES__', { input, rules })).rejects.toThrow('(no) failed');
});

it('gives the copies of Apply Rules only the mapped tags, split at commas', async () => {
  const operations = await CollectionOpFixture.open();
  const tags = ['group:k:v', 'plain'];
  const input = toHdcaInput(await operations.collection('list', { a: await operations.dataset('a', { tags }) }));
  const rules = [IDENTIFIER, { type: 'add_column_metadata', value: 'tags' }];
  const tagsBy = async (...mapping: JsonObject[]) =>
    (await runForCollection(operations, '__APPLY_RULES__', { input, rules: { rules, mapping } })).elementTags;
  expect(await tagsBy(AS_LIST)).toEqual([[]]);
  expect(await tagsBy(AS_LIST, { type: 'tags', columns: [1] })).toEqual([tags]);
});

it('says in the Info of a copy that Apply Rules left out its tags, unless the rules define tags', async () => {
  const operations = await CollectionOpFixture.open();
  const elements = { a: await operations.dataset('a', { tags: ['plain'] }), b: await operations.dataset('b') };
  const input = toHdcaInput(await operations.collection('list', elements));
  const infosBy = async (...mapping: JsonObject[]) =>
    (await runForCollection(operations, '__APPLY_RULES__', { input, rules: { rules: [IDENTIFIER], mapping } }))
      .elementInfos;
  expect(await infosBy(AS_LIST)).toEqual([expect.stringContaining('did not copy the tags'), undefined]);
  expect(await infosBy(AS_LIST, { type: 'tags', columns: [0] })).toEqual([undefined, undefined]);
});

it('builds a mix of paired and unpaired elements by rules, with the forward dataset first', async () => {
  const operations = await CollectionOpFixture.open();
  const input = toHdcaInput(await operations.collection('list', { a_2: 'r', a_1: 'f', b_u: 'x', c_1: 'y' }));
  const split = { type: 'add_column_regex', target_column: 0, expression: '(.)_(.)', group_count: 2 };
  const mapping = [
    { ...AS_LIST, columns: [1] },
    { type: 'paired_or_unpaired_identifier', columns: [2] },
  ];
  const { output } = await operations.runAndRead('__APPLY_RULES__', {
    input,
    rules: { rules: [IDENTIFIER, split], mapping },
  });
  expect(JSON.stringify(output)).toBe('{"a":{"forward":"f","reverse":"r"},"b":{"unpaired":"x"},"c":{"unpaired":"y"}}');
});

it('keeps the rows of a sample sheet with their elements', async () => {
  const operations = await CollectionOpFixture.open();
  const columns = [
    { name: 'condition', type: 'string', optional: false },
    { name: 'control', type: 'element_identifier', optional: true },
  ];
  const sheet = { columns, rows: { a: ['treated', 'b'], b: ['plain', null] } };
  const input = toHdcaInput(await operations.collection('sample_sheet', { a: '1', b: '2' }, { sheet }));
  const mapped = await runForCollection(operations, '__ZIP_COLLECTION__', {
    input_forward: input,
    input_reverse: input,
  });
  expect(mapped).toMatchObject({ collectionType: 'sample_sheet:paired', sheet });
  const file = toHdaInput(await operations.dataset('b\nc\n'));
  const filtered = await runForCollection(operations, '__FILTER_FROM_FILE__', { input, 'how|filter_source': file });
  expect(filtered.sheet).toEqual({ columns, rows: { b: sheet.rows.b } });
  const relabelled = await runForCollection(operations, '__RELABEL_FROM_FILE__', { input, 'how|labels': file });
  expect(relabelled.sheet?.rows).toEqual({ b: ['treated', 'c'], c: ['plain', null] });
  const converted = await runForCollection(operations, '__CONVERT_SAMPLE_SHEET__', { input });
  expect([converted.collectionType, converted.sheet]).toEqual(['list', undefined]);
  const rules = { rules: [{ type: 'add_column_from_sample_sheet_index', value: 0 }], mapping: [AS_LIST] };
  expect(await operations.runAndRead('__APPLY_RULES__', { input, rules })).toEqual({
    output: { treated: '1', plain: '2' },
  });
});

it('nests a list, harmonises it without a second list, and rejects merging it with pairs', async () => {
  const operations = await CollectionOpFixture.open();
  const input = toHdcaInput(await operations.collection('list', { a: '1' }));
  expect(await operations.runAndRead('__NEST__', { input })).toEqual({ output: { a: { a: '1' } } });
  expect(await operations.runAndRead('__HARMONIZELISTS__', { input1: input })).toEqual({
    output1: { a: '1' },
    output2: { a: '(4 bytes of expression.json)' },
  });
  const pairs = toHdcaInput(await operations.collection('list:paired', { b: { forward: 'f', reverse: 'r' } }));
  const both = { 'inputs_0|input': input, 'inputs_1|input': pairs };
  await expect(operations.run('__MERGE_COLLECTION__', both)).rejects.toThrow(
    'a list:paired cannot be merged into a list',
  );
});

it('writes a sample sheet as a table, with its values unchanged', async () => {
  const operations = await CollectionOpFixture.open();
  const columns = ['string', 'float', 'boolean'].map((type) => ({ name: type, type, optional: true }));
  const sheet = { columns, rows: { a: ['x & ü', 2.5, true], b: [null, 1, false] } };
  const input = toHdcaInput(await operations.collection('sample_sheet', { a: '1', b: '2' }, { sheet }));
  await operations.run('__SAMPLE_SHEET_TO_TABULAR__', { input, none_replace: '-' });
  const table = JSON.stringify('a\tx & ü\t2.5\tTRUE\nb\t-\t1\tFALSE\n');
  await expect.poll(() => JSON.stringify(operations.fixture.fake.given)).toContain(table);
});

it('keeps the name tags of combined collections with their own samples', async () => {
  const operations = await CollectionOpFixture.open();
  const list = async (identifier: string, group: string) =>
    toHdcaInput(
      await operations.collection('list', { [identifier]: group }, { tags: ['name:study', `name:${group}`] }),
    );
  const [control, treated] = [await list('a', 'control'), await list('b', 'treated')];
  const inputs = { 'inputs_0|input': control, 'inputs_1|input': treated };
  const merged = await runForCollection(operations, '__MERGE_COLLECTION__', inputs);
  expect(merged).toMatchObject({
    tags: ['name:study', 'name:control', 'name:treated'],
    elementTags: [['name:control'], ['name:treated']],
  });
  expect(
    await runForCollection(operations, 'cat1', { input1: { batch: true, values: [toHdcaInput(merged.id ?? '')] } }),
  ).toMatchObject({
    tags: ['name:study'],
    elementTags: [
      ['name:study', 'name:control'],
      ['name:study', 'name:treated'],
    ],
  });

  const first = await runForCollection(operations, '__CROSS_PRODUCT_FLAT__', { input_a: control, input_b: treated });
  expect(first).toMatchObject({ tags: ['name:study', 'name:control'], elementTags: [undefined] });
});

it("does not pass on an element's name tag that a collection of 0.5.0 has", async () => {
  const operations = await CollectionOpFixture.open();
  const a = await operations.dataset('a', { tags: ['name:control'] });
  const b = await operations.dataset('b', { tags: ['name:treated'] });
  const tags = ['name:study', 'name:control', 'name:treated'];
  const input = toHdcaInput(await operations.collection('list', { a, b }, { tags, implicit: true }));
  expect(await runForCollection(operations, 'cat1', { input1: { batch: true, values: [input] } })).toMatchObject({
    tags: ['name:study'],
    elementTags: [
      ['name:study', 'name:control'],
      ['name:study', 'name:treated'],
    ],
  });
  expect(await runForCollection(operations, '__SORTLIST__', { input })).toMatchObject({ tags: ['name:study'] });
});
