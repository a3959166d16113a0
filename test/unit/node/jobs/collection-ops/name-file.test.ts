import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import type { JsonObject } from '../../../../../protocol/account/entry.js';
import { removeJobFixtures } from '../../../../fixtures/node/jobs/job-manager-fixture.js';
import { CollectionOpFixture, toHdaInput, toHdcaInput } from './collection-op-fixture.js';

/** One name as a keyboard writes it, and as macOS stores it in a file name. */
const [COMPOSED, DECOMPOSED] = ['Malm\u00f6', 'Malmo\u0308'];

let operations: CollectionOpFixture;
let input: JsonObject;
beforeAll(async () => {
  operations = await CollectionOpFixture.open();
  input = await list({ [DECOMPOSED]: '1', Lund: '2' });
});
afterAll(removeJobFixtures);

const list = async (contents: Record<string, string>) => toHdcaInput(await operations.collection('list', contents));
const file = async (text: string, extension = 'tabular') => toHdaInput(await operations.dataset(text, { extension }));
const listNames = async (tool: string, inputs: JsonObject, output = 'output') =>
  Object.keys((await operations.runAndRead(tool, { input, ...inputs }))[output] ?? {});

const relabel = async (how: string, text: string, more: JsonObject = {}) =>
  listNames('__RELABEL_FROM_FILE__', { 'how|how_select': how, 'how|labels': await file(text), ...more });
const filter = async (text: string, extension?: string) =>
  listNames('__FILTER_FROM_FILE__', { 'how|filter_source': await file(text, extension) }, 'output_filtered');

/** Returns the tags of the result's datasets. */
async function tag(text: string, collection = input): Promise<unknown[]> {
  const [job] = await operations.run('__TAG_FROM_FILE__', { input: collection, tags: await file(text) });
  const view = await operations.fixture.view();
  const tagsIn = (id = ''): unknown[] =>
    (view.get('collection', id)?.elements ?? []).map((one) =>
      one.kind === 'dataset' ? (view.get('dataset', one.id)?.tags ?? []) : tagsIn(one.id),
    );
  return tagsIn(job?.collections?.output);
}

it.each<[string, (rows: string[][]) => string]>([
  ['with blank lines', (rows) => `\n${rows.map((row) => row.join('\t')).join('\n\t\n')}\n,,\n\n`],
  ['by Windows', (rows) => `\ufeff${rows.map((row) => `${row.join('\t')}\r\n`).join('')}`],
  ['by R', (rows) => rows.map((row) => `"${row.join('"\t"')}"\n`).join('')],
])('a file that was saved %s gives the result of the clean file', async (_, save) => {
  const table = save([
    [COMPOSED, 'x'],
    ['Lund', 'y'],
  ]);
  expect(await relabel('tabular', table, { 'how|strict': true })).toEqual(['x', 'y']);
  expect(await relabel('txt', save([['x'], ['y']]))).toEqual(['x', 'y']);
  expect(await tag(table)).toEqual([['x'], ['y']]);
  expect(await filter(save([[COMPOSED]]))).toEqual([DECOMPOSED]);
  const sortType = { sort_type: 'file', sort_file: await file(save([['Lund'], [COMPOSED]])) };
  expect(await listNames('__SORTLIST__', { sort_type: sortType })).toEqual(['Lund', DECOMPOSED]);
});

describe('Relabel', () => {
  it.each([
    ['tabular', 'x\tLund\n', /no line of the file matches an element: its column 1 has names such as “x”/],
    ['tabular', '\n', /the file is empty/],
    ['tabular', 'Lund\tx\n\nLund\ty\n', /line 3 of the file gives the element "Lund" a second new name/],
    ['txt', 'tissue\nx\ny\n', /more lines \(3\) than the collection has elements \(2\)/],
  ])('by %s rejects %j', async (how, text, reason) => {
    await expect(relabel(how, text)).rejects.toThrow(reason);
  });

  it('counts an empty first cell as a column', async () => {
    const columns = { 'how|from': '2', 'how|to': '3' };
    expect(await relabel('tabular_extended', '\tLund\tx\tnote\n', columns)).toEqual([DECOMPOSED, 'x']);
  });

  it.each(['txt', 'tabular'])('by %s accepts any file for an empty collection', async (how) => {
    expect(await relabel(how, 'a\tb\n', { input: await list({}) })).toEqual([]);
  });
});

describe('Tag elements', () => {
  it('rejects a file that matches nothing', async () => {
    await expect(tag('Lund group:wt\n')).rejects.toThrow('no line of the file matches an element');
  });

  it('uses all lines of a sample, and tags both datasets of its pair', async () => {
    const pairs = toHdcaInput(await operations.collection('list:paired', { s: { forward: 'f', reverse: 'r' } }));
    expect(await tag('s\ta\ns\tb\nreverse\tc\n', pairs)).toEqual([
      [
        ['a', 'b'],
        ['a', 'b', 'c'],
      ],
    ]);
  });
});

describe('Filter collection', () => {
  it.each(['', 'Umeå\n', 'no\tsamples\n'])('keeps nothing for %j', async (text) => {
    expect(await filter(text)).toEqual([]);
  });

  it('reads the first column of a table', async () => {
    expect(await filter('Lund\t5\n')).toEqual(['Lund']);
    expect(await filter('site,count\n"Lund",5\n', 'csv')).toEqual(['Lund']);
  });

  it('rejects a name in another encoding, which it would overlook', async () => {
    await expect(filter(Buffer.from(COMPOSED, 'latin1').toString())).rejects.toThrow('is not UTF-8');
  });
});

it('Harmonize, Extract and Merge compare identifiers in Unicode NFC', async () => {
  const other = await list({ Lund: 'b', [COMPOSED]: 'a' });
  expect(await listNames('__HARMONIZELISTS__', { input1: input, input2: other }, 'output2')).toEqual([
    COMPOSED,
    'Lund',
  ]);
  const which = { which_dataset: 'by_identifier', identifier: COMPOSED };
  expect(await operations.runAndRead('__EXTRACT_DATASET__', { input, which })).toEqual({ output: '1' });
  expect(await listNames('__MERGE_COLLECTION__', { inputs: [{ input }, { input: other }] })).toHaveLength(2);
});

it('Zip rejects lists with the same identifiers in different orders', async () => {
  const inputs = { input_forward: input, input_reverse: await list({ Lund: 'b', [COMPOSED]: 'a' }) };
  await expect(operations.run('__ZIP_COLLECTION__', inputs)).rejects.toThrow('Harmonize');
});
