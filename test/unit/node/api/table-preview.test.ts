/** The eye shows a tabular dataset as a table. */
import { afterEach, expect, it } from 'vitest';
import { renderTablePreview } from '../../../../node/api/datasets/table-preview.js';
import { createDatatypes } from '../../../../node/formats/datatypes/datatype-registry.js';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const render = (text: string, columns: number, { isCut = false, delimiter = '\t' } = {}) =>
  renderTablePreview(text, isCut, { extension: 'tabular', metadata: { columns, delimiter } });

/** Returns the markup of each cell below the titles, by row. */
const readCells = (html = '') =>
  [...html.matchAll(/<tr>(<td.*?)<\/tr>/g)].map(([, row = '']) =>
    [...row.matchAll(/<td[^>]*>(.*?)<\/td>/g)].map(([, cell]) => cell),
  );

it('sends a browser a table whose cells stay text, and a script the file', async () => {
  const api = await openTestApi({}, createDatatypes());
  const ana = await api.user('ana');
  const history = (await ana.post('/api/histories', {})).body.id;
  const outputs = [{ name: 'out', label: 'genes', extension: 'tabular', hidden: false }];
  const submission = { history, tool: 'cat1', toolVersion: '1', state: {}, inputs: {}, outputs };
  const [submitted] = await api.jobs.submit(ana.account, [submission]);
  const text = 'nu1\t<b>\nA\t\n';
  const content = { extension: 'tabular', metadata: { columns: 2 } };
  await api.jobs.finish(ana.account, submitted?.job ?? '', { out: text }, undefined, { out: content });
  const path = `/datasets/${submitted?.outputs.out}/display/?preview=True`;
  const browser = api.browser();
  browser.cookies.set('galaxysession', api.core.accounts.sessions.issue(ana.account).token);
  const page = await browser.get(path, { 'sec-fetch-dest': 'iframe' });
  expect(page.headers['content-security-policy']).toMatch(/^sandbox;/);
  expect(page.text).toContain('<tr><th>1</th><th>2</th></tr>');
  expect(page.text).not.toContain('role="note"');
  expect(readCells(page.text)).toEqual([
    ['nu1', '&lt;b&gt;'],
    ['A', ''],
  ]);
  expect((await ana.get(path)).text).toBe(text);
});

it('keeps comments, surplus fields and quoted commas', () => {
  expect(readCells(render('## a note\n#id\tn\na\t1\t2\n', 2)?.html)).toEqual([
    ['## a note'],
    ['#id', 'n'],
    ['a', '1\t2'],
  ]);
  expect(readCells(render('"5,000 m",1\r\n', 2, { delimiter: ',' })?.html)).toEqual([['5,000 m', '1']]);
});

it('leaves a CSV file with a line break in a field as text', () => {
  expect(render('1,"a\nb",3\n', 3, { delimiter: ',' })).toBeUndefined();
});

it('never shows part of a line, and reports that lines are missing', () => {
  const cut = render('a\t100\nb\t1', 2, { isCut: true });
  expect([readCells(cut?.html), cut?.isWhole]).toEqual([[['a', '100']], false]);
  const long = render('a\t1\n'.repeat(1001), 100);
  expect([readCells(long?.html).length, long?.isWhole]).toEqual([1000, false]);
});

it('leaves one column, or more than a hundred, as text', () => {
  expect([render('a\n', 1), render('a\n', 101)]).toEqual([undefined, undefined]);
});
