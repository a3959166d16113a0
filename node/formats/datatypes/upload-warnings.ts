/**
 * Generates warnings, each with its cause and fix, about uploaded text that tools will not read as the user expects.
 * The text is never modified. No I/O.
 */
import { detectTableCellType, iterateTableRows, splitFields } from './columns.js';
import { classifyHtmlOrXmlResponse } from './server-responses.js';
import { detectTableDialect, formatCleanStart, listTableQuirks, type TableQuirk } from './table-dialect.js';

export interface UploadedTextSample {
  /** The start of the file. `truncated` is true if the file is longer. */
  text: string;
  truncated: boolean;
  /** The detected datatype. */
  extension: string;
  /** The uploaded file's name. */
  name: string;
}

/** File names for which HTML content is expected and needs no warning. */
const NAMED_AS_PAGE = /\.(?:html?|xhtml|txt|md)(?:\.\w+)?$|^[^.]*$/i;
const LINES_MAX = 1000;
const SHOWN_CHARS = 40;
/** A column counts as mostly numeric with at least `NUMBERS_MIN` numbers and at most `ODD_MAX` other values. */
const NUMBERS_MIN = 2;
const ODD_MAX = 2;
const DECIMAL_COMMA = /^\s*[+-]?\d+,\d+\s*$/;
/** A number such as 3,400 or 1,250,000, whose commas may separate thousands. */
const GROUPED_DIGITS = /^\s*[+-]?[1-9]\d{0,2}(?:,\d{3})+(?:\.\d+)?\s*$/;
const TOTAL = /^\s*(?:(?:grand|sub)[ -]?)?total:?\s*$/i;

export function getUploadWarnings(given: UploadedTextSample): string[] {
  const { extension, name } = given;
  if (extension === 'html') {
    if (NAMED_AS_PAGE.test(name)) return [];
    return [
      `${name} is an HTML page. The site it came from may have returned a sign-in or error page instead of the data.`,
    ];
  }
  if (extension === 'xml' && !/\.xml$/i.test(name) && classifyHtmlOrXmlResponse(given.text) === 'error') {
    return [`${name} is an XML error message. The site it came from may have returned an error instead of the data.`];
  }
  if (extension === 'txt') return checkSeparators(given);
  if (extension === 'tabular' || extension === 'csv' || extension === 'tsv') return checkTable(given);
  return [];
}

const SEPARATORS: readonly [separator: string, name: string][] = [
  ['\t', 'tabs'],
  [',', 'commas'],
  [';', 'semicolons'],
  ['|', 'vertical bars'],
];

interface Line {
  number: number;
  text: string;
}

/** Matches lines that contain only whitespace and separators. */
const ONLY_SEPARATORS = /^[\s,;|]*$/;
const NO_ROW = /^(?:#|track\b|browser\b)/;

/** Warns about a table that was detected as plain text because of its separator or of stray lines. */
function checkSeparators({ text, truncated }: Pick<UploadedTextSample, 'text' | 'truncated'>): string[] {
  const all = text.split('\n', LINES_MAX).map((line, index): Line => ({ number: index + 1, text: line }));
  if (truncated) all.pop();
  const lines = all.filter((line) => !ONLY_SEPARATORS.test(line.text));
  // Decimal commas can divide the rows almost as evenly as the real separator.
  const splits = SEPARATORS.map(([separator, name]) => {
    const rows = lines.map((line) => splitFields(line.text, separator));
    const usual = mostFrequent(rows.map((row) => row.length));
    return { separator, name, rows, usual, fitting: rows.filter((row) => row.length === usual) };
  });
  for (const { separator, name, rows, usual, fitting } of splits.sort((a, b) => b.fitting.length - a.fitting.length)) {
    if (usual < 2 || fitting.length < 3 || fitting.length < lines.length * 0.6) continue;
    // Rule out prose, where commas are followed by spaces.
    const isTight = fitting.every((row) => row.every((field) => !field.startsWith(' ')));
    if (separator === ',' && usual < 3 && !isTight) continue;
    const odd = lines.find((_, index) => rows[index]?.length !== usual);
    if (odd !== undefined) {
      return [
        `Most lines have ${usual} columns separated by ${name}, but line ${odd.number} (${quote(odd.text)}) does not, so the file was detected as plain text. Remove the lines that are not part of the table and upload it again.`,
      ];
    }
    if (separator === '\t' || (separator === ',' && !isTight)) return [];
    if (separator !== '|') {
      return [
        `The file's ${usual} columns are separated by ${name}, but it has the datatype txt. If it is a table, change its datatype to csv.`,
      ];
    }
    return [
      `The file's ${usual} columns are separated by ${name}, which tools do not read as a table. Save it with tabs or commas and upload it again.`,
    ];
  }
  return checkSpaceSeparated(lines.map((line) => line.text));
}

/** Warns about space-separated numeric columns, as in BED data copied from a web page. */
function checkSpaceSeparated(lines: readonly string[]): string[] {
  const rows = lines.filter((line) => !NO_ROW.test(line)).map((line) => line.trim().split(/ +/));
  const [first = []] = rows;
  if (
    first.length < 2 ||
    rows.some((row) => row.length !== first.length || row.some((field) => field.includes('\t')))
  ) {
    return [];
  }
  const numbers = (column: number) =>
    rows.filter((row) => /^(?:int|float)$/.test(detectTableCellType(row[column] ?? '', ' ') ?? ''));
  const isOfNumbers = first.some((_, column) => numbers(column).length >= Math.max(2, rows.length * 0.6));
  const isOfPlaces = [1, 2].every((column) => numbers(column).length === rows.length);
  if (!isOfNumbers && !isOfPlaces) return [];
  return [
    `The file's ${first.length} columns are separated by spaces, which tools do not read as a table. Upload it again with "Convert spaces to tabs" selected.`,
  ];
}

function mostFrequent(numbers: readonly number[]): number {
  const counts = new Map<number, number>();
  for (const number of numbers) counts.set(number, (counts.get(number) ?? 0) + 1);
  return [...counts].reduce((most, one) => (one[1] > most[1] ? one : most), [0, 0])[0];
}

interface Column {
  numbers: number;
  /** The column's first number whose comma can only be a decimal comma. */
  comma?: { row: number; field: string };
  /** The column's first number whose commas may separate thousands. */
  grouped?: { row: number; field: string };
  words: number;
  odd: { row: number; field: string }[];
}

const QUIRK_NAMES: Partial<Record<TableQuirk, string>> = {
  quotes: 'quotes around its cells',
  'short-header': 'no title for its first column',
  'decimal-commas': 'decimal commas',
};

/** Says what the clean copy of a table changes, and warns about what it cannot. */
function checkTable({ text, truncated, extension }: UploadedTextSample): string[] {
  const dialect = detectTableDialect(text, truncated, extension === 'csv');
  const quirks = listTableQuirks(dialect, 0).flatMap((quirk) => QUIRK_NAMES[quirk] ?? []);
  if (dialect.delimiter === ';') quirks.unshift('semicolons between its columns');
  const notes = checkNumericColumns(formatCleanStart(text, truncated, dialect), truncated);
  if (quirks.length === 0) return notes;
  const found = new Intl.ListFormat('en-GB').format(quirks);
  return [...notes, `The table has ${found}. The bundled table tools allow for that, but other tools may not.`];
}

/** Warns about non-numeric values in numeric columns: units, totals, spreadsheet errors and ambiguous commas. */
function checkNumericColumns(text: string, truncated: boolean): string[] {
  const delimiter = '\t';
  const columns: Column[] = [];
  let names: readonly string[] | undefined;
  let last: readonly string[] = [];
  let row = 0;
  for (const { fields, isCut } of iterateTableRows(text, truncated, { delimiter, comment: /^#/, header: 'perhaps' })) {
    if (fields === undefined || isCut) continue;
    row += 1;
    if (row > LINES_MAX) break;
    last = fields;
    if (names === undefined) {
      names = fields;
      continue;
    }
    for (const [index, field] of fields.entries()) {
      const column = columns[index] ?? { numbers: 0, words: 0, odd: [] };
      columns[index] = column;
      const type = detectTableCellType(field, delimiter);
      if (type === 'list' && GROUPED_DIGITS.test(field)) column.grouped ??= { row, field };
      else if (type === 'list' && DECIMAL_COMMA.test(field)) column.comma ??= { row, field };
      else if (type === 'list' || type === 'str') column.words += 1;
      if (type === 'int' || type === 'float') column.numbers += 1;
      else if (type !== undefined && column.odd.length <= ODD_MAX) column.odd.push({ row, field });
    }
  }
  // A spreadsheet fills the line of a title with empty cells.
  if (names?.[0] && last.length > 1 && names.slice(1).every((name) => name === '' && last.length > 2)) {
    return [
      `Row 1 (${quote(names[0])}) has only one column, unlike the other rows, and tools will read it as data. Remove that row.`,
    ];
  }
  const total = truncated ? undefined : last.find((field) => TOTAL.test(field));
  if (total !== undefined) return [`Row ${row} contains a total (${quote(total)}), which tools will read as data.`];
  const found = columns.findIndex(
    (column) =>
      column !== undefined &&
      column.odd.length > 0 &&
      column.odd.length <= ODD_MAX &&
      column.numbers >= NUMBERS_MIN &&
      column.numbers >= column.odd.length * 2,
  );
  const columnLabel = (column: number) => {
    const name = names?.[column]?.trim();
    // A number in the first row is a value, not a title.
    const isTitle = name && !/^[+-]?[\d.,]+$/.test(name);
    return `Column ${column + 1}${isTitle ? ` (${quote(name)})` : ''}`;
  };
  const decimal = columns.findIndex((column) => column?.comma !== undefined && column.words === 0);
  const comma = columns[decimal]?.comma;
  if (comma !== undefined) {
    return [
      `${columnLabel(decimal)} has decimal commas, such as ${quote(comma.field)} in row ${comma.row}, which tools do not read as numbers. Save the file with decimal points and upload it again.`,
    ];
  }
  const ambiguous = columns.findIndex((column) => column?.grouped !== undefined && column.words === 0);
  const grouped = columns[ambiguous]?.grouped;
  if (grouped !== undefined) {
    return [
      `${columnLabel(ambiguous)} has numbers with commas, such as ${quote(grouped.field)} in row ${grouped.row}, which tools do not read as numbers. If the commas separate thousands, save the file without them; if they are decimal commas, save it with decimal points. Then upload it again.`,
    ];
  }
  const odd = columns[found]?.odd[0];
  if (odd === undefined) return [];
  return [
    `${columnLabel(found)} is treated as text rather than numbers, because of ${quote(odd.field)} in row ${odd.row}.`,
  ];
}

function quote(text: string): string {
  const short = [...text.trim()].slice(0, SHOWN_CHARS).join('');
  return `"${short}${short.length < text.trim().length ? '…' : ''}"`;
}

/** Returns a warning if the text does not match its declared datatype. It replaces all other warnings. */
export function getFormatMismatchWarning(
  text: string,
  kind: 'reads' | 'sequences' | 'intervals' | 'table',
): string | undefined {
  const lines = text.split('\n', LINES_MAX).filter((line) => line.trim() !== '');
  const advice = 'Choose the correct datatype, or use Auto-detect.';
  if (kind === 'sequences') {
    const first = lines.find((line) => !/^[;#]/.test(line));
    if (first === undefined || first.trimStart().startsWith('>')) return undefined;
    return `This is not a FASTA file: its first line (${quote(first)}) does not begin with ">". ${advice}`;
  }
  if (kind === 'table') {
    return isJson(text)
      ? `This file is JSON, not a table; it may be an error message from a server. ${advice}`
      : undefined;
  }
  if (kind === 'intervals') {
    const rows = lines.filter((line) => !NO_ROW.test(line));
    const [row] = rows;
    if (row === undefined || rows.some((line) => line.includes('\t'))) return undefined;
    return (
      checkSpaceSeparated(rows)[0] ??
      `This is not an interval file: its first line (${quote(row)}) has no tabs. ${advice}`
    );
  }
  const [first = '@'] = lines;
  if (!first.startsWith('@')) {
    return `This is not a FASTQ file: its first line (${quote(first)}) does not begin with "@". ${advice}`;
  }
  if (lines.length < 4 || lines.slice(2).some((line) => line.startsWith('+'))) return undefined;
  return `This is not a FASTQ file: it has no "+" line between the bases and the quality scores. ${advice}`;
}

function isJson(text: string): boolean {
  if (!/^\s*[{[]/.test(text.slice(0, 100))) return false;
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Warns if a file looks truncated. `end` holds its last lines; `isOpen` means that the upload had no final newline. */
export function getTruncationWarnings(end: string, kind: 'reads' | 'table', isOpen: boolean): string[] {
  const lines = end.split('\n').filter((line) => line.trim() !== '');
  if (kind === 'table') {
    const [before, last] = lines.slice(-2).map((line) => line.split('\t').length);
    if (!isOpen || last === undefined || before === undefined || last >= before) return [];
    return [`The last line has only ${last} of ${before} columns and no line break: ${CUT_OFF}`];
  }
  const [name = '', bases = '', plus = '', qualities = ''] = lines.slice(-4);
  const isWhole = name.startsWith('@') && plus.startsWith('+') && bases.length === qualities.length;
  return isWhole ? [] : [`The last read is incomplete: ${CUT_OFF}`];
}

const CUT_OFF = 'the file may have been cut off. Compare its size with that of the original.';
