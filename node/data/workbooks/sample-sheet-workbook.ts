/**
 * Generates sample sheet templates and parses completed ones. Each row refers to files by URL, or to an existing
 * element by identifier, and has a value for each sample sheet column. Additional columns may describe the files.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { SampleSheetColumn } from '../collections/sample-sheet-columns.js';
import { hasDecimalComma, parseCellValue } from './cell-value.js';
import { recognizeColumns, toParsedColumn } from './column-titles.js';
import { buildWorkbookParseLog, getWorkbookRowValuesByColumn } from './parse-log.js';
import { locateSheetColumns } from './sheet-layout.js';
import type { Spreadsheet } from './spreadsheet.js';
import { blankNonTitleHeaderCells, cellText, createInvalidWorkbookError, readSheetDataRows } from './table.js';
import {
  type CellValidationRule,
  createUrlColumn,
  type WorkbookTemplate,
  type WorkbookTemplateColumn,
} from './template.js';
import type { SpreadsheetCell } from './xlsx-reader.js';

type ParsedWorkbook = components['schemas']['ParsedWorkbook'];

export const SAMPLE_SHEET_TYPES = ['sample_sheet', 'sample_sheet:paired', 'sample_sheet:paired_or_unpaired'] as const;
export type SampleSheetType = (typeof SAMPLE_SHEET_TYPES)[number];

interface FileColumn extends WorkbookTemplateColumn {
  key: string;
}

const ELEMENT: FileColumn = {
  key: 'list_identifiers',
  title: 'Element identifier',
  help: 'The name of the element, such as a sample name. Each name must be unique.',
};
const uri = (title: string, key = 'url'): FileColumn => ({ key, ...createUrlColumn(title, 80) });
const FILE_COLUMNS: Record<SampleSheetType, readonly FileColumn[]> = {
  sample_sheet: [uri('URI'), ELEMENT],
  'sample_sheet:paired': [uri('URI 1 (forward)'), uri('URI 2 (reverse)', 'url_1'), ELEMENT],
  'sample_sheet:paired_or_unpaired': [
    uri('URI 1 (forward if paired)'),
    uri('URI 2 (optional - reverse if paired)', 'url_1'),
    ELEMENT,
  ],
};

const INSTRUCTIONS = [
  'Enter one row for each sample. Do not change the column titles.',
  'Cells reject invalid values that you type. To check pasted values, choose Data, Data Validation, Circle Invalid Data.',
  'To continue, save the workbook and drop it on the Galaxy page where you downloaded it.',
];

export function buildSampleSheetTemplate(
  title: string,
  type: SampleSheetType,
  columns: readonly SampleSheetColumn[],
  rows: readonly (readonly SpreadsheetCell[])[],
): WorkbookTemplate {
  return {
    title,
    columns: [...FILE_COLUMNS[type], ...columns.map(toTemplateColumn)],
    rows,
    instructions: [
      ...INSTRUCTIONS,
      'You can add more columns after these. The second sheet lists the supported titles.',
    ],
    extraColumns: true,
  };
}

/** Builds a sample sheet template with one row for each element of an existing collection. */
export function buildCollectionSheetTemplate(
  title: string,
  identifiers: readonly string[],
  columns: readonly SampleSheetColumn[],
): WorkbookTemplate {
  const element: WorkbookTemplateColumn = {
    title: 'Element Identifier',
    help: 'The name of the element in your collection. Do not change these values.',
    width: 40,
    rule: { type: 'kept', rows: identifiers.length },
  };
  return {
    title,
    columns: [identifiers.length > 0 ? element : { ...element, rule: undefined }, ...columns.map(toTemplateColumn)],
    rows: identifiers.map((identifier) => [identifier]),
    instructions: INSTRUCTIONS,
    extraColumns: false,
  };
}

/** Parses a completed sample sheet. If `named` is set, rows refer to existing elements instead of URLs. */
export function parseSampleSheetWorkbook(
  sheet: Spreadsheet,
  type: SampleSheetType,
  columns: readonly SampleSheetColumn[],
  named = false,
): ParsedWorkbook {
  const files = named ? [ELEMENT] : FILE_COLUMNS[type];
  const { lines, extra, notes } = readLines(sheet, files, columns);
  const rows = lines.map(({ cells, values }) => ({ ...getWorkbookRowValuesByColumn(cells, extra), ...values }));
  return { rows, extra_columns: extra.map(toParsedColumn), parse_log: buildWorkbookParseLog(sheet, extra, notes) };
}

/**
 * Parses a sample sheet whose rows describe the elements of an existing collection.
 * @throws `workbooks/unfit` if a row refers to an unknown element, or two rows refer to the same one
 */
export function parseCollectionSheet(
  sheet: Spreadsheet,
  identifiers: ReadonlySet<string>,
  columns: readonly SampleSheetColumn[],
): ParsedWorkbook & { identifiers: string[] } {
  const { lines, key, notes } = readLines(sheet, [ELEMENT], columns);
  const named = new Set<string>();
  const rows = lines.map(({ number, cells, values }) => {
    const written = String(cells[key]);
    const name = identifiers.has(written) ? written : written.trim();
    const where = `line ${number} refers to "${name}"`;
    if (!identifiers.has(name)) throw createInvalidWorkbookError(`${where}, which is not in the collection`);
    if (named.has(name)) throw createInvalidWorkbookError(`${where}, which already has an earlier line`);
    named.add(name);
    return { ...values, list_identifiers: name };
  });
  return { rows, extra_columns: [], parse_log: buildWorkbookParseLog(sheet, [], notes), identifiers: [...named] };
}

function readLines(sheet: Spreadsheet, files: readonly FileColumn[], columns: readonly SampleSheetColumn[]) {
  const { header, places, notes } = locateSheetColumns(sheet, files, columns);
  const [key = 0] = places;
  const extra = recognizeColumns(
    blankNonTitleHeaderCells(header.titles).map((title, at) => (places.includes(at) ? '' : title)),
  );
  const placed = columns.map((column, index) => ({ column, at: places[files.length + index] ?? -1 }));
  const numeric = placed.filter(({ column }) => ['int', 'float'].includes(column.type)).map(({ at }) => at);
  const used = [...places.filter((at) => at >= 0), ...extra.map(({ index }) => index)];
  const table = readSheetDataRows(sheet, header, { key, used, numeric });
  const withCommas = new Set(
    numeric.filter((at) => table.lines.some(({ cells }) => hasDecimalComma(cellText(cells[at])))),
  );
  const lines = table.lines.map(({ number, cells }) => {
    const ofSheet = placed.map(({ column, at }) => [
      column.name,
      parseCellValue(cells[at] ?? null, column, { line: number, hasDecimalCommas: withCommas.has(at) }),
    ]);
    const ofFiles = files.map((file, index) => {
      const cell = cells[places[index] ?? -1] ?? null;
      return [file.key, cell === null ? null : cellText(cell)];
    });
    return { number, cells, values: Object.fromEntries([...ofSheet, ...ofFiles]) };
  });
  return { lines, key, extra, notes: [...notes, ...table.notes] };
}

function toTemplateColumn(column: SampleSheetColumn): WorkbookTemplateColumn {
  const rule = ruleOf(column);
  return { title: column.name, help: column.description ?? '', ...(rule ? { rule } : {}) };
}

function ruleOf({ type, restrictions }: SampleSheetColumn): CellValidationRule | undefined {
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
