/** Tests parsing sample sheets in the layouts that users and spreadsheet programs produce. */
import { expect, it } from 'vitest';
import type { SampleSheetColumn } from '../../../../../node/data/collections/sample-sheet-columns.js';
import { parseUploadWorkbook } from '../../../../../node/data/workbooks/fetch-workbook.js';
import { parseSampleSheetWorkbook } from '../../../../../node/data/workbooks/sample-sheet-workbook.js';
import { parseBase64Spreadsheet } from '../../../../../node/data/workbooks/spreadsheet.js';

const COLUMNS: SampleSheetColumn[] = [
  { name: 'batch', type: 'int', optional: false },
  { name: 'dose', type: 'float', optional: true },
];
const TITLES = 'Element identifier,batch,dose';
const read = (text: string) => parseBase64Spreadsheet(Buffer.from(text).toString('base64'));
const parse = async (text: string) => parseSampleSheetWorkbook(await read(text), 'sample_sheet', COLUMNS, true);

it.each([
  ['reordered and respelled titles', 'Dose (mg), BATCH ,element_identifier\n2.5,1,a\n3,2,b', ''],
  ['a heading', `Study 7\n\n${TITLES}\na,1,2.5\nb,2,3`, 'titles are in line 3'],
  ['a row of units', `${TITLES}\n,,mg\na,1,2.5\nb,2,3`, 'Line 2 was skipped'],
  ['empty rows and columns', ',Sample,batch,,dose\n,a,1,,2.5\n,,,,\n\n,b,2,,3', 'was read as'],
  ['decimal commas', 'Study 7, May\nSample;batch;dose\na;1,0;2,5\nb;2;3,000', ''],
  ['integers with a point', 'Sample\tremark\tbatch\tdose\na\tx\t1.0\t2.5\nb\t\t2.0\t3', 'was ignored'],
])('reads a sheet with %s', async (_, text, note) => {
  const { rows, parse_log: log } = await parse(text);
  expect(rows).toEqual([
    { list_identifiers: 'a', batch: 1, dose: 2.5 },
    { list_identifiers: 'b', batch: 2, dose: 3 },
  ]);
  expect(JSON.stringify(log)).toContain(note);
});

it.each([
  ['no column titled "batch"', 'Sample,dose\na,1'],
  ['no column titled "dose"', 'Sample,batch,dosis\na,1,2'],
  ['two columns are titled "Batch"', `${TITLES},Batch\na,1,2,3`],
  ['line 2 has values, but no "Element identifier"', `${TITLES}\n,1,2\nb,2,3`],
  ['line 2 has more values', `${TITLES}\na,1,2,5`],
  ['line 2 has more values', `${TITLES},,\na,1,2,5,`],
  ['no column titled "dose"', 'Sample,batch,dose (g),dose (mg)\na,1,2,3'],
  ['"1,234" in line 2, column "dose"', `${TITLES}\na,1,"1,234"`],
  ['"1.000" in line 2, column "batch"', `${TITLES}\na,1.000,1`],
])('rejects a sheet with the reason: %s', async (reason, text) => {
  await expect(parse(text)).rejects.toThrow(reason);
});

it('reads an upload workbook below a heading and past an empty row', async () => {
  const sheet = await read('Files\nName,URL\na,https://a.org/1\n\nb,https://a.org/2');
  expect(parseUploadWorkbook(sheet, undefined).rows.map(({ name }) => name)).toEqual(['a', 'b']);
});

it('distinguishes columns by their bracketed suffix, and mates by R1 and R2', async () => {
  const columns = ['weight (before)', 'weight (after)'].map(
    (name): SampleSheetColumn => ({ name, type: 'int', optional: false }),
  );
  const sheet = await read(
    'R2 URL,R1 URL,Sample,weight [after],weight [before]\nhttps://a.org/2,https://a.org/1,a,9,5',
  );
  expect(parseSampleSheetWorkbook(sheet, 'sample_sheet:paired', columns, false).rows).toMatchObject([
    { url: 'https://a.org/1', url_1: 'https://a.org/2', 'weight (before)': 5, 'weight (after)': 9 },
  ]);
});

it('rejects a table of more than 256 columns, instead of reading a part', async () => {
  const read = (columns: number) => parseBase64Spreadsheet(btoa(`${Array(columns).fill('a').join(',')}\n`));
  expect((await read(256)).rows[0]).toHaveLength(256);
  await expect(read(257)).rejects.toThrow('more than 256 columns');
});
