/**
 * Sample sheets as spreadsheets: the templates, and the reading of filled ones. Each line names files by their addresses, or an
 * existing element by its identifier, and has a value for each column of the sheet. Further columns may describe the files.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { SheetColumn } from '../collections/sample-sheet-columns.js';
import { cellValue, hasDecimalComma } from './cell-value.js';
import { parsedColumn, titledColumns } from './column-titles.js';
import { parseLog, valuesByKey } from './parse-log.js';
import { sheetLayout } from './sheet-layout.js';
import type { Spreadsheet } from './spreadsheet.js';
import { cellText, dataLines, plausibleTitles, unfit } from './table.js';
import { addressColumn, type CellRule, type Template, type TemplateColumn } from './template.js';
import type { Cell } from './xlsx-reader.js';

type ParsedWorkbook = components['schemas']['ParsedWorkbook'];

export const SHEET_TYPES = ['sample_sheet', 'sample_sheet:paired', 'sample_sheet:paired_or_unpaired'] as const;
export type SheetType = (typeof SHEET_TYPES)[number];

interface FileColumn extends TemplateColumn {
  key: string;
}

const ELEMENT: FileColumn = {
  key: 'list_identifiers',
  title: 'Element identifier',
  help: 'What the element is called, such as the name of a sample. Each has a name of its own.',
};
const uri = (title: string, key = 'url'): FileColumn => ({ key, ...addressColumn(title, 80) });
const FILE_COLUMNS: Record<SheetType, readonly FileColumn[]> = {
  sample_sheet: [uri('URI'), ELEMENT],
  'sample_sheet:paired': [uri('URI 1 (forward)'), uri('URI 2 (reverse)', 'url_1'), ELEMENT],
  'sample_sheet:paired_or_unpaired': [
    uri('URI 1 (forward if paired)'),
    uri('URI 2 (optional - reverse if paired)', 'url_1'),
    ELEMENT,
  ],
};

const INSTRUCTIONS = [
  'Write one line for each sample. Keep the titles of the columns as they are.',
  'Cells refuse what does not belong into them. What you paste is not checked: choose Data, Data Validation, Circle Invalid Data.',
  'Save the workbook and drop it on the page where you got it: Galaxy goes on from there.',
];

export function sampleSheetTemplate(
  title: string,
  type: SheetType,
  columns: readonly SheetColumn[],
  rows: readonly (readonly Cell[])[],
): Template {
  return {
    title,
    columns: [...FILE_COLUMNS[type], ...columns.map(described)],
    rows,
    instructions: [...INSTRUCTIONS, 'More columns may follow behind these. The second sheet has their titles.'],
    extraColumns: true,
  };
}

/** For what is in a collection already. */
export function elementsTemplate(
  title: string,
  identifiers: readonly string[],
  columns: readonly SheetColumn[],
): Template {
  const element: TemplateColumn = {
    title: 'Element Identifier',
    help: 'The element of your collection. Leave these as they are.',
    width: 40,
    rule: { type: 'kept', rows: identifiers.length },
  };
  return {
    title,
    columns: [identifiers.length > 0 ? element : { ...element, rule: undefined }, ...columns.map(described)],
    rows: identifiers.map((identifier) => [identifier]),
    instructions: INSTRUCTIONS,
    extraColumns: false,
  };
}

/** `named`: the lines name elements that are there, as in the template for them. */
export function parsedSampleSheet(
  sheet: Spreadsheet,
  type: SheetType,
  columns: readonly SheetColumn[],
  named = false,
): ParsedWorkbook {
  const files = named ? [ELEMENT] : FILE_COLUMNS[type];
  const { lines, extra, notes } = readLines(sheet, files, columns);
  const rows = lines.map(({ cells, values }) => ({ ...valuesByKey(cells, extra), ...values }));
  return { rows, extra_columns: extra.map(parsedColumn), parse_log: parseLog(sheet, extra, notes) };
}

/** Errors: `workbooks/unfit`, when a line is about no element, or two are about one. */
export function parsedElements(
  sheet: Spreadsheet,
  identifiers: ReadonlySet<string>,
  columns: readonly SheetColumn[],
): ParsedWorkbook & { identifiers: string[] } {
  const { lines, key, notes } = readLines(sheet, [ELEMENT], columns);
  const named = new Set<string>();
  const rows = lines.map(({ number, cells, values }) => {
    const written = String(cells[key]);
    const name = identifiers.has(written) ? written : written.trim();
    const where = `line ${number} is about "${name}"`;
    if (!identifiers.has(name)) throw unfit(`${where}, which the collection does not have`);
    if (named.has(name)) throw unfit(`${where}, as a line before it`);
    named.add(name);
    return { ...values, list_identifiers: name };
  });
  return { rows, extra_columns: [], parse_log: parseLog(sheet, [], notes), identifiers: [...named] };
}

function readLines(sheet: Spreadsheet, files: readonly FileColumn[], columns: readonly SheetColumn[]) {
  const { header, places, notes } = sheetLayout(sheet, files, columns);
  const [key = 0] = places;
  const extra = titledColumns(plausibleTitles(header.titles).map((title, at) => (places.includes(at) ? '' : title)));
  const placed = columns.map((column, index) => ({ column, at: places[files.length + index] ?? -1 }));
  const numeric = placed.filter(({ column }) => ['int', 'float'].includes(column.type)).map(({ at }) => at);
  const used = [...places.filter((at) => at >= 0), ...extra.map(({ index }) => index)];
  const table = dataLines(sheet, header, { key, used, numeric });
  const withCommas = new Set(
    numeric.filter((at) => table.lines.some(({ cells }) => hasDecimalComma(cellText(cells[at])))),
  );
  const lines = table.lines.map(({ number, cells }) => {
    const ofSheet = placed.map(({ column, at }) => [
      column.name,
      cellValue(cells[at] ?? null, column, { line: number, hasDecimalCommas: withCommas.has(at) }),
    ]);
    const ofFiles = files.map((file, index) => {
      const cell = cells[places[index] ?? -1] ?? null;
      return [file.key, cell === null ? null : cellText(cell)];
    });
    return { number, cells, values: Object.fromEntries([...ofSheet, ...ofFiles]) };
  });
  return { lines, key, extra, notes: [...notes, ...table.notes] };
}

function described(column: SheetColumn): TemplateColumn {
  const rule = ruleOf(column);
  return { title: column.name, help: column.description ?? '', ...(rule ? { rule } : {}) };
}

function ruleOf({ type, restrictions }: SheetColumn): CellRule | undefined {
  if (restrictions?.length) return { type: 'list', values: restrictions.map(String) };
  switch (type) {
    case 'int':
      return { type: 'whole' };
    case 'float':
      return { type: 'decimal' };
    case 'boolean':
      return { type: 'truth' };
    default:
      return undefined;
  }
}
