import { expect, it } from 'vitest';
import type { SampleSheetColumn } from '../../../../../node/data/collections/sample-sheet-columns.js';
import { inferColumnTypeFromTitle } from '../../../../../node/data/workbooks/column-titles.js';
import {
  buildUploadWorkbookTemplate,
  parseUploadWorkbook,
  type WorkbookUploadCollectionType,
} from '../../../../../node/data/workbooks/fetch-workbook.js';
import {
  buildCollectionSheetTemplate,
  buildSampleSheetTemplate,
  parseCollectionSheet,
  parseSampleSheetWorkbook,
} from '../../../../../node/data/workbooks/sample-sheet-workbook.js';
import { parseBase64Spreadsheet, type Spreadsheet } from '../../../../../node/data/workbooks/spreadsheet.js';
import { type WorkbookTemplate, writeWorkbookTemplate } from '../../../../../node/data/workbooks/template.js';
import type { SpreadsheetCell } from '../../../../../node/data/workbooks/xlsx-reader.js';
import { buildSimpleZip } from '../../../../fixtures/node/commands/tool-test/archives.js';
import { readZipTexts } from '../../../../support/zip.js';

const read = (bytes: Buffer | string) => parseBase64Spreadsheet(Buffer.from(bytes).toString('base64'));
const filled = async (template: WorkbookTemplate, rows: SpreadsheetCell[][]) =>
  read(await writeWorkbookTemplate({ ...template, rows }));
const sheetOf = (...rows: SpreadsheetCell[][]): Spreadsheet => ({ contentType: 'text/csv', delimiter: ',', rows });

const COLUMNS: SampleSheetColumn[] = [
  { name: 'dose', type: 'int', optional: false },
  { name: 'treated', type: 'boolean', optional: false },
  { name: 'sample', type: 'string', optional: false, restrictions: ['007', 'b & c'] },
  { name: 'control', type: 'element_identifier', optional: true },
];

/**
 * Builds an .xlsx file as other programs write it, with namespace prefixes, rich text runs and dates marked only by
 * style.
 */
function workbook(rows: string, more: [string, string][] = []): Buffer {
  const relation = (id: string, type: string, target: string) =>
    `<Relationship Id="${id}" Type="http://schemas.openxmlformats.org/x/relationships/${type}" Target="${target}"/>`;
  return buildSimpleZip([
    ['_rels/.rels', `<Relationships>${relation('a', 'officeDocument', '/xl/workbook.xml')}</Relationships>`],
    ['xl/workbook.xml', '<x:workbook><x:sheets><x:sheet name="A" r:id="s"/></x:sheets></x:workbook>'],
    [
      'xl/_rels/workbook.xml.rels',
      `<Relationships>${relation('s', 'worksheet', 'worksheets/a.xml')}${relation('t', 'styles', 'styles.xml')}
      ${relation('u', 'sharedStrings', 'strings.xml')}</Relationships>`,
    ],
    ['xl/styles.xml', '<styleSheet><cellXfs><xf numFmtId="0"/><xf numFmtId="14"/></cellXfs></styleSheet>'],
    ['xl/strings.xml', '<sst><si><r><t>Na</t></r><r><t>me</t></r><rPh><t>nonsense</t></rPh></si></sst>'],
    ['xl/worksheets/a.xml', `<x:worksheet><x:sheetData>${rows}</x:sheetData></x:worksheet>`],
    ...more,
  ]);
}

it('a template is a workbook with column titles, cell validations and prefilled rows', async () => {
  const template = buildSampleSheetTemplate('Doses: [1]', 'sample_sheet:paired', COLUMNS, [
    ['https://a.org/1', '=1+1'],
  ]);
  const bytes = await writeWorkbookTemplate(template);
  const parts = await readZipTexts(bytes);
  const sheet = parts['xl/worksheets/sheet1.xml'] ?? '';
  expect(parts['xl/workbook.xml']).toContain('name="Doses   1"');
  expect(sheet.match(/<dataValidation [^>]*type="\w+"/g)).toHaveLength(5);
  expect(sheet).toContain('<formula1>"007,b &amp; c"</formula1>');
  // The order of these elements is mandatory: Excel reports any other order as corrupt.
  expect(sheet.indexOf('</sheetData>')).toBeLessThan(sheet.indexOf('<dataValidations'));
  const { rows } = await read(bytes);
  expect(rows[0]?.slice(0, 7)).toEqual([
    ...['URI 1 (forward)', 'URI 2 (reverse)', 'Element identifier'],
    ...['dose', 'treated', 'sample', 'control'],
  ]);
  expect(rows[1]?.slice(0, 2)).toEqual(['https://a.org/1', '=1+1']);
});

it('a filled sample sheet yields its URLs, typed values and extra dataset attributes', async () => {
  const template = buildSampleSheetTemplate('S', 'sample_sheet', COLUMNS, []);
  const more = { ...template, columns: [...template.columns, { title: 'Genome', help: '' }] };
  const sheet = await filled(more, [['https://a.org/1', 's1', 5, true, 7, null, 'hg38']]);
  const { rows, extra_columns: extra } = parseSampleSheetWorkbook(sheet, 'sample_sheet', COLUMNS);
  const common = { url: 'https://a.org/1', list_identifiers: 's1', dose: 5, treated: true, control: null };
  expect(rows).toEqual([{ ...common, sample: '7', dbkey: 'hg38' }]);
  expect(extra).toEqual([{ type: 'dbkey', type_index: 0, title: 'Genome' }]);

  for (const [delimiter, type] of [
    ['\t', 'text/tab-separated-values'],
    [',', 'text/csv'],
    [';', 'text/plain'],
  ] as const) {
    const lines = [
      ['URI', 'Element identifier', 'dose', 'treated', 'sample', 'control', 'Genome'],
      ['https://a.org/1', 's1', '5', 'TRUE', '007', '', 'hg38'],
    ];
    const text = await read(lines.map((line) => line.join(delimiter)).join('\r\n'));
    expect(text.contentType).toBe(type);
    const parsed = parseSampleSheetWorkbook(text, 'sample_sheet', COLUMNS);
    expect(parsed.rows).toEqual([{ ...common, sample: '007', dbkey: 'hg38' }]);
    expect(parsed.parse_log).toMatchObject([{ content_type: type }, { dialect: { delimiter } }, {}]);
  }
});

it("a sheet for an existing collection may only list that collection's elements, once each", async () => {
  const sheet = await filled(buildCollectionSheetTemplate('S', ['a', 'b'], COLUMNS), [['b', 1, false, 'b & c', 'a']]);
  const names = new Set(['a', 'b']);
  const { rows, identifiers } = parseCollectionSheet(sheet, names, COLUMNS);
  expect(rows).toEqual([{ list_identifiers: 'b', dose: 1, treated: false, sample: 'b & c', control: 'a' }]);
  expect(identifiers).toEqual(['b']);
  expect(parseSampleSheetWorkbook(sheet, 'sample_sheet', COLUMNS, true).rows).toEqual(rows);
  expect(() => parseCollectionSheet(sheetOf(['Element'], ['c']), names, [])).toThrow(/line 2 refers to "c"/);
  expect(() => parseCollectionSheet(sheetOf(['Element'], ['a'], ['a']), names, [])).toThrow(/line 3 refers to "a"/);
});

it.each<[WorkbookUploadCollectionType, SpreadsheetCell[]]>([
  ['list', ['https://a.org/s1.fastq.gz', null]],
  ['list:list', ['https://a.org/s1.fastq.gz', 'outer', 'inner']],
  ['list:paired', ['https://a.org/s1_1.fastq', 'https://a.org/s1_2.fastq', null]],
  ['list:list:paired', ['https://a.org/s1_1.fastq', 'https://a.org/s1_2.fastq', 'outer', 'inner']],
  ['list:paired_or_unpaired', ['https://a.org/s1_1.fastq', null, 's1']],
])('a filled template for a %s is parsed as that collection type', async (type, row) => {
  const fill = { fill_inner_list_identifiers: true, deduplication_pattern: '_{#}', deduplication_index_from: 1 };
  const parsed = parseUploadWorkbook(await filled(buildUploadWorkbookTemplate('collection', type), [row, row]), fill);
  expect(parsed).toMatchObject({ workbook_type: 'collection', collection_type: type });
  expect(parsed.rows).toHaveLength(type.endsWith(':paired') ? 4 : 2);
  // Galaxy's client rejects a row that lacks one of the columns.
  const keys = parsed.columns.map((one) => (one.type_index ? `${one.type}_${one.type_index}` : one.type));
  for (const one of parsed.rows) expect(Object.keys(one).sort()).toEqual([...keys].sort());
  if (type === 'list') expect(parsed.rows.map((one) => one.list_identifiers)).toEqual(['s1', 's1_1']);
  if (type === 'list:paired') {
    expect(parsed.rows.slice(0, 2)).toEqual([
      { url: row[0], list_identifiers: 's1', paired_identifier: '1' },
      { url: row[1], list_identifiers: 's1', paired_identifier: '2' },
    ]);
  }
});

it('a URL table without identifiers describes datasets; zero or too many URL columns are rejected', () => {
  const row = ['https://a.org/1', 'x', 'mine', 'abc'];
  const parsed = parseUploadWorkbook(sheetOf(['URL', 'Name', 'remarks of mine', 'MD5 Sum'], row), undefined);
  expect(parsed.workbook_type).toBe('datasets');
  expect(parsed.rows).toEqual([{ url: 'https://a.org/1', name: 'x', hash_md5: 'abc' }]);
  expect(() => parseUploadWorkbook(sheetOf(['Name'], ['x']), undefined)).toThrow(/no column titled URI or URL/);
  expect(() => parseUploadWorkbook(sheetOf(['URI 1', 'URI 2', 'URI 3']), undefined)).toThrow(/more than two/);
  expect(() => parseUploadWorkbook(sheetOf(['URI 1', 'URI 2']), undefined)).toThrow(/describe a paired/);
});

it('column titles are recognised in different spellings', () => {
  const titles = {
    'SHA-256 Hash': 'hash_sha256',
    'list name': 'collection_name',
    'Genome Build': 'dbkey',
    Dose: undefined,
  };
  for (const [title, target] of Object.entries(titles)) expect(inferColumnTypeFromTitle(title)).toBe(target);
});

it('reads workbooks from other programs, with rich text, dates, gaps and a distant cell', async () => {
  const { rows } = await read(
    workbook(`<x:row r="1"><x:c r="A1" t="s"><x:v>0</x:v></x:c><x:c r="C1" t="inlineStr"><x:is><x:t>a &lt; b</x:t></x:is></x:c></x:row>
    <x:row r="3"><x:c r="A3" s="1"><x:v>46000</x:v></x:c><x:c r="B3" s="1"><x:v>46000.5</x:v></x:c><x:c r="C3" t="b"><x:v>1</x:v></x:c>
    <x:c r="D3" t="str"><x:f>A1</x:f><x:v>Name</x:v></x:c><x:c r="XFD3"><x:v>1</x:v></x:c></x:row>
    <x:row r="1048576"><x:c r="XFD1048576"><x:v>1</x:v></x:c></x:row>`),
  );
  expect(rows).toEqual([['Name', null, 'a < b'], [], ['2025-12-09', '2025-12-09T12:00:00', true, 'Name']]);
});

it('rejects non-spreadsheets and damaged or oversized workbooks with a reason', async () => {
  const book = workbook('<x:row r="1"/>');
  await expect(read('')).rejects.toThrow(/empty/);
  await expect(read(Buffer.from([0, 1, 2, 3, 0, 0, 0, 1]))).rejects.toThrow(/neither an .xlsx workbook nor text/);
  await expect(read(book.subarray(0, -40))).rejects.toThrow(/damaged/);
  await expect(read(workbook('<x:row r="1"></x:c>'))).rejects.toThrow(/damaged/);
  await expect(read(buildSimpleZip([['a.txt', 'a']]))).rejects.toThrow(/damaged, or is not an Excel workbook/);
  await expect(read('a\n'.repeat(20_002))).rejects.toThrow(/more than 20000 rows/);
  await expect(read(workbook(' '.repeat(33 * 1024 * 1024)))).rejects.toThrow(
    /decompressed workbook exceeds the limit of 32 MiB/,
  );
});
