import { afterEach, expect, it } from 'vitest';
import { closeTestApis, openTestApi } from '../../../fixtures/node/api/data-api.js';

afterEach(closeTestApis);

const column_definitions = [{ name: 'dose', type: 'int', optional: false }];
const inBase64 = (...lines: string[]) => Buffer.from(lines.join('\n')).toString('base64');
const XLSX = 'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet';

it('generates and parses workbooks for uploads and sample sheets', async () => {
  const { user } = await openTestApi();
  const ana = await user('ana');
  const template = await ana.get('/api/tools/fetch/workbook?type=collection&collection_type=list:paired&filename=mine');
  expect(template.status, template.text).toBe(200);
  expect(template.headers).toMatchObject({
    'content-type': XLSX,
    'content-disposition': expect.stringContaining('filename="mine.xlsx"'),
  });
  const uploads = await ana.post('/api/tools/fetch/workbook/parse', {
    content: inBase64('URI,List Identifier', 'https://a.org/s1.txt,'),
    fill_identifiers: { fill_inner_list_identifiers: true },
  });
  expect(uploads.body, uploads.text).toMatchObject({
    collection_type: 'list',
    rows: [{ url: 'https://a.org/s1.txt', list_identifiers: 's1' }],
  });
  const sheet = { collection_type: 'sample_sheet', column_definitions };
  const created = await ana.post('/api/sample_sheet_workbook', { ...sheet, prefix_values: [['https://a.org/1', 'a']] });
  expect(created.headers['content-type'], created.text.slice(0, 200)).toBe(XLSX);
  const content = inBase64('URI,Element identifier,dose', 'https://a.org/1,a,5');
  const parsed = await ana.post('/api/sample_sheet_workbook/parse', { ...sheet, content });
  expect(parsed.body, parsed.text).toMatchObject({
    rows: [{ url: 'https://a.org/1', list_identifiers: 'a', dose: 5 }],
  });

  const wrong = [{ name: 'a/b', type: 'int', optional: false }];
  for (const [url, body] of [
    ['/api/sample_sheet_workbook', { ...sheet, column_definitions: wrong }],
    ['/api/sample_sheet_workbook/parse', { ...sheet, content: '' }],
    ['/api/sample_sheet_workbook/parse', { ...sheet, content, collection_type: 'list' }],
    ['/api/tools/fetch/workbook/parse', {}],
  ] as const) {
    expect((await ana.post(url, body)).status, url).toBe(400);
  }
  expect((await ana.get('/api/tools/fetch/workbook?type=nothing')).status).toBe(400);
});

it('generates a sample sheet workbook for a collection, only for users who can read it', async () => {
  const { user } = await openTestApi();
  const [ana, ben] = [await user('ana'), await user('ben')];
  const history = (await ana.post('/api/histories', { name: 'h' })).body.id;
  const id = (await ana.paste(history, 'text')).body.outputs[0].id;
  const list = await ana.post('/api/dataset_collections', {
    collection_type: 'list',
    history_id: history,
    element_identifiers: [{ name: 'a', src: 'hda', id }],
  });
  const url = `/api/dataset_collections/${list.body.id}/sample_sheet_workbook`;
  const created = await ana.post(url, { column_definitions });
  expect(created.headers['content-type'], created.text.slice(0, 200)).toBe(XLSX);
  const body = { column_definitions, content: inBase64('Element Identifier,dose', 'a,5') };
  const parsed = await ana.post(`${url}/parse`, body);
  expect(parsed.body, parsed.text).toMatchObject({
    rows: [{ list_identifiers: 'a', dose: 5 }],
    elements: [{ element_identifier: 'a', element_index: 0, element_type: 'hda', object: { id } }],
  });
  const shown = await ben.get(`/api/dataset_collections/${list.body.id}`);
  expect(shown.status).toBeGreaterThanOrEqual(400);
  expect((await ben.post(url, { column_definitions })).status).toBe(shown.status);
  expect((await ben.post(`${url}/parse`, body)).status).toBe(shown.status);
});
