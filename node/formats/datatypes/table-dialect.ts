/**
 * Works out how R, a spreadsheet or another program saved a table, and rewrites its rows as plain cells. Inspection
 * records the dialect, and a converter makes the clean copy that table tools read. Where the start of a file allows
 * two readings, its cells stay as they are. No I/O.
 */
import {
  isEmptyCell,
  isEmptyRecord,
  readTableRecords,
  type TableDelimiter,
  type TableRecord,
} from './table-records.js';

/** The ways in which a table can differ from plain cells, as the metadata field `dialect` lists them. */
export type TableQuirk = 'quotes' | 'short-header' | 'decimal-commas' | 'empty-rows';

export interface TableDialect {
  delimiter: TableDelimiter;
  hasQuotes: boolean;
  /** The line of a header that has no title for the first column, as R writes it. */
  shortHeaderLine: number | undefined;
  /** Whether a space follows each delimiter. */
  isSpaced: boolean;
  /** The indexes of the columns in which a comma is the decimal mark. */
  decimalColumns: readonly number[];
  hasDecimalCommas: boolean;
  /** A number such as `1.250` where commas are decimal marks, in a column that does not show whether its point groups thousands. */
  ambiguous: { line: number; cell: string } | undefined;
  /**
   * Empty rows below this line are no part of the table. Those above it stay, because users count them among the
   * header lines. In a single column, an empty row is a missing value.
   */
  firstDataLine: number;
  /** The number of empty rows that stay. */
  leadingEmptyRows: number;
}

/** How much of a file decides its dialect. */
export const DIALECT_CHARS = 4 * 1024 ** 2;
const ROWS_MAX = 10_000;
const DELIMITER_ROWS_MAX = 1000;

const MISSING = /^(?:|NA|NaN|N\/A|-?Inf|NULL|[-.])$/i;
const INTEGER = /^[+-]?\d+(?:e[+-]?\d+)?%?$/i;
const POINT_NUMBER = /^[+-]?(?:\d+\.\d*|\.\d+)(?:e[+-]?\d+)?%?$/i;
const COMMA_NUMBER = /^[+-]?(?:0|[1-9]\d*|[1-9]\d{0,2}(?:\.\d{3})+),\d+(?:e[+-]?\d+)?%?$/i;
const POINT_GROUPED = /^[+-]?[1-9]\d{0,2}(?:\.\d{3})+$/;
const COMMA_GROUPED = /^[+-]?[1-9]\d{0,2},\d{3}$/;
/** What no list of two numbers has, such as the allele depths `12,5`: a leading zero, an exponent or a unit. */
const DECIMAL_MARKS = /,0\d|[e%.]/i;
const IDENTIFIER_TITLE =
  /^(?:.*(?:[ _.]id|name)|(?:gene|sample|transcript|feature|seq)?(?:id)?|chr(?:om|omosome)?|contig|locus)$/i;
/** Thousands that are grouped by spaces or apostrophes, in decoded text or in the bytes of UTF-8. */
const SPACE_GROUPED = /^[+-]?[1-9]\d{0,2}(?:(?:[ '\xa0\u202f’]|\xc2\xa0|\xe2\x80[\xaf\x99])\d{3})+(?:[.,]\d+)?$/;
const GROUPED_POSITION = /:\d{1,3},\d{3}/;
const QUOTED_HEADER = /^"[^"\n]*"(?: "[^"\n]*")*\r?\n/;

/** Whether a datatype is a table that people save in many ways. A format with a specification has one dialect. */
export function hasTableDialect(lineage: readonly string[]): boolean {
  return lineage[0] === 'tabular' || lineage[0] === 'tsv' || lineage[0] === 'csv';
}

/** Detects a table's dialect from its start. `isCsv` allows delimiters other than the tab. */
export function detectTableDialect(start: string, truncated: boolean, isCsv: boolean): TableDialect {
  const lines = splitSample(start, truncated, ROWS_MAX);
  const delimiter = isCsv ? detectCsvDelimiter(start, truncated) : '\t';
  const hasQuotes = delimiter !== '\t' || (lines.some((line) => line.includes('"')) && areCellsQuoted(lines));
  const records = readSample(lines, delimiter, hasQuotes);
  const rows = records.filter(isRow);
  const isSpaced = delimiter !== '\t' && rows.some(({ cells }) => cells.length > 1) && rows.every(hasSpacedCells);
  const [, data] = rows.filter(({ cells }) => cells.filter((cell) => !isEmptyCell(cell)).length > 1);
  const firstDataLine =
    data?.line ?? (rows.some(({ cells }) => cells.length > 1) ? (rows.at(-1)?.line ?? 0) : Infinity);
  const mayHaveCommas = delimiter === ';' || lines.some((line) => /\d,\d/.test(line));
  return {
    delimiter,
    hasQuotes,
    shortHeaderLine: hasShortHeader(rows) ? rows[0]?.line : undefined,
    isSpaced,
    ...findDecimalCommas(mayHaveCommas ? rows.slice(1) : [], delimiter),
    firstDataLine,
    leadingEmptyRows: records.filter((record) => record.line < firstDataLine && isEmptyRecord(record)).length,
  };
}

/** Lists what a clean copy would change, apart from the delimiter. `blankLines` counts those of the whole file. */
export function listTableQuirks(dialect: TableDialect, blankLines: number): TableQuirk[] {
  const quirks: Record<TableQuirk, boolean> = {
    quotes: dialect.hasQuotes && dialect.delimiter === '\t',
    'short-header': dialect.shortHeaderLine !== undefined,
    'decimal-commas': dialect.hasDecimalCommas,
    'empty-rows': Number.isFinite(dialect.firstDataLine) && blankLines > dialect.leadingEmptyRows,
  };
  return (Object.keys(quirks) as TableQuirk[]).filter((quirk) => quirks[quirk]);
}

/** Returns a record as a line of tab-separated plain cells, or undefined if it is no part of the table. */
export function formatCleanRow(record: TableRecord, dialect: TableDialect): string | undefined {
  if (isEmptyRecord(record)) return record.line > dialect.firstDataLine ? undefined : '';
  const cells = record.cells.map((cell, column) => {
    const bare = dialect.isSpaced && column > 0 && cell[0] === ' ' ? cell.slice(1) : cell;
    return bare.includes('\t') || bare.includes('\n') ? bare.replace(/[\t\n]/g, ' ') : bare;
  });
  if (record.line === dialect.shortHeaderLine) return `\t${cells.join('\t')}`;
  for (const column of dialect.decimalColumns) {
    const cell = cells[column] ?? '';
    if (COMMA_NUMBER.test(cell) || POINT_GROUPED.test(cell)) cells[column] = cell.replaceAll('.', '').replace(',', '.');
    else if (SPACE_GROUPED.test(cell)) cells[column] = cell.replace(/[^\d.,+-]/g, '').replace(',', '.');
  }
  return cells.join('\t');
}

/** Returns the start of a table as its clean copy has it. */
export function formatCleanStart(start: string, truncated: boolean, dialect: TableDialect): string {
  const records = readSample(splitSample(start, truncated, ROWS_MAX), dialect.delimiter, dialect.hasQuotes);
  return records.flatMap((record) => formatCleanRow(record, dialect) ?? []).join('\n');
}

/** Detects the delimiter of a CSV file: the one that gives most rows the same width. */
export function detectCsvDelimiter(start: string, truncated: boolean): TableDelimiter {
  return findBestSplit(start, truncated)?.delimiter ?? ',';
}

/** Whether text without tabs is a table, although Galaxy would not detect it as CSV. */
export function isDelimitedTable(start: string, truncated: boolean): boolean {
  if (!/[,;"]/.test(start.slice(0, DIALECT_CHARS))) return false;
  const lines = splitSample(start, truncated, DELIMITER_ROWS_MAX);
  // R quotes a list of names too.
  if (lines.length > 1 && lines.every((line) => /^"[^"\t]*"$/.test(line))) return true;
  const split = findBestSplit(start, truncated);
  if (split === undefined || split.delimiter === '\t' || split.fit < 1 || split.rows.length < 2) return false;
  const { rows, delimiter } = split;
  if (rows.some(({ cells, quoted }) => cells.some((cell, at) => cell.includes('\t') && !quoted.includes(at))))
    return false;
  const body = rows.slice(1).map(({ cells }) => cells);
  // Lists of regions, chemicals and lineages divide evenly too, but have neither titles nor a column of numbers.
  const titles = rows[0]?.cells ?? [];
  const hasTitles = titles.every((title, at) => !isNumeric(title) && body.every((cells) => cells[at] !== title));
  const hasNumbers = titles.some((_, at) => at > 0 && isNumberColumn(rows.slice(1), at));
  if (!(hasTitles || hasNumbers) || GROUPED_POSITION.test(titles.join(delimiter))) return false;
  // Prose has a space after its commas, statements end in a semicolon, and a decimal comma divides no columns.
  const isProse = rows.some(({ cells }) => cells.slice(1).some((cell) => cell.startsWith(' ')));
  const isOneColumn = body.every(
    (cells) => cells.length === 2 && (cells[1] === '' || COMMA_NUMBER.test(cells.join(delimiter))),
  );
  return (
    !isProse &&
    (!isOneColumn || (delimiter === ',' && rows[0]?.cells.every(isText) === true && rows[0].cells.length === 2))
  );
}

interface Split {
  delimiter: TableDelimiter;
  rows: TableRecord[];
  /** The share of the rows that have the usual width. A short header counts as one of them. */
  fit: number;
  isShort: boolean;
}

function findBestSplit(start: string, truncated: boolean): Split | undefined {
  const lines = splitSample(start, truncated, DELIMITER_ROWS_MAX);
  const delimiters: TableDelimiter[] = QUOTED_HEADER.test(start) ? [',', ';', '\t', ' '] : [',', ';', '\t'];
  let best: Split | undefined;
  for (const delimiter of delimiters.filter((one) => lines.some((line) => line.includes(one)))) {
    const split = measureSplit(lines, delimiter);
    if (split !== undefined && (best === undefined || isBetterSplit(split, best))) best = split;
  }
  return best;
}

function measureSplit(lines: readonly string[], delimiter: TableDelimiter): Split | undefined {
  const rows = readSample(lines, delimiter, true).filter(isRow);
  const byWidth = Map.groupBy(rows.slice(1), ({ cells }) => cells.length);
  const width = [...byWidth].sort(([, a], [, b]) => b.length - a.length)[0]?.[0] ?? rows[0]?.cells.length ?? 0;
  if (width < 2) return undefined;
  const isShort = hasShortHeader(rows);
  const fitting = rows.filter(({ cells, fault }) => cells.length === width && fault === undefined).length;
  return { delimiter, rows, fit: (fitting + Number(isShort)) / rows.length, isShort };
}

function isBetterSplit(split: Split, other: Split): boolean {
  if (split.fit !== other.fit) return split.fit > other.fit;
  if (split.isShort !== other.isShort) return other.isShort;
  // Commas divide the rows as evenly. They are no delimiters if they only stand in numbers and in prose.
  const hasTightComma = (cell: string) => /,(?! )/.test(cell) && !COMMA_NUMBER.test(cell);
  const isWider = (split.rows.at(-1)?.cells.length ?? 0) > (other.rows.at(-1)?.cells.length ?? 0);
  return split.delimiter === '\t' || !split.rows.slice(isWider ? 1 : 0).some(({ cells }) => cells.some(hasTightComma));
}

function splitSample(start: string, truncated: boolean, linesMax: number): string[] {
  const text = start.slice(0, DIALECT_CHARS);
  const lines = text.split(text.includes('\r') ? /\r\n?|\n/ : '\n', linesMax + 1);
  const isCut = truncated || text.length < start.length || lines.length > linesMax;
  if (lines.at(-1) === '' || (isCut && lines.length > 1)) lines.pop();
  return lines;
}

/** Reads the records of a sample, without a last one whose quoted cell continues after it. */
function readSample(lines: readonly string[], delimiter: TableDelimiter, hasQuotes: boolean): TableRecord[] {
  let at = 0;
  const records = [...readTableRecords(() => lines[at++], delimiter, hasQuotes)];
  const last = records.at(-1);
  return last?.fault === 'unclosed' && last.line > 1 && delimiter !== '\t' ? records.slice(0, -1) : records;
}

function isRow(record: TableRecord): boolean {
  return !isEmptyRecord(record) && (record.quoted[0] === 0 || !record.cells[0]?.startsWith('#'));
}

const isNumeric = (cell: string) => INTEGER.test(cell) || POINT_NUMBER.test(cell) || COMMA_NUMBER.test(cell);
const isText = (cell: string) => !isNumeric(cell) && !MISSING.test(cell);

function isNumberColumn(rows: readonly TableRecord[], column: number): boolean {
  return (
    rows.every(({ cells }) => !isText(cells[column] ?? '')) && rows.some(({ cells }) => isNumeric(cells[column] ?? ''))
  );
}

function hasSpacedCells({ cells }: TableRecord): boolean {
  return cells.every((cell, column) => column === 0 || cell === '' || cell[0] === ' ');
}

/**
 * Whether the quotes in tab-separated lines were added when the file was saved. R quotes all text, and spreadsheets the
 * cells that need it. Any other quotes are part of the data.
 */
function areCellsQuoted(lines: readonly string[]): boolean {
  const rows = readSample(lines, '\t', true).filter(isRow);
  if (rows.some(({ fault }) => fault !== undefined) || rows.every(({ quoted }) => quoted.length === 0)) return false;
  const needsQuotes = (cell = '') => /[",;\t\n]/.test(cell);
  const quotesAllText = ({ cells, quoted }: TableRecord) => {
    const indexes = new Set(quoted);
    // R does not quote logical values and dates.
    return cells.every((cell, at) => indexes.has(at) || !isText(cell) || /^(?:TRUE|FALSE|\d[\d :-]+)$/.test(cell));
  };
  return rows.every(({ cells, quoted }) => quoted.every((at) => needsQuotes(cells[at]))) || rows.every(quotesAllText);
}

/** Whether the first row titles all columns but the first, rather than being a row that lacks its last cell. */
function hasShortHeader([header, ...body]: readonly TableRecord[]): boolean {
  const width = (header?.cells.length ?? 0) + 1;
  if (header === undefined || body.length === 0 || body.some(({ cells }) => cells.length !== width)) return false;
  if (body.every(({ cells }) => cells.at(-1) === '')) return false;
  // R's row names are unique.
  const names = new Set(body.map(({ cells }) => cells[0] ?? ''));
  if (names.size < body.length) return false;
  if (header.quoted.length === header.cells.length) return true;
  // A single word may be the table's title.
  if (width === 2 || !header.cells.every(isText)) return false;
  // A title such as `gene` belongs to the names, not to the numbers beside them. The last title is missing then.
  if (IDENTIFIER_TITLE.test(header.cells[0] ?? '') && isNumberColumn(body, 1)) return false;
  const shapeOf = (cell: string) =>
    cell
      .replace(/\d+/g, '0')
      .replace(/[a-z]+/g, 'a')
      .replace(/[A-Z]+/g, 'A');
  const shapes = new Set([...names].map(shapeOf));
  const isUnlikeNames = names.size > 1 && shapes.size === 1 && !shapes.has(shapeOf(header.cells[0] ?? ''));
  return isUnlikeNames || header.cells.some((_, column) => isNumberColumn(body, column));
}

interface NumberColumn {
  numbers: number;
  words: number;
  /** Whether it has a decimal point, or a longer list. */
  isOther: boolean;
  hasComma: boolean;
  /** Whether one of its commas can only be a decimal mark. */
  isCertain: boolean;
  /** Its first number whose point may group thousands, and whether one has several such points. */
  grouped?: { line: number; cell: string };
  hasMillions: boolean;
  /** Whether it has a number such as `1.234,5`, which shows that the table groups thousands with points. */
  hasPointAndComma: boolean;
}

function surveyNumbers(body: readonly TableRecord[]): { columns: NumberColumn[]; hasPoints: boolean } {
  const columns: NumberColumn[] = [];
  let hasPoints = false;
  for (const { cells, line } of body) {
    for (const [index, cell] of cells.entries()) {
      columns[index] ??= {
        numbers: 0,
        words: 0,
        isOther: false,
        hasComma: false,
        isCertain: false,
        hasMillions: false,
        hasPointAndComma: false,
      };
      const column = columns[index];
      if (COMMA_NUMBER.test(cell)) {
        column.numbers += 1;
        column.hasComma = true;
        column.isCertain ||= DECIMAL_MARKS.test(cell) && !COMMA_GROUPED.test(cell);
        column.hasPointAndComma ||= cell.includes('.');
      } else if (SPACE_GROUPED.test(cell) && cell.includes(',')) {
        column.numbers += 1;
        column.hasComma = true;
        // A plain space may separate the items of a list.
        column.isCertain ||= !cell.includes(' ');
      } else if (POINT_GROUPED.test(cell)) {
        column.numbers += 1;
        column.grouped ??= { line, cell };
        column.hasMillions ||= !POINT_NUMBER.test(cell);
      } else if (INTEGER.test(cell) || SPACE_GROUPED.test(cell)) column.numbers += 1;
      else if (POINT_NUMBER.test(cell)) column.isOther = hasPoints = true;
      else if (/^[\d.,]{2,}$/.test(cell)) column.isOther = true;
      else if (!MISSING.test(cell)) column.words += 1;
    }
  }
  return { columns, hasPoints };
}

function findDecimalCommas(
  body: readonly TableRecord[],
  delimiter: TableDelimiter,
): Pick<TableDialect, 'decimalColumns' | 'hasDecimalCommas' | 'ambiguous'> {
  const { columns, hasPoints } = surveyNumbers(body);
  const numeric = columns.filter(({ isOther, numbers, words }) => !isOther && numbers >= words);
  const doubtful = numeric.find(({ grouped, hasComma, hasMillions }) => grouped && !hasComma && !hasMillions);
  // Two of three signs must agree. Spreadsheets use semicolons where the comma is the decimal mark.
  const signs = [
    delimiter === ';',
    !hasPoints && (delimiter === ';' || !doubtful || numeric.some(({ hasPointAndComma }) => hasPointAndComma)),
    numeric.some(({ isCertain }) => isCertain),
  ];
  if (signs.filter(Boolean).length < 2) return { decimalColumns: [], hasDecimalCommas: false, ambiguous: undefined };
  const hasDecimalCommas = numeric.some(({ hasComma }) => hasComma);
  const chosen = new Set(numeric);
  return {
    decimalColumns: columns.flatMap((column, index) => (chosen.has(column) ? index : [])),
    hasDecimalCommas,
    ambiguous: doubtful?.grouped,
  };
}
