/**
 * Workbooks to fill in: a line of titles, rules that the spreadsheet program holds cells to, and beside them what is wanted.
 * Reading stops at the first empty title, so the explanations are no part of the table.
 */
import type { Cell as WrittenCell } from 'write-excel-file/node';
import { EXTRA_COLUMNS } from './column-titles.js';
import type { Cell } from './xlsx-reader.js';

export interface TemplateColumn {
  title: string;
  help: string;
  width?: number;
  rule?: CellRule;
}

export type CellRule =
  | { type: 'whole' | 'decimal' | 'uri' | 'truth' }
  | { type: 'list'; values: readonly string[] }
  /** The names that stand there already. */
  | { type: 'kept'; rows: number };

export interface Template {
  title: string;
  columns: readonly TemplateColumn[];
  rows?: readonly (readonly Cell[])[];
  instructions: readonly string[];
  /** A second sheet says which columns may be added. */
  extraColumns: boolean;
}

const WIDTH = 20;
const HELP_WIDTH = 90;
const LAST_ROW = 1_048_576;
/** Excel's own, for a list that stands in a rule. */
const LIST_CHARS_MAX = 255;
const SHEET_XML = 'xl/worksheets/sheet{id}.xml';

/** For the address of a file. */
export function addressColumn(title: string, width: number): TemplateColumn {
  return {
    title,
    help: 'Where the file is: an address with https://, ftp:// or another that this Galaxy knows.',
    width,
    rule: { type: 'uri' },
  };
}

export async function writeTemplate({
  title,
  columns,
  rows = [],
  instructions,
  extraColumns,
}: Template): Promise<Buffer> {
  const { default: writeXlsxFile } = await import('write-excel-file/node');
  const utility = await import('write-excel-file/utility');
  const beside = explained(columns, instructions);
  const lines = Array.from({ length: Math.max(rows.length, beside.length) }, (_, index) => {
    // Only the first lines have explanations on their right, and need the empty cells before them.
    if (index >= beside.length) return (rows[index] ?? []).slice(0, columns.length).map(written);
    const cells = columns.map((_, column) => written(rows[index]?.[column] ?? null));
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
      ['What it says', 'Meaning', 'Titles that are understood'].map(bold),
      ...EXTRA_COLUMNS.map(({ label, help, titles }) => [label, help, titles]),
    ],
    columns: [{ width: WIDTH }, { width: HELP_WIDTH }, { width: 40 }],
  };
  const features = [{ files: { transform: { [SHEET_XML]: { transform: withRules } } } }];
  return writeXlsxFile(extraColumns ? [sheet, help] : [sheet], { features }).toBuffer();
}

function explained(columns: readonly TemplateColumn[], instructions: readonly string[]): WrittenCell[][] {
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

/** A text stays one, whatever it begins with. */
function written(value: Cell): WrittenCell {
  return typeof value === 'string' ? { value, type: String } : value;
}

/** Excel takes 31 characters, and not these. */
function sheetName(title: string): string {
  const name = title
    .replace(/[[\]:*?/\\\p{Cc}]/gu, ' ')
    .slice(0, 31)
    .replace(/^['\s]+|['\s]+$/g, '');
  return name || 'Sheet';
}

function ruleXml(rule: CellRule, column: string, escaped: (text: string) => string): string {
  const cell = `${column}2`;
  const xml = (type: string, formula: string, message: string, last = LAST_ROW) =>
    `<dataValidation type="${type}" allowBlank="1" showErrorMessage="1" errorTitle="Not possible here" error="${message}"` +
    ` sqref="${cell}:${column}${last}"${formula}</dataValidation>`;
  const formula = (text: string) => `><formula1>${escaped(text)}</formula1>`;
  switch (rule.type) {
    case 'uri':
      return xml('custom', formula(`ISNUMBER(FIND("://",${cell}))`), 'An address has :// in it.');
    case 'truth':
      return xml('list', formula('"TRUE,FALSE"'), 'TRUE or FALSE.');
    case 'list': {
      const list = rule.values.join(',');
      // A comma parts the values, and what is longer makes Excel call the file damaged.
      if (list.length > LIST_CHARS_MAX || rule.values.some((value) => /[",]/.test(value))) return '';
      return xml('list', formula(`"${list}"`), 'Choose a value of the list.');
    }
    case 'kept': {
      const last = rule.rows + 1;
      const names = `$${column}$2:$${column}$${last}`;
      return xml('custom', formula(`COUNTIF(${names},${cell})=1`), 'Leave the names as they are.', last);
    }
    default: {
      const bound = rule.type === 'whole' ? 1e15 : 1e300;
      return xml(rule.type, `${formula(String(-bound))}<formula2>${bound}</formula2>`, 'A number belongs here.');
    }
  }
}
