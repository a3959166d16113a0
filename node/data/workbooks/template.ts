/**
 * Writes workbook templates: a header row, data validation rules, and instructions beside the table. An empty column
 * separates the instructions, so that they are not read as part of the table.
 */
import type { Cell as WrittenCell } from 'write-excel-file/node';
import { OPTIONAL_WORKBOOK_COLUMNS } from './column-titles.js';
import type { SpreadsheetCell } from './xlsx-reader.js';

export interface WorkbookTemplateColumn {
  title: string;
  help: string;
  width?: number;
  rule?: CellValidationRule;
}

export type CellValidationRule =
  | { type: 'whole' | 'decimal' | 'uri' | 'truth' }
  | { type: 'list'; values: readonly string[] }
  /** Cell validation rule for prefilled element identifiers, which the user should not change. */
  | { type: 'kept'; rows: number };

export interface WorkbookTemplate {
  title: string;
  columns: readonly WorkbookTemplateColumn[];
  rows?: readonly (readonly SpreadsheetCell[])[];
  instructions: readonly string[];
  /** Whether to add a second sheet that lists the optional columns. */
  extraColumns: boolean;
}

const WIDTH = 20;
const HELP_WIDTH = 90;
const LAST_ROW = 1_048_576;
/** Excel's length limit for an inline list in a data validation rule. */
const LIST_CHARS_MAX = 255;
const SHEET_XML = 'xl/worksheets/sheet{id}.xml';

/** Creates a template column for a file's URL. */
export function createUrlColumn(title: string, width: number): WorkbookTemplateColumn {
  return {
    title,
    help: 'The URL of the file, starting with https://, ftp:// or another scheme that this Galaxy supports.',
    width,
    rule: { type: 'uri' },
  };
}

export async function writeWorkbookTemplate({
  title,
  columns,
  rows = [],
  instructions,
  extraColumns,
}: WorkbookTemplate): Promise<Buffer> {
  const { default: writeXlsxFile } = await import('write-excel-file/node');
  const utility = await import('write-excel-file/utility');
  const beside = buildInstructionCells(columns, instructions);
  const lines = Array.from({ length: Math.max(rows.length, beside.length) }, (_, index) => {
    // Rows below the instructions need no padding. Earlier rows are padded with empty cells up to the instructions on
    // their right.
    if (index >= beside.length) return (rows[index] ?? []).slice(0, columns.length).map(toCell);
    const cells = columns.map((_, column) => toCell(rows[index]?.[column] ?? null));
    return [...cells, null, ...(beside[index] ?? [])];
  });
  const rules = columns.flatMap(({ rule }, index) => {
    const column = utility.getCellAddress(0, index).replace(/\d+$/, '');
    const xml = rule ? ruleXml(rule, column, utility.sanitizeTextContent) : '';
    return xml === '' ? [] : [xml];
  });
  const withRules = (xml: string, _: unknown, { sheetIndex }: { sheetIndex: number }) =>
    sheetIndex > 0 || rules.length === 0
      ? xml
      : utility.insertElementMarkupAccordingToOrderOfSiblings(
          xml,
          `<dataValidations count="${rules.length}">${rules.join('')}</dataValidations>`,
          utility.getOrderOfSiblings(SHEET_XML, 'worksheet') ?? [],
          'worksheet',
        );
  const sheet = {
    sheet: sheetName(title),
    data: [columns.map((column) => bold(column.title)), ...lines],
    columns: [
      ...columns.map(({ width = WIDTH }) => ({ width })),
      { width: 4 },
      { width: WIDTH },
      { width: HELP_WIDTH },
    ],
    stickyRowsCount: 1,
  };
  const help = {
    sheet: 'More columns',
    data: [
      ['Column', 'Meaning', 'Accepted titles'].map(bold),
      ...OPTIONAL_WORKBOOK_COLUMNS.map(({ label, help, titles }) => [label, help, titles]),
    ],
    columns: [{ width: WIDTH }, { width: HELP_WIDTH }, { width: 40 }],
  };
  const features = [{ files: { transform: { [SHEET_XML]: { transform: withRules } } } }];
  return writeXlsxFile(extraColumns ? [sheet, help] : [sheet], { features }).toBuffer();
}

function buildInstructionCells(
  columns: readonly WorkbookTemplateColumn[],
  instructions: readonly string[],
): WrittenCell[][] {
  return [
    [],
    [bold('Instructions')],
    ...instructions.map((line, index) => [`${index + 1}.`, line]),
    [],
    [bold('Columns')],
    ...columns.map(({ title, help }) => [title, help]),
  ];
}

const bold = (value: string) => ({ value, fontWeight: 'bold' as const });

/** Converts a value to a cell. Strings are typed explicitly, so that they are never treated as formulas. */
function toCell(value: SpreadsheetCell): WrittenCell {
  return typeof value === 'string' ? { value, type: String } : value;
}

/** Converts a title to a valid Excel sheet name: at most 31 characters, without forbidden ones. */
function sheetName(title: string): string {
  const name = title
    .replace(/[[\]:*?/\\\p{Cc}]/gu, ' ')
    .slice(0, 31)
    .replace(/^['\s]+|['\s]+$/g, '');
  return name || 'Sheet';
}

function ruleXml(rule: CellValidationRule, column: string, escaped: (text: string) => string): string {
  const cell = `${column}2`;
  const xml = (type: string, formula: string, message: string, last = LAST_ROW) =>
    `<dataValidation type="${type}" allowBlank="1" showErrorMessage="1" errorTitle="Invalid value" error="${message}"` +
    ` sqref="${cell}:${column}${last}"${formula}</dataValidation>`;
  const formula = (text: string) => `><formula1>${escaped(text)}</formula1>`;
  switch (rule.type) {
    case 'uri':
      return xml(
        'custom',
        formula(`ISNUMBER(FIND("://",${cell}))`),
        'Enter a full URL, for example one starting with https://.',
      );
    case 'truth':
      return xml('list', formula('"TRUE,FALSE"'), 'Enter TRUE or FALSE.');
    case 'list': {
      const list = rule.values.join(',');
      // Omit the rule if it cannot be expressed: commas separate the values, and Excel reports a longer list as a
      // damaged file.
      if (list.length > LIST_CHARS_MAX || rule.values.some((value) => /[",]/.test(value))) return '';
      return xml('list', formula(`"${list}"`), 'Choose a value from the list.');
    }
    case 'kept': {
      const last = rule.rows + 1;
      const names = `$${column}$2:$${column}$${last}`;
      return xml('custom', formula(`COUNTIF(${names},${cell})=1`), 'Do not change the element names.', last);
    }
    default: {
      const bound = rule.type === 'whole' ? 1e15 : 1e300;
      return xml(rule.type, `${formula(String(-bound))}<formula2>${bound}</formula2>`, 'Enter a number.');
    }
  }
}
