/**
 * What a person should know of a text that she uploaded, because tools will read something else in it than she does: one
 * sentence with the cause and the mend for each. Nothing here changes the text. Pure.
 */
import { rowsOf, splitFields, typeOfField } from './columns.js';
import { answerOf } from './server-answers.js';
import { csvDelimiter } from './sniffing/csv.js';

export interface RemarkedText {
  /** Its beginning; `truncated`: there is more. */
  text: string;
  truncated: boolean;
  /** The type that it was found to be. */
  extension: string;
  /** What the file was called. */
  name: string;
}

/** A page under such a name is what it says. */
const NAMED_AS_PAGE = /\.(?:html?|xhtml|txt|md)(?:\.\w+)?$|^[^.]*$/i;
const LINES_LOOKED_AT = 1000;
const SHOWN_CHARS = 40;
/** A column is one of numbers when at least so many of its fields are, and these are none. */
const NUMBERS_MIN = 2;
const ODD_MAX = 2;
const QUOTED = /^\s*"[^"]*"\s*$/;
const DECIMAL_COMMA = /^\s*[+-]?\d+,\d+\s*$/;
const TOTAL = /^\s*(?:(?:grand|sub)[ -]?)?total:?\s*$/i;

export function remarksOn(given: RemarkedText): string[] {
  const { extension, name } = given;
  if (extension === 'html') {
    if (NAMED_AS_PAGE.test(name)) return [];
    return [`${name} is an HTML page: the address it came from may have asked to sign in, or answered with an error.`];
  }
  if (extension === 'xml' && !/\.xml$/i.test(name) && answerOf(given.text) === 'error') {
    return [`${name} is an XML document that speaks of an error: the address it came from may have answered with it.`];
  }
  if (extension === 'txt') return separated(given);
  if (extension === 'tabular' || extension === 'csv' || extension === 'tsv') return oddFields(given);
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

/** Nothing in it but what may separate fields. */
const HOLLOW = /^[\s,;|]*$/;
const NO_ROW = /^(?:#|track\b|browser\b)/;

/** A table that was taken for plain text: because of its separator, or of lines that do not belong to it. */
function separated({ text, truncated }: Pick<RemarkedText, 'text' | 'truncated'>): string[] {
  const all = text.split('\n', LINES_LOOKED_AT).map((line, index): Line => ({ number: index + 1, text: line }));
  if (truncated) all.pop();
  const lines = all.filter((line) => !HOLLOW.test(line.text));
  for (const [separator, name] of SEPARATORS) {
    const rows = lines.map((line) => splitFields(line.text, separator));
    const usual = mostFrequent(rows.map((row) => row.length));
    const fitting = rows.filter((row) => row.length === usual);
    if (usual < 2 || fitting.length < 3 || fitting.length < lines.length * 0.6) continue;
    // Prose has commas too, but blanks behind them.
    const isTight = fitting.every((row) => row.every((field) => !field.startsWith(' ')));
    if (separator === ',' && usual < 3 && !isTight) continue;
    const odd = lines.find((_, index) => rows[index]?.length !== usual);
    if (odd !== undefined) {
      return [
        `Most lines have ${usual} columns separated by ${name}, but not line ${odd.number} (${shown(odd.text)}): it was taken for plain text. Remove what does not belong to the table and upload it again.`,
      ];
    }
    if (separator === '\t' || (separator === ',' && !isTight)) return [];
    if (separator === ',') {
      return [
        `It has ${usual} columns separated by commas, but nothing in them tells a line of names from the others, so it was taken for plain text. If it is a table, change its datatype to csv.`,
      ];
    }
    return [
      `Its ${usual} columns are separated by ${name}, which tools do not read as a table. Save it with tabs or commas and upload it again.`,
    ];
  }
  return spaced(lines.map((line) => line.text));
}

/** Columns of numbers between blanks, as in a BED that was copied from a page. */
function spaced(lines: readonly string[]): string[] {
  const rows = lines.filter((line) => !NO_ROW.test(line)).map((line) => line.trim().split(/ +/));
  const [first = []] = rows;
  if (
    first.length < 2 ||
    rows.some((row) => row.length !== first.length || row.some((field) => field.includes('\t')))
  ) {
    return [];
  }
  const numbers = (column: number) =>
    rows.filter((row) => /^(?:int|float)$/.test(typeOfField(row[column] ?? '', ' ') ?? ''));
  const isOfNumbers = first.some((_, column) => numbers(column).length >= Math.max(2, rows.length * 0.6));
  const isOfPlaces = [1, 2].every((column) => numbers(column).length === rows.length);
  if (!isOfNumbers && !isOfPlaces) return [];
  return [
    `Its ${first.length} columns are separated by blanks, which tools do not read as a table. Upload it again with "Convert spaces to tabs" chosen.`,
  ];
}

function mostFrequent(numbers: readonly number[]): number {
  const counts = new Map<number, number>();
  for (const number of numbers) counts.set(number, (counts.get(number) ?? 0) + 1);
  return [...counts].reduce((most, one) => (one[1] > most[1] ? one : most), [0, 0])[0];
}

interface Column {
  numbers: number;
  /** The first number with a comma in it, when every field is a number but for that. */
  comma?: { row: number; field: string };
  words: number;
  odd: { row: number; field: string }[];
}

/** Fields without a number in a column of numbers: units, totals, errors of a spreadsheet, decimal commas. */
function oddFields({ text, truncated, extension }: RemarkedText): string[] {
  const delimiter = extension === 'csv' ? csvDelimiter(text) : '\t';
  const columns: Column[] = [];
  let names: readonly string[] | undefined;
  let last: readonly string[] = [];
  let row = 0;
  for (const { fields, isCut } of rowsOf(text, truncated, { delimiter, comment: /^#/, header: 'perhaps' })) {
    if (fields === undefined || isCut) continue;
    row += 1;
    if (row > LINES_LOOKED_AT) break;
    last = fields;
    if (names === undefined) {
      names = fields;
      continue;
    }
    for (const [index, field] of fields.entries()) {
      const column = columns[index] ?? { numbers: 0, words: 0, odd: [] };
      columns[index] = column;
      const type = typeOfField(field, delimiter);
      if (type === 'list' && DECIMAL_COMMA.test(field)) column.comma ??= { row, field };
      else if (type === 'list' || type === 'str') column.words += 1;
      if (type === 'int' || type === 'float') column.numbers += 1;
      else if (type !== undefined && column.odd.length <= ODD_MAX) column.odd.push({ row, field });
    }
  }
  if (delimiter === '\t' && last.length > 1 && last.every((field) => QUOTED.test(field))) {
    return [
      'Its fields are in quotes, which tools take for a part of each value. Save it without them and upload it again.',
    ];
  }
  if (names?.length === 1 && last.length > 1) {
    return [
      `Row 1 (${shown(names[0] ?? '')}) has one column and the others more, and tools read it as data. Remove it.`,
    ];
  }
  const total = truncated ? undefined : last.find((field) => TOTAL.test(field));
  if (total !== undefined) return [`Row ${row} holds a total (${shown(total)}), which tools read as data.`];
  const found = columns.findIndex(
    (column) =>
      column !== undefined &&
      column.odd.length > 0 &&
      column.odd.length <= ODD_MAX &&
      column.numbers >= NUMBERS_MIN &&
      column.numbers >= column.odd.length * 2,
  );
  const called = (column: number) => {
    const name = names?.[column]?.trim();
    return `Column ${column + 1}${name ? ` (${shown(name)})` : ''}`;
  };
  const decimal = columns.findIndex((column) => column?.comma !== undefined && column.words === 0);
  const comma = columns[decimal]?.comma;
  if (comma !== undefined) {
    return [
      `${called(decimal)} has numbers with a comma, as ${shown(comma.field)} in row ${comma.row}, which tools do not read as numbers. Save it with decimal points and upload it again.`,
    ];
  }
  const odd = columns[found]?.odd[0];
  if (odd === undefined) {
    return delimiter === ';'
      ? [
          'Its columns are separated by semicolons, which not every tool for CSV reads. Convert it to tabular for those.',
        ]
      : [];
  }
  return [`${called(found)} is taken for text, not for numbers, because of ${shown(odd.field)} in row ${odd.row}.`];
}

function shown(text: string): string {
  const short = [...text.trim()].slice(0, SHOWN_CHARS).join('');
  return `"${short}${short.length < text.trim().length ? '…' : ''}"`;
}

/** Said instead of all else of a text that is not in the format of its type. */
export function formatRemark(text: string, kind: 'reads' | 'sequences' | 'intervals' | 'table'): string | undefined {
  const lines = text.split('\n', LINES_LOOKED_AT).filter((line) => line.trim() !== '');
  const advice = 'Choose the datatype that it has, or have it found.';
  if (kind === 'sequences') {
    const first = lines.find((line) => !/^[;#]/.test(line));
    if (first === undefined || first.trimStart().startsWith('>')) return undefined;
    return `This is no FASTA: its first line (${shown(first)}) does not begin with ">". ${advice}`;
  }
  if (kind === 'table') {
    return isJson(text) ? `This is no table but JSON, as servers send it with an error too. ${advice}` : undefined;
  }
  if (kind === 'intervals') {
    const rows = lines.filter((line) => !NO_ROW.test(line));
    const [row] = rows;
    if (row === undefined || rows.some((line) => line.includes('\t'))) return undefined;
    return spaced(rows)[0] ?? `This is no table of intervals: its first line (${shown(row)}) has no tabs. ${advice}`;
  }
  const [first = '@'] = lines;
  if (!first.startsWith('@')) {
    return `This is no FASTQ: its first line (${shown(first)}) does not begin with "@". ${advice}`;
  }
  if (lines.length < 4 || lines.slice(2).some((line) => line.startsWith('+'))) return undefined;
  return `This is no FASTQ: no line begins with "+", as the one between bases and qualities does. ${advice}`;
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

/** `end`: the end of a text, from the beginning of a line on. `isOpen`: its last line had no end when it came. */
export function endRemarks(end: string, kind: 'reads' | 'table', isOpen: boolean): string[] {
  const lines = end.split('\n').filter((line) => line.trim() !== '');
  if (kind === 'table') {
    const [before, last] = lines.slice(-2).map((line) => line.split('\t').length);
    if (!isOpen || last === undefined || before === undefined || last >= before) return [];
    return [`The last line has only ${last} of ${before} columns and no end: ${CUT_OFF}`];
  }
  const [name = '', bases = '', plus = '', qualities = ''] = lines.slice(-4);
  const isWhole = name.startsWith('@') && plus.startsWith('+') && bases.length === qualities.length;
  return isWhole ? [] : [`The last read is incomplete: ${CUT_OFF}`];
}

const CUT_OFF = 'the file may have been cut off. Compare its size with that of the original.';
