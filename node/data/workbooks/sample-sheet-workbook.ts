/**
 * Sample sheets by spreadsheet. The first columns say which files a line is about: their addresses, or the name of an element
 * that is there already. Then come the columns of the sheet, in their order; behind them may stand more about the files.
 */
import type { components } from '@galaxyproject/galaxy-api-client';
import type { SheetCell, SheetColumn } from '../collections/sample-sheet-columns.js';
import { parsedColumn, titledColumns } from './column-titles.js';
import { workbookErrors } from './errors.js';
import { filledRows, parseLog, titlesOf, valuesByKey } from './parse-log.js';
import type { Spreadsheet } from './spreadsheet.js';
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
  'Write one line for each sample. Titles and order of the columns stay as they are.',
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
  const extra = titledColumns(titlesOf(sheet), files.length + columns.length);
  const rows = filledRows(sheet, 0).map((row) => ({
    ...valuesByKey(row, extra),
    ...knownValues(row, files, columns),
  }));
  return { rows, extra_columns: extra.map(parsedColumn), parse_log: parseLog(sheet, extra) };
}

/** Errors: `workbooks/unfit`, when a line is about no element, or two are about one. */
export function parsedElements(
  sheet: Spreadsheet,
  identifiers: ReadonlySet<string>,
  columns: readonly SheetColumn[],
): ParsedWorkbook & { identifiers: string[] } {
  const rows = filledRows(sheet, 0);
  const named = new Set<string>();
  for (const [index, row] of rows.entries()) {
    const name = String(row[0]);
    const where = `line ${index + 2} is about "${name}"`;
    if (!identifiers.has(name))
      throw workbookErrors('unfit', { reason: `${where}, which the collection does not have` });
    if (named.has(name)) throw workbookErrors('unfit', { reason: `${where}, as a line before it` });
    named.add(name);
  }
  return {
    rows: rows.map((row) => ({ ...knownValues(row, [ELEMENT], columns), list_identifiers: String(row[0]) })),
    extra_columns: [],
    parse_log: parseLog(sheet, []),
    identifiers: [...named],
  };
}

/** By place: people may have translated the titles. */
function knownValues(row: readonly Cell[], files: readonly FileColumn[], columns: readonly SheetColumn[]) {
  const values = columns.map((column, index) => [column.name, asColumn(row[files.length + index] ?? null, column)]);
  return Object.fromEntries([...values, ...files.map(({ key }, index) => [key, textOf(row[index] ?? null)])]);
}

const textOf = (value: Cell) => (value === null ? null : String(value));

/**
 * A text has no types, and Excel takes the name "007" for a number. What cannot be read as the column wants it stays as it is,
 * and is refused when the collection is made.
 */
function asColumn(value: Cell, { type, optional }: SheetColumn): SheetCell {
  if (value === null) return null;
  if (type === 'string' || type === 'element_identifier') {
    return value === '' && type !== 'string' && optional ? null : String(value);
  }
  if (typeof value !== 'string') return value;
  const text = value.trim();
  if (text === '') return optional ? null : value;
  if (type === 'boolean') {
    if (/^(?:true|yes|on|1)$/i.test(text)) return true;
    return /^(?:false|no|off|0)$/i.test(text) ? false : value;
  }
  const isNumber = type === 'int' ? /^[+-]?\d+$/.test(text) : Number.isFinite(Number(text));
  return isNumber ? Number(text) : value;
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
